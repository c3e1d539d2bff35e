//! An executable file as a system: a program for Maelstrom, whose system file is generated.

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
client.maelstrom = { latency = "{latency}", latency-dist = "{latency-dist}", topology = "{topology}" }

[settings]
arguments = ""
durable = false
settle = "10s"
latency = "0ms"
latency-dist = "constant"
topology = "grid"
"#;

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
        // Without this key, the time depends on the workload.
        let settle = if selection.settings.contains_key("settle") { "settle = '{settle}'" } else { "" };
        // A string of JSON is one of TOML too.
        let text = format!("name = '{}'\nnode.command = {command}\n{settle}{DEFAULTS}", system_name(&name));
        let file = format!("{name}.generated.toml");
        let folder = Folder::Disk(path.with_file_name(""), vec![(file.clone(), text)]);
        let blame = |error: ProgramError| ProgramError { origin: origin.clone(), line: None, ..error };
        let mut program = Program::parse(&folder, &file, selection, known, no_images).map_err(blame)?;
        program.installation.missing = program.installation.missing.take().map(|_| {
            let reason = if path.is_file() {
                "it is not executable (`chmod +x` changes that), and the name of a system file ends in .toml, \
                 .yaml or .yml"
            } else {
                "there is no such file"
            };
            ProgramError { origin, line: None, reason: reason.to_owned() }
        });
        // The user has no such file.
        Ok(Program { client_place: None, ..program })
    }
}

/// A name that is safe in file names and commands.
fn system_name(file: &str) -> String {
    let name = file.replace(|c: char| !c.is_alphanumeric() && !"_.".contains(c), "-");
    match name.trim_start_matches(['-', '.']) {
        "" => "program".to_owned(),
        name => name.to_owned(),
    }
}
