//! Keeps the results of earlier runs out of the images that Compose builds.
//!
//! With `COPY . /code`, the folder `runs` would be copied into the image, so every run would change the
//! image. The only way to exclude files that works with every builder is `.dockerignore`, but the harness
//! must not edit the user's files. So the build uses a temporary copy of the context, made of hard links and
//! without the results.

use std::path::{Path, PathBuf};
use std::{fs, io};

use rashomon_linux::doing;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::config::Build;

/// Maximum folder depth at which results are looked for in a build context.
const MAX_DEPTH: usize = 4;

/// A build context that contains the results of earlier runs.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct BuildContext {
    root: PathBuf,
    dockerfile: Option<String>,
    /// Folders that `.dockerignore` certainly excludes, and that need not be copied. The builder applies all
    /// other patterns itself.
    ignored: Vec<PathBuf>,
    results: Vec<PathBuf>,
}

impl BuildContext {
    /// Reads the key `build` of a service. Returns `None` if Compose can use that context as it is.
    pub(super) fn with_results(build: &Build) -> Option<BuildContext> {
        let root = PathBuf::from(build.context.as_ref()?);
        let dockerfile = build.dockerfile.as_deref().unwrap_or_default();
        let names = [&format!("{dockerfile}.dockerignore"), ".dockerignore"];
        let patterns = names.iter().find_map(|name| fs::read(root.join(name)).ok()).unwrap_or_default();
        let patterns = rashomon_core::text::prefix(&patterns);
        let path = |line: &str| root.join(line.trim().trim_start_matches("**/").trim_start_matches('/'));
        let mut ignored: Vec<PathBuf> = Vec::new();
        for line in patterns.lines() {
            match line.trim().strip_prefix('!') {
                Some(kept) if kept.contains(['*', '?', '[']) => ignored.clear(),
                Some(kept) => {
                    ignored.retain(|one| !path(kept).starts_with(one) && !one.starts_with(path(kept)));
                }
                None => ignored.push(path(line)),
            }
        }
        // The Dockerfile's folder must be copied, since the builder reads the Dockerfile even if it is
        // ignored.
        ignored.retain(|path| path.is_dir() && !root.join(dockerfile).starts_with(path));
        let mut context = BuildContext {
            root: root.clone(),
            dockerfile: build.dockerfile.clone(),
            ignored,
            results: Vec::new(),
        };
        context.search(&root, MAX_DEPTH);
        (!context.results.is_empty()).then_some(context)
    }

    fn search(&mut self, folder: &Path, depth: usize) {
        let is_run = |path: PathBuf| path.join("plan.json").is_file() && path.join("nodes").is_dir();
        for path in folders(folder) {
            if self.ignored.contains(&path) {
                continue;
            }
            if path.join("latest").is_symlink() && (path.ends_with("runs") || folders(&path).any(is_run)) {
                self.results.push(path);
            } else if depth > 1 {
                self.search(&path, depth - 1);
            }
        }
    }

    /// Advice for the user's own builds.
    pub(super) fn note(&self) -> String {
        let name = self.results[0].strip_prefix(&self.root).unwrap_or(&self.results[0]).display();
        format!(
            "`{name}` was left out of the build context. Add it to .dockerignore, so that your own builds omit it too"
        )
    }

    /// Copies the context without the results. Returns the temporary folder, and the keys of `build` that
    /// make Compose use the copy.
    pub(super) fn copy(&self) -> io::Result<(TempDir, Value)> {
        // The copy is placed in the results folder if possible, since hard links cannot cross file systems.
        let folder = TempDir::with_prefix_in(".build-", &self.results[0]).or_else(|_| TempDir::new())?;
        let copy = folder.path().join("context");
        self.link(&self.root, &copy)?;
        let literal = |path: &Path| path.to_string_lossy().replace('$', "$$");
        let mut build = json!({"context": literal(&copy)});
        if let Some(outside) = self.dockerfile.as_ref().filter(|name| !copy.join(name).exists()) {
            build["dockerfile"] = literal(&self.root.join(outside)).into();
        }
        Ok((folder, build))
    }

    fn link(&self, from: &Path, to: &Path) -> io::Result<()> {
        let failed = || {
            doing(format!(
                "copying {} for a build without {}, which .dockerignore does not name",
                from.display(),
                self.results[0].display()
            ))
        };
        let metadata = from.symlink_metadata().map_err(failed())?;
        let result = if metadata.is_dir() {
            for entry in fs::create_dir(to).and_then(|()| fs::read_dir(from)).map_err(failed())? {
                let entry = entry?;
                if !self.ignored.contains(&entry.path()) && !self.results.contains(&entry.path()) {
                    self.link(&entry.path(), &to.join(entry.file_name()))?;
                }
            }
            fs::set_permissions(to, metadata.permissions())
        } else if metadata.is_symlink() {
            fs::read_link(from).and_then(|target| std::os::unix::fs::symlink(target, to))
        } else if metadata.is_file() {
            fs::hard_link(from, to).or_else(|_| fs::copy(from, to).map(drop))
        } else {
            Ok(())
        };
        result.map_err(failed())
    }
}

fn folders(parent: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir())).map(|entry| entry.path())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_gets_all_files_but_the_results() {
        let folder = tempfile::tempdir().unwrap();
        let root = folder.path();
        let files =
            ["app/runs/page", "data/kept", "cache/big", "test/out/1/plan.json", "test/out/1/nodes/log"];
        for file in files.map(|file| root.join(file)) {
            fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(file, "")).unwrap();
        }
        std::os::unix::fs::symlink("1", root.join("test/out/latest")).unwrap();
        let context = |ignored: &str| {
            fs::write(root.join(".dockerignore"), ignored).unwrap();
            BuildContext::with_results(&Build {
                context: Some(root.display().to_string()),
                dockerfile: Some("../Dockerfile".into()),
            })
        };
        let (_copy, build) = context("cache/\n\ndata\n!data/kept").unwrap().copy().unwrap();
        let is_copied = |file| Path::new(build["context"].as_str().unwrap()).join(file).exists();
        assert_eq!(files.map(is_copied), [true, true, false, false, false]);
        assert_eq!(build["dockerfile"], json!(root.join("../Dockerfile")));
        assert_eq!(context("/test/out/"), None);
    }
}
