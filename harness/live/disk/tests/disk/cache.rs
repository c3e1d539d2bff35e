//! The page cache and the model agree after kills and refused writes.

use std::fs;
use std::io::Read;
use std::os::unix::fs::FileExt;
use std::process::{Command, Stdio};
use std::time::Duration;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use rashomon_linux::tree;
use rustix::process::Signal;

use crate::{Disk, with_mapping};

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

fn wait_until(condition: impl Fn() -> bool) {
    while !condition() {
        std::thread::sleep(Duration::from_millis(1));
    }
}

/// Kills a process while its write to `file` is in the kernel's queue, and then reads and syncs that file.
fn read_after_withdrawn_write(disk: &Disk) -> Vec<u8> {
    let file = disk.open("file");
    file.write_all_at(&[0; 4096], 0).unwrap();
    let server = rustix::process::Pid::from_raw(disk.control.process_id().unwrap()).unwrap();
    let signal = |signal| rustix::process::kill_process(server, signal).unwrap();
    // The kernel drops the page of a failed write, unless it is mapped.
    let interrupt = |page: &mut [u8]| {
        assert_eq!(page[0], 0);
        let mut writer = Command::new("sh");
        writer.args(["-c", "echo >&2; read -r go; echo new"]).stdout(disk.open("file"));
        let mut writer = writer.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
        writer.stderr.take().unwrap().read_exact(&mut [0]).unwrap();
        file.write_all_at(&[0], 0).unwrap();
        assert_eq!(page[0], 0);
        let writer_id = writer.id().cast_signed();
        let is_blocked_or_dead = || tree::state(writer_id) != Some('R');
        signal(Signal::STOP);
        wait_until(|| tree::is_stopped(server.as_raw_pid()));
        // The end of its input wakes the writer, which runs until its write waits for the stopped server.
        drop(writer.stdin.take());
        wait_until(is_blocked_or_dead);
        // The signal wakes the writer again, and the kernel withdraws the request.
        writer.kill().unwrap();
        wait_until(is_blocked_or_dead);
        signal(Signal::CONT);
        writer.wait().unwrap();
    };
    with_mapping(&file, interrupt).unwrap();
    drop(file);
    let seen = fs::read(disk.root.join("file")).unwrap();
    disk.open("file").sync_data().unwrap();
    seen
}

pub(crate) fn a_write_that_never_leaves_the_kernel_is_not_read_later() {
    let disk = Disk::new();
    let seen = read_after_withdrawn_write(&disk);
    disk.power_off(0);
    assert_eq!(fs::read(disk.root.join("file")).unwrap()[..4], seen[..4]);
}

pub(crate) fn a_shared_disk_keeps_a_withdrawn_write_and_can_still_lose_others() {
    let mut lost_bytes = 0;
    for seed in 0..8 {
        let disk = Disk::new();
        disk.control.for_user(1).set_root(std::process::id()).unwrap();
        let seen = read_after_withdrawn_write(&disk);
        disk.open("file").write_all_at(b"unsynced", 4096).unwrap();
        rashomon_disk::keep_withdrawn_writes(&disk.root).unwrap();
        lost_bytes += disk.power_off(seed).lost_bytes;
        assert_eq!(fs::read(disk.root.join("file")).unwrap()[..4], seen[..4]);
    }
    assert!(lost_bytes > 0);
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
                    disk.control.limit_space(Some(0))?;
                    // A part of it may fit.
                    let _ = write();
                    disk.control.limit_space(None)?;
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
