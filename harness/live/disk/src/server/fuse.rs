//! Translates the requests of FUSE.
//!
//! The kernel itself implements what is missing here: locks, `lseek`, `copy_file_range`, sockets and pipes.
//! It sends each `write` at once, and follows it by `fsync` if the file has `O_SYNC` or `O_DSYNC`.

use std::ffi::OsStr;
use std::io;
use std::path::Path;
use std::time::Duration;

use fuser::{
    Errno, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, IoctlFlags, KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCreate, ReplyData, ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyIoctl, ReplyOpen, ReplyStatfs,
    ReplyWrite, ReplyXattr, Request, SecurityContext, SetAttr, TimeOrNow, WriteFlags, XattrFlags,
};

use super::calls::{attributes, list, refer, stat};
use super::session::{Session, Subject};
use super::syncs::Caller;
use crate::model::{Attributes, CAPACITY, MAX_INODES, MAX_NAME, PAGE, unsupported};

/// The kernel may cache everything, since all changes pass through it.
const TTL: Duration = Duration::from_hours(24);

/// Replies with the error of a result, or with the given call.
macro_rules! answer {
    ($reply:ident, $result:expr) => {
        answer!($reply, $result, |()| $reply.ok())
    };
    ($reply:ident, $result:expr, |$value:pat_param| $success:expr) => {
        match $result {
            Ok($value) => $success,
            Err(error) => $reply.error(error),
        }
    };
}

fn entry(reply: ReplyEntry, result: Result<FileAttr, Errno>) {
    answer!(reply, result, |file| reply.entry(&TTL, &file, Generation(0)));
}

fn created(reply: ReplyCreate, session: &Session, result: Result<FileAttr, Errno>) {
    answer!(reply, result, |file| reply.created(
        &TTL,
        &file,
        Generation(0),
        session.new_handle(),
        session.open_flags()
    ));
}

fn caller(request: &Request, handle: FileHandle) -> Caller {
    Caller { thread: request.pid(), handle: handle.0 }
}

fn sized(reply: ReplyXattr, size: u32, result: Result<Vec<u8>, Errno>) {
    match result {
        Ok(bytes) if size == 0 => reply.size(bytes.len() as u32),
        Ok(bytes) if bytes.len() > size as usize => reply.error(Errno::ERANGE),
        Ok(bytes) => reply.data(&bytes),
        Err(error) => reply.error(error),
    }
}

impl Filesystem for Session {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // This capability saves a request before each write. It makes the server responsible for clearing
        // setuid bits, which have no effect on this mount anyway.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        // With this one, a direct write that fills the disk would fail instead of being short.
        config.remove_capabilities(InitFlags::FUSE_ASYNC_DIO);
        Ok(())
    }

    fn lookup(&self, _: &Request, folder: INodeNo, name: &OsStr, reply: ReplyEntry) {
        entry(reply, self.with(|model| refer(model, model.lookup(&(folder.0, name.into()))?)));
    }

    fn forget(&self, _: &Request, id: INodeNo, references: u64) {
        self.mount().cache.forget(id.0);
        if let Ok(mut state) = self.state() {
            state.model.release(id.0, references);
        }
    }

    fn getattr(&self, _: &Request, id: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        answer!(reply, self.with(|model| stat(model, id.0)), |file| reply.attr(&TTL, &file));
    }

    fn setattr(
        &self,
        request: &Request,
        id: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr { mode, uid, gid, size, atime: accessed, mtime: modified, .. } = changes;
        if let Some(Err(error)) = size.map(|size| self.of(request).truncate(id.0, size)) {
            return reply.error(error);
        }
        let result = self.with(|model| {
            let (now, inode) = (model.now, model.touch(id.0)?);
            let time = |time| if let TimeOrNow::SpecificTime(time) = time { time } else { now };
            let old = &mut inode.attributes;
            old.mode = mode.map_or(old.mode, |mode| old.mode & libc::S_IFMT | u32::from(mode.bits()));
            (old.uid, old.gid) = (uid.unwrap_or(old.uid), gid.unwrap_or(old.gid));
            inode.accessed = accessed.map_or(inode.accessed, time);
            inode.modified = modified.map_or(inode.modified, time);
            stat(model, id.0)
        });
        answer!(reply, result, |file| reply.attr(&TTL, &file));
    }

    fn readlink(&self, _: &Request, id: INodeNo, reply: ReplyData) {
        let target = self.with(|model| Ok(model.inode(id.0)?.attributes.target.clone()));
        answer!(reply, target, |target| reply.data(target.as_encoded_bytes()));
    }

    fn create(
        &self,
        request: &Request,
        folder: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let file = attributes(FileType::RegularFile, mode, owner);
        created(reply, self, self.of(request).make("create", &(folder.0, name.into()), file));
    }

    fn tmpfile(
        &self,
        _: &Request,
        _: INodeNo,
        mode: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let file = attributes(FileType::RegularFile, mode, owner);
        created(reply, self, self.with(|model| model.create(None, file).and_then(|id| refer(model, id))));
    }

    fn mknod(
        &self,
        request: &Request,
        folder: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        device: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        // Devices are not supported, except for character device 0, with which overlayfs marks a deleted
        // file.
        if device != 0 || kind == FileType::BlockDevice {
            return entry(reply, self.with(|_| Err(unsupported("`mknod` of a device"))));
        }
        entry(
            reply,
            self.of(request).make("create", &(folder.0, name.into()), attributes(kind, mode, owner)),
        );
    }

    fn mkdir(
        &self,
        request: &Request,
        folder: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let new = attributes(FileType::Directory, mode, owner);
        entry(reply, self.of(request).make("mkdir", &(folder.0, name.into()), new));
    }

    fn symlink(
        &self,
        request: &Request,
        folder: INodeNo,
        name: &OsStr,
        to: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mode = Mode::S_IRWXU | Mode::S_IRWXG | Mode::S_IRWXO;
        let link = Attributes { target: to.into(), ..attributes(FileType::Symlink, mode, owner) };
        entry(reply, self.of(request).make("symlink", &(folder.0, name.into()), link));
    }

    fn link(&self, request: &Request, id: INodeNo, folder: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let name = (folder.0, name.into());
        let result = self.of(request).change("link", Subject::Name(&name), String::new(), |model| {
            model.link(id.0, name.clone())?;
            refer(model, id.0)
        });
        entry(reply, result);
    }

    fn unlink(&self, request: &Request, folder: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        answer!(reply, self.of(request).remove("unlink", &(folder.0, name.into())));
    }

    fn rmdir(&self, request: &Request, folder: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        answer!(reply, self.of(request).remove("rmdir", &(folder.0, name.into())));
    }

    fn rename(
        &self,
        request: &Request,
        from: INodeNo,
        old: &OsStr,
        to: INodeNo,
        new: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        answer!(reply, self.of(request).move_name(&(from.0, old.into()), (to.0, new.into()), flags.bits()));
    }

    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        reply.opened(self.new_handle(), self.open_flags());
    }

    fn read(
        &self,
        _: &Request,
        id: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.mount().cache.add_read(id.0, offset + u64::from(size));
        let bytes = self.with(|model| model.read(id.0, offset..offset + u64::from(size)));
        answer!(reply, bytes, |bytes| reply.data(&bytes));
    }

    fn write(
        &self,
        request: &Request,
        id: INodeNo,
        handle: FileHandle,
        offset: u64,
        bytes: &[u8],
        flags: WriteFlags,
        mode: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let is_mapped = flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        let result = self.of(request).write_at(id.0, offset, bytes, is_mapped);
        // `O_SYNC` includes the bit of `O_DSYNC`, so this covers both.
        if let (Ok(length), false, true) = (result, is_mapped, mode.0 & libc::O_DSYNC != 0) {
            self.mount().files.add_written(caller(request, handle), offset..offset + u64::from(length));
        }
        answer!(reply, result, |length| reply.written(length));
    }

    fn fallocate(
        &self,
        request: &Request,
        id: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        answer!(reply, self.of(request).allocate(id.0, offset..offset + length, mode.bits()));
    }

    fn fsync(
        &self,
        request: &Request,
        id: INodeNo,
        handle: FileHandle,
        is_data_only: bool,
        reply: ReplyEmpty,
    ) {
        self.of(request).sync(id.0, caller(request, handle), is_data_only, reply);
    }

    fn fsyncdir(&self, request: &Request, id: INodeNo, handle: FileHandle, _: bool, reply: ReplyEmpty) {
        self.of(request).sync(id.0, caller(request, handle), false, reply);
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.opened(self.new_handle(), FopenFlags::empty());
    }

    fn readdir(&self, _: &Request, id: INodeNo, handle: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let mut mount = self.mount();
        let listing = mount.listings.entry(handle.0).or_default();
        if offset == 0 || listing.is_empty() {
            match self.with(|model| list(model, id.0)) {
                Ok(entries) => *listing = entries,
                Err(error) => return reply.error(error),
            }
        }
        for (index, (name, id, kind)) in listing.iter().enumerate().skip(offset as usize) {
            if reply.add(INodeNo(*id), index as u64 + 1, *kind, name) {
                break;
            }
        }
        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, handle: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.mount().listings.remove(&handle.0);
        reply.ok();
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let (page, files) = (PAGE as u32, MAX_INODES as u64);
        answer!(reply, self.with(|model| Ok(model.free())), |(pages, inodes)| {
            reply.statfs(CAPACITY, pages, pages, files, inodes, page, MAX_NAME as u32, page);
        });
    }

    fn setxattr(
        &self,
        _: &Request,
        id: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        answer!(reply, self.set_extended(id.0, name, value, flags.bits()));
    }

    fn getxattr(&self, _: &Request, id: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let value = self.with(|model| Ok(model.inode(id.0)?.attributes.extended.get(name).cloned()));
        sized(reply, size, value.and_then(|value| value.ok_or(Errno::ENODATA)));
    }

    fn listxattr(&self, _: &Request, id: INodeNo, size: u32, reply: ReplyXattr) {
        let names = self.with(|model| {
            let names = model.inode(id.0)?.attributes.extended.keys();
            Ok(names.flat_map(|name| [name.as_encoded_bytes(), b"\0"].concat()).collect())
        });
        sized(reply, size, names);
    }

    fn removexattr(&self, _: &Request, id: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let value = self.with(|model| Ok(model.inode_mut(id.0)?.attributes.extended.remove(name)));
        answer!(reply, value.and_then(|value| value.map(drop).ok_or(Errno::ENODATA)));
    }

    fn ioctl(
        &self,
        request: &Request,
        _: INodeNo,
        _: FileHandle,
        _: IoctlFlags,
        command: u32,
        _: &[u8],
        size: u32,
        reply: ReplyIoctl,
    ) {
        // `FS_IOC_GETVERSION` is declared with a `long`, but the caller may have room only for an `int`.
        let size = if command == libc::FS_IOC_GETVERSION as u32 { 4 } else { size as usize };
        answer!(reply, self.of(request).control(command), |()| reply.ioctl(0, &vec![0; size]));
    }
}
