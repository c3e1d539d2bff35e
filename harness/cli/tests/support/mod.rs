//! Runs the binary for tests.

pub(crate) mod arguments;
#[path = "../../../../xtask/src/cases/judge_again.rs"]
mod judge_again;
pub(crate) mod machine;
pub(crate) mod starvation;
pub(crate) mod store;

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use arguments::Arguments;

const BINARY: &str = env!("CARGO_BIN_EXE_rashomon");

/// The path of an example program. `cargo test` builds the examples together with the tests.
pub(crate) fn example(name: &str) -> PathBuf {
    let program = Path::new(BINARY).with_file_name("examples").join(name);
    assert!(program.is_file(), "cargo build -p rashomon --example {name}");
    program
}

/// A command that runs the binary in `folder`, with pipes as its standard input, output and error.
pub(crate) fn command(folder: &(impl AsRef<Path> + ?Sized), arguments: impl Into<Arguments>) -> Command {
    command_of(Path::new(BINARY), folder.as_ref(), arguments)
}

/// Like [`command`], for any program with the same command line.
///
/// More tests run at a time than there are cores. So commands that only compute get a lower priority, and
/// do not starve the tests that run in real time. An even lower one would starve them on a busy machine.
pub(crate) fn command_of(program: &Path, folder: &Path, arguments: impl Into<Arguments>) -> Command {
    let arguments = arguments.into();
    let only_computes = arguments.only_computes();
    let mut command = Command::new(if only_computes { Path::new("nice") } else { program });
    if only_computes {
        command.arg("-n5").arg(program);
    }
    command.args(arguments).current_dir(folder).env("RUST_BACKTRACE", "0");
    command.env("RASHOMON_STRETCH", "1");
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

pub(crate) fn run(folder: impl AsRef<Path>, arguments: impl Into<Arguments>) -> Ended {
    feed(folder, arguments, "")
}

/// Runs the binary with this standard input.
pub(crate) fn feed(folder: impl AsRef<Path>, arguments: impl Into<Arguments>, input: &str) -> Ended {
    feed_command(&mut command(&folder, arguments), input)
}

pub(crate) fn feed_command(command: &mut Command, input: &str) -> Ended {
    let mut child = command.spawn().unwrap();
    // A program that refuses its arguments does not read its input.
    let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
    wait(child)
}

/// Sends Ctrl-C, and waits.
pub(crate) fn interrupt(child: Child) -> Ended {
    assert!(Command::new("kill").args(["-INT", &child.id().to_string()]).status().unwrap().success());
    wait(child)
}

pub(crate) fn wait(child: Child) -> Ended {
    let output = child.wait_with_output().unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    // Neither colours nor progress bars where there is no terminal.
    assert!(!stdout.contains('\x1b') && !stderr.contains('\x1b'), "{stdout}{stderr}");
    let ended = Ended { code: output.status.code(), stdout, stderr };
    if ended.code != Some(0) && ended.blames_machine() {
        starvation::record();
    }
    ended
}

/// A command that has ended.
#[derive(Debug)]
pub(crate) struct Ended {
    pub(crate) code: Option<i32>,
    pub(crate) stdout: String,
    pub(crate) stderr: String,
}

impl Ended {
    #[track_caller]
    pub(crate) fn exits(self, code: i32) -> Ended {
        assert_eq!(self.code, Some(code), "{}", self.screen());
        self
    }

    /// Asserts that standard output has this text.
    #[track_caller]
    pub(crate) fn prints(self, text: &str) -> Ended {
        assert!(self.stdout.contains(text), "no `{text}` in the output: {}", self.screen());
        self
    }

    /// Asserts that standard error has this text.
    #[track_caller]
    pub(crate) fn logs(self, text: &str) -> Ended {
        assert!(self.stderr.contains(text), "no `{text}` in standard error: {}", self.stderr);
        self
    }

    pub(crate) fn json<T: serde::de::DeserializeOwned>(&self) -> T {
        serde_json::from_str(&self.stdout).unwrap_or_else(|error| panic!("{error}: {}", self.screen()))
    }

    /// Whether a verdict in the output, as text or as JSON, says that the machine was too busy.
    fn blames_machine(&self) -> bool {
        let text = self.screen().split_whitespace().collect::<Vec<_>>().join(" ");
        text.contains("the machine was too busy") || text.contains(r#""cause": "starved""#)
    }

    pub(crate) fn screen(&self) -> String {
        format!("{}{}", self.stdout, self.stderr)
    }
}
