//! Finds the files to copy into a run's folder, so that the run can be repeated on another machine.
//!
//! The harness cannot know which files a command reads. So it copies every file that a word in the system
//! file names, and the source code in the project's folders. Installed libraries, and files that may contain
//! secrets, are listed but not copied.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::os::unix::fs::MetadataExt;
use std::path::{Component, Path, PathBuf};

use rashomon_core::OrderBy;
use rashomon_user_text::fields::{Field, Source};
use rashomon_user_text::{Template, secrets};

use super::file::roles::Role;
use super::{Folder, IgnoredFiles, Program};

/// Maximum size of one file and of all files, in bytes.
const MAX_FILE: u64 = 1 << 20;
const MAX_TOTAL: usize = 4 << 20;
/// Maximum number of files and folders that the search for source code looks at.
const MAX_ENTRIES: usize = 2000;
const SOURCE_CODE: [&str; 21] = [
    "sh", "bash", "py", "rb", "pl", "php", "js", "mjs", "cjs", "ts", "lua", "java", "go", "clj", "ex", "exs",
    "sql", "html", "css", "j2", "jinja",
];
/// The source code in which a value needs no quotes.
const WITHOUT_EXPRESSIONS: [&str; 4] = ["sh", "bash", "j2", "jinja"];
/// Endings of file names that mark their folder as installed libraries or build output.
const INSTALLED: [&str; 4] = ["pyvenv.cfg", ".dist-info", "conda-meta", "CACHEDIR.TAG"];
const LIBRARIES: [&str; 4] = ["node_modules", "site-packages", "dist-packages", "vendor"];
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
    /// The files and folders that are not copied, each with the reason.
    pub omitted: BTreeMap<PathBuf, String>,
    /// The files that get a checksum: those that are copied, or omitted only because they have a known
    /// secret. Other omitted files may be no more than a password, which their checksum would reveal.
    pub checked: BTreeSet<PathBuf>,
    /// The system file and the files that it names, whether they are copied or not.
    pub named: BTreeSet<PathBuf>,
}

/// Why a file is needed.
#[derive(Clone, Copy, PartialEq)]
enum Usage {
    SystemFile,
    Template,
    /// The system file names it.
    Direct,
    /// It is in a folder of the project.
    Nearby,
}

/// All strings in a field, with settings expanded.
pub(super) fn strings(field: &Field) -> Vec<Template> {
    match field.list().or_else(|_| field.table("").map(|mut table| table.rest().collect())) {
        Ok(fields) => fields.iter().flat_map(strings).collect(),
        Err(_) => field.pattern().into_iter().collect(),
    }
}

pub(super) fn names_shared(strings: &[Template]) -> bool {
    strings.iter().flat_map(Template::placeholders).any(|name| name == "shared")
}

impl Program {
    /// The files that a run with this many nodes uses. `None` for a built-in program.
    pub fn sources(&self, nodes: u16) -> Option<Sources> {
        let Folder::Disk(..) = self.folder else { return None };
        let folder = self.folder.path().canonicalize().ok()?;
        let mode = folder.join(&self.system_files[0]).metadata().ok()?.mode();
        let (mut files, folders) = self.named_files(nodes, &folder);
        let mut sources = Sources { folder, ..Sources::default() };
        let mut ignored = IgnoredFiles::new(&sources.folder);
        let mut nearby = sources.search(folders);
        // A hidden file is not source code. If git ignores it, as with `.env`, it must be listed as missing.
        nearby.retain(|name| !is_hidden(name) || ignored.check(name).is_err());
        files.extend(nearby.into_iter().map(|path| (path, Usage::Nearby)));
        let (mut absolute, mut size) = (BTreeMap::new(), 0);
        for (named, usage) in files {
            let path = sources.folder.join(&named);
            // Files outside the project's folder, such as installed programs, are not copied.
            let is_own =
                path.starts_with(&sources.folder) || matches!(usage, Usage::SystemFile | Usage::Template);
            if !is_own || !path.is_file() {
                continue;
            }
            let name = relative(&path, &sources.folder);
            sources.named.extend((usage != Usage::Nearby).then(|| name.clone()));
            if !sources.files.contains_key(&name) && !sources.omitted.contains_key(&name) {
                let content = match ignored.check(&named) {
                    Err(reason) => Err(reason),
                    Ok(()) if size >= MAX_TOTAL => Err("too many files"),
                    Ok(()) => read(&path, usage, mode),
                };
                match content {
                    Ok((text, is_executable)) => {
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
        let system_files: Vec<PathBuf> = self
            .system_files
            .iter()
            .map(|file| relative(&sources.folder.join(file), &sources.folder))
            .collect();
        for file in &system_files {
            if let Some((text, _)) = sources.files.get_mut(file) {
                *text = absolute.iter().fold(text.clone(), |text, (from, to)| text.replace(from, to));
            }
        }
        sources.checked = sources.files.keys().cloned().collect();
        sources.remove_secrets(&system_files);
        Some(sources)
    }

    /// The sources of a program whose system file is generated from these Compose files, or from this
    /// executable. They get checksums, and are not copied. `None` for a built-in program.
    pub fn given_files(&self, files: &[PathBuf]) -> Option<Sources> {
        let Folder::Disk(..) = self.folder else { return None };
        let folder = self.folder.path().canonicalize().ok()?;
        let name = |file: &PathBuf| {
            let parent = std::path::absolute(file).ok()?.with_file_name("").canonicalize().ok()?;
            Some(relative(&parent.join(file.file_name()?), &folder))
        };
        let checked = files.iter().filter_map(name).collect();
        Some(Sources { folder, checked, ..Sources::default() })
    }

    /// The files that the system file names, and the folders to search.
    fn named_files(&self, nodes: u16, folder: &Path) -> (Vec<(PathBuf, Usage)>, VecDeque<PathBuf>) {
        let variants = || std::iter::once(self).chain(self.upgrade.as_deref());
        let mut files: Vec<_> =
            self.system_files.iter().map(|name| (name.into(), Usage::SystemFile)).collect();
        let templates = variants().flat_map(|program| &program.roles).flat_map(Role::files);
        files.extend(templates.filter_map(|file| Some((file.name.as_ref()?.into(), Usage::Template))));
        let mut texts = BTreeSet::new();
        for (string, index) in variants()
            .flat_map(|program| &program.strings)
            .flat_map(|string| (1..=nodes).map(move |index| (string, index)))
        {
            texts.insert(secrets::redact_known(&string.expand(|name| match name {
                "node" => format!("n{index}"),
                _ => index.to_string(),
            })));
        }
        let own = self.folder.path();
        let path = self.path.iter().filter_map(|path| Some(path.strip_prefix(&own).ok()?.to_owned()));
        let folders: Vec<PathBuf> = path.chain([PathBuf::new()]).collect();
        let named: Vec<PathBuf> = texts.iter().flat_map(|text| candidates(text, &folders)).collect();
        let mut searched = VecDeque::from([PathBuf::new()]);
        for path in named {
            let is_own = path.is_relative() && path.file_name().is_some();
            if folder.join(&path).is_file() {
                searched.extend((is_own && is_source_code(&path)).then(|| path.with_file_name("")));
                files.push((path, Usage::Direct));
            } else if is_own && folder.join(&path).is_dir() {
                searched.push_back(path);
            }
        }
        (files, searched)
    }
}

impl Sources {
    /// Puts placeholders into the system files, and omits the other files that have a secret. Only a system
    /// file expands `{env.NAME}` again.
    fn remove_secrets(&mut self, system_files: &[PathBuf]) {
        self.files.retain(|name, (text, _)| {
            let is_clean = if system_files.contains(name) {
                *text = secrets::redact_copy(text);
                // A placeholder cannot stand for a number or a key.
                Source { origin: "", text }.parse().is_ok()
            } else {
                !secrets::contains_secret(text)
            };
            if !is_clean {
                self.omitted.insert(name.clone(), "contains a secret".to_owned());
            }
            is_clean
        });
    }

    /// Lists the files below `folders`, breadth first. Skipped folders are added to `omitted`.
    fn search(&mut self, mut folders: VecDeque<PathBuf>) -> Vec<PathBuf> {
        let (mut files, mut seen, mut count) = (Vec::new(), BTreeSet::new(), 0);
        while let Some(next) = folders.pop_front() {
            let name = relative(&self.folder.join(next), &self.folder);
            if !seen.insert(name.clone()) {
                continue;
            }
            let listing = std::fs::read_dir(self.folder.join(&name)).into_iter().flatten().flatten();
            let mut entries: Vec<_> = listing.take(MAX_ENTRIES.saturating_sub(count)).collect();
            entries.order_by_key(std::fs::DirEntry::file_name);
            let has =
                |end: &str| entries.iter().any(|entry| entry.file_name().to_string_lossy().ends_with(end));
            let is_root = name.as_os_str().is_empty();
            if !is_root
                && (has("schedule.jsonl")
                    || has("harness.log")
                    || has("latest") && has("index.html")
                    || name.ends_with("__pycache__"))
            {
                continue;
            }
            if !is_root && (INSTALLED.into_iter().any(has) || LIBRARIES.iter().any(|own| name.ends_with(own)))
            {
                self.omitted.insert(name, "installed or generated files".to_owned());
                continue;
            }
            count += entries.len();
            if count >= MAX_ENTRIES {
                self.omitted.insert(name.clone(), "too many files".to_owned());
            }
            for entry in &entries {
                let path = name.join(entry.file_name());
                // Symbolic links are skipped, since they may lead out of the project.
                match entry.file_type() {
                    Ok(kind) if kind.is_dir() && !is_hidden(&path) => folders.push_back(path),
                    Ok(kind) if kind.is_file() => files.push(path),
                    _ => {}
                }
            }
        }
        files
    }
}

/// The paths in these folders that the words of a text may stand for.
fn candidates(text: &str, folders: &[PathBuf]) -> BTreeSet<PathBuf> {
    let words = text.split(|c: char| !c.is_alphanumeric() && !"-_./+".contains(c));
    // A quoted name may contain spaces.
    let names: Vec<&str> = words.chain(text.split(['"', '\'']).skip(1)).collect();
    folders.iter().flat_map(|folder| names.iter().map(|name| folder.join(name))).collect()
}

fn is_hidden(path: &Path) -> bool {
    path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
}

fn is_source_code(path: &Path) -> bool {
    path.extension().is_some_and(|end| SOURCE_CODE.iter().any(|own| end == *own))
}

/// Reads a file and registers the secrets that it names, or returns why it must not be copied. `mode` has the
/// permissions of the system file.
fn read(path: &Path, usage: Usage, mode: u32) -> Result<(String, bool), &'static str> {
    let metadata = path.metadata().ok().filter(|file| file.len() <= MAX_FILE).ok_or("too large")?;
    // Only the harness reads a system file, so its copy may have another encoding. Programs need their bytes.
    let text = if usage == Usage::SystemFile {
        std::fs::File::open(path).and_then(|file| rashomon_core::text::read(file, MAX_FILE))
    } else {
        std::fs::read_to_string(path)
    };
    let text = text.ok().filter(|text| !text.contains('\0')).ok_or("not readable as text")?;
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    let is_script = text.starts_with("#!") || is_source_code(path);
    let is_private =
        SECRET_NAMES.iter().any(|part| name.contains(part)) || mode & !metadata.mode() & 0o004 != 0;
    if usage != Usage::SystemFile && (is_script || usage != Usage::Nearby) {
        let is_shell = WITHOUT_EXPRESSIONS.iter().any(|own| path.extension().is_some_and(|end| end == *own));
        secrets::discover_in_script(&text, is_source_code(path) && !is_shell);
    }
    match usage {
        _ if text.contains("PRIVATE KEY-----") => Err("contains a private key"),
        Usage::SystemFile => Ok((text, false)),
        Usage::Direct if is_private && !is_script => Err("may contain a secret"),
        Usage::Nearby if is_private || !is_script => Err("may contain a secret"),
        Usage::Template | Usage::Direct | Usage::Nearby => Ok((text, metadata.mode() & 0o100 != 0)),
    }
}

/// `path` relative to `folder`. Both must be absolute. Symbolic links are not followed.
pub fn relative(path: &Path, folder: &Path) -> PathBuf {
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
    fn the_search_lists_libraries_and_skips_results() {
        let root = tempfile::tempdir().unwrap();
        for file in [
            "app.py",
            "kv/wal.py",
            "lib/six.py",
            "lib/six-1.dist-info/RECORD",
            "out/1/schedule.jsonl",
            ".cache/app.py",
        ] {
            let path = root.path().join(file);
            std::fs::create_dir_all(path.parent().unwrap()).and_then(|()| std::fs::write(path, "")).unwrap();
        }
        let mut sources = Sources { folder: root.path().to_owned(), ..Sources::default() };
        let found = sources.search(["", "lib", "./kv"].map(PathBuf::from).into());
        assert_eq!(found, ["app.py", "kv/wal.py"].map(PathBuf::from));
        assert_eq!(sources.omitted.keys().collect::<Vec<_>>(), [Path::new("lib")]);
    }
}
