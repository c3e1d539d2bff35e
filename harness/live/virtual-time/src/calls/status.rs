//! The status of a file, as the kernel writes it into the memory of a program.

use std::fs;

use rustix::fs::{Statx, StatxFlags, StatxTimestamp, makedev};

/// The id of a user or a group that a namespace does not have.
const UNKNOWN_ID: u32 = 65_534;

#[derive(Clone, Copy)]
pub(super) enum Format {
    Stat,
    Statx,
}

/// The bytes of the status of a regular file or a folder, for this thread.
pub(super) fn encode(status: &Statx, format: Format, thread: u32) -> Vec<u8> {
    let both = |low: u32, high: u32| u64::from(low) | u64::from(high) << 32;
    let words_of = |time: StatxTimestamp| [time.tv_sec.cast_unsigned(), time.tv_nsec.into()];
    let [read, modified, changed] = [status.stx_atime, status.stx_mtime, status.stx_ctime].map(words_of);
    let &Statx { stx_ino: inode, stx_size: size, stx_blocks: blocks, stx_blksize: block_size, .. } = status;
    let (mode, links) = (u32::from(status.stx_mode), status.stx_nlink);
    let (major, minor) = (status.stx_dev_major, status.stx_dev_minor);
    let [user, group] = owner_for(thread, status);
    let words = match format {
        Format::Stat => {
            let identity = [makedev(major, minor), inode, links.into(), both(mode, user), group.into(), 0];
            [&identity[..], &[size, block_size.into(), blocks], &read, &modified, &changed, &[0; 3]].concat()
        }
        Format::Statx => {
            let fields = (StatxFlags::BASIC_STATS | StatxFlags::MNT_ID).bits();
            let identity = [both(fields, block_size), 0, both(links, user), both(group, mode), inode];
            let place = [0, both(major, minor), status.stx_mnt_id];
            [&identity[..], &[size, blocks, 0], &read, &[0; 2], &changed, &modified, &place, &[0; 13]]
                .concat()
        }
    };
    words.into_iter().flat_map(u64::to_ne_bytes).collect()
}

/// The user and the group of a file, as the namespace of a thread numbers them.
fn owner_for(thread: u32, status: &Statx) -> [u32; 2] {
    if fs::read_link(format!("/proc/{thread}/ns/user")).ok() == fs::read_link("/proc/self/ns/user").ok() {
        return [status.stx_uid, status.stx_gid];
    }
    [("uid_map", status.stx_uid), ("gid_map", status.stx_gid)].map(|(file, id)| {
        let map = fs::read_to_string(format!("/proc/{thread}/{file}")).unwrap_or_default();
        let numbers: Vec<u32> = map.split_whitespace().flat_map(str::parse).collect();
        let inner_id = |[inner, outer, count]: &[u32; 3]| {
            id.checked_sub(*outer).filter(|offset| offset < count).map(|offset| inner + offset)
        };
        numbers.as_chunks().0.iter().find_map(inner_id).unwrap_or(UNKNOWN_ID)
    })
}
