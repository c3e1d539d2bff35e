//! Implements the system calls that take more than one operation of the model.

use std::ffi::{OsStr, OsString};
use std::io;
use std::ops::Range;

use fuser::{Errno, FileAttr, FileType, INodeNo, Mode, Owner};
use libc::{FALLOC_FL_KEEP_SIZE, FALLOC_FL_PUNCH_HOLE, FALLOC_FL_ZERO_RANGE};

use super::session::{Listing, Session, Subject};
use crate::model::{Attributes, InodeId, Model, Name, PAGE, ROOT, unsupported};
use crate::protocol::{IOCTL_START, IOCTL_SYNC, IOCTL_UNSUPPORTED_FALLOCATE};

/// Maximum size in bytes of the extended attributes of an inode.
const MAX_EXTENDED: usize = 64 * 1024;

// Requests of `linux/fs.h`, without their direction and size.
const GET_FLAGS: u32 = 0x66_01;
const SET_FLAGS: u32 = 0x66_02;
const GET_VERSION: u32 = 0x76_01;
const GET_EXTENDED_FLAGS: u32 = 0x58_1f;
const SET_EXTENDED_FLAGS: u32 = 0x58_20;

pub(super) fn stat(model: &Model, id: InodeId) -> io::Result<FileAttr> {
    let inode = model.inode(id)?;
    let Attributes { mode, uid, gid, ref target, .. } = inode.attributes;
    let (kind, size) = match mode & libc::S_IFMT {
        libc::S_IFDIR => (FileType::Directory, PAGE),
        libc::S_IFLNK => (FileType::Symlink, target.len() as u64),
        libc::S_IFSOCK => (FileType::Socket, 0),
        libc::S_IFIFO => (FileType::NamedPipe, 0),
        libc::S_IFCHR => (FileType::CharDevice, 0),
        _ => (FileType::RegularFile, inode.contents.size()),
    };
    Ok(FileAttr {
        ino: INodeNo(id),
        size,
        blocks: inode.contents.allocated() * (PAGE / 512),
        atime: inode.accessed,
        mtime: inode.modified,
        ctime: inode.changed,
        crtime: inode.changed,
        kind,
        perm: (mode & 0o7777) as u16,
        nlink: inode.links(),
        uid,
        gid,
        rdev: 0,
        blksize: PAGE as u32,
        flags: 0,
    })
}

/// Like [`stat`], for a reply that gives the kernel a reference to the inode.
pub(super) fn refer(model: &mut Model, id: InodeId) -> io::Result<FileAttr> {
    model.inode_mut(id)?.references += 1;
    stat(model, id)
}

pub(super) fn list(model: &Model, folder: InodeId) -> io::Result<Listing> {
    let parent = model.ancestry(folder).next().map_or(ROOT, |name| name.0);
    let children = model.children(folder).map(|(name, id)| (name.1.clone(), *id));
    let all = [(".".into(), folder), ("..".into(), parent)].into_iter().chain(children);
    all.map(|(name, id)| Ok((name, id, stat(model, id)?.kind))).collect()
}

pub(super) fn attributes(kind: FileType, permissions: Mode, owner: Owner) -> Attributes {
    let kind = match kind {
        FileType::Directory => libc::S_IFDIR,
        FileType::Symlink => libc::S_IFLNK,
        FileType::Socket => libc::S_IFSOCK,
        FileType::NamedPipe => libc::S_IFIFO,
        FileType::CharDevice => libc::S_IFCHR,
        FileType::BlockDevice => libc::S_IFBLK,
        FileType::RegularFile => libc::S_IFREG,
    };
    let mode = kind | u32::from(permissions.bits());
    Attributes { mode, uid: owner.uid, gid: owner.gid, ..Attributes::default() }
}

fn extent(range: &Range<u64>) -> String {
    let length = range.end - range.start;
    format!("{length} {} at {}", if length == 1 { "byte" } else { "bytes" }, range.start)
}

impl Session {
    pub(super) fn make(&self, call: &str, name: &Name, mut new: Attributes) -> Result<FileAttr, Errno> {
        self.change(call, Subject::Name(name), String::new(), |model| {
            let (folder, kind) = (&model.inode(name.0)?.attributes, new.mode & libc::S_IFMT);
            if folder.mode & libc::S_ISGID != 0 {
                new.gid = folder.gid;
                new.mode |= if kind == libc::S_IFDIR { libc::S_ISGID } else { 0 };
            }
            let id = model.create(Some(name.clone()), new)?;
            refer(model, id)
        })
    }

    pub(super) fn remove(&self, call: &str, name: &Name) -> Result<(), Errno> {
        self.change(call, Subject::Name(name), String::new(), |model| model.remove(name.clone()))
    }

    pub(super) fn move_name(&self, from: &Name, to: Name, flags: u32) -> Result<(), Errno> {
        let relation = if flags == libc::RENAME_EXCHANGE { "in exchange for" } else { "to" };
        let detail = format!("{relation} {}", self.state()?.model.path_of(&to));
        self.change("rename", Subject::Name(from), detail, |model| match flags & !libc::RENAME_NOREPLACE {
            0 => model.rename(from.clone(), to),
            libc::RENAME_EXCHANGE => model.exchange(from.clone(), to),
            libc::RENAME_WHITEOUT => model.rename_with_whiteout(from.clone(), to),
            _ => Err(unsupported(&format!("`rename` with the flags {flags:#x}"))),
        })
    }

    pub(super) fn write_at(
        &self,
        id: InodeId,
        offset: u64,
        bytes: &[u8],
        is_mapped: bool,
    ) -> Result<u32, Errno> {
        let length = bytes.len() as u64;
        // The program has already changed a mapped page, so it is too late to report a full disk.
        let length = if is_mapped { length } else { self.room(id, offset..offset + length)? };
        let subject =
            if is_mapped || self.may_be_seen(id)? { Subject::Cached(id) } else { Subject::Inode(id) };
        let detail = extent(&(offset..offset + length));
        self.change("write", subject, detail, |model| model.write(id, offset, &bytes[..length as usize]))?;
        Ok(length as u32)
    }

    pub(super) fn truncate(&self, id: InodeId, size: u64) -> Result<(), Errno> {
        self.change("truncate", Subject::Inode(id), format!("to {size} bytes"), |model| {
            model.resize(id, size)
        })
    }

    pub(super) fn allocate(&self, id: InodeId, range: Range<u64>, mode: i32) -> Result<(), Errno> {
        self.change("fallocate", Subject::Inode(id), extent(&range), |model| {
            if mode & !(FALLOC_FL_KEEP_SIZE | FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE) != 0 {
                return Err(unsupported(&format!("`fallocate` with mode {mode:#x}")));
            }
            if mode & FALLOC_FL_PUNCH_HOLE == 0 {
                model.reserve(id, range.clone())?;
            }
            if mode & (FALLOC_FL_PUNCH_HOLE | FALLOC_FL_ZERO_RANGE) != 0 {
                model.zero(id, range.clone())?;
            }
            if mode & FALLOC_FL_KEEP_SIZE == 0 && range.end > model.inode(id)?.contents.size() {
                model.resize(id, range.end)?;
            }
            Ok(())
        })
    }

    pub(super) fn set_extended(
        &self,
        id: InodeId,
        name: &OsStr,
        value: &[u8],
        flags: i32,
    ) -> Result<(), Errno> {
        let mut state = self.state()?;
        let all = &mut state.model.inode_mut(id)?.attributes.extended;
        let size =
            |(other, value): (&OsString, &Vec<u8>)| if other == name { 0 } else { other.len() + value.len() };
        match (flags, all.contains_key(name)) {
            // ACLs are not supported, as on a mount with `noacl`. Tools such as `cp` then fall back to
            // `chmod`.
            _ if name.as_encoded_bytes().starts_with(b"system.") => Err(Errno::EOPNOTSUPP),
            (libc::XATTR_CREATE, true) => Err(Errno::EEXIST),
            (libc::XATTR_REPLACE, false) => Err(Errno::ENODATA),
            _ if all.iter().map(size).sum::<usize>() + name.len() + value.len() > MAX_EXTENDED => {
                Err(Errno::ENOSPC)
            }
            _ => {
                all.insert(name.to_owned(), value.to_owned());
                Ok(())
            }
        }
    }

    /// Serves an `ioctl`. The output of every supported request consists of zeros.
    pub(super) fn control(&self, request: u32) -> Result<(), Errno> {
        let refuse = |what| self.with(|_| Err(unsupported(what)));
        match request & 0xffff {
            IOCTL_START => self.state().map(|mut state| state.users.get(self.user).points.start()),
            // Errors are not returned. The caller is not the program, and must go on if the program is killed
            // at this sync. `Control::check` reports any other error.
            IOCTL_SYNC => {
                self.change("sync", Subject::Inode(ROOT), String::new(), Model::sync_all).or(Ok(()))
            }
            IOCTL_UNSUPPORTED_FALLOCATE => {
                self.state()?.fail(&unsupported("`fallocate` that collapses or inserts a range"));
                Ok(())
            }
            GET_FLAGS | GET_EXTENDED_FLAGS | GET_VERSION => Ok(()),
            SET_FLAGS | SET_EXTENDED_FLAGS => refuse("`ioctl` that sets the flags of a file (`chattr`)"),
            // Programs probe for terminals and for features of particular file systems.
            _ => Err(Errno::ENOTTY),
        }
    }
}
