//! Follows a documentation page literally: writes its files, runs its commands, and compares their output.
//!
//! A code block belongs to the file whose name is alone on a line above it, in backquotes. Further blocks of
//! the same file are appended. In a `console` block, a line that starts with `$ ` is a command, and the lines
//! below are its output, with `...` for any text. A command that must fail ends with a comment:
//! `# exit code 1`. Commands run in the order of the page, with the files above them.
//!
//! A command is repeated by the rules of [`xtask::retry`]. A `rashomon test` without a seed gets the number
//! of its attempt as the seed, so that a page is always tested with the same faults.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use anyhow::{Context, Result, anyhow, bail, ensure};
use clap::Args;
use xtask::retry::{self, EarlierVerdicts, Outcome};

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// The page.
    page: PathBuf,
    /// The folder for the files of the page [default: a temporary one]. A link `rashomon` beside it points to
    /// the repository.
    #[arg(long)]
    folder: Option<PathBuf>,
}

/// A code block.
struct Block<'a> {
    language: &'a str,
    /// The file that it belongs to.
    file: Option<&'a str>,
    lines: Vec<&'a str>,
}

fn blocks(page: &str) -> Vec<Block<'_>> {
    let (mut blocks, mut above) = (Vec::new(), "");
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        if let Some(language) = line.strip_prefix("```") {
            let name = above.strip_prefix('`').and_then(|name| name.strip_suffix('`'));
            let file = name.filter(|name| !name.contains([' ', '`']));
            blocks.push(Block {
                language,
                file,
                lines: lines.by_ref().take_while(|line| *line != "```").collect(),
            });
            above = "";
        } else if !line.is_empty() {
            above = line;
        }
    }
    blocks
}

/// Whether a line matches a line of the page, in which `...` stands for any text.
fn matches(expected: &str, line: &str) -> bool {
    let mut pieces = expected.split("...");
    let mut rest = line.strip_prefix(pieces.next().unwrap_or_default());
    for piece in pieces {
        rest = rest.and_then(|rest| rest.find(piece).map(|at| &rest[at + piece.len()..]));
    }
    rest.is_some_and(|rest| rest.is_empty() || expected.ends_with("..."))
}

/// Runs a command and returns all its output. An error describes how the result differs from the page.
fn run(command: &str, code: i32, expected: &[&str], folder: &Path) -> Result<String> {
    let log = std::env::var_os("CI_RETRIES").map(PathBuf::from);
    retry::repeat(&command.replace('\n', " "), log.as_deref(), |attempt| {
        let seed = if command.contains("--seed") { String::new() } else { format!("--seed {attempt} ") };
        let command = command.replace("rashomon test ", &format!("rashomon test {seed}"));
        run_once(&command, code, expected, folder)
    })
}

fn run_once(command: &str, code: i32, expected: &[&str], folder: &Path) -> Result<String> {
    let earlier = EarlierVerdicts::below(folder);
    let output = Command::new("bash")
        .args(["-c", command])
        .current_dir(folder)
        .stdin(Stdio::null())
        .output()
        .context("running bash")?;
    let stdout = String::from_utf8_lossy(&output.stdout);
    let outcome = Outcome {
        code: output.status.code(),
        output: format!("{stdout}{}", String::from_utf8_lossy(&output.stderr)),
        verdicts: earlier.read_newer(),
    };
    let all = &outcome.output;
    let mut lines = stdout.lines();
    let mut shown = expected.iter().filter(|line| !line.is_empty());
    let error = if outcome.code != Some(code) {
        anyhow!("{}, not exit code {code}:\n{all}", output.status)
    } else if let Some(line) = shown.find(|line| !lines.any(|printed| matches(line, printed))) {
        anyhow!("the page shows\n{line}\nbut the output is\n{all}")
    } else {
        return Ok(outcome.output);
    };
    Err(outcome.classify(error, code == 1))
}

/// Runs each script of a page, from its line with `rashomon shell` to the end of its code block.
pub(crate) fn try_it(page: &Path) -> Result<()> {
    let text = fs::read_to_string(page).with_context(|| format!("reading {}", page.display()))?;
    let mut scripts = Vec::new();
    for Block { lines, .. } in blocks(&text) {
        let is_start = |line: &str| line.starts_with("rashomon shell ");
        let parts = lines.chunk_by(|_, next| !is_start(next));
        scripts.extend(parts.filter(|part| is_start(part[0])).map(|part| part.join("\n")));
    }
    ensure!(!scripts.is_empty(), "{} has no script", page.display());
    for script in scripts {
        let (code, verdict) =
            if script.contains("# exit code 1") { (1, "INVALID...") } else { (0, "VALID...") };
        let output = run(&script, code, &[verdict], Path::new("."))?;
        println!("{output}");
        ensure!(!output.lines().any(|line| line.starts_with("error:")), "the script has an error");
    }
    Ok(())
}

pub(crate) fn follow(arguments: &Arguments) -> Result<()> {
    let page = fs::read_to_string(&arguments.page)
        .with_context(|| format!("reading {}", arguments.page.display()))?;
    let temporary = tempfile::tempdir()?;
    let folder = arguments.folder.clone().unwrap_or_else(|| temporary.path().join("followed"));
    fs::create_dir_all(&folder)?;
    let repository = Path::new(env!("CARGO_MANIFEST_DIR")).parent().context("finding the repository")?;
    let link = folder.with_file_name("rashomon");
    if !link.exists() {
        std::os::unix::fs::symlink(repository, &link).context("linking the repository")?;
    }
    let (mut files, mut commands) = (Vec::new(), 0);
    for Block { language, file, lines } in blocks(&page) {
        if let Some(name) = file {
            let path = folder.join(name);
            if let Some(parent) = path.parent() {
                fs::create_dir_all(parent)?;
            }
            let first = !files.contains(&name);
            let mut written =
                fs::File::options().write(true).create(true).append(!first).truncate(first).open(path)?;
            let gap = if first { "" } else { "\n" };
            writeln!(written, "{gap}{}", lines.join("\n"))?;
            files.push(name);
        } else if language == "console" {
            let starts =
                lines.iter().enumerate().filter(|(_, line)| line.starts_with("$ ")).map(|(at, _)| at);
            let starts: Vec<usize> = starts.chain([lines.len()]).collect();
            for range in starts.windows(2) {
                let shown = &lines[range[0]][2..];
                let (command, code) = shown.split_once("# exit code ").unwrap_or((shown, "0"));
                let code: i32 = code.trim().parse().with_context(|| format!("the exit code of `{shown}`"))?;
                println!("$ {shown}");
                run(command, code, &lines[range[0] + 1..range[1]], &folder)
                    .with_context(|| format!("`{command}` of {}", arguments.page.display()))?;
                commands += 1;
            }
        }
    }
    if commands == 0 {
        bail!("{} has no commands", arguments.page.display());
    }
    println!("{}: the results of {commands} commands match the page", arguments.page.display());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dots_stand_for_any_text() {
        assert!(matches("seed ...: stale", "seed 4: stale") && matches("seed ...", "seed 4: stale"));
        assert!(!matches("seed 4", "seed 41") && !matches("seed ...: stale", "seed 4: fresh"));
        assert!(!matches("eed ...", "seed 4"));
    }

    #[test]
    fn a_block_belongs_to_the_file_named_above_it() {
        let page = "Text.\n\n`a/b.rs`\n\n```rust\none\n```\n\nSee `c`.\n\n```console\n$ ls\n```\n";
        let blocks = blocks(page);
        assert_eq!((blocks[0].file, &blocks[0].lines[..]), (Some("a/b.rs"), &["one"][..]));
        assert_eq!((blocks[1].file, blocks[1].language), (None, "console"));
    }
}
