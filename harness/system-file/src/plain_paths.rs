//! Paths that mean the same in a shell script, a URL, a list and a configuration file.
//!
//! The harness does not know the language of the place where it puts a path, so it cannot quote the path.
//! Instead, a program gets a *plain* path to the same file.

use std::path::{Path, PathBuf};

/// Whether a path has only ASCII letters, digits, `/`, `.`, `-` and `_`.
pub fn is_plain_path(path: &Path) -> bool {
    let bytes = path.as_os_str().as_encoded_bytes();
    bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || b"/.-_".contains(byte))
}

/// Folders whose own paths are not plain, each with a plain path that leads to it.
#[derive(Clone, Debug, Default)]
pub struct PlainPaths(pub Vec<(PathBuf, PathBuf)>);

impl PlainPaths {
    /// Changes no path.
    pub const NONE: &PlainPaths = &PlainPaths(Vec::new());

    /// The path that a program gets for this one. It leads through the nearest of the folders.
    pub fn of(&self, path: &Path) -> PathBuf {
        let ways = self.0.iter().filter_map(|(folder, plain)| Some((plain, path.strip_prefix(folder).ok()?)));
        let nearest = ways.min_by_key(|(_, rest)| rest.components().count());
        nearest.map_or_else(|| path.to_owned(), |(plain, rest)| plain.iter().chain(rest).collect())
    }

    /// The path that a program gets for `relative` in `folder`.
    ///
    /// Many programs simplify `link/..` without looking at the link. So a leading `../` is resolved here.
    pub fn join(&self, folder: &Path, relative: &str) -> PathBuf {
        let rest = relative.trim_start_matches("../");
        self.of(&folder.join(&relative[..relative.len() - rest.len()])).join(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whatever_separates_or_quotes_in_some_language_is_not_plain() {
        assert!(is_plain_path("/home/a-b/c_d/.e9".as_ref()));
        for odd in " \t\n'\"`$\\*?;&|#%:,=+@~{(<ü".chars() {
            assert!(!is_plain_path(format!("/a{odd}b").as_ref()), "{odd}");
        }
    }

    #[test]
    fn a_path_leads_through_the_nearest_folder() {
        let pairs = [("/a b/c d", "/t/1"), ("/a b/c d/..", "/t/0"), ("/a b/c d/e f", "/t/2")];
        let paths = PlainPaths(pairs.map(|(folder, plain)| (folder.into(), plain.into())).into());
        let of = |path: &str| paths.of(path.as_ref()).into_os_string();
        assert_eq!(["/a b/c d/e f/g", "/a b/c d/", "/a b/c dx"].map(of), ["/t/2/g", "/t/1", "/a b/c dx"]);
        let join = |relative| paths.join("/a b/c d".as_ref(), relative).into_os_string();
        assert_eq!(["./x/", "../x", "/bin/x"].map(join), ["/t/1/./x/", "/t/0/x", "/bin/x"]);
    }
}
