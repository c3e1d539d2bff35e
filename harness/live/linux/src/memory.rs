//! Replaces `memcpy`, `memmove` and `memcmp` of musl on x86-64, where they are slow for short strings.
//!
//! musl copies with instructions that need dozens of cycles to start, and compares byte by byte. That took a
//! sixth of the time of a simulation. The replacements are in assembly, because a compiler may turn a copy
//! into a call of `memcpy`. With another C library, only the tests call them. With musl, every program that
//! links this crate gets them.

#![expect(unsafe_code, reason = "replaces functions of the C library")]

std::arch::global_asm!(include_str!("memory.s"), replaces_libc = const cfg!(target_env = "musl") as u8);

#[cfg(test)]
mod tests {
    unsafe extern "C" {
        fn rashomon_memmove(destination: *mut u8, source: *const u8, length: usize) -> *mut u8;
        fn rashomon_memcmp(one: *const u8, other: *const u8, length: usize) -> i32;
    }

    /// The bytes repeat with a prime period, so a copy from a wrong offset shows.
    fn byte(index: usize) -> u8 {
        (index % 251) as u8
    }

    #[test]
    fn a_copy_changes_only_its_destination_however_it_overlaps_the_source() {
        for length in (0..100).chain([2047, 2048, 2049]) {
            let source = length + 40;
            let near = source - 35..source + 35;
            for destination in near.chain([1, source - length, source + length, source + length + 1]) {
                let mut memory: Vec<u8> = (0..3 * length + 80).map(byte).collect();
                let start = memory.as_mut_ptr();
                // SAFETY: both ranges are inside `memory`.
                let result = unsafe { rashomon_memmove(start.add(destination), start.add(source), length) };
                assert_eq!(result, start.wrapping_add(destination));
                for (index, found) in memory.into_iter().enumerate() {
                    let is_copied = (destination..destination + length).contains(&index);
                    let expected = byte(if is_copied { index - destination + source } else { index });
                    assert_eq!(found, expected, "{length} bytes from {source} to {destination}: {index}");
                }
            }
        }
    }

    #[test]
    fn the_first_difference_within_the_length_decides_a_comparison() {
        for length in 0..40 {
            for first in 0..48 {
                let low = [100_u8; 48];
                let high: [u8; 48] = std::array::from_fn(|index| match index.cmp(&first) {
                    std::cmp::Ordering::Less => 100,
                    std::cmp::Ordering::Equal => 200,
                    std::cmp::Ordering::Greater => 0,
                });
                let expected = i32::from(first < length);
                for (one, other, expected) in [(high, low, expected), (low, high, -expected)] {
                    // SAFETY: both arrays are longer than `length`.
                    let result = unsafe { rashomon_memcmp(one.as_ptr(), other.as_ptr(), length) };
                    assert_eq!(result.signum(), expected, "{length} bytes, first difference at {first}");
                }
            }
        }
    }
}
