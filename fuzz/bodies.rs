//! One function for each parser of untrusted input. None of them may panic, whatever the input is.
//!
//! The fuzzer calls these functions. A test calls them too, so they always compile.

use std::cell::Cell;
use std::path::Path;
use std::sync::Once;

use rashomon_checkers::formats::{
    CobraLog, EventFormat, Format, Preview, Recording, convert, read_cobra, read_from,
};
use rashomon_checkers::{Budget, Question, check, check_stream, checker_for};
use rashomon_core::rpc::{self, Body};
use rashomon_plan::registry::{Extensions, extend};
use rashomon_system_file::{Folder, Program, Selection};

/// The name of a parser, its function, and valid inputs.
pub(crate) type Parser = (&'static str, fn(&[u8]), &'static [&'static str]);

/// All parsers. Mutations start from the valid inputs.
pub(crate) const ALL: [Parser; 16] = [
    ("jsonl", jsonl, &[JSONL]),
    (
        "jepsen_edn",
        jepsen_edn,
        &[JEPSEN_EDN, "[{:process 0 :type :invoke :value [[:append 1 2] [:r 3 nil]]}]"],
    ),
    ("jepsen_json", jepsen_json, &[JEPSEN_JSON]),
    ("porcupine_etcd", porcupine_etcd, &[PORCUPINE_ETCD]),
    ("porcupine_kv", porcupine_kv, &[PORCUPINE_KV]),
    ("plume", plume, &[PLUME]),
    ("dbcop", dbcop, &[DBCOP]),
    ("cobra", cobra, &[COBRA]),
    ("detect", detect, &[JSONL, JEPSEN_EDN, JEPSEN_JSON, PORCUPINE_ETCD, PORCUPINE_KV, PLUME, DBCOP]),
    ("plan", plan, &[PLAN]),
    ("system_file", system_file, &[SYSTEM_FILE]),
    ("compose", compose, &[COMPOSE]),
    ("schedule", schedule, &[SCHEDULE]),
    ("journal", journal, &[JOURNAL]),
    ("protocol", protocol, &[PROTOCOL]),
    ("packet", packet, &[PACKET]),
];

/// One byte for the fuzzer, and then IPv4 and TCP.
const PACKET: &str = "\0E\0\0-\0\0@\0@\x06\0\0\nM\0\x01\nM\0\x02abcd\0\0\0\0\0\0\0\0P\x02zz\0\0\0\0take\n";
const JSONL: &str = concat!(
    "{\"rashomon\":\"history\",\"version\":1}\n",
    "{\"index\":0,\"time\":5,\"type\":\"invoke\",\"process\":0,\"f\":\"write\",\"value\":1,\"key\":\"x\"}\n",
    "{\"index\":1,\"time\":9,\"type\":\"ok\",\"process\":0,\"f\":\"write\",\"value\":1,\"key\":\"x\",\"node\":\"n1\"}\n",
    "{\"index\":2,\"time\":9,\"type\":\"info\",\"process\":\"nemesis\",\"f\":\"kill\",\"value\":[\"n1\"]}\n",
);
const JEPSEN_EDN: &str = concat!(
    "[{:process 0, :type :invoke, :f :write, :value #jepsen.independent/tuple [1 3]} ; \\ {\n",
    " #jepsen.history.Op{:index 4, :time 5, :process 0, :type :ok, :f :write, :value [1 3], :error [:a \"b\\n\"]}\n",
    " #_ {:a #{1}} {:process :nemesis, :type :info, :f :start, :value {\"n1\" #inst \"2020\"}}]\n",
);
const JEPSEN_JSON: &str = concat!(
    "[{\"process\":0,\"type\":\"invoke\",\"f\":\"cas\",\"value\":[1,2],\"index\":0,\"time\":7},\n",
    "{\"process\":0,\"type\":\"fail\",\"f\":\"cas\",\"value\":[1,2],\"error\":\"\\u00e9]\"}]\n",
);
const PORCUPINE_ETCD: &str = concat!(
    "INFO  jepsen.util - 0\t:invoke\t:write\t3\nWARN x\n",
    "INFO  jepsen.util - 0\t:ok\t:write\t3\nINFO  jepsen.util - 1 :invoke :cas [4 5]\n",
    "INFO  jepsen.util - 1\t:info\t:cas\t:timed-out\n",
);
const PORCUPINE_KV: &str = concat!(
    "{:process 0, :type :invoke, :f :append, :key \"7\", :value \"x\"}\n",
    "{:process 0, :type :ok, :f :append, :key \"7\", :value \"x\"}\n",
);
const PLUME: &str = "w(1,5,0,0)\nr(2,0,0,0)\nw(2,6,1,1)\nr(1,5,1,1)\nw(1,7,0,-1)\n";
const DBCOP: &str = concat!(
    "{\"id\":0,\"data\":[[{\"events\":[{\"Write\":{\"variable\":0,\"version\":1}}],\"committed\":true}],\n",
    "[{\"events\":[{\"Read\":{\"variable\":0,\"version\":1}}],\"committed\":false}]]}\n",
);
/// A transaction that writes, and one that reads its value. An entry is a letter and big-endian numbers.
const COBRA: &str = concat!(
    "S\0\0\0\0\0\0\0\x01W\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04C\0\0\0\0\0\0\0\x01",
    "S\0\0\0\0\0\0\0\x02R\0\0\0\0\0\0\0\x01\0\0\0\0\0\0\0\x07\0\0\0\0\0\0\0\x03\0\0\0\0\0\0\0\x04C\0\0\0\0\0\0\0\x02",
);
const PLAN: &str = concat!(
    "{\"version\":1,\"system\":\"raft\",\"nodes\":3,\"time-limit\":\"1s\",\n",
    "\"nemesis\":{\"script\":[{\"at\":\"1h\",\"do\":{\"fault\":\"kill\"}}]}}",
);
const SCHEDULE: &str =
    "{\"version\":1,\"plan\":{\"version\":1,\"system\":\"raft\"},\n\"ops\":[{\"at\":\"1s\"}],\"faults\":[]}";
const JOURNAL: &str = concat!(
    "{\"rashomon\":\"schedule\",\"version\":1}\n",
    "{\"time\":5,\"id\":0,\"event\":\"skipped\",\"note\":\"no node was left to target\"}\n",
);
const PROTOCOL: &str = concat!(
    "{\"type\":\"read_ok\",\"value\":3,\"in_reply_to\":7}\n",
    "{\"type\":\"error\",\"code\":11,\"text\":\"no\",\"in_reply_to\":7}\n",
    "{\"src\":\"c1\",\"dest\":\"n1\",\"body\":{\"type\":\"init\",\"msg_id\":1,\"node_id\":\"n1\"}}\n",
);

/// Rashomon's JSON lines.
fn jsonl(bytes: &[u8]) {
    history(bytes, Some(Format::Jsonl));
}

/// Jepsen's EDN.
fn jepsen_edn(bytes: &[u8]) {
    history(bytes, Some(Format::JepsenEdn));
}

/// Jepsen's JSON.
fn jepsen_json(bytes: &[u8]) {
    history(bytes, Some(Format::JepsenJson));
}

/// Porcupine's logs of etcd.
fn porcupine_etcd(bytes: &[u8]) {
    history(bytes, Some(Format::PorcupineEtcd));
}

/// Porcupine's key-value histories.
fn porcupine_kv(bytes: &[u8]) {
    history(bytes, Some(Format::PorcupineKv));
}

/// Plume's text.
fn plume(bytes: &[u8]) {
    history(bytes, Some(Format::Plume));
}

/// dbcop's JSON.
fn dbcop(bytes: &[u8]) {
    history(bytes, Some(Format::Dbcop));
}

/// Cobra's binary logs: all bytes as one log, and cut into the logs of two sessions.
fn cobra(bytes: &[u8]) {
    for at in [bytes.len(), bytes.len() / 2] {
        let (first, second) = bytes.split_at(at);
        let logs = [CobraLog { name: "T0.log", bytes: first }, CobraLog { name: "T1.log", bytes: second }];
        if let Ok(recording) = read_cobra(&logs) {
            examine(&recording);
        }
    }
}

/// A history whose format is detected.
fn detect(bytes: &[u8]) {
    history(bytes, None);
}

/// Reads a history. An error must name a line.
fn history(bytes: &[u8], format: Option<Format>) {
    match read_from(bytes, format) {
        Ok(recording) => examine(&recording),
        Err(error) => assert!(error.to_string().starts_with("line "), "the error names no line: {error}"),
    }
    if let Some(format @ (Format::Jsonl | Format::JepsenEdn | Format::JepsenJson)) = format {
        for model in ["register", "list-append", "rw-register"] {
            check_streaming(bytes, format, model);
        }
    }
}

/// Checks a history while it is read.
fn check_streaming(bytes: &[u8], format: Format, model: &'static str) {
    let checker =
        checker_for(Preview::new(format, Some(model)), &Question::default()).expect("the model exists");
    if let Err(error) = check_stream(&bytes, format, checker.as_ref(), &Budget::new(1 << 20, &|| false)) {
        assert!(error.to_string().starts_with("line "), "the error names no line: {error}");
    }
}

/// Writes a history in every format, and checks it with several models.
fn examine(recording: &Recording) {
    for target in EventFormat::ALL {
        let (written, _) =
            convert(recording, target.format(), Vec::new()).expect("writing to a vector cannot fail");
        match read_from(written.as_slice(), Some(target.format())) {
            Ok(again) => assert_eq!(again.history.ops().len(), recording.history.ops().len(), "{target}"),
            // The reader of EDN accepts less nesting than that of JSON.
            Err(error) => assert!(error.to_string().contains("nested deeper"), "{target}: {error}"),
        }
    }
    // Plume's text cannot express every history.
    if let Ok((written, _)) = convert(recording, Format::Plume, Vec::new())
        && !written.is_empty()
    {
        read_from(written.as_slice(), Some(Format::Plume)).expect("a written history can be read");
    }
    for model in [
        None,
        Some("register"),
        Some("kv"),
        Some("set"),
        Some("list-append"),
        Some("rw-register"),
        Some("bank"),
    ] {
        check_with(recording, model);
    }
}

/// Checks a history, and stops after a few looks at the clock.
fn check_with(recording: &Recording, model: Option<&str>) {
    let looks_at_clock = Cell::new(0);
    let expired = || {
        looks_at_clock.set(looks_at_clock.get() + 1);
        looks_at_clock.get() > 20
    };
    let question = Question { checker: model.map(str::to_owned), ..Question::default() };
    let _ = check(recording, &question, &Budget::new(1 << 20, &expired));
}

/// Plan files.
fn plan(bytes: &[u8]) {
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = rashomon_plan::parse("plan.json", text);
    }
}

const SYSTEM_FILE: &str = r#"name = "shop"
upgrade-to = "b"
settings = { apps = 2, url = "db://{db.first}" }
variants = { a.settings.apps = 3, b.roles.app.env.URL = "{url}" }
defaults.rate = 10
cluster.setup = ["sh {db.all}"]
faults.vacuum = { role = "db", start = "sh '{ip}'", timeout = "1s" }
roles.db = { hosts = ["a", "b"], clients = false, peer = "{ip}:1", leader = "http://{ip}/" }
workload.seats = { operations.buy = { seat = "1..20", by = "unique" }, retry = 0.2, check = "sh {history}" }
client.http = { base = "http://{ip}", buy = { post = "/{seat}", json = ["{by}"], sold = "/sold" } }
[roles.app]
count = "{apps}"
after = ["db"]
command = "sh {url} {role-index}"
ready = { log = 'x{2} {ip}' }
files."a/b".text = "{% for n in db.nodes[1:] %}{{ n.index + apps }}{% endfor %}{{ all | join(' ') }}"
"#;

/// System files, with their variants and templates.
fn system_file(bytes: &[u8]) {
    let text = String::from_utf8_lossy(bytes);
    let folder = Folder::Embedded(vec![("a.toml".to_owned(), text.to_string())]);
    let parse = |variant| {
        let selection = Selection { variant, ..Selection::default() };
        Program::parse(&folder, "a.toml", &selection, &[], |_, _, _| Err(std::io::Error::other("no images")))
    };
    assert!(parse(None).is_ok() || text != SYSTEM_FILE, "mutations must start from a valid file");
    for variant in folder.variants("a.toml").unwrap_or_default() {
        let _ = parse(Some(variant));
    }
}

const COMPOSE: &str = r#"{"name": "shop", "services": {
"api": {"build": {"context": "/none"}, "command": ["serve", "--port", "80"], "restart": "on-failure:3",
  "environment": {"URL": "pg://${USER:-a}:$$1@db/"}, "links": ["db:main"], "expose": ["80-81/tcp"],
  "ports": [{"target": 80, "published": "8000", "protocol": "tcp"}], "deploy": {"replicas": 2},
  "depends_on": {"db": {"condition": "service_healthy"}}, "extra_hosts": ["a=10.0.0.1"],
  "healthcheck": {"test": ["CMD-SHELL", "curl http://localhost:80/up"], "interval": "1m2s", "retries": 3}},
"db": {"image": "postgres:15", "user": "1:2", "hostname": "h", "domainname": "d", "shm_size": "64",
  "volumes": [{"type": "volume", "source": "data", "target": "/data"}], "tmpfs": ["/run:size=1m,mode=755"],
  "networks": {"default": {"aliases": ["pg"]}}, "ulimits": {"nofile": {"soft": 1, "hard": 2}},
  "cap_add": ["NET_RAW"], "sysctls": {"net.core.somaxconn": "9"}, "configs": [{"source": "c", "mode": "0440"}]}},
"volumes": {"data": {"name": "shop_data"}}, "configs": {"c": {"content": "x"}}}"#;

/// What `docker compose config` prints.
fn compose(bytes: &[u8]) {
    let test = rashomon_system_file::Project::fuzz(bytes).and_then(|project| {
        let _ = (project.notes(), project.refusals());
        project.recovery_test("shop", &["compose.yaml".to_owned()])
    });
    assert!(test.is_some() || bytes != COMPOSE.as_bytes(), "mutations must start from a valid project");
}

/// Registers the built-in systems and system files. A process can extend the registry only once, so all its
/// tests must use this function.
pub(crate) fn register_builtin() {
    static REGISTER: Once = Once::new();
    REGISTER.call_once(|| {
        let systems = Extensions::default().systems(rashomon_systems::systems());
        extend(systems.files(rashomon_systems::FILES)).expect("the names are unique");
    });
}

/// Schedules of shrunk runs.
fn schedule(bytes: &[u8]) {
    register_builtin();
    if let Ok(text) = std::str::from_utf8(bytes) {
        let _ = rashomon_plan::schedule::parse("shrunk.json", text);
    }
}

/// The record of injected faults.
fn journal(bytes: &[u8]) {
    let _ = rashomon_results::store::Schedule::read(Path::new("schedule.jsonl"), bytes);
}

/// Messages between clients and nodes, in Maelstrom's conventions. Each line is parsed as a reply, and as a
/// request of every system.
fn protocol(bytes: &[u8]) {
    for line in bytes.split(|byte| *byte == b'\n') {
        if let Ok(body) = serde_json::from_slice::<Body>(line) {
            let _ = rpc::parse_reply(body.clone());
            for system in rashomon_systems::systems() {
                let _ = (system.parse_request)(body.clone());
            }
        }
    }
}

/// The packets of programs, and the messages in them.
fn packet(bytes: &[u8]) {
    rashomon_live::fuzz_packets(bytes);
}
