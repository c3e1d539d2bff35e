//! `rashomon new`: writes a system file to start from.

mod compose;

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};

use clap::Args;
use rashomon_core::shell::quoted;
use rashomon_system_file::Project;

use crate::exit::{Exit, fail};
use crate::input::plan::program;

/// Write a file that describes your program or Compose project, to test it as it is.
#[derive(Debug, Args)]
pub(crate) struct NewArguments {
    /// The file, such as `kv.toml`.
    pub(crate) file: PathBuf,
    /// The Compose files of the project, such as `stack.yaml,ci.yaml` [default: the one beside the file].
    #[arg(long, value_name = "FILES", value_delimiter = ',', conflicts_with = "no_compose")]
    pub(crate) compose: Vec<PathBuf>,
    /// Describe a program, even if the folder has a Compose file.
    #[arg(long)]
    pub(crate) no_compose: bool,
}

const TEMPLATE: &str = include_str!("program.toml");

pub(crate) fn run(arguments: &NewArguments) -> Exit {
    let path = &arguments.file;
    let shown = path.display();
    if path.extension().is_none_or(|extension| extension != "toml") {
        return fail(
            Exit::Usage,
            &format!("{shown}: the name of a system file ends with .toml; `--compose` names a Compose file"),
        );
    }
    let folder = std::path::absolute(path).unwrap_or_default().with_file_name("");
    let mut files = arguments.compose.clone();
    if files.is_empty() && !arguments.no_compose {
        files.extend(Project::find(&folder));
    }
    let (text, advice) = if files.is_empty() {
        (text(path), "Change `command` in it to that of your program".to_owned())
    } else {
        match describe_project(name(path), &folder, &files) {
            Ok(described) => described,
            Err(reason) => return fail(Exit::Usage, &reason),
        }
    };
    let written = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
    match written {
        Ok(()) => {
            let command = format!("{} test {}", program(), quoted(&shown.to_string()));
            outln!("{shown} is written. {advice}, then run: {command}");
            Exit::Valid
        }
        Err(error) if error.kind() == ErrorKind::AlreadyExists => {
            fail(Exit::Usage, &format!("{shown} exists already, and is not changed"))
        }
        Err(error) => fail(Exit::Usage, &format!("{shown}: {error}")),
    }
}

/// The text of a system file in `folder` for these Compose files, and advice for the user.
fn describe_project(name: &str, folder: &Path, files: &[PathBuf]) -> Result<(String, String), String> {
    let names = Project::names_in(folder, files);
    let shown = names.join(", ");
    let paths: Vec<PathBuf> = names.iter().map(|name| folder.join(name)).collect();
    let project = Project::read(&paths, name)
        .map_err(|error| format!("{shown}: {error}\n`--no-compose` writes a file for a program instead"))?;
    project.notes().iter().for_each(|note| errln!("note: {note}"));
    project.refusals().iter().for_each(|reason| errln!("warning: a part of {shown} cannot run: {reason}"));
    Ok(match project.recovery_test(name, &names) {
        Some(text) => (
            text,
            format!("It checks that the services of {shown} recover. Add requests or tests if you like"),
        ),
        None => (
            compose::text(name, &names, &project),
            format!("No service of {shown} seems to answer HTTP. Check which ones get requests, and how"),
        ),
    })
}

/// Derives the name of a system from the name of its file. Falls back to `my-system` if that name is
/// unsuitable.
fn name(path: &Path) -> &str {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let stem = path.file_stem().and_then(|stem| stem.to_str());
    stem.filter(|stem| stem.starts_with(|c: char| c.is_ascii_alphanumeric()) && stem.chars().all(is_plain))
        .unwrap_or("my-system")
}

/// The text of a file that describes a program.
fn text(path: &Path) -> String {
    TEMPLATE
        .replace("NAME", name(path))
        .replace("rashomon test FILE", &format!("rashomon test {}", quoted(&path.to_string_lossy())))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Loads `text` as a system file. Replaces the placeholder command by `sh`, so that the program exists.
    fn read(text: &str) -> Result<Vec<String>, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("new.toml");
        std::fs::write(&path, text.replace("./my-program", "sh")).unwrap();
        let system = rashomon_run::read_program(path.to_str().unwrap(), &[].into());
        let installed = |system: rashomon_plan::System| {
            system.kind.program().unwrap().installed()?;
            Ok(system.workloads)
        };
        system.and_then(installed).map_err(|error| error.to_string())
    }

    #[test]
    fn the_file_works_once_the_command_does() {
        assert_eq!(read(&text(Path::new("first.toml"))), Ok(["read-write"].map(String::from).into()));
        assert!(
            text(Path::new("first.toml")).starts_with(
                "# Describes a program that Rashomon tests as it is: rashomon test first.toml\n"
            )
        );
    }

    #[test]
    fn the_requests_in_its_comments_work() {
        let text = text(Path::new("second.toml"));
        for (workload, requests) in [("register", 1), ("counter", 1), ("set", 2), ("append", 1)] {
            let mut lines = text.lines().skip_while(|line| !line.starts_with(&format!("#   {workload} ")));
            let added: Vec<&str> = lines.by_ref().take(requests).map(|line| &line[15..]).collect();
            let fail = text.find("fail =").unwrap();
            let text = format!("{}{}\n{}", &text[..fail], added.join("\n"), &text[fail..]);
            let text =
                text.replace("[\"read-write\"]", &format!("[\"{workload}\"]")).replace("second", workload);
            assert_eq!(read(&text), Ok([workload].map(String::from).into()));
        }
    }

    #[test]
    fn the_other_clients_in_its_comments_work() {
        let text = text(Path::new("third.toml"));
        let (start, rest) = text.split_once("[client.http]").unwrap();
        for client in ["redis", "command"] {
            let begin = rest.find(&format!("[client.{client}]")).unwrap();
            let table: Vec<&str> = rest[begin..]
                .lines()
                .take_while(|line| *line != "#")
                .map(|line| line.trim_start_matches("#   "))
                .collect();
            let text = start.replace("third", client) + &table.join("\n").replace("python3", "sh");
            assert_eq!(read(&text), Ok(["read-write"].map(String::from).into()));
        }
    }
}
