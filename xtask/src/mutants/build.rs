//! A copy of the workspace with all mutants, and its binary.

use std::collections::BTreeSet;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, bail};
use serde_json::Value;

use super::Files;
use super::mutate::Mutated;

/// The name of the binary, and the version of the copied packages: other names than usual, so that both
/// builds share a target folder with all their dependencies.
const NAME: &str = "mutants";

/// The copy, below `target`.
pub(super) struct Workspace<'a> {
    root: &'a Path,
    copy: PathBuf,
}

impl Workspace<'_> {
    pub(super) fn new(root: &Path) -> Workspace<'_> {
        Workspace { root, copy: root.join("target/mutants/workspace") }
    }

    /// Builds the binary. Mutants that do not compile are removed, and remembered for the next build.
    pub(super) fn build(&self, files: &mut Files) -> Result<PathBuf> {
        self.copy_sources(files)?;
        let list = self.copy.with_file_name("refused.json");
        let mut refused: BTreeSet<String> = match fs::read(&list) {
            Ok(text) => serde_json::from_slice(&text)?,
            Err(_) => BTreeSet::new(),
        };
        loop {
            for mutants in files.values_mut() {
                mutants.retain(|(_, mutant)| !refused.contains(&mutant.name));
            }
            let mut mutated = Vec::new();
            for (path, mutants) in &*files {
                let text = fs::read_to_string(self.root.join(path))?;
                let mutants: Vec<_> = mutants.iter().map(|(switch, mutant)| (*switch, mutant)).collect();
                let result = Mutated::new(&text, &mutants);
                self.write(path, result.text.as_bytes())?;
                mutated.push((path.clone(), result));
            }
            let errors = self.compile()?;
            if errors.is_empty() {
                return Ok(self.root.join("target/release").join(NAME));
            }
            let culprits: BTreeSet<usize> =
                errors.iter().flat_map(|error| error.culprits(&mutated)).collect();
            if culprits.is_empty() {
                bail!("the copy does not compile:\n{}", errors[0].text);
            }
            for (_, mutant) in files.values().flatten().filter(|(switch, _)| culprits.contains(switch)) {
                eprintln!("does not compile: {}", mutant.name);
                refused.insert(mutant.name.clone());
            }
            fs::write(&list, serde_json::to_vec_pretty(&refused)?)?;
        }
    }

    /// Copies everything that git would, and adds the switches.
    fn copy_sources(&self, files: &Files) -> Result<()> {
        for path in &sources(self.root)? {
            let Ok(mut text) = fs::read(self.root.join(path)) else { continue };
            match path.as_str() {
                "Cargo.toml" => {
                    // The packages also require this version of each other.
                    let version = concat!("version = \"", env!("CARGO_PKG_VERSION"));
                    text = replace(text, &format!("{version}\""), &format!("{version}-{NAME}\""))?;
                }
                "harness/core/src/protocol.rs" => text.extend(include_bytes!("overtake.rs")),
                "harness/core/src/lib.rs" => text.extend(include_bytes!("switch.rs")),
                _ => {}
            }
            if !files.contains_key(path) {
                self.write(path, &text)?;
            }
        }
        self.write(&format!("harness/cli/src/bin/{NAME}.rs"), include_bytes!("sweep_main.rs"))
    }

    /// Leaves a file alone that is the same, so that its package is not compiled again.
    fn write(&self, path: &str, text: &[u8]) -> Result<()> {
        let path = self.copy.join(path);
        if fs::read(&path).is_ok_and(|old| old == text) {
            return Ok(());
        }
        fs::create_dir_all(path.parent().context("a file is in a folder")?)?;
        fs::write(&path, text).with_context(|| path.display().to_string())
    }

    fn compile(&self) -> Result<Vec<CompileError>> {
        let output = Command::new("cargo")
            .args(["build", "--release", "--package", "rashomon", "--bin", NAME])
            .args(["--message-format", "json", "--target-dir"])
            .arg(self.root.join("target"))
            .current_dir(&self.copy)
            .stderr(Stdio::inherit())
            .output()?;
        let messages = output.stdout.split(|byte| *byte == b'\n');
        let messages = messages.filter_map(|line| serde_json::from_slice::<Value>(line).ok());
        let errors: Vec<CompileError> =
            messages.filter_map(|line| CompileError::read(&line["message"])).collect();
        if errors.is_empty() && !output.status.success() {
            bail!("the build of the copy failed");
        }
        Ok(errors)
    }
}

/// The paths of all files that git would commit.
pub(super) fn sources(root: &Path) -> Result<Vec<String>> {
    let listed = Command::new("git")
        .args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"])
        .current_dir(root)
        .output()
        .context("git lists the files of the workspace")?;
    Ok(String::from_utf8(listed.stdout)?.split_terminator('\0').map(str::to_owned).collect())
}

fn replace(text: Vec<u8>, old: &str, new: &str) -> Result<Vec<u8>> {
    let text = String::from_utf8(text)?;
    if !text.contains(old) {
        bail!("a file of the workspace has no `{old}`");
    }
    Ok(text.replace(old, new).into_bytes())
}

/// An error of the compiler, and the places that it mentions.
struct CompileError {
    text: String,
    places: Vec<(String, Range<usize>)>,
}

impl CompileError {
    fn read(message: &Value) -> Option<CompileError> {
        if message["level"] != "error" {
            return None;
        }
        let place = |span: &Value| {
            let (start, end) = (span["byte_start"].as_u64()?, span["byte_end"].as_u64()?);
            Some((span["file_name"].as_str()?.to_owned(), start as usize..end as usize))
        };
        let spans = message["spans"].as_array().into_iter().flatten();
        let text = message["rendered"].as_str().unwrap_or_default().to_owned();
        Some(CompileError { text, places: spans.filter_map(place).collect() })
            .filter(|error| !error.places.is_empty())
    }

    /// The mutants that cause the error: the smallest ones around its places. If there are none, then a jump
    /// is left out between them.
    fn culprits(&self, files: &[(String, Mutated)]) -> Vec<usize> {
        let mutated = |path: &String| files.iter().find(|(file, _)| file == path).map(|(_, mutated)| mutated);
        let around = self.places.iter().filter_map(|(path, bytes)| mutated(path)?.around(bytes));
        let around: Vec<usize> = around.collect();
        let (path, _) = &self.places[0];
        let Some(mutated) = mutated(path).filter(|_| around.is_empty()) else { return around };
        let bytes = self.places.iter().filter(|(other, _)| other == path).map(|(_, bytes)| bytes);
        let start = bytes.clone().map(|bytes| bytes.start).min().unwrap_or_default();
        mutated.jumps_within(&(start..bytes.map(|bytes| bytes.end).max().unwrap_or_default()))
    }
}
