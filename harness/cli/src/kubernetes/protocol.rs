//! What a pod and this machine send to each other through `kubectl exec`: lines of JSON, and blocks of files.

use std::fs::{self, File};
use std::io::{self, BufRead, Read, Write};
use std::path::{Component, Path, PathBuf};
use std::time::Duration;

use flate2::Compression;
use flate2::read::{ZlibDecoder, ZlibEncoder};
use serde::{Deserialize, Serialize};

/// How long a pod goes on without an order.
pub(super) const LEASE: Duration = Duration::from_mins(2);
/// Maximum size of a block of a file or of the progress, in bytes.
pub(super) const MAX_BLOCK: u64 = 1 << 20;

/// The orders to a pod, one in each line. Each is stored as a file of that name.
pub(super) const RENEW: &str = "renew";
pub(super) const STOP: &str = "stop";
pub(super) const RELEASE: &str = "release";

/// A message from a pod.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum Message {
    /// Lines of standard error, and the offset after them. Without lines, it shows that the connection works.
    Progress { text: String, offset: u64 },
    /// The latest violation that the command has seen. Its run may still go on.
    Violation(String),
    /// A run or a suite begins. The blocks of an incomplete one are discarded.
    Begin,
    /// This many compressed bytes follow, which continue the file.
    Block { path: PathBuf, length: u64 },
    /// The run or suite of this name is complete.
    Complete(PathBuf),
    /// The run of this name no longer exists, as when it was shrunk.
    Removed(PathBuf),
    /// The command has ended, and all its results were sent.
    End(End),
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct End {
    /// The exit code; `None` after a signal.
    pub(super) code: Option<i32>,
    /// Whether Kubernetes has interrupted the command.
    pub(super) is_evicted: bool,
}

impl Message {
    pub(super) fn send(&self, output: &mut impl Write) -> io::Result<()> {
        writeln!(output, "{}", serde_json::to_string(self)?)?;
        output.flush()
    }

    /// Reads the next message, and applies it to the copy of the pod's results in `folder`.
    pub(super) fn receive(input: &mut impl BufRead, folder: &Path) -> io::Result<Message> {
        let mut line = String::new();
        input.take(8 * MAX_BLOCK).read_line(&mut line)?;
        let message = serde_json::from_str(&line)?;
        let partial = folder.join(".partial");
        match &message {
            Message::Begin => remove(&partial)?,
            Message::Block { path, length } => {
                let (path, mut block) = (inside(&partial, path)?, Vec::new());
                input.take((*length).min(2 * MAX_BLOCK)).read_to_end(&mut block)?;
                fs::create_dir_all(path.with_file_name(""))?;
                let mut file = File::options().create(true).append(true).open(path)?;
                io::copy(&mut ZlibDecoder::new(&block[..]).take(MAX_BLOCK), &mut file)?;
            }
            Message::Complete(name) if inside(&partial, name)?.exists() => {
                remove(&folder.join(name))?;
                fs::rename(partial.join(name), folder.join(name))?;
            }
            Message::Removed(name) => remove(&inside(folder, name)?)?,
            Message::Complete(_) | Message::Progress { .. } | Message::Violation(_) | Message::End(_) => {}
        }
        Ok(message)
    }
}

/// Sends the run or suite of this name in `root`.
pub(super) fn send_entry(root: &Path, name: &Path, output: &mut impl Write) -> io::Result<()> {
    Message::Begin.send(output)?;
    send_files(root, name, output)?;
    Message::Complete(name.to_owned()).send(output)
}

fn send_files(root: &Path, name: &Path, output: &mut impl Write) -> io::Result<()> {
    let path = root.join(name);
    let metadata = path.symlink_metadata()?;
    if metadata.is_dir() {
        return fs::read_dir(path)?
            .try_for_each(|entry| send_files(root, &name.join(entry?.file_name()), output));
    }
    // A node may have pointed a link at a secret of the pod.
    if metadata.is_file() && name.to_str().is_some() {
        let file = File::open(path)?;
        for _ in 0..=metadata.len() / MAX_BLOCK {
            let mut block = Vec::new();
            ZlibEncoder::new((&file).take(MAX_BLOCK), Compression::fast()).read_to_end(&mut block)?;
            Message::Block { path: name.to_owned(), length: block.len() as u64 }.send(output)?;
            output.write_all(&block)?;
        }
    }
    Ok(())
}

/// Joins a path from a pod, which must not leave the folder.
fn inside(folder: &Path, path: &Path) -> io::Result<PathBuf> {
    if path.file_name().is_some() && path.components().all(|part| matches!(part, Component::Normal(_))) {
        return Ok(folder.join(path));
    }
    Err(io::Error::other(format!("the pod sent a file outside its results: {}", path.display())))
}

fn remove(folder: &Path) -> io::Result<()> {
    if folder.is_dir() { fs::remove_dir_all(folder) } else { Ok(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn receive_all(mut stream: &[u8], folder: &Path) {
        while Message::receive(&mut stream, folder).is_ok() {}
    }

    #[test]
    fn a_run_arrives_whole_or_not_at_all_and_without_links() {
        let [pod, home] = [(); 2].map(|()| tempfile::tempdir().unwrap());
        let history = "an operation\n".repeat(100_000);
        fs::create_dir(pod.path().join("run")).unwrap();
        fs::write(pod.path().join("run/history"), &history).unwrap();
        std::os::unix::fs::symlink("history", pod.path().join("run/link")).unwrap();
        let mut stream = Vec::new();
        send_entry(pod.path(), Path::new("run"), &mut stream).unwrap();

        receive_all(&stream[..stream.len() - 50], home.path());
        assert!(!home.path().join("run").exists());
        receive_all(&stream, home.path());
        assert_eq!(fs::read_to_string(home.path().join("run/history")).unwrap(), history);
        assert!(!home.path().join("run/link").exists());
    }

    #[test]
    fn a_pod_cannot_reach_other_folders() {
        let home = tempfile::tempdir().unwrap();
        for path in [home.path().join("other"), "../other".into(), PathBuf::new()] {
            let block = Message::Block { path: path.clone(), length: 0 };
            for message in [block, Message::Complete(path.clone()), Message::Removed(path)] {
                let line = serde_json::to_vec(&message).unwrap();
                let error = Message::receive(&mut &line[..], &home.path().join("pod")).unwrap_err();
                assert!(error.to_string().contains("outside its results"), "{message:?}");
            }
        }
    }
}
