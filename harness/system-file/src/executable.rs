//! An executable file as a system: a program for Maelstrom, whose system file is generated.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use rashomon_core::Value;
use rashomon_core::shell::quoted;
use rashomon_user_text::fields::ProgramError;

use super::definition::{Program, WorkloadRequests};
use super::file::{Folder, Selection};
use super::image::no_images;

/// All of the system file but its name and its command. The settings let `--set` change it.
const DEFAULTS: &str = r#"
summary = "a program that speaks Maelstrom's protocol"
workloads = ["register"]
durable = "{durable}"

[client.maelstrom]
latency = "{latency}"
latency-dist = "{latency-dist}"
topology = "{topology}"
strict = "{strict}"

[settings]
arguments = ""
durable = false
settle = "10s"
latency = "0ms"
latency-dist = "constant"
topology = "grid"
strict = false
"#;

/// How many bytes of a program's name fit into the name of its system file.
const MAX_NAME: usize = 200;
/// How many bytes at the start of a script Linux reads for its interpreter.
const FIRST_LINE: u64 = 256;

impl Program {
    /// The program for Maelstrom in this file. It need not be executable yet.
    pub fn of_executable(
        path: &Path,
        selection: &Selection,
        known: &[WorkloadRequests<'_>],
    ) -> Result<Program, ProgramError> {
        rashomon_user_text::secrets::keep_path(path);
        let origin = path.display().to_string();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // The value of a placeholder is one word, so the arguments become part of the command itself.
        let arguments = selection.settings.get("arguments").map_or_default(String::as_str);
        let program = format!("./{name}").replace('{', "{{").replace('}', "}}");
        let command = Value::from(format!("{} {arguments}", quoted(&program)));
        // A string of JSON is one of TOML too, once the character DEL is escaped.
        let command = command.to_string().replace('\x7f', "\\u007f");
        // Without this key, the time depends on the workload.
        let settle = if selection.settings.contains_key("settle") { "settle = '{settle}'" } else { "" };
        let text = format!("name = '{}'\nnode.command = {command}\n{settle}{DEFAULTS}", system_name(&name));
        let file = format!("{}.generated.toml", &name[..name.floor_char_boundary(MAX_NAME)]);
        let folder = Folder::Disk(path.with_file_name(""), vec![(file.clone(), text)]);
        let blame = |error: ProgramError| ProgramError { origin: origin.clone(), line: None, ..error };
        let mut program = Program::parse(&folder, &file, selection, known, no_images).map_err(blame)?;
        program.installation.missing = program.installation.missing.take().map(|_| {
            let reason = if path.is_file() {
                "it is not executable (`chmod +x` changes that), and the name of a system file ends in .toml, \
                 .yaml or .yml"
            } else if path.is_dir() {
                "it is a folder, and not a program"
            } else if origin.contains(char::REPLACEMENT_CHARACTER) {
                "its name is not UTF-8; rename it"
            } else {
                "there is no such file"
            };
            ProgramError { origin, line: None, reason: reason.to_owned() }
        });
        // The user has no such file.
        Ok(Program { client_place: None, executable: Some(path.to_owned()), ..program })
    }

    /// Adds the cause to the first line of the `report` on an executable that has ended in its start. The
    /// table of a class shows only that line. The other lines have the end of its log.
    pub fn with_cause(&self, report: &str) -> String {
        let Some((file, (ending, log))) = self.executable.as_ref().zip(report.split_once('\n')) else {
            return report.to_owned();
        };
        let mut head = Vec::new();
        let is_read = File::open(file).and_then(|file| file.take(FIRST_LINE).read_to_end(&mut head)).is_ok();
        let cause = is_read.then(|| why_not_runnable(&head)).flatten().or_else(|| last_error(log));
        format!("{ending}{}\n{log}", cause.map_or_default(|cause| format!(": {cause}")))
    }
}

/// Why Linux cannot run a file that begins with these bytes, if they show that.
fn why_not_runnable(head: &[u8]) -> Option<String> {
    let reason = match head {
        [0x7f, b'E', b'L', b'F', ..] => return None,
        [b'#', b'!', rest @ ..] => return wrong_interpreter(&String::from_utf8_lossy(rest)),
        [] => "the file is empty",
        [0xef, 0xbb, 0xbf, ..] => "it begins with a byte order mark; save it as UTF-8 without one",
        [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => "it is saved as UTF-16; save it as UTF-8",
        [0xce | 0xcf, 0xfa, 0xed, 0xfe, ..] | [0xca, 0xfe, 0xba, 0xbe, ..] => {
            "it is a program for macOS or a class of Java; build it for Linux"
        }
        [b'M', b'Z', ..] => "it is a program for Windows; build it for Linux",
        _ => "it does not begin with a line such as `#!/usr/bin/env python3`",
    };
    Some(reason.to_owned())
}

/// What is wrong with the line that follows `#!`.
fn wrong_interpreter(script: &str) -> Option<String> {
    let line = script.split('\n').next()?;
    if line.ends_with('\r') {
        return Some("its first line ends with CRLF; save it with the line ends of Unix".to_owned());
    }
    let interpreter = line.split_whitespace().next().filter(|path| !Path::new(path).exists())?;
    Some(format!("its interpreter `{}` does not exist", rashomon_core::inert(interpreter, false)))
}

/// The last line of a log that names an error, or else its last line. The lines of a log are indented.
fn last_error(log: &str) -> Option<String> {
    let is_own = |line: &&str| !line.is_empty() && !line.starts_with("[rashomon]");
    let lines = || log.lines().rev().filter(|line| line.starts_with("  ")).map(str::trim).filter(is_own);
    lines().find(|line| line.to_lowercase().contains("error")).or_else(|| lines().next()).map(str::to_owned)
}

/// A name that is safe in file names and commands.
fn system_name(file: &str) -> String {
    let name = file.replace(|c: char| !c.is_alphanumeric() && !"_.".contains(c), "-");
    match name.trim_start_matches(['-', '.']) {
        "" => "program".to_owned(),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_start_of_a_file_says_why_it_cannot_run() {
        for (head, cause) in [
            (&b"#!/usr/bin/env python3\r\nimport sys\r\n"[..], "ends with CRLF"),
            (b"\xef\xbb\xbf#!/bin/sh\n", "byte order mark"),
            (b"\xff\xfe#\0!\0", "UTF-16"),
            (b"import sys\n", "does not begin with"),
            (b"#! /opt/no/python3 -u\n", "`/opt/no/python3` does not exist"),
            (b"", "empty"),
            (b"\xcf\xfa\xed\xfe\x0c", "macOS"),
            (b"MZ\x90", "Windows"),
        ] {
            assert!(why_not_runnable(head).unwrap().contains(cause), "{cause}");
        }
        assert_eq!(why_not_runnable(b"#!/bin/sh\necho\r\n").or(why_not_runnable(b"\x7fELF\x02")), None);
    }

    #[test]
    fn an_error_in_a_log_goes_before_later_lines() {
        let log = "the end of its log:\n  [rashomon] n0 starts\n  SyntaxError: x\n  \n  Node.js v18";
        assert_eq!(last_error(log).unwrap(), "SyntaxError: x");
        assert_eq!(last_error("the end of its log:\n  [rashomon] n0 starts"), None);
    }
}
