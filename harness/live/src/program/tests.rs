//! System files: what they mean, and how a mistake in one is reported.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use proptest::prelude::*;
use rashomon_adapters::ClientProtocol;
use rashomon_core::rpc::RequestExample;
use rashomon_core::{NodeId, Value};

use super::context::NodeContext;
use super::ready::Ready;
use super::*;

const REGISTER: &[RequestExample<'_>] = &[
    RequestExample { request: r#"{"type":"read","key":"0"}"#, reply: r#"{"type":"read_ok","value":3}"# },
    RequestExample { request: r#"{"type":"write","key":"0","value":3}"#, reply: r#"{"type":"write_ok"}"# },
];
const CAS: RequestExample<'_> =
    RequestExample { request: r#"{"type":"cas","key":"0","from":3,"to":4}"#, reply: r#"{"type":"cas_ok"}"# };
const COUNTER: &[RequestExample<'_>] = &[
    RequestExample { request: r#"{"type":"add","key":"0","delta":3}"#, reply: r#"{"type":"add_ok"}"# },
    REGISTER[0],
];
const SET: &[RequestExample<'_>] =
    &[RequestExample { request: r#"{"type":"add","key":"0","element":7}"#, reply: r#"{"type":"add_ok"}"# }];
const APPEND: &[RequestExample<'_>] = &[RequestExample {
    request: r#"{"type":"txn","txn":[["r",3,null],["append",3,2]]}"#,
    reply: r#"{"type":"txn_ok","txn":[["r",3,[1]],["append",3,2]]}"#,
}];
const KNOWN: &[WorkloadRequests<'_>] = &[
    WorkloadRequests { name: "read-write", needs_settle: None, requests: REGISTER },
    WorkloadRequests { name: "register", needs_settle: None, requests: &[REGISTER[0], REGISTER[1], CAS] },
    WorkloadRequests { name: "counter", needs_settle: None, requests: COUNTER },
    WorkloadRequests { name: "set", needs_settle: None, requests: SET },
    WorkloadRequests { name: "append", needs_settle: None, requests: APPEND },
];

const KV: &str = r#"name = "my-kv"
nodes = 3
workloads = ["read-write"]

[node]
command = "sh kv.sh --id {index} --listen {ip}:8000 --peers '{peers}' --all={all} --data {dir}"
peer = "{node}={ip}:8000"
ready = "http://{ip}:8000/health"

[client.http]
base = "http://{ip}:8000"
read = { get = "/kv/{key}", value = "/value" }
write = { put = "/kv/{key}", json = { value = "{value}" } }
fail = [400, 404, 409, 421]
"#;

/// Parses a system file that may name the workloads above.
pub(crate) fn parse(text: &str) -> Result<Program, ProgramError> {
    select(text, &Selection::default())
}

fn select(text: &str, selection: &Selection) -> Result<Program, ProgramError> {
    let files = [("kv.toml", text), ("base.toml", KV), ("broken.j2", "fine\n{{ prot }}")];
    let folder = Folder::Embedded(files.map(|(name, text)| (name.to_owned(), text.to_owned())).to_vec());
    let program = Program::parse(&folder, "kv.toml", selection, KNOWN)?;
    program.installed()?;
    Ok(program)
}

/// The error of the file above with one text replaced by another.
fn error(from: &str, to: &str) -> String {
    assert!(KV.contains(from), "{from}");
    parse(&KV.replace(from, to)).unwrap_err().to_string()
}

/// What the supervisor of a node runs.
fn supervised(program: &Program, node: u16, is_first: bool) -> supervisor::SupervisedProgram {
    let addresses =
        (1..=program.nodes).map(|number| (NodeId(number), Ipv4Addr::new(127, 7, 9, number as u8))).collect();
    NodeContext { program, addresses: &addresses, run: Path::new("/run"), node: NodeId(node) }
        .supervised(is_first, is_first)
        .unwrap()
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
fn a_mistake_names_its_line() {
    for (from, to, expected) in [
        ("{index}", "{indx}", "kv.toml:6: `command`: unknown placeholder `indx`; did you mean `index`?"),
        ("{ip}:8000 ", "{ip:8000 ", "kv.toml:6: `command`: `{ip:8000` does not begin with a placeholder"),
        ("sh kv", "no-such-program kv", "kv.toml:6: `command`: no program `no-such-program` is installed"),
        ("sh kv", "./no-such kv", "kv.toml:6: `command`: there is no program /no-such"),
        ("'{peers}'", "'{peers}", "kv.toml:6: `command`: a quote is not closed"),
        ("peer =", "peers =", "kv.toml:6: `command`: `{peers}` needs a line `peer`"),
        ("ready =", "redy =", "kv.toml:5: [node] needs `ready`"),
        ("nodes = 3", "nodes = 0", "kv.toml:2: `nodes`: 0 is not between 1 and 100"),
        ("nodes = 3", "nodes = \"3\"", "kv.toml:2: `nodes`: a number is needed, not a TOML string"),
        ("nodes = 3", "node-count = 3", "kv.toml:2: unknown field `node-count` of the file"),
        ("nodes = 3", "nodes = = 3", "kv.toml:2: "),
        ("\"http://{ip}:8000/health\"", "\"{ip}:8000\"", "kv.toml:8: `ready`: it must be"),
        ("\"http://{ip}:8000/health\"", "{ log = \"(\" }", "kv.toml:8: `log`: "),
        ("client.http", "client.htpp", "kv.toml:10: unknown client protocol `htpp`; did you mean `http`?"),
        ("write =", "wriet =", "kv.toml:13: unknown setting or request `wriet`; did you mean `write`?"),
        ("{value}", "{val}", "kv.toml:13: `json`: unknown placeholder `val`"),
        ("value = \"/value\"", "value = \"value\"", "kv.toml:12: `value`: `value` is not a JSON pointer"),
        ("value = \"/value\"", "vlue = \"/value\"", "kv.toml:12: unknown field `vlue` of `read`"),
        ("get =", "got =", "kv.toml:12: `read` needs a method"),
        ("421", "42", "kv.toml:14: `fail`: 42 is not between 300 and 599"),
        ("read-write", "read-wrote", "kv.toml:3: `workloads`: unknown workload `read-wrote`"),
        ("read-write", "register", "kv.toml:3: `workloads`: `register`: it needs `cas`"),
        ("[\"read-write\"]", "[]", "kv.toml:3: `workloads`: it is empty"),
        ("my-kv", "my/kv", "kv.toml:1: `name`: `my/kv` is not a name"),
    ] {
        let error = error(from, to);
        assert!(error.starts_with(expected), "{to}: {error}");
    }
    let two = format!("{KV}[client.command]\ncommand = \"sh\"\n");
    assert!(
        parse(&two).unwrap_err().to_string().starts_with("kv.toml:15: `command`: there is a [client.http]")
    );
}

#[test]
fn every_request_of_a_workload_must_have_what_its_template_names() {
    let counter = KV.replace("read-write", "counter").replace("write =", "add =");
    let error = |text: String| parse(&text).unwrap_err().to_string();
    assert!(error(counter.clone()).starts_with("kv.toml:13: `json`: unknown placeholder `value`"));
    assert!(parse(&counter.replace("{value}", "{delta}")).is_ok());
    // `set` has requests of the same type with another field.
    assert!(error(counter.replace("{value}", "{element}")).contains("`add` have no `{element}`"));
    let silent = KV.replace(", value = \"/value\"", "");
    assert!(error(silent).contains("`read` must say where `value` is in the reply"));
}

#[test]
fn a_command_expresses_everything() {
    let start = KV.split("[client.http]").next().unwrap().replace("read-write", "register");
    let program =
        parse(&format!("{start}[client.command]\ncommand = \"sh client.sh {{ip}} {{all}}\"")).unwrap();
    let ClientProtocol::Command(command) = &program.client else { panic!("{program:?}") };
    let addresses = &[(NodeId(1), Ipv4Addr::new(127, 7, 9, 1))].into();
    let words = NodeContext { program: &program, addresses, run: Path::new("/"), node: NodeId(1) }
        .client_command(command)
        .words;
    assert_eq!(words, ["sh", "client.sh", "127.7.9.1", "n1=127.7.9.1:8000"]);
}

#[test]
fn every_micro_op_has_a_statement() {
    let start = KV.split("[client.http]").next().unwrap().replace("read-write", "append");
    let parse = |txn: &str| {
        let client = "[client.postgres]\naddress = \"{ip}:5432\"\nuser = \"me\"\n";
        parse(&format!("{start}{client}txn = {{ {txn} }}\n"))
    };
    assert!(parse("r = 'read {key}', append = 'write {key} {value}'").is_ok());
    let error = |txn| parse(txn).unwrap_err().to_string();
    assert!(error("r = 'read {key}'").contains("`txn` has no statement for `append`"));
    assert!(error("r = 'read {ky}'").contains("unknown placeholder `ky`; did you mean `key`?"));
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

#[test]
fn the_version_is_the_first_line_and_a_missing_program_says_how_to_install_it() {
    let with = |lines: &str| parse(&KV.replace("nodes = 3", lines));
    let program = with("version = \"sh -c 'echo; echo no'\"").unwrap_err().to_string();
    assert_eq!(program, "kv.toml:2: `version`: `sh -c 'echo; echo no'` prints no version");
    let program = with("version = \"sh -c 'echo kv 1.2; echo more; sleep 100'\"").unwrap();
    assert_eq!(program.installed(), Ok(Some("kv 1.2")));
    assert_eq!(parse(KV).unwrap().installed(), Ok(None));
    let missing = KV.replace("sh kv", "no-such kv").replace("nodes = 3", "install = \"apt install kv\"");
    let error = parse(&missing).unwrap_err().to_string();
    assert_eq!(error, "kv.toml:6: `command`: no program `no-such` is installed; install it: apt install kv");
}

#[test]
fn a_file_that_cannot_be_read_is_an_error() {
    let error = Program::read(Path::new("/no/such.toml"), KNOWN).unwrap_err().to_string();
    assert!(error.starts_with("/no/such.toml: "), "{error}");
}

const SHOP: &str = r#"name = "shop"
settings = { apps = 2, sync = false, url = "db://{db.first}" }
variants.large = { settings.apps = 3, roles.app.first-command = false }
[roles.db]
clients = false
command = "sh db"
init = "sh init"
files.conf.text = "{{ sync }} {{ app.all }}{% for app in app.nodes if not sync %} {{ app.node }}{% endfor %}"
peer = "{ip}:5432"
ready = { log = 'x{2} on {ip}' }
[roles.app]
count = "{apps}"
after = ["db"]
command = "sh join {url} {role-index}"
first-command = "sh new"
restart-command = "sh again"
ready = "tcp://{ip}:80"
[workload.seats]
operations.buy = { seat = "1..20" }
check = "sh check {history}"
[client.http]
base = "http://{ip}"
buy = { post = "/{seat}", headers = { Via = "{node}" }, sold = "/sold" }
"#;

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
    assert_eq!(db.ready, Some(Ready::log(r"x{2} on (?:127\.7\.9\.1)".to_owned())));
    assert_eq!((db.init.len(), supervised(&shop, 1, false).init.len()), (1, 0));
}

#[test]
fn a_role_can_serve_some_requests_and_be_spared_by_faults() {
    let shop = parse(&SHOP.replace("clients = false", "serves = ['buy']\nfaults = false")).unwrap();
    let roles = shop.role_infos();
    assert_eq!(
        (roles[0].serves.clone(), roles[0].faults),
        (rashomon_core::Serves::Only(vec!["buy".to_owned()]), false)
    );
    assert_eq!((roles[1].serves.clone(), roles[1].faults), (rashomon_core::Serves::Everything, true));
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
fn a_mistake_in_a_deployment_names_its_file_and_line() {
    for (from, to, expected) in [
        (
            "clients = false",
            "after = ['app']",
            "kv.toml:5: `after`: the roles wait in a cycle: db after app after db",
        ),
        ("[\"db\"]", "['bd']", "kv.toml:13: `after`: unknown role `bd`"),
        ("clients = false", "user = 'no-such'", "kv.toml:5: `user`: unknown user `no-such`"),
        ("clients = false", "files.other = 'broken.j2'", "broken.j2:2: undefined value"),
        (
            "clients = false",
            "files.'../other' = 'broken.j2'",
            "kv.toml:5: `../other`: it must be a relative path",
        ),
        ("clients = false", "hosts = ['a']", "kv.toml:6: `command`: a role with `hosts`"),
        ("clients = false", "serves = ['by']", "kv.toml:5: `serves`: unknown request `by`"),
        ("init =", "serves = ['buy']\ninit =", "kv.toml:4: `db`: it has both `serves` and"),
        ("count =", "serves = []\ncount =", "kv.toml:4: `db`: no role serves the request `buy`"),
        ("ready =", "faults = false\nready =", "kv.toml:4: `db`: `faults = false` leaves no node"),
        ("endfor", "end", "kv.toml:8: `conf`: syntax error"),
        ("db://", "{url}", "kv.toml:14: `command`: the setting `url` contains itself"),
        ("{node}", "{env.NO_SUCH}", "kv.toml:23: `Via`: the variable NO_SUCH is not set"),
        ("1..20", "20..1", "kv.toml:19: `seat`: `20..1` is not a range"),
        ("{history}", "{ip}", "kv.toml:20: `check`: it belongs to no node"),
        ("check =", "# ", "kv.toml:18: `seats`: it needs a `check` or a `model`"),
        ("name =", "base = 'kv.toml'\nname =", "kv.toml:1: `base`: the bases form a cycle"),
    ] {
        let error = parse(&SHOP.replace(from, to)).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{to}: {error}");
    }
    let error = parse("base = 'base.toml'\nnode.peer = false").unwrap_err().to_string();
    assert!(error.starts_with("base.toml:6: `command`"), "{error}");
}

#[test]
fn the_schema_has_the_keys_of_the_parser() {
    let schema: Value = SCHEMA.parse().unwrap();
    for (table, mut keys) in [
        (&schema, file::KEYS.to_vec()),
        (
            &schema["definitions"]["role"],
            [&file::roles::KEYS[..], &file::launch::PROCESS_KEYS, &super::image::container::Container::KEYS]
                .concat(),
        ),
        (&schema["definitions"]["fault"], file::commands::CustomFault::KEYS.to_vec()),
        (&schema["definitions"]["known"], super::KnownEntry::KEYS.to_vec()),
        (&schema["definitions"]["workload"], CustomWorkload::KEYS.to_vec()),
    ] {
        keys.sort_unstable();
        assert_eq!(table["properties"].as_object().unwrap().keys().collect::<Vec<_>>(), keys);
    }
}

/// Reads `own.toml` from a folder with these files. The built-in program `kv` has the script `kv.sh`.
fn read_from_disk(folder: &Path, files: &[(&str, &str)]) -> Program {
    for (name, text) in files {
        std::fs::write(folder.join(name), text).unwrap();
    }
    let built_in = |name: &str| {
        (name == "kv")
            .then(|| Folder::Embedded(vec![("kv.toml".into(), KV.into()), ("kv.sh".into(), String::new())]))
    };
    Program::read_selected(&folder.join("own.toml"), &Selection::default(), KNOWN, built_in).unwrap()
}

#[test]
fn a_built_in_base_provides_the_scripts_that_the_folder_lacks() {
    let folder = tempfile::tempdir().unwrap();
    let script = |files| supervised(&read_from_disk(folder.path(), files), 1, true).command.words.remove(1);
    assert_eq!(script(&[("own.toml", "base = 'kv'")]), "/run/program/kv.sh");
    assert_eq!(script(&[("kv.sh", "")]), "kv.sh");
}

#[test]
fn test_files_are_bases_templates_and_checks_but_not_the_program() {
    let folder = tempfile::tempdir().unwrap();
    let own = "base = 'base.toml'\nnode.files.conf = 'conf.j2'\n\
               [workload.own]\noperations.look = {}\ncheck = 'sh check.sh kv.sh {history}'";
    let files =
        [("own.toml", own), ("base.toml", "base = 'kv'"), ("conf.j2", ""), ("check.sh", ""), ("kv.sh", "")];
    let expected = ["own.toml", "base.toml", "conf.j2", "check.sh"].map(|name| folder.path().join(name));
    assert_eq!(read_from_disk(folder.path(), &files).test_files(), expected);
}
