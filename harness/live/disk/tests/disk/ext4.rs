//! The default rules against the real ext4, on a loop device.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Write};
use std::os::fd::AsRawFd;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::process::Command;

use rustix::mount::{UnmountFlags, unmount};

use crate::Disk;

/// `EXT4_IOC_SHUTDOWN`, and its flag that discards the running transaction.
const SHUTDOWN: u32 = 0x8004_587d;
const NO_LOG_FLUSH: u32 = 2;

/// Each sequence is a change and then a sync. `a` and `d/b` are synced files of two pages.
const CHANGES: [&str; 7] = [
    "create c",
    "rename a c",
    "rename d e, rename e d, unlink a",
    "mkdir e, create e/c",
    "truncate a",
    "grow a, rename a c",
    "append a",
];
const SYNCS: [&str; 10] = [
    "",
    "fsync d",
    "fsync d/b",
    "overwrite d/b, fdatasync d/b",
    "overwrite d/b, fsync d/b",
    "append d/b, fdatasync d/b",
    "create d/n, append d/n, fdatasync d/n",
    "rename d/b d/n, fdatasync d/n",
    "rename d/b d/n, fsync d/n",
    "overwrite d/b, dsync d/b",
];

pub(crate) fn check() -> io::Result<()> {
    File::options().write(true).open("/dev/loop-control")?;
    Command::new("mkfs.ext4").arg("-V").output().map(drop)
}

/// Writes two pages. After one large write, the kernel would write both back together.
fn write_pages(mut file: File, byte: u8) -> io::Result<()> {
    (0..2).try_for_each(|_| file.write_all(&[byte; 4096]))
}

fn apply(root: &Path, steps: &str) {
    for step in steps.split(", ").filter(|step| !step.is_empty()) {
        let words: Vec<&str> = step.split(' ').collect();
        let path = root.join(words[1]);
        let open = |flags| File::options().write(true).custom_flags(flags).open(&path).unwrap();
        match words[0] {
            "create" => File::create(&path).map(drop),
            "mkdir" => fs::create_dir(&path),
            "rename" => fs::rename(&path, root.join(words[2])),
            "unlink" => fs::remove_file(&path),
            "truncate" => open(0).set_len(4096),
            "grow" => open(0).set_len(20_480),
            "append" => write_pages(open(libc::O_APPEND), 1),
            "overwrite" => {
                // ext4 records a change only if it alters the time of the file. That time advances with
                // the tick of the kernel, which takes at most 10 ms.
                std::thread::sleep(std::time::Duration::from_millis(11));
                write_pages(open(0), 2)
            }
            "dsync" => open(libc::O_DSYNC).write_all(&[3]),
            "fsync" => File::open(&path).unwrap().sync_all(),
            _ => open(0).sync_data(),
        }
        .expect(step);
    }
}

/// The first byte of each page of each file.
fn state(root: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(root).unwrap().map(Result::unwrap) {
        let name = entry.file_name().into_string().unwrap();
        let bytes = fs::read(entry.path()).unwrap_or_else(|_| {
            files.extend(state(&entry.path()).into_iter().map(|(own, all)| (format!("{name}/{own}"), all)));
            Vec::new()
        });
        files.insert(name, bytes.into_iter().step_by(4096).collect());
    }
    files
}

/// Both disks lose all that they may lose, and must then be equal.
pub(crate) fn a_sync_keeps_what_it_keeps_on_ext4() {
    let (disk, folder) = (Disk::new(), tempfile::tempdir().unwrap());
    let (image, ext4) = (folder.path().join("image"), folder.path().join("ext4"));
    let run = |command: &mut Command| assert!(command.status().unwrap().success(), "{command:?}");
    let mount = || run(Command::new("mount").args(["-o", "loop,commit=600"]).args([&image, &ext4]));
    File::create(&image).and_then(|file| file.set_len(64 << 20)).and(fs::create_dir(&ext4)).unwrap();
    run(Command::new("mkfs.ext4").args(["-q", "-b", "4096", "-O", "^fast_commit"]).arg(&image));
    mount();
    let sequences = CHANGES.iter().flat_map(|change| SYNCS.map(|sync| format!("{change}, {sync}")));
    let mut differences = Vec::new();
    for (number, steps) in sequences.enumerate() {
        let roots = [&ext4, &disk.root].map(|root| root.join(number.to_string()));
        for root in &roots {
            fs::create_dir(root).unwrap();
            apply(root, "mkdir d, create a, append a, create d/b, append d/b, fsync a, fsync d/b, fsync .");
            apply(root, &steps);
        }
        let root = File::open(&ext4).unwrap();
        // SAFETY: The kernel reads the flag during the call.
        assert_eq!(unsafe { libc::ioctl(root.as_raw_fd(), SHUTDOWN.into(), &NO_LOG_FLUSH) }, 0);
        drop(root);
        unmount(&ext4, UnmountFlags::empty()).unwrap();
        mount();
        disk.control.mark_failed_sync().unwrap();
        disk.power_off(0);
        let [real, ours] = roots.map(|root| state(&root));
        differences.extend((real != ours).then(|| format!("{steps}: ext4 {real:?}, model {ours:?}")));
    }
    unmount(&ext4, UnmountFlags::empty()).unwrap();
    assert!(differences.is_empty(), "{differences:#?}");
}
