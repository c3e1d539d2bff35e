//! Runs a command in the environment of a running node.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::process::ExitStatus;
use std::{fs, io};

use rashomon_process::config::NodeConfig;
use rashomon_system_file::{DIR, Program, SHARED};
use rustix::process::{Pid, PidfdFlags, pidfd_open};
use rustix::thread::{ThreadNameSpaceType as Namespace, move_into_thread_name_spaces};

use crate::line::{CommandLine, PROGRAM_VARIABLE};
use crate::links::Links;

const NAMESPACES: [(&str, Namespace); 6] = [
    ("user", Namespace::USER),
    ("net", Namespace::NETWORK),
    ("mnt", Namespace::MOUNT),
    ("pid", Namespace::PROCESS_ID),
    ("uts", Namespace::HOST_NAME_AND_NIS_DOMAIN_NAME),
    ("ipc", Namespace::INTER_PROCESS_COMMUNICATION),
];

/// Runs a command in the namespaces and with the environment variables of a running node. `node` is the
/// node's folder. The placeholders `{ip}`, `{dir}` and `{shared}` in `words` are replaced.
///
/// The calling process must have only one thread, because it may enter a user namespace.
pub fn run(node: &Path, words: &[String]) -> io::Result<ExitStatus> {
    let absent = || io::Error::other("it is not running; `rashomon shell` keeps the nodes up");
    let pid = fs::read_to_string(node.join("pid"))
        .ok()
        .and_then(|text| text.parse::<u32>().ok())
        .ok_or_else(absent)?;
    let process = i32::try_from(pid)
        .ok()
        .and_then(Pid::from_raw)
        .and_then(|pid| pidfd_open(pid, PidfdFlags::empty()).ok())
        .ok_or_else(absent)?;
    let read = |name: &str| {
        fs::read(format!("/proc/{pid}/{name}")).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    };
    // The PID may belong to another process by now.
    let config = node.join("config.json").canonicalize()?;
    if !read("cmdline")?
        .split('\0')
        .any(|word| Path::new(word).canonicalize().is_ok_and(|path| path == config))
    {
        return Err(absent());
    }
    let ip = NodeConfig::read(&config).map_err(io::Error::other)?.clients.ip().to_string();
    let environment = read("environ")?;
    let program =
        environment.split('\0').find_map(|entry| entry.strip_prefix(PROGRAM_VARIABLE)?.strip_prefix('='));
    let here = CommandLine::new(Vec::new(), std::env::current_dir()?);
    let run = config.ancestors().nth(3).ok_or_else(absent)?;
    let links = Links::create([run.to_owned()], Path::new("/proc/self/exe"))?;
    let data = links.paths.of(&config.with_file_name("data"));
    let (mut line, dir) = match program.map(serde_json::from_str::<CommandLine>).transpose()? {
        Some(program) if program.container.is_some() => (program, DIR.into()),
        Some(CommandLine { path, env, .. }) => (CommandLine { path, env, ..here }, data),
        None => (here, data),
    };
    let shared =
        if line.container.is_some() { SHARED.into() } else { Program::shared_folder(&links.paths.of(run)) };
    let [dir, shared] = [&dir, &shared].map(|path| path.to_string_lossy());
    let expand =
        |word: &String| word.replace("{ip}", &ip).replace("{dir}", &dir).replace("{shared}", &shared);
    line.words = words.iter().map(expand).collect();
    let inode = |process: &str, name: &str| {
        fs::metadata(format!("/proc/{process}/ns/{name}")).map(|file| file.ino()).ok()
    };
    let others: Namespace = NAMESPACES
        .into_iter()
        .filter(|(name, _)| inode("self", name) != inode(&pid.to_string(), name))
        .map(|(_, kind)| kind)
        .collect();
    if !others.is_empty() {
        move_into_thread_name_spaces(std::os::fd::AsFd::as_fd(&process), others)?;
    }
    line.command().status().map_err(|error| {
        io::Error::other(format!(
            "`{}` cannot be run: {error}",
            rashomon_core::shell::join_command(&line.words)
        ))
    })
}
