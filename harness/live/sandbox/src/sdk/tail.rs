//! Reads a file while a program writes it. A pipe would not do: an SDK may truncate its file, and long lines
//! would mix.

use std::fs::{File, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt, PermissionsExt, fchown};
use std::path::PathBuf;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use rashomon_process::logging::OrLog;
use rustix::fs::{FallocateFlags, fallocate};

use crate::line::{Account, CommandLine};
use crate::log_watch::LogWatch;

/// How often the file is polled. An empty file is polled less often, because most programs use no SDK.
const POLL: Duration = Duration::from_millis(1);
const IDLE_POLL: Duration = Duration::from_millis(25);
/// Maximum number of unread bytes. A larger backlog is skipped, so that a program can neither fill the disk
/// nor delay the end of the run.
const MAX_BACKLOG: u64 = 32 << 20;
/// The disk space of data already read is freed in blocks of this size.
const BLOCK: u64 = 1 << 20;

/// A file that reads like a pipe. Dropping it removes the file.
pub(crate) struct Tail {
    path: PathBuf,
    file: File,
    position: u64,
    freed: u64,
    /// Closes when the program has ended.
    running: Receiver<()>,
    has_ended: bool,
    watch: LogWatch,
}

impl Tail {
    /// Creates the file for a command. Must run in the mount namespace of that command. Once the returned
    /// sender is dropped, reading stops at the end of the file.
    pub(crate) fn create(
        path: PathBuf,
        command: &CommandLine,
        watch: LogWatch,
    ) -> io::Result<(Tail, Sender<()>)> {
        let file = File::options().read(true).write(true).create_new(true).mode(0o600).open(&path)?;
        fchown(&file, command.account.as_ref().and_then(Account::owner).map(|(uid, _)| uid), None)?;
        if command.container.is_some() {
            // Make the file writable for all, because the container's entrypoint may switch to another user.
            // Other users of the host cannot reach the file.
            file.set_permissions(Permissions::from_mode(0o666))?;
        }
        let (sender, running) = channel();
        Ok((Tail { path, file, position: 0, freed: 0, running, has_ended: false, watch }, sender))
    }

    fn free_space(&mut self) {
        if self.position.abs_diff(self.freed) >= BLOCK {
            // On a file system without holes, the space is freed with the file.
            let _ = fallocate(
                &self.file,
                FallocateFlags::PUNCH_HOLE | FallocateFlags::KEEP_SIZE,
                0,
                self.position,
            );
            self.freed = self.position;
        }
    }
}

impl Read for Tail {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        loop {
            let length = self.file.metadata()?.len();
            if length < self.position {
                // Another process of the node has emptied the file, and begins a new line.
                self.position = 0;
                return b"\n".as_slice().read(buffer);
            }
            if length - self.position > MAX_BACKLOG {
                self.position = length;
                self.watch.sdk(|findings| findings.is_incomplete = true);
            }
            let count = self.file.read_at(buffer, self.position)?;
            self.position += count as u64;
            self.free_space();
            if count > 0 || self.has_ended {
                // A process that keeps writing after the file was emptied leaves a gap of zero bytes. Turn
                // them into empty lines, which are ignored.
                buffer[..count].iter_mut().filter(|byte| **byte == 0).for_each(|byte| *byte = b'\n');
                return Ok(count);
            }
            let pause = if length == 0 { IDLE_POLL } else { POLL };
            self.has_ended = self.running.recv_timeout(pause) == Err(RecvTimeoutError::Disconnected);
        }
    }
}

impl Drop for Tail {
    fn drop(&mut self) {
        // The program may have removed the file and written to a new file.
        if self.file.metadata().is_ok_and(|file| file.nlink() == 0) {
            self.watch.sdk(|findings| findings.is_incomplete = true);
        }
        // The file of a container is in another mount namespace, so this thread can only empty it.
        std::fs::remove_file(&self.path)
            .or_else(|_| self.file.set_len(0))
            .or_log("removing the output of an SDK");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_followed_when_it_is_emptied_and_skipped_when_it_is_huge() {
        let folder = tempfile::tempdir().unwrap();
        let watch = LogWatch::default();
        let command = CommandLine::new(Vec::new(), PathBuf::new());
        let path = command.sdk_path(folder.path(), 1);
        let (mut tail, _) = Tail::create(path.clone(), &command, watch.clone()).unwrap();
        let mut text = String::new();
        for content in ["first", "new"] {
            std::fs::write(&path, content).unwrap();
            tail.read_to_string(&mut text).unwrap();
        }
        assert!(!watch.findings().sdk.is_incomplete);
        std::fs::File::create(&path).unwrap().set_len(1 << 30).unwrap();
        tail.read_to_string(&mut text).unwrap();
        assert_eq!(text, "first\nnew");
        drop(tail);
        assert!(watch.findings().sdk.is_incomplete && !path.exists());
    }
}
