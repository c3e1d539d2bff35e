//! The names of external programs: paths of system files and Compose files, and the bundled files.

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

pub(crate) fn is_compose(name: &str) -> bool {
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
        Some((file, variant)) if !is_path(name) => (file, Some(variant)),
        _ => (name, None),
    }
}

/// Whether `name` refers to an external program: the path of a system file or Compose file, or the name
/// of a bundled file.
pub fn is_program(name: &str) -> bool {
    let (file, _) = split_variant(name);
    is_path(file) || names().any(|known| known == file)
}

/// The programs with bundled system files, installed or not.
pub fn programs(machine: Machine) -> Vec<System> {
    names()
        .map(|name| (machine.read_program)(name, &BTreeMap::new()).expect("a test reads all files"))
        .collect()
}
