//! Finds the files that a run needs in order to repeat on another machine.
//!
//! Commands are opaque, so every word of the system file that names a file counts. Scripts and templates are
//! searched in the same way for more scripts. Files that may contain secrets are only listed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rashomon_adapters::fields::Field;
use rashomon_adapters::{Template, secrets};

use super::file::roles::Role;
use super::{Folder, Program};

/// Maximum size of one file and of all files, in bytes.
const MAX_FILE: u64 = 1 << 20;
const MAX_TOTAL: usize = 4 << 20;
/// Maximum number of folders that one text adds to the search for scripts.
const MAX_FOLDERS: usize = 8;
const SCRIPTS: [&str; 14] =
    ["sh", "bash", "py", "rb", "pl", "js", "mjs", "ts", "lua", "java", "go", "clj", "exs", "sql"];
/// Parts of the names of files that usually contain secrets.
const SECRET_NAMES: [&str; 9] =
    [".env", ".key", "keyfile", "keyring", "netrc", "pass", "secret", "token", "credential"];

/// The files of a program, by their paths relative to the folder of its system file.
#[derive(Debug, Default)]
pub struct Sources {
    /// The absolute path of that folder.
    pub folder: PathBuf,
    /// The text of each file, and whether the file is executable.
    pub files: BTreeMap<PathBuf, (String, bool)>,
    /// The files that must not be copied, each with the reason.
    pub omitted: BTreeMap<PathBuf, String>,
}

/// Why a file is needed.
#[derive(Clone, Copy, PartialEq)]
enum Usage {
    SystemFile,
    Template,
    /// The system file names it.
    Direct,
    /// A script or template names it.
    Indirect,
}

/// All strings in a field, with settings expanded.
pub(super) fn strings(field: &Field) -> Vec<Template> {
    match field.list().or_else(|_| field.table("").map(|mut table| table.rest().collect())) {
        Ok(fields) => fields.iter().flat_map(strings).collect(),
        Err(_) => field.pattern().into_iter().collect(),
    }
}

impl Program {
    /// The files that a run with this many nodes uses. `None` for a built-in program.
    pub fn sources(&self, nodes: u16) -> Option<Sources> {
        let Folder::Disk(..) = self.folder else { return None };
        let folder = self.folder.path().canonicalize().ok()?;
        let mode = folder.join(&self.system_files[0]).metadata().ok()?.mode();
        let (mut queue, searched) = self.named_files(nodes, &folder);
        let mut sources = Sources { folder, ..Sources::default() };
        let (mut absolute, mut size) = (BTreeMap::new(), 0);
        while let Some((named, usage)) = queue.pop_front() {
            let path = sources.folder.join(&named);
            // Other absolute paths belong to the machine, like installed programs.
            let is_own =
                path.starts_with(&sources.folder) || matches!(usage, Usage::SystemFile | Usage::Template);
            if !is_own || !path.is_file() {
                continue;
            }
            let name = relative(&path, &sources.folder);
            if !sources.files.contains_key(&name) && !sources.omitted.contains_key(&name) {
                match if size < MAX_TOTAL { read(&path, usage, mode) } else { Err("too many files") } {
                    Ok((text, is_executable)) => {
                        if usage != Usage::SystemFile {
                            let mut folders = vec![PathBuf::new(), name.with_file_name("")];
                            folders.extend(named_folders(&text, &sources.folder));
                            folders.extend_from_slice(&searched);
                            queue.extend(
                                candidates(&text, &folders).into_iter().map(|path| (path, Usage::Indirect)),
                            );
                        }
                        size += text.len();
                        sources.files.insert(name.clone(), (text, is_executable));
                    }
                    Err(reason) => drop(sources.omitted.insert(name.clone(), reason.to_owned())),
                }
            }
            if named.is_absolute() && sources.files.contains_key(&name) {
                absolute.insert(named.display().to_string(), format!("./{}", name.display()));
            }
        }
        for file in &self.system_files {
            if let Some((text, _)) =
                sources.files.get_mut(&relative(&sources.folder.join(file), &sources.folder))
            {
                *text = absolute.iter().fold(text.clone(), |text, (from, to)| text.replace(from, to));
            }
        }
        Some(sources)
    }

    /// The paths that the system file may name, and the folders that it names.
    fn named_files(&self, nodes: u16, folder: &Path) -> (VecDeque<(PathBuf, Usage)>, Vec<PathBuf>) {
        let variants = || std::iter::once(self).chain(self.upgrade.as_deref());
        let mut files: VecDeque<_> =
            self.system_files.iter().map(|name| (name.into(), Usage::SystemFile)).collect();
        let templates = variants().flat_map(|program| &program.roles).flat_map(Role::files);
        files.extend(templates.filter_map(|file| Some((file.name.as_ref()?.into(), Usage::Template))));
        let mut texts = BTreeSet::new();
        for (string, index) in variants()
            .flat_map(|program| &program.strings)
            .flat_map(|string| (1..=nodes).map(move |index| (string, index)))
        {
            texts.insert(secrets::redact(&string.expand(|name| match name {
                "node" => format!("n{index}"),
                _ => index.to_string(),
            })));
        }
        let own = self.folder.path();
        let path = self.path.iter().filter_map(|path| Some(path.strip_prefix(&own).ok()?.to_owned()));
        let folders: Vec<PathBuf> = path.chain([PathBuf::new()]).collect();
        let named = texts.iter().flat_map(|text| candidates(text, &folders));
        files.extend(named.filter(|path| folder.join(path).is_file()).map(|path| (path, Usage::Direct)));
        let text = Vec::from_iter(texts).join("\n");
        let searched = named_folders(&text, folder);
        files.extend(candidates(&text, &searched).into_iter().map(|path| (path, Usage::Indirect)));
        (files, searched)
    }
}

/// The folders that a text names relative to `root`, as in `cd server` or `PYTHONPATH=lib`.
fn named_folders(text: &str, root: &Path) -> Vec<PathBuf> {
    let is_folder =
        |path: &PathBuf| path.is_relative() && path.file_name().is_some() && root.join(path).is_dir();
    candidates(text, &[PathBuf::new()]).into_iter().filter(is_folder).take(MAX_FOLDERS).collect()
}

/// The paths in these folders that the words of a text may stand for, also as names of modules.
fn candidates(text: &str, folders: &[PathBuf]) -> BTreeSet<PathBuf> {
    let mut names = BTreeSet::new();
    for line in text.lines() {
        let words: Vec<&str> = line.split(|c: char| !c.is_alphanumeric() && !"-_./+".contains(c)).collect();
        let imports = words.iter().any(|word| ["import", "require", "require_relative", "-m"].contains(word));
        let package = line.trim_start().strip_prefix("from ").and_then(|rest| rest.split(' ').next());
        for word in words.iter().filter(|word| imports && !word.is_empty()) {
            names.extend(["js", "ts", "rb", "lua"].map(|extension| format!("{word}.{extension}")));
            let module = format!("{}.{word}", package.unwrap_or_default()).replace('.', "/");
            for module in Path::new(module.trim_start_matches('/')).ancestors() {
                names.extend(
                    [".py", "/__init__.py", "/__main__.py"].map(|end| format!("{}{end}", module.display())),
                );
            }
        }
        // A quoted name may contain spaces, and a name may follow a variable, as in `$here/start.sh`.
        let tails =
            words.iter().filter(|_| line.contains('$')).filter_map(|word| Some(word.split_once('/')?.1));
        let quoted = line.split(['"', '\'']).skip(1);
        names.extend(words.iter().copied().chain(tails).chain(quoted).map(str::to_owned));
    }
    folders.iter().flat_map(|folder| names.iter().map(|name| folder.join(name))).collect()
}

/// Reads a file, or returns why it must not be copied. `mode` has the permissions of the system file.
fn read(path: &Path, usage: Usage, mode: u32) -> Result<(String, bool), &'static str> {
    let metadata = path.metadata().ok().filter(|file| file.len() <= MAX_FILE).ok_or("too large")?;
    let text = std::fs::read_to_string(path)
        .ok()
        .filter(|text| !text.contains('\0'))
        .ok_or("not readable as text")?;
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let is_script =
        text.starts_with("#!") || name.rsplit_once('.').is_some_and(|(_, end)| SCRIPTS.contains(&end));
    let is_private =
        SECRET_NAMES.iter().any(|part| name.contains(part)) || mode & !metadata.mode() & 0o004 != 0;
    let redacted = secrets::redact(&text);
    match usage {
        _ if text.contains("PRIVATE KEY-----") => Err("contains a private key"),
        Usage::SystemFile => Ok((redacted, false)),
        // Only a system file understands the placeholder of a secret.
        _ if redacted != text => Err("contains a secret"),
        Usage::Direct if is_private && !is_script => Err("may contain a secret"),
        Usage::Indirect if is_private || !is_script => Err("may contain a secret"),
        Usage::Template | Usage::Direct | Usage::Indirect => Ok((text, metadata.mode() & 0o100 != 0)),
    }
}

/// The shortest way from `folder` to `path`, which are both absolute. Links are not followed.
fn relative(path: &Path, folder: &Path) -> PathBuf {
    let mut plain = PathBuf::new();
    for part in path.components() {
        if part == Component::ParentDir {
            plain.pop();
        } else {
            plain.push(part);
        }
    }
    let shared = plain.iter().zip(folder).take_while(|(one, other)| one == other).count();
    folder
        .components()
        .skip(shared)
        .map(|_| Component::ParentDir)
        .chain(plain.components().skip(shared))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn modules_and_names_inside_words_are_candidates() {
        for (text, file) in [
            ("from kv.disk import wal", "kv/disk/wal.py"),
            ("from kv.disk import Wal", "kv/__init__.py"),
            ("import os, wal", "wal.py"),
            ("python3 -m kv", "kv/__main__.py"),
            ("require('./wal')", "./wal.js"),
            (". \"$(dirname $0)/lib.sh\"", "lib.sh"),
            ("sh 'my node.sh'", "my node.sh"),
            ("psql --file=../a.sql", "../a.sql"),
        ] {
            assert!(candidates(text, &[PathBuf::new()]).contains(Path::new(file)), "{text}");
        }
    }
}
