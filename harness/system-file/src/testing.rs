//! Small system files, for the tests of this crate and of the crates that run programs.

use std::path::Path;

use rashomon_core::rpc::RequestExample;

use crate::image::no_images;
use crate::{Folder, Program, ProgramError, Selection, WorkloadRequests};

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
pub(crate) const KNOWN: &[WorkloadRequests<'_>] = &[
    WorkloadRequests { name: "read-write", needs_settle: None, requests: REGISTER },
    WorkloadRequests { name: "register", needs_settle: None, requests: &[REGISTER[0], REGISTER[1], CAS] },
    WorkloadRequests { name: "counter", needs_settle: None, requests: COUNTER },
    WorkloadRequests { name: "set", needs_settle: None, requests: SET },
    WorkloadRequests { name: "append", needs_settle: None, requests: APPEND },
];

/// A system file with one role.
pub const KV: &str = r#"name = "my-kv"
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

/// Parses a system file that may name the workloads of this module.
pub fn parse(text: &str) -> Result<Program, ProgramError> {
    select(text, &Selection::default())
}

/// Like [`parse`], for a file that may also define these requests.
pub fn parse_with_requests(text: &str, requests: &[RequestExample<'_>]) -> Result<Program, ProgramError> {
    let more = WorkloadRequests { name: "more", needs_settle: None, requests };
    select_among(text, &Selection::default(), &[KNOWN, &[more]].concat())
}

/// Like [`parse`], with a variant or other settings.
pub fn select(text: &str, selection: &Selection) -> Result<Program, ProgramError> {
    select_among(text, selection, KNOWN)
}

fn select_among(
    text: &str,
    selection: &Selection,
    known: &[WorkloadRequests<'_>],
) -> Result<Program, ProgramError> {
    let files = [("kv.toml", text), ("base.toml", KV), ("broken.j2", "fine\n{{ prot }}")];
    let folder = Folder::Embedded(files.map(|(name, text)| (name.to_owned(), text.to_owned())).to_vec());
    let program = Program::parse(&folder, "kv.toml", selection, known, no_images)?;
    program.installed()?;
    Ok(program)
}

/// A system file with two roles, a variant and a workload.
pub const SHOP: &str = r#"name = "shop"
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

/// Reads `own.toml` from a folder with these files. The built-in program `kv` has the script `kv.sh`.
pub fn read_from_disk(folder: &Path, files: &[(&str, &str)]) -> Program {
    for (name, text) in files {
        std::fs::write(folder.join(name), text).expect("the folder is writable");
    }
    let built_in = |name: &str| {
        (name == "kv")
            .then(|| Folder::Embedded(vec![("kv.toml".into(), KV.into()), ("kv.sh".into(), String::new())]))
    };
    Program::read_selected(&folder.join("own.toml"), &Selection::default(), KNOWN, built_in, no_images)
        .expect("the file is valid")
}
