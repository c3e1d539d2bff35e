//! Replaces `runtime.cputicks` in programs that are written in Go.
//!
//! Before version 1.22, Go seeds the order of `select` and of maps with the instruction `rdtsc`.
//! `PR_SET_TSC` cannot help: it turns that instruction into a `SIGSEGV`, which only a tracer could answer.
//! Every Go program has a table of its functions, even if it is stripped.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::sync::{Mutex, PoisonError};

use object::read::elf::ElfFile64;
use object::{LittleEndian, Object, ObjectSection, ReadCache};

const NAME: &[u8] = b"runtime.cputicks\0";
const RDTSC: [u8; 2] = [0x0f, 0x31];
/// The first word of the table since Go 1.16, 1.18 and 1.20. `src/runtime/symtab.go` defines the formats.
const VERSIONS: [u64; 3] = [0xffff_fffa, 0xffff_fff0, 0xffff_fff1];
const MAX_TABLE: u64 = 256 << 20;

/// The code of a `cputicks` that returns the result of the function at this address.
pub(super) fn ticks_from(function: u64) -> Vec<u8> {
    const LOAD: [u8; 2] = [0x48, 0xb8]; // movabs rax, ...
    const CALL: [u8; 8] = [0xff, 0xd0, 0x48, 0x89, 0x44, 0x24, 0x08, 0xc3]; // call rax; mov [rsp + 8], rax; ret
    [&LOAD[..], &function.to_le_bytes(), &CALL].concat()
}

/// How far `cputicks` lies behind the entry point in the program of a thread. `None` unless that is Go.
pub(super) fn find_ticks(thread: u32) -> Option<u64> {
    static KNOWN: Mutex<BTreeMap<(u64, i64, i64), Option<u64>>> = Mutex::new(BTreeMap::new());
    let file = File::open(format!("/proc/{thread}/exe")).ok()?;
    let status = file.metadata().ok()?;
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    *known.entry((status.ino(), status.ctime(), status.ctime_nsec())).or_insert_with(|| search(&file))
}

fn search(file: &File) -> Option<u64> {
    let cache = ReadCache::new(file);
    let program = ElfFile64::<LittleEndian, _>::parse(&cache).ok()?;
    let table =
        [".gopclntab", ".data.rel.ro.gopclntab"].iter().find_map(|name| program.section_by_name(name));
    let text = program.section_by_name(".text")?;
    let reads_counter = |address: &u64| {
        let mut code = [0; 48];
        let offset = address.checked_sub(text.address()).zip(text.file_range());
        offset.is_some_and(|(offset, (start, _))| file.read_exact_at(&mut code, start + offset).is_ok())
            && code.array_windows().any(|bytes| *bytes == RDTSC)
    };
    let (start, length) = table?.file_range().filter(|(_, length)| *length <= MAX_TABLE)?;
    let mut table = vec![0; length as usize];
    file.read_exact_at(&mut table, start).ok()?;
    // A wrapper for another calling convention has the same name.
    let address = addresses(&table)?.into_iter().find(reads_counter)?;
    Some(address.wrapping_sub(program.entry()))
}

/// The addresses of the functions with that name.
fn addresses(table: &[u8]) -> Option<Vec<u64>> {
    let number = |offset: u64, size: u64| {
        let bytes = table.get(usize::try_from(offset).ok()?..)?.get(..size as usize)?;
        Some(bytes.iter().rfold(0, |number, byte| number << 8 | u64::from(*byte)))
    };
    let word = |index: u64| number(8 * index, 8);
    let (start, names, functions, size) =
        match VERSIONS.iter().position(|known| number(0, 4) == Some(*known))? {
            0 => (0, word(3)?, word(7)?, 8),
            _ => (word(3)?, word(4)?, word(8)?, 4),
        };
    let mut found = Vec::new();
    for index in 0..word(1)? {
        let row = functions.checked_add(2 * size * index)?;
        let function = functions.checked_add(number(row.checked_add(size)?, size)?)?;
        let name = names.checked_add(number(function.checked_add(size)?, 4)?)?;
        if table.get(name as usize..)?.starts_with(NAME) {
            found.push(start.checked_add(number(row, size)?)?);
        }
    }
    Some(found)
}
