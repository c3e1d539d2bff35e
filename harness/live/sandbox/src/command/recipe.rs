//! Describes how a program is started, for readers who do not have Rashomon.

use std::path::Path;

use rashomon_adapters::ClientProtocol;
use rashomon_core::SmallMap;
use rashomon_core::TestCommand::{Load, Verify};
use rashomon_core::shell::quoted;
use rashomon_system_file::{FileTemplate, IgnoredFiles, NodeContext, PlainPaths, Program, example_addresses};
use rashomon_user_text::secrets;

use crate::context::NodeCommands;
use crate::line::CommandLine;

/// The commands and files of a cluster, with example addresses and without secrets.
#[derive(Debug, Default)]
pub struct Recipe {
    /// Shell commands, each after a comment that says when it runs.
    pub commands: String,
    /// The name and text of each configuration file, of the system file, and of the system files that it is
    /// based on. Files that git ignores are left out.
    pub files: Vec<(String, String)>,
}

impl Recipe {
    /// The recipe for this many nodes, in a run whose folder is `run`.
    pub fn new(program: &Program, nodes: u16, run: &Path) -> Recipe {
        let addresses = example_addresses(&program.node_ids(nodes));
        let context =
            |node| NodeContext { program, addresses: &addresses, run, plain: PlainPaths::NONE, node };
        let contexts: Vec<_> = program.node_ids(nodes).into_iter().map(context).collect();
        let shell = |(when, line): (String, CommandLine)| {
            let word = |word: &String| quoted(&secrets::redact(word));
            let env = line.env.iter().map(|(name, value)| format!("{name}={}", word(value)));
            format!("# {when}\n{}\n", env.chain(line.words.iter().map(word)).collect::<Vec<_>>().join(" "))
        };
        let mut commands: Vec<_> = contexts.iter().copied().flat_map(node_commands).collect();
        if let Some(first) = contexts.iter().find(|context| context.role().clients) {
            commands.extend(
                program
                    .setup
                    .iter()
                    .map(|setup| ("once all nodes are ready".to_owned(), first.client_command(&setup.words))),
            );
            for (command, when) in
                [(Load, "repeated during the faults"), (Verify, "must pass before and after them")]
            {
                let command = program.tests.as_ref().and_then(|tests| tests.command(command));
                commands.extend(command.map(|own| (when.to_owned(), first.client_command(&own.words))));
            }
            if let ClientProtocol::Command(words) = &program.client {
                commands.push((format!("a client of {}", first.node), first.client_command(words)));
            }
        }
        let mut ignored = IgnoredFiles::new(&program.folder.path());
        let mut files = rendered_files(&contexts, &mut ignored);
        for name in program.system_files.iter().filter(|name| ignored.check(name.as_ref()).is_ok()) {
            let title = format!("{name}, the definition of the test");
            files.extend(program.folder.read(name).map(|(_, text)| (title, text)));
        }
        files.retain(|(_, text)| !text.contains("PRIVATE KEY-----"));
        Recipe {
            commands: commands.into_iter().map(shell).collect(),
            files: files.iter().map(|(name, text)| (secrets::redact(name), secrets::redact(text))).collect(),
        }
    }
}

fn node_commands(context: NodeContext<'_>) -> Vec<(String, CommandLine)> {
    let Some(process) = context.process() else { return Vec::new() };
    let first = if context.position().1 == 0 { process.first_command.as_ref() } else { None };
    let init = process.init.iter().map(|init| ("to prepare its empty data folder", init));
    init.chain(first.map(|first| ("to start for the first time", first)))
        .chain([("to start", &process.command)])
        .chain(process.restart_command.iter().map(|restart| ("to restart", restart)))
        .map(|(when, command)| {
            let image = context
                .container()
                .map(|container| format!(" in the image {} ({})", container.image.name, container.image.id));
            let workdir = process.workdir.as_ref().map(|folder| format!(" in {}", context.expand(folder)));
            let workdir = workdir.unwrap_or_default();
            (
                secrets::redact(&format!(
                    "{} at {}{}, {when}{workdir}",
                    context.node,
                    context.value("ip"),
                    image.unwrap_or_default()
                )),
                context.start_command(command),
            )
        })
        .collect()
}

/// The title and text of each configuration file. A file that is the same for several nodes is listed once.
fn rendered_files(contexts: &[NodeContext<'_>], ignored: &mut IgnoredFiles) -> Vec<(String, String)> {
    let mut owners = SmallMap::<_, Vec<String>>::new();
    for context in contexts {
        let is_shared = |file: &&FileTemplate| {
            // A template without a name is part of a system file.
            let origins = file.name.as_ref().map_or(&context.program.system_files[..], std::slice::from_ref);
            origins.iter().all(|name| ignored.check(name.as_ref()).is_ok())
        };
        for file in context.role().files().iter().filter(is_shared).flat_map(|file| file.render(*context)) {
            owners.entry((file.path, file.text)).or_default().push(context.node.to_string());
        }
    }
    owners
        .into_iter()
        .map(|((path, text), nodes)| (format!("{} of {}", path.display(), nodes.join(", ")), text))
        .collect()
}
