//! Power failures, full disks, held requests, and the end of the harness.

use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use rashomon_disk::{Fate, Phase};
use rustix::fs::{FallocateFlags, fallocate};

use crate::{Disk, command, with_mapping};

/// Writes some bytes, and then calls a function that cuts the power.
type Writer<'a> = &'a dyn Fn(&[u8], &dyn Fn());

pub(crate) fn each_way_to_sync_keeps_data_and_nothing_else_does() {
    let disk = Disk::new();
    let path = disk.root.join("file");
    let is_durable = |write: Writer<'_>| {
        (1..12).all(|seed| {
            fs::write(&path, [0; 8192]).and_then(|()| disk.open("file").sync_all()).unwrap();
            write(&[seed; 8192], &|| drop(disk.power_off(seed.into())));
            fs::read(&path).unwrap() == [seed; 8192]
        })
    };
    let written = |flags, sync: fn(&File) -> io::Result<()>| {
        is_durable(&|bytes, power_off| {
            let mut file = File::options().write(true).custom_flags(flags).open(&path).unwrap();
            file.write_all(bytes).and_then(|()| sync(&file)).unwrap();
            drop(file);
            power_off();
        })
    };
    assert!(written(0, File::sync_all) && written(0, File::sync_data));
    let flags = [0, libc::O_DIRECT, libc::O_SYNC, libc::O_DSYNC, libc::O_DIRECT | libc::O_DSYNC];
    assert_eq!(flags.map(|flags| written(flags, |_| Ok(()))), [false, false, true, true, true]);

    assert!(!is_durable(&|bytes, power_off| {
        disk.open("file").write_all(bytes).unwrap();
        let header = File::options().write(true).custom_flags(libc::O_DSYNC).open(&path);
        header.and_then(|mut file| file.write_all(&bytes[..8])).unwrap();
        power_off();
    }));

    let mapped = |sync: &dyn Fn(&mut [u8])| {
        is_durable(&|bytes, power_off| {
            let write = |mapped: &mut [u8]| {
                mapped.copy_from_slice(bytes);
                sync(mapped);
                power_off();
            };
            with_mapping(&disk.open("file"), write).unwrap();
        })
    };
    assert!(!mapped(&|_| {}));
    assert!(mapped(&|all| assert_eq!(
        // SAFETY: The slice is a mapping.
        unsafe { libc::msync(all.as_mut_ptr().cast(), all.len(), libc::MS_SYNC) },
        0
    )));
    assert!(mapped(&|_| rashomon_disk::sync(&disk.root).unwrap()));
}

pub(crate) fn a_snapshot_has_no_holes_and_no_later_changes() {
    let disk = Disk::new();
    let file = disk.open("file");
    // The stream cannot buffer so much, so the disk must go on serving while it sends.
    let old = vec![1; (1 << 20) + 5];
    file.write_all_at(&old, 1 << 30).unwrap();
    assert!(disk.control.snapshot(1 << 30).is_err());
    let snapshot = disk.control.snapshot(2 << 30).unwrap();
    file.set_len(0).and_then(|()| file.sync_all()).unwrap();
    file.write_all_at(&vec![2; old.len()], 1 << 30).unwrap();
    let (entries, data) = snapshot.open().unwrap();
    assert_eq!(entries[1].path, "file");
    assert_eq!(entries[1].extents.first(), Some(&(1 << 30..entries[1].size)));
    assert!(io::read_to_string(data).unwrap().as_bytes() == old);
}

pub(crate) fn a_full_disk_refuses_only_new_blocks() {
    let disk = Disk::new();
    let file = disk.open("file");
    file.write_all_at(b"first", 0).unwrap();
    fallocate(&file, FallocateFlags::empty(), 4096, 4096).unwrap();
    disk.control.limit_space(Some(0)).unwrap();
    file.write_all_at(&[1; 8192], 0).and_then(|()| file.sync_all()).unwrap();
    assert!(!disk.control.limit_space(Some(0)).unwrap());
    assert_eq!(file.write_at(&[2; 200], 8000).unwrap(), 192);
    disk.power_off(0);
    assert_eq!(rustix::fs::statvfs(&disk.root).unwrap().f_bavail, 0);
    assert_eq!(disk.open("file").write_at(&[2], 8192).unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert!(disk.control.limit_space(None).unwrap());
    disk.open("file").write_all_at(&[2], 8192).unwrap();
}

pub(crate) fn the_last_blocks_of_a_disk_are_used_up() {
    let disk = Disk::new();
    disk.control.limit_space(Some(4)).unwrap();
    std::fs::create_dir(disk.root.join("folder")).unwrap();
    let file = disk.open("file");
    fallocate(&file, FallocateFlags::empty(), 0, 4096).unwrap();
    assert_eq!(rustix::fs::statvfs(&disk.root).unwrap().f_bavail, 2);
    assert_eq!(file.write_at(&[1; 4 * 4096], 0).unwrap(), 3 * 4096);
    assert_eq!(file.write_at(&[1], 3 * 4096).unwrap_err().kind(), io::ErrorKind::StorageFull);
    assert!(disk.control.limit_space(None).unwrap());
}

pub(crate) fn a_held_operation_continues_or_never_takes_effect() {
    let disk = Disk::new();
    let rename = |from, to| {
        disk.arm("rename log.#");
        let program = Command::new("mv").args([from, to]).current_dir(&disk.root).spawn().unwrap();
        assert_eq!(disk.held.recv().unwrap().phase, Phase::Recovery);
        program
    };
    disk.open("log.1").sync_all().unwrap();
    let mut program = rename("log.1", "log.2");
    disk.control.disarm().unwrap();
    assert!(program.wait().unwrap().success());

    let crash = disk.kill(rename("log.2", "log.3"));
    let fates: Vec<Fate> = crash.operations.iter().map(|operation| operation.fate).collect();
    assert_eq!(fates, [Fate::Synced, Fate::Synced, Fate::Kept, Fate::Interrupted]);
    assert!(disk.root.join("log.2").exists());

    disk.open("log.2").write_all(&[1; 8192]).unwrap();
    for seed in 2..40 {
        rashomon_disk::sync(&disk.root).unwrap();
        disk.open("log.2").write_all(&[seed; 8192]).unwrap();
        let fate = disk.power_off(seed.into()).operations.pop().unwrap().fate;
        let bytes = fs::read(disk.root.join("log.2")).unwrap();
        let kept = bytes.chunks(4096).filter(|block| block[0] == seed).count();
        assert_eq!(fate, [Fate::Lost, Fate::Torn, Fate::Kept][kept]);
    }
}

pub(crate) fn a_slow_sync_delays_no_other_file_and_no_kill() {
    let (disk, hour) = (Disk::new(), Duration::from_hours(1));
    disk.open("log").write_all(b"entry").unwrap();
    disk.control.delay_syncs(Some((hour, hour)), 0).unwrap();
    disk.arm("fsync log");
    let program = Command::new("sync").arg(disk.root.join("log")).spawn().unwrap();
    disk.held.recv().unwrap();
    disk.control.disarm().unwrap();
    disk.open("other").write_all(b"entry").unwrap();
    let operations = disk.kill(program).operations;
    assert_eq!([operations[1].fate, operations[4].fate], [Fate::Kept, Fate::Interrupted], "{operations:?}");
}

pub(crate) fn a_failed_sync_drops_its_pages_and_is_reported_once_to_each_handle() {
    let disk = Disk::new();
    let (file, other) = (disk.open("log"), disk.open("log"));
    let read = || fs::read(disk.root.join("log")).unwrap();
    file.write_all_at(b"old", 0).and_then(|()| file.sync_all()).unwrap();
    assert_eq!(read(), b"old");
    disk.start();
    disk.control.fail_syncs(true).unwrap();
    file.write_all_at(b"new!", 0).unwrap();
    assert_eq!(
        [&file, &file, &other, &other].map(|file| file.sync_data().is_ok()),
        [false, true, false, true]
    );
    disk.open("log").sync_data().unwrap();
    assert_eq!(read(), b"old\0");
    assert!((0..20).map(|_| file.sync_data()).skip(10).all(|result| result.is_err()));
    drop((file, other));
    assert_eq!(disk.power_off(0).operations[3].fate, Fate::Lost);
    assert_eq!(read(), b"old\0");
}

pub(crate) fn a_failed_disk_saves_nothing_while_its_program_is_killed() {
    let disk = Disk::new();
    let write = |bytes| {
        let file = disk.open("log");
        file.write_all_at(bytes, 0).and_then(|()| file.sync_all())
    };
    write(b"old").unwrap();
    disk.start();
    disk.control.mark_failed_sync().unwrap();
    disk.control.mark_down().unwrap();
    write(b"new").unwrap_err();
    disk.power_off(0);
    assert_eq!(fs::read(disk.root.join("log")).unwrap(), b"old");
    write(b"new").unwrap();
}

/// A harness with a thread and a child that both wait for its disk.
pub(crate) fn run_harness(folder: &Path) {
    let (disk, path) = (Disk::at(folder), folder.join("held"));
    disk.arm("mkdir held");
    let mut program = Command::new("mkdir").arg(&path).spawn().unwrap();
    std::thread::spawn(|| fs::create_dir(path));
    disk.held.recv().unwrap();
    eprintln!("held");
    program.wait().unwrap();
}

pub(crate) fn a_harness_that_is_killed_during_a_held_request_leaves_nothing() {
    let folder = tempfile::tempdir().unwrap();
    for _ in 0..50 {
        let mut harness = command("harness", folder.path()).stderr(Stdio::piped()).spawn().unwrap();
        let mut line = [0; 4];
        harness.stderr.as_mut().unwrap().read_exact(&mut line).unwrap();
        assert_eq!(&line, b"held");
        harness.kill().unwrap();
        // The pipe closes when the harness, the server and the program have all ended.
        harness.wait_with_output().unwrap();
        assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0);
    }
}

/// Writes 2 GiB to one file.
pub(crate) fn memory_is_bounded_without_syncs() {
    // The usual folder for temporary files may be in memory.
    let folder = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let disk = Disk::at(folder.path());
    let (mut file, chunk) = (disk.open("file"), vec![1; 1 << 20]);
    (0..2048).try_for_each(|_| file.write_all(&chunk)).unwrap();
    drop(file);
    assert!(disk.power_off(0).lost_bytes <= 256 << 20);
    let status = fs::read_dir("/proc").unwrap().flatten().find_map(|process| {
        let read = |name| fs::read_to_string(process.path().join(name)).ok();
        read("cmdline")?.contains(disk.root.to_str()?).then(|| read("status"))?
    });
    let kilobytes: u64 = status
        .unwrap()
        .split_whitespace()
        .skip_while(|word| *word != "VmHWM:")
        .nth(1)
        .unwrap()
        .parse()
        .unwrap();
    print!("{} MiB, ", kilobytes >> 10);
    assert!(kilobytes < 128 << 10);
}

pub(crate) fn a_crash_point_and_a_kill_hit_only_one_user() {
    // Other users may have seen a write to a file with contents, so that write takes effect.
    for (before, after) in [("", ""), ("old", "new")] {
        let disk = Disk::new();
        let victim = disk.control.for_user(1);
        victim.set_root(std::process::id()).and_then(|()| victim.expect_start(Phase::Serving)).unwrap();
        rashomon_disk::announce_start(&disk.root).unwrap();
        let mut command = Command::new("sh");
        command.args(["-c", "read -r go; printf new 1<>file"]).current_dir(&disk.root);
        let mut program = command.stdin(std::process::Stdio::piped()).spawn().unwrap();
        victim.set_root(program.id()).unwrap();
        let operation = "write file".to_owned();
        victim
            .arm(vec![rashomon_disk::Pattern { phase: None, operation, after: Vec::new(), skip: 0 }])
            .unwrap();
        disk.open("file").write_all(before.as_bytes()).unwrap();

        drop(program.stdin.take());
        disk.held.recv().unwrap();
        assert!(!disk.control.for_user(2).mark_down().unwrap());
        assert!(victim.mark_down().unwrap());
        program.kill().and_then(|()| victim.interrupt()).and_then(|()| program.wait()).unwrap();
        let read = || fs::read_to_string(disk.root.join("file")).unwrap();
        assert_eq!(read(), after);
        disk.open("file").sync_all().unwrap();
        disk.power_off(0);
        assert_eq!(read(), after);
    }
}
