//! Merges a file, its bases, a variant and `--set` into one table.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::rc::Rc;

use rashomon_core::{SmallMap, text, unknown};
use rashomon_user_text::fields::{Field, ProgramError, Scope, Source, Table};

use super::keys::FILE;
use super::{credentials, role_bases};

/// Maximum size of a system file or template in bytes.
const MAX_FILE: u64 = 1024 * 1024;
/// The longest chain of bases.
const MAX_BASES: usize = 8;
/// The placeholders that no setting can replace.
const RESERVED: [&str; 6] = ["index", "node", "ip", "peers", "all", "dir"];

/// The location of a system file and of the files that it names.
#[derive(Clone, Debug)]
pub enum Folder {
    /// A folder on disk, at the path that the user gave. If a `base` names a built-in program, the list
    /// has the name and text of that program's files, which are used where the folder has no such file.
    Disk(PathBuf, Vec<(String, String)>),
    /// In memory: the name and the text of each file. A run writes them into its own folder.
    Embedded(Vec<(String, String)>),
}

/// Which configuration of a file is tested.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Selection {
    /// The name of a table in `[variants]`.
    pub variant: Option<String>,
    /// Overrides for `[settings]`.
    pub settings: BTreeMap<String, String>,
}

impl Folder {
    /// The folder of a system file on disk. `built_in` returns the folder of the built-in program of a name.
    pub(crate) fn on_disk(path: &Path, file: &str, built_in: fn(&str) -> Option<Folder>) -> Folder {
        let folder = Folder::Disk(path.to_owned(), Vec::new());
        let files = folder.with_base_names(file);
        let of_roles = files.iter().flat_map(|file| folder.parse(file)).flat_map(role_bases::names);
        let mut embedded = SmallMap::new();
        for base in files[1..].iter().cloned().chain(of_roles) {
            for (name, text) in built_in(split_variant(&base).0).iter().flat_map(Folder::embedded) {
                embedded.entry(name.clone()).or_insert_with(|| text.clone());
            }
        }
        Folder::Disk(path.to_owned(), embedded.into_iter().collect())
    }

    /// The name of a file and those of its bases, up to the first one that cannot be read.
    pub(super) fn with_base_names(&self, file: &str) -> Vec<String> {
        let base = |file: &String| {
            Some(split_variant(self.parse(file).ok()?.take("base")?.raw().ok()?).0.to_owned())
        };
        std::iter::successors(Some(file.to_owned()), base).take(MAX_BASES + 1).collect()
    }

    /// The name and the text of each file in memory.
    pub(crate) fn embedded(&self) -> &[(String, String)] {
        let (Folder::Disk(_, files) | Folder::Embedded(files)) = self;
        files
    }

    /// The text of a file in memory, unless a file on disk overrides it.
    pub(crate) fn embedded_file(&self, name: &str) -> Option<&str> {
        let (_, text) = self.embedded().iter().find(|(known, _)| known == name)?;
        let is_overridden = matches!(self, Folder::Disk(folder, _) if folder.join(name).exists());
        (!is_overridden).then_some(text)
    }

    /// The name of a file for messages, and its text.
    pub fn read(&self, name: &str) -> Result<(String, String), ProgramError> {
        let (origin, text) = match (self.embedded_file(name), self) {
            (Some(text), _) => (name.to_owned(), Ok(text.to_owned())),
            (None, Folder::Disk(folder, _)) => {
                (folder.join(name).display().to_string(), read_text(&folder.join(name)))
            }
            (None, Folder::Embedded(_)) => (name.to_owned(), Err("no such file".to_owned())),
        };
        Ok((origin.clone(), text.map_err(|reason| ProgramError { origin, line: None, reason })?))
    }

    /// Its absolute path; the root for embedded files.
    pub fn path(&self) -> PathBuf {
        let Folder::Disk(folder, _) = self else { return "/".into() };
        std::env::current_dir().unwrap_or_default().join(folder)
    }

    /// The names of the variants of a system file.
    pub fn variants(&self, file: &str) -> Result<Vec<String>, ProgramError> {
        Ok(self.table(file)?.entries("variants")?.into_iter().map(|variant| variant.name).collect())
    }

    pub(super) fn parse(&self, file: &str) -> Result<Table, ProgramError> {
        let (origin, text) = self.read(file)?;
        Source { origin: &origin, text: &text }.parse().map(|table| table.with(&FILE))
    }

    /// The table that `base` names: a built-in program or a file, or a variant of either.
    fn base(&self, name: &str, depth: usize) -> Result<Table, ProgramError> {
        let (program, variant) = split_variant(name);
        let file = format!("{program}.toml");
        match self {
            Folder::Disk(_, files) if files.iter().any(|(known, _)| *known == file) => {
                let table = Folder::Embedded(files.clone()).table(&file)?;
                let (mut table, _) = with_variant(table, variant)?;
                // The settings of `[explore]` and deletes may not fit the clients and workloads of the
                // derived file, so they are not inherited.
                table.take("explore");
                remove(&mut table, &["defaults", "workload-options", "deletes"])?;
                Ok(table)
            }
            Folder::Disk(..) | Folder::Embedded(_) => {
                Ok(with_variant(self.table_at(program, depth)?, variant)?.0)
            }
        }
    }

    /// The table of the built-in program that the `base` of a role names.
    pub(super) fn built_in(&self, base: &Field) -> Result<Table, ProgramError> {
        let (program, variant) = split_variant(base.raw()?);
        let table = Folder::Embedded(self.embedded().to_vec()).table(&format!("{program}.toml"));
        let table = table.map_err(|_| {
            base.error(format!("`{program}` is not a built-in program; `rashomon list systems` shows them"))
        })?;
        Ok(with_variant(table, variant).map_err(|error| base.error(error.reason))?.0)
    }

    fn table(&self, file: &str) -> Result<Table, ProgramError> {
        self.table_at(file, 0)
    }

    /// Reads a file and merges it with its bases. `depth` counts the files that derive from it, to limit the
    /// chain.
    fn table_at(&self, file: &str, depth: usize) -> Result<Table, ProgramError> {
        let mut table = self.parse(file)?;
        let Some(field) = table.take("base") else { return Ok(table) };
        if depth == MAX_BASES {
            return Err(too_deep(&field));
        }
        let base = self.base(field.raw()?, depth + 1);
        Ok(table
            .based_on(base.map_err(|error| if error.line.is_none() { field.error(error) } else { error })?))
    }
}

/// Removes the field that these keys lead to, if there is one.
fn remove(table: &mut Table, keys: &[&str]) -> Result<(), ProgramError> {
    let Some((key, inner_keys)) = keys.split_first() else { return Ok(()) };
    if let Some(field) = table.take(key).filter(|_| !inner_keys.is_empty()) {
        let mut inner = field.table(*key)?;
        remove(&mut inner, inner_keys)?;
        *table = table.with_fields([inner.into_value_of(field)]).based_on(table.clone());
    }
    Ok(())
}

fn too_deep(base: &Field) -> ProgramError {
    base.error(format!("the bases form a cycle, or are more than {MAX_BASES}"))
}

fn read_text(path: &Path) -> Result<String, String> {
    File::open(path).and_then(|file| text::read(file, MAX_FILE)).map_err(|error| error.to_string())
}

/// A table's bases, deepest first, followed by the table itself.
fn with_bases(
    table: Table,
    find: impl Fn(&Field) -> Result<Table, ProgramError>,
) -> Result<Vec<Table>, ProgramError> {
    let mut layers = vec![table];
    while let Some(base) = layers[0].take("base") {
        if layers.len() > MAX_BASES {
            return Err(too_deep(&base));
        }
        layers.insert(0, find(&base)?);
    }
    Ok(layers)
}

/// A system file after its bases, its variant and `--set` have been applied.
pub(super) struct Selected {
    /// All fields but `base`, `variants`, `settings` and `path`, with their placeholders.
    pub(super) table: Table,
    /// The suffix appended to `name`, for a variant without a name of its own.
    pub(super) suffix: String,
    /// The settings that are numbers or flags.
    pub(super) scalars: Vec<String>,
}

/// Splits `NAME:VARIANT`.
fn split_variant(name: &str) -> (&str, Option<&str>) {
    name.split_once(':').map_or((name, None), |(program, variant)| (program, Some(variant)))
}

/// Overrides a table with one of its variants. Also returns the [suffix](Selected::suffix) of its name.
fn with_variant(table: Table, name: Option<&str>) -> Result<(Table, String), ProgramError> {
    let variants = table.clone().entries("variants")?;
    let mut suffix = String::new();
    let Some(name) = name else { return Ok((table, suffix)) };
    let wrong = |reason: String| ProgramError { line: None, ..table.error(reason) };
    let find = |name: &str| {
        let names = variants.iter().map(|variant| variant.name.as_str());
        variants.iter().find(|variant| variant.name == name).ok_or_else(|| unknown("variant", name, names))
    };
    let field = find(name).map_err(wrong)?;
    let variant = field.table("the variant")?;
    if !variant.has("name") {
        suffix = format!("-{}", super::plain_name(field, name)?);
    }
    let layers = with_bases(variant, |base| {
        find(base.raw()?).map_err(|reason| base.error(reason))?.table("the variant")
    })?;
    Ok((layers.into_iter().fold(table, |base, over| over.based_on(base)), suffix))
}

pub(super) fn select(folder: &Folder, file: &str, selection: &Selection) -> Result<Selected, ProgramError> {
    let table = folder.table(file)?;
    let whole = ProgramError { line: None, ..table.error("") };
    let wrong = |reason: String| ProgramError { reason, ..whole.clone() };
    let (mut table, suffix) = with_variant(table, selection.variant.as_deref())?;
    table.take("variants");
    let (mut table, inherited_path) = role_bases::merge(table, folder)?;
    let (mut scope, mut scalars) = (Scope { folder: folder.path(), ..Scope::default() }, Vec::new());
    for setting in table.entries("settings")? {
        if RESERVED.contains(&setting.name.as_str()) {
            return Err(setting.error("this placeholder has another meaning"));
        }
        scalars.extend(setting.raw().is_err().then(|| setting.name.clone()));
        scope.settings.insert(setting.name.clone(), setting.word()?);
    }
    if let Some(name) = selection.settings.keys().find(|name| !scope.settings.contains_key(*name)) {
        return Err(wrong(unknown("setting", name, scope.settings.keys().map(String::as_str))));
    }
    scope.settings.extend(selection.settings.clone());
    scope.roles = table.clone().entries("roles")?.into_iter().map(|role| role.name).collect();
    credentials::declare_settings(&selection.settings, &scope).map_err(wrong)?;
    table.scope = Rc::new(scope.clone());
    for entry in table.read("path", Field::list)?.into_iter().flatten().chain(inherited_path) {
        scope.path.extend(latest(&scope.folder, &entry.within(&table.scope).checked_text()?));
    }
    table.scope = Rc::new(scope);
    Ok(Selected { table, suffix, scalars })
}

/// Resolves a path in which a folder `*` stands for the highest installed version.
fn latest(folder: &Path, pattern: &str) -> Option<PathBuf> {
    let Some((parent, rest)) = pattern.split_once("/*/") else { return Some(folder.join(pattern)) };
    let versions = std::fs::read_dir(folder.join(parent))
        .ok()?
        .flatten()
        .filter(|entry| entry.path().join(rest).exists());
    let numbers = |entry: &std::fs::DirEntry| -> Vec<u64> {
        entry
            .file_name()
            .to_string_lossy()
            .split(|c: char| !c.is_ascii_digit())
            .flat_map(str::parse)
            .collect()
    };
    versions.max_by_key(numbers).map(|entry| entry.path().join(rest))
}
