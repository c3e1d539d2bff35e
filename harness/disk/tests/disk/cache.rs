//! The page cache and the model agree after kills and refused writes.

use std::fs;
use std::os::unix::fs::FileExt;
use std::process::Command;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;

use crate::Disk;

/// Starts a write, and kills its process when the write reaches the disk.
fn interrupt_write(disk: &Disk, offset: u64, length: usize) {
    let arguments = format!("if=/dev/urandom of=file bs={length} count=1 seek={offset}");
    let mut dd = Command::new("dd");
    dd.args(arguments.split(' '))
        .args(["oflag=seek_bytes", "conv=notrunc", "status=none"])
        .current_dir(&disk.root);
    disk.arm("write file");
    let program = dd.spawn().unwrap();
    disk.held.recv().unwrap();
    disk.kill(program);
}

pub(crate) fn what_a_process_has_read_and_synced_survives() {
    let disk = Disk::new();
    let steps = vec((0..9_u8, 0..30_000_u64, prop_oneof![1..200_usize, 1..14_000_usize]), 1..14);
    let config = ProptestConfig {
        cases: 200,
        max_shrink_time: 10_000,
        failure_persistence: None,
        ..ProptestConfig::default()
    };
    let result = TestRunner::new(config).run(&(steps, any::<u64>()), |(steps, seed)| {
        let read = || fs::read(disk.root.join("file")).unwrap();
        disk.open("file").set_len(0)?;
        for (fill, (kind, offset, length)) in (1..).zip(steps) {
            let write = || disk.open("file").write_all_at(&vec![fill; length], offset);
            match kind {
                0 | 1 => write()?,
                2 | 3 => interrupt_write(&disk, offset, length),
                4 | 5 => {
                    disk.control.set_full(true)?;
                    // A part of it may fit.
                    let _ = write();
                    disk.control.set_full(false)?;
                }
                6 => disk.open("file").set_len(offset)?,
                7 => drop(read()),
                _ => drop(disk.power_off(seed)),
            }
        }
        let seen = read();
        disk.open("file").sync_data()?;
        disk.power_off(seed);
        prop_assert!(read() == seen);
        Ok(())
    });
    result.unwrap();
    disk.control.check().unwrap();
}
