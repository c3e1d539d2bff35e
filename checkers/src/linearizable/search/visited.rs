//! The *configurations* that a search has visited. Each is a set of already ordered operations, with the
//! resulting state.

use rustc_hash::FxHashSet;

/// A set of 128-bit fingerprints: about 20 bytes per configuration, whatever the number of operations.
///
/// Two configurations with the same fingerprint look like one. So a result that depends on this set is
/// confirmed by another search with another seed.
pub(super) type Visited = FxHashSet<u128>;

/// The memory in use. If the set is nearly full, includes the memory for its next resize.
pub(super) fn bytes(visited: &Visited) -> usize {
    let is_nearly_full = visited.len() * 8 >= visited.capacity() * 7;
    visited.capacity() * 20 * if is_nearly_full { 3 } else { 1 }
}

/// A random number for one part of a configuration (Zobrist 1970).
///
/// The fingerprint of a configuration is the exclusive or of the numbers of its parts, so a step updates it
/// cheaply.
#[inline]
pub(super) fn zobrist(seed: u64, part: u64) -> u128 {
    let low = mix(seed ^ part.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let high = mix(low ^ seed.rotate_left(32) ^ part);
    u128::from(high) << 64 | u128::from(low)
}

/// The finalizer of `SplitMix64`.
#[inline]
fn mix(mut bits: u64) -> u64 {
    bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}
