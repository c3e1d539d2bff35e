//! The names of external programs: paths of system files, Compose files and executables, and the bundled
//! files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use super::files;
use crate::{Machine, System};

/// The names of the programs with bundled system files.
pub(crate) fn names() -> impl Iterator<Item = &'static str> {
    files().filter_map(|(path, _)| path.rsplit('/').next()?.strip_suffix(".toml"))
}

fn has_extension(name: &str, wanted: &str) -> bool {
    Path::new(name).extension().is_some_and(|extension| extension.eq_ignore_ascii_case(wanted))
}

/// Whether `name` is that of a Compose file.
pub fn is_compose(name: &str) -> bool {
    has_extension(name, "yaml") || has_extension(name, "yml")
}

/// The files in an argument. Only Compose files can be a list, as in `compose.yaml,ci.yaml`.
pub fn split_files(argument: &str) -> Vec<PathBuf> {
    if argument.split(',').all(is_compose) {
        argument.split(',').map(PathBuf::from).collect()
    } else {
        vec![argument.into()]
    }
}

pub(crate) fn is_path(name: &str) -> bool {
    has_extension(name, "toml") || is_compose(name)
}

/// Splits an argument such as `shop.toml:racy` or `etcd:lock` into the file or program, and the variant.
pub fn split_variant(name: &str) -> (&str, Option<&str>) {
    match name.rsplit_once(':') {
        Some((file, variant)) if !is_path(name) && !Path::new(name).is_file() => (file, Some(variant)),
        _ => (name, None),
    }
}

/// Whether `name` refers to an external program: the path of a system file, a Compose file or an executable,
/// or the name of a bundled file.
pub fn is_program(name: &str) -> bool {
    let (file, _) = split_variant(name);
    // A file that has the name of a reference system needs its folder, as in `./raft`.
    // A name that is not UTF-8 has been marked, and no longer leads to its file.
    let is_file = Path::new(file).exists() || file.contains(char::REPLACEMENT_CHARACTER);
    let is_executable = file.contains('/') || is_file && super::system(file).is_err();
    is_path(file) || names().any(|known| known == file) || is_executable
}

/// The programs with bundled system files, installed or not.
pub fn programs(machine: Machine) -> Vec<System> {
    names()
        .map(|name| (machine.read_program)(name, &BTreeMap::new()).expect("a test reads all files"))
        .collect()
}
