//! The commands and files that a system file gives to the supervisor of a node.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use proptest::prelude::*;
use rashomon_adapters::ClientProtocol;
use rashomon_core::NodeId;
use rashomon_system_file::testing::{KV, SHOP, parse, read_from_disk, select};
use rashomon_system_file::{Durable, NodeContext, PlainPaths, Program, Selection};

use super::{Ready, SupervisedProgram};
use crate::context::NodeCommands;

/// What the supervisor of a node runs.
fn supervised(program: &Program, node: u16, is_first: bool) -> SupervisedProgram {
    let addresses =
        (1..=program.nodes).map(|number| (NodeId(number), Ipv4Addr::new(127, 7, 9, number as u8))).collect();
    let context = NodeContext {
        program,
        addresses: &addresses,
        run: Path::new("/run"),
        plain: PlainPaths::NONE,
        node: NodeId(node),
    };
    SupervisedProgram::new(context, is_first, is_first).unwrap()
}

#[test]
fn placeholders_stand_for_the_node_and_its_peers() {
    let program = parse(KV).unwrap();
    let command = supervised(&program, 2, true).command.words;
    let expected = "sh kv.sh --id 2 --listen 127.7.9.2:8000 --peers n1=127.7.9.1:8000,n3=127.7.9.3:8000 \
                    --all=n1=127.7.9.1:8000,n2=127.7.9.2:8000,n3=127.7.9.3:8000 --data /run/nodes/n2/data";
    assert_eq!(command.join(" "), expected);
    let ready = supervised(&program, 3, true).ready.unwrap();
    assert_eq!(ready, Ready::Http("http://127.7.9.3:8000/health".to_owned()));
    assert!(matches!(program.durable, Durable::Yes));
    assert_eq!((program.nodes, program.timeout), (3, Duration::from_secs(1)));
}

#[test]
fn a_file_may_change_settings_of_another() {
    let program = parse("base = 'base.toml'\nname = 'other'\nnodes = 1").unwrap();
    assert_eq!(
        (program.name.as_str(), program.nodes, program.workloads[0].as_str()),
        ("other", 1, "read-write")
    );
    let with = |settings: &str, command: &str| {
        let node = format!("[node]\ncommand = 'sh {command}'\nready = 'tcp://{{ip}}:1'");
        parse(&format!("base = 'base.toml'\nname = 'other'\n[settings]\n{settings}\n{node}"))
    };
    let program = with("level = 'read committed'", "{node} {level}").unwrap();
    let command = supervised(&program, 2, true).command.words;
    assert_eq!(command, ["sh", "n2", "read committed"]);
    let error = |settings, command| with(settings, command).unwrap_err().to_string();
    assert!(error("level = 'a'", "{levl}").contains("unknown placeholder `levl`; did you mean `level`?"));
    assert!(error("ip = 'a'", "{ip}").starts_with("kv.toml:4: `ip`: this placeholder has another meaning"));
    let missing = parse("base = '/no/such.toml'\nname = 'other'").unwrap_err().to_string();
    assert!(missing.starts_with("kv.toml:1: `base`: /no/such.toml: "), "{missing}");
}

#[test]
fn a_command_expresses_everything() {
    let start = KV.split("[client.http]").next().unwrap().replace("read-write", "register");
    let program =
        parse(&format!("{start}[client.command]\ncommand = \"sh client.sh {{ip}} {{all}}\"")).unwrap();
    let ClientProtocol::Command(command) = &program.client else { panic!("{program:?}") };
    let addresses = &[(NodeId(1), Ipv4Addr::new(127, 7, 9, 1))].into();
    let words = NodeContext {
        program: &program,
        addresses,
        run: Path::new("/"),
        plain: PlainPaths::NONE,
        node: NodeId(1),
    }
    .client_command(command)
    .words;
    assert_eq!(words, ["sh", "client.sh", "127.7.9.1", "n1=127.7.9.1:8000"]);
}

#[test]
fn roles_have_their_own_commands_and_files() {
    let shop = parse(SHOP).unwrap();
    let command = |node, is_first| supervised(&shop, node, is_first).command.words.join(" ");
    assert_eq!(
        [command(2, true), command(3, true), command(2, false)],
        ["sh new", "sh join db://127.7.9.1:5432 2", "sh again"]
    );
    let db = supervised(&shop, 1, true);
    assert_eq!(db.files[0].text, "false 127.7.9.2,127.7.9.3 n2 n3");
    assert_eq!(db.ready, Some(Ready::Log(r"x{2} on (?:127\.7\.9\.1)".to_owned())));
    assert_eq!((db.init.len(), supervised(&shop, 1, false).init.len()), (1, 0));
}

#[test]
fn variants_and_settings_override_single_keys() {
    let with = |variant: &str, setting: &str| {
        select(
            SHOP,
            &Selection {
                variant: Some(variant.to_owned()),
                settings: [(setting.to_owned(), "{node}".to_owned())].into(),
            },
        )
    };
    let large = with("large", "url").unwrap();
    assert_eq!((large.name.as_str(), large.nodes), ("shop-large", 4));
    assert_eq!(supervised(&large, 2, true).command.words, ["sh", "join", "n2", "1"]);
    assert!(with("larg", "url").unwrap_err().reason.contains("did you mean `large`?"));
    assert!(with("large", "uri").unwrap_err().reason.contains("unknown setting `uri`"));
}

#[test]
fn a_built_in_base_provides_the_scripts_that_the_folder_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let script = |files| supervised(&read_from_disk(folder.path(), files), 1, true).command.words.remove(1);
    assert_eq!(script(&[("own.toml", "base = 'kv'")]), "/run/program/kv.sh");
    assert_eq!(script(&[("kv.sh", "")]), "kv.sh");
}

proptest! {
    #[test]
    fn no_text_panics(start in 0..KV.len(), length in 0..40_usize, text in "[a-z{}\\[\\]\"'=.,\n 0-9-]{0,8}") {
        let changed = format!("{}{text}{}", &KV[..start], &KV[(start + length).min(KV.len())..]);
        if let Ok(program) = parse(&changed) {
            supervised(&program, 1, true);
        }
    }
}
