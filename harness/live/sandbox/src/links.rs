//! The symbolic links that give folders [plain paths](PlainPaths).
//!
//! Links need no privileges, and work in every mount namespace. They are in a temporary folder with a random
//! name, which only its owner can change. A separate process creates that folder and removes it, so the
//! folder also disappears if the harness is killed.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use rashomon_process::logging::OrLog;
use rashomon_process::subprocess::{Subprocess, SubprocessError, doing};
use rashomon_system_file::{PlainPaths, Program, is_plain_path};

/// Plain paths, which are valid until this value is dropped.
#[derive(Debug, Default)]
pub struct Links {
    /// The plain path of each folder that needs one.
    pub paths: PlainPaths,
    /// The target of each link. The name of a link is its index.
    targets: Vec<PathBuf>,
    folder: Option<LinkFolder>,
}

impl Links {
    /// Plain paths to the folder of a run, and to the folders that the commands of its program use.
    pub fn of_run(program: &Program, run: &Path, executable: &Path) -> io::Result<Links> {
        let own = program.folder.path();
        let parents = std::iter::successors(Some(own.clone()), |folder| Some(folder.join("..")));
        let depth = own.canonicalize().map_or(1, |real| real.components().count());
        let variants = [Some(program), program.upgrade.as_deref()].into_iter().flatten();
        let searched = variants.flat_map(|variant| variant.path.clone());
        Links::create(parents.take(depth).chain(searched).chain([std::path::absolute(run)?]), executable)
    }

    /// Plain paths to these absolute folders. Creates nothing if their own paths are plain.
    pub fn create(folders: impl IntoIterator<Item = PathBuf>, executable: &Path) -> io::Result<Links> {
        let mut links = Links::default();
        for folder in folders.into_iter().filter(|folder| !is_plain_path(folder)) {
            let plain = links.plain_path(&folder, executable).map_err(|error| {
                io::Error::other(format!(
                    "a command could misread the path {}, and no link to it can be made in {}: {error}. Set \
                     TMPDIR to a writable folder, or use a path with only ASCII letters, digits, `.`, `-` and `_`",
                    folder.display(),
                    temporary_folder().display()
                ))
            })?;
            links.paths.0.push((folder, plain));
        }
        Ok(links)
    }

    /// The link replaces as little of the path as possible, because programs look for files above their own
    /// folder, as Python does in `.venv/bin`.
    fn plain_path(&mut self, folder: &Path, executable: &Path) -> io::Result<PathBuf> {
        // A folder of `path` need not exist.
        let real = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        let is_odd = |path: &&Path| path.file_name().is_some_and(|name| !is_plain_path(name.as_ref()));
        let Some(target) = real.ancestors().find(is_odd) else { return Ok(real) };
        let link = self.link_to(target, executable)?;
        Ok(link.iter().chain(real.iter().skip(target.iter().count())).collect())
    }

    fn link_to(&mut self, target: &Path, executable: &Path) -> io::Result<PathBuf> {
        let folder = match &mut self.folder {
            Some(folder) => folder,
            empty => empty.insert(LinkFolder::create(executable)?),
        };
        let known = self.targets.iter().position(|other| other == target);
        let link = folder.path.join(known.unwrap_or(self.targets.len()).to_string());
        if known.is_none() {
            symlink(target, &link)?;
            self.targets.push(target.to_owned());
        }
        Ok(link)
    }
}

/// The parent of the folder of links.
fn temporary_folder() -> PathBuf {
    Some(std::env::temp_dir())
        .filter(|path| path.is_absolute() && is_plain_path(path))
        .unwrap_or("/tmp".into())
}

/// The folder of the links, and the process that removes it.
#[derive(Debug)]
struct LinkFolder {
    path: PathBuf,
    process: Child,
}

impl LinkFolder {
    fn create(executable: &Path) -> io::Result<LinkFolder> {
        let mut command = Command::new(executable);
        // A signal to the process group of the harness must not reach this process.
        command.args(Subprocess::Links(temporary_folder()).arguments()).process_group(0).current_dir("/");
        let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn()?;
        let output = BufReader::new(process.stdout.take().expect("it has a pipe"));
        let mut folder = LinkFolder { path: PathBuf::new(), process };
        let line = output.lines().next().ok_or(io::ErrorKind::UnexpectedEof)??;
        folder.path = serde_json::from_str::<Result<PathBuf, String>>(&line)?.map_err(io::Error::other)?;
        Ok(folder)
    }
}

impl Drop for LinkFolder {
    fn drop(&mut self) {
        // Closing the pipe is not enough while another thread forks. The process may have ended already.
        let _ = self.process.stdin.as_ref().map(|mut stdin| stdin.write_all(b"\n"));
        self.process.wait().or_log("removing the links to folders");
    }
}

/// The entry point of the process that owns the folder of links. It prints the path of a new folder in
/// `parent`, and removes that folder when its standard input has a line or ends.
pub fn keep_folder(parent: &Path) -> Result<(), SubprocessError> {
    let create = || -> io::Result<_> {
        let mut builder = tempfile::Builder::new();
        let folder =
            builder.prefix("rashomon-").permissions(Permissions::from_mode(0o700)).tempdir_in(parent)?;
        // Programs of other users follow the links too. The permissions of the targets still apply.
        fs::set_permissions(&folder, Permissions::from_mode(0o711))?;
        // In a run of many days, the lock keeps `systemd-tmpfiles` from removing the folder.
        let lock = File::open(&folder)?;
        lock.try_lock().or_log("locking the folder of links");
        Ok((folder, lock))
    };
    let created = create();
    let answer = created.as_ref().map(|(folder, _)| folder.path()).map_err(ToString::to_string);
    writeln!(io::stdout(), "{}", serde_json::json!(answer)).map_err(doing("naming the folder"))?;
    let Ok((folder, _lock)) = created else { return Ok(()) };
    io::stdin().read_line(&mut String::new()).map_err(doing("waiting for the harness"))?;
    folder.close().map_err(doing("removing the links"))
}
