//! Without crashes, the disk behaves like a real one.

use std::fs::{self, File, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{FileExt, MetadataExt, PermissionsExt, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use rustix::fs::{CWD, FallocateFlags, IFlags, RenameFlags, fallocate, renameat_with};

use crate::{Disk, with_mapping};

const PATHS: [&str; 8] = ["a", "b", "d", "e", "d/a", "d/e", "d/e/a", "e/a"];

/// A kind of operation, two paths, an offset and a length.
type Step = (u8, usize, usize, u64, u64);

/// `file` stays open while it is renamed or deleted.
fn apply(root: &Path, file: &mut File, (kind, first, second, offset, length): Step) -> io::Result<()> {
    let (path, other) = (root.join(PATHS[first]), root.join(PATHS[second]));
    let bytes = &format!("{offset} ").repeat(length as usize).into_bytes()[..length as usize];
    let rename = |flags| Ok(renameat_with(CWD, &path, CWD, &other, flags)?);
    match kind {
        0..3 => File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(kind == 0)
            .open(path)
            .map(|new| *file = new),
        3..6 => file.write_all_at(bytes, offset),
        6 => File::options().append(true).open(path)?.write_all(bytes),
        7 => file.set_len(offset),
        8 => Ok(fallocate(file, FallocateFlags::empty(), offset, length)?),
        9 => Ok(fallocate(file, FallocateFlags::KEEP_SIZE, offset, length)?),
        10 => Ok(fallocate(file, FallocateFlags::KEEP_SIZE | FallocateFlags::PUNCH_HOLE, offset, length)?),
        11 => with_mapping(file, |mapped| mapped[offset as usize % mapped.len()] ^= 1),
        12 => file.set_permissions(Permissions::from_mode(0o600 | offset as u32 & 0o177)),
        13 | 14 => fs::create_dir_all(path),
        15 => fs::remove_dir(path),
        16 => fs::remove_file(path),
        17 => fs::hard_link(path, other),
        18 => symlink(PATHS[first], other),
        19 => rename(RenameFlags::EXCHANGE),
        20 => rename(RenameFlags::NOREPLACE),
        _ => rename(RenameFlags::empty()),
    }
}

fn contents(file: &File) -> Vec<u8> {
    let mut bytes = vec![0; file.metadata().unwrap().len() as usize];
    file.read_exact_at(&mut bytes, 0).unwrap();
    bytes
}

/// Describes everything below a folder. The size and the links of a folder differ between real file systems.
fn tree(folder: &Path) -> Vec<(String, Vec<u8>)> {
    let mut all = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (path, file) = (entry.path(), entry.metadata().unwrap());
        let name = format!("{} {:o} {:?}", entry.file_name().display(), file.mode(), path.read_link().ok());
        if entry.file_type().unwrap().is_dir() {
            all.extend(tree(&path).into_iter().map(|(child, bytes)| (format!("{name}/{child}"), bytes)));
            all.push((name, Vec::new()));
        } else {
            all.push((format!("{name} {} {}", file.nlink(), file.len()), fs::read(path).unwrap_or_default()));
        }
    }
    all.sort();
    all
}

pub(crate) fn random_operations_have_the_results_of_a_real_disk() {
    let disk = Disk::new();
    let steps = vec((0..23_u8, 0..PATHS.len(), 0..PATHS.len(), 0..14_000_u64, 1..9000_u64), 0..60);
    let config = ProptestConfig { failure_persistence: None, ..ProptestConfig::default() };
    let result = TestRunner::new(config).run(&(steps, any::<u64>()), |(steps, seed)| {
        let roots = [tempfile::tempdir()?, tempfile::tempdir_in(&disk.root)?];
        let [real, ours] = roots.each_ref().map(|root| {
            let mut file = tempfile::tempfile_in(root).unwrap();
            let results = steps.iter().map(|step| {
                let result = apply(root.path(), &mut file, *step).map_err(|error| error.raw_os_error());
                (result, contents(&file), file.metadata().unwrap().nlink())
            });
            (results.collect::<Vec<_>>(), tree(root.path()))
        });
        prop_assert!(real == ours);
        // A new mount shows the server's state instead of the kernel's cache.
        rashomon_disk::sync(&disk.root)?;
        prop_assert_eq!(disk.power_off(seed).lost_bytes, 0);
        prop_assert!(real.1 == tree(roots[1].path()), "a difference after a sync and a power failure");
        Ok(())
    });
    result.unwrap();
    disk.control.check().unwrap();
}

pub(crate) fn locks_and_sockets_work() {
    let disk = Disk::new();
    let (first, second) = (disk.open("lock"), disk.open("lock"));
    first.lock().unwrap();
    assert!(second.try_lock().is_err());
    drop(first);
    second.try_lock().unwrap();

    let listener = UnixListener::bind(disk.root.join("socket")).unwrap();
    UnixStream::connect(disk.root.join("socket")).unwrap().write_all(b"hello").unwrap();
    assert_eq!(io::read_to_string(listener.accept().unwrap().0).unwrap(), "hello");
}

pub(crate) fn no_name_reaches_the_host() {
    let host = tempfile::tempdir().unwrap();
    let (root, outside) = (host.path().join("disk"), host.path().join("file"));
    fs::create_dir(&root).and_then(|()| fs::write(&outside, "precious")).unwrap();
    let (before, disk) = (tree(host.path()), Disk::at(&root));
    for seed in 0..20 {
        // Undoing or repeating these operations by their paths would follow the link.
        let folder = root.join(seed.to_string());
        fs::create_dir(&folder).and_then(|()| fs::write(folder.join("file"), "other")).unwrap();
        fs::remove_dir_all(&folder).and_then(|()| symlink("..", folder)).unwrap();
        disk.power_off(seed);
    }
    drop(disk);
    assert_eq!(tree(host.path()), before);
}

pub(crate) fn an_unsupported_operation_is_named() {
    let disk = Disk::new();
    let file = disk.open("file");
    assert!(!io::IsTerminal::is_terminal(&file));
    disk.control.check().unwrap();
    assert_eq!(rustix::fs::ioctl_setflags(file, IFlags::SYNC), Err(rustix::io::Errno::OPNOTSUPP));
    assert!(disk.control.check().unwrap_err().to_string().contains("chattr"));
}
