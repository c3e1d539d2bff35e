//! Tests of client programs, including misbehaving programs. The programs are shell scripts.

use std::path::Path;

use tempfile::TempDir;

use super::*;
use crate::command::CommandClient;

/// Replies to the request in `$line`.
const REPLY: &str = r#"id=${line#*\"msg_id\":}; id=${id%%[,\}]*}; echo "{\"type\":\"write_ok\",\"in_reply_to\":$id,\"pid\":$$}""#;

/// Clients that run `script`, in which `REPLY` stands for the text above.
fn client(script: &str, folder: &Path) -> AnyServer {
    let script = format!("cd '{}'; {}", folder.display(), script.replace("REPLY", REPLY));
    let machine = Arc::new(Machine::start("clients".to_owned(), Isolation::None).unwrap());
    let command = ["sh", "-c", &script].map(str::to_owned).to_vec();
    AnyServer::Command(CommandClient::new(
        command,
        machine,
        folder.join("client.log"),
        rashomon_process::clock::Clock::starting_now(),
    ))
}

/// Clients of a node, and their folder.
fn clients(script: &str) -> (TestClients, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    (TestClients::patient(vec![client(script, folder.path())]), folder)
}

fn first_outcome(script: &str) -> Outcome {
    let (mut clients, _folder) = clients(script);
    clients.call(1)
}

/// The process that has replied.
fn pid(outcome: &Outcome) -> u64 {
    let Outcome::Ok(_, reply) = outcome else { panic!("{outcome:?}") };
    reply["pid"].as_u64().unwrap()
}

#[test]
fn a_copy_serves_one_client_until_that_client_ends() {
    let (mut clients, _folder) = clients("while read -r line; do REPLY; done");
    let first = clients.call(1);
    assert_ne!(pid(&clients.call(2)), pid(&first));
    assert_eq!(pid(&clients.call(1)), pid(&first));
    clients.clients.end_session(1);
    assert_eq!(pid(&clients.call(3)), pid(&first));
    drop(clients);
    assert!(!Path::new(&format!("/proc/{}", pid(&first))).exists(), "it ends with the clients");
}

#[test]
fn a_second_reply_is_skipped() {
    let (mut clients, _folder) = clients("while read -r line; do REPLY; REPLY; done");
    assert_eq!(pid(&clients.call(1)), pid(&clients.call(1)));
}

#[test]
fn a_copy_that_has_only_refused_requests_belongs_to_no_client() {
    let folder = tempfile::tempdir().unwrap();
    let refuse = REPLY.replace(r#"write_ok\""#, r#"error\",\"code\":11"#);
    let follower = format!("echo >>starts; while read -r line; do {refuse}; done");
    let scripts = [&follower, "while read -r line; do REPLY; done"];
    let mut clients = TestClients::patient(scripts.map(|script| client(script, folder.path())).into());
    assert_ne!(pid(&clients.call(1)), pid(&clients.call(2)));
    assert_eq!(std::fs::read_to_string(folder.path().join("starts")).unwrap(), "\n");
}

#[test]
fn a_read_that_loses_its_copy_is_not_repeated_and_ends_its_process() {
    let (mut clients, _folder) = clients("read -r line; REPLY; read -r line; exit 3");
    pid(&clients.call(1));
    let (nodes, body) = (clients.nodes.clone(), json!({"type": "read"}).as_object().unwrap().clone());
    clients.clients.call(Call { read_only: true, ..Call::new(1, nodes, body) });
    let notice = clients.runtime.block_on(clients.notices.recv());
    let Some(Notice::Completion(1, outcome, _)) = notice else { panic!("{notice:?}") };
    info(&outcome, "exited with status 3");
}

#[test]
fn a_crash_is_indeterminate_and_says_why() {
    let (mut clients, _folder) = clients("read -r line; echo 'no such module' >&2; exit 3");
    info(&clients.call(1), "end of stream; the client exited with status 3: no such module");
    info(&clients.call(1), "exited with status 3");
}

#[test]
fn nonsense_ends_the_process() {
    info(&first_outcome("read -r line; echo hello; cat"), "unparsable reply");
    info(&first_outcome("while :; do echo '{\"in_reply_to\":99}'; done"), "unparsable reply");
    unusable(&first_outcome("tr '\\0' x </dev/zero"), ReasonKind::BeyondLimit, "longer than 4 MiB");
}

#[test]
fn a_process_that_replies_too_late_is_used_again() {
    let folder = tempfile::tempdir().unwrap();
    let fifo = folder.path().join("go");
    rustix::fs::mkfifoat(rustix::fs::CWD, &fifo, 0o600.into()).unwrap();
    // Only the first process waits.
    let script = "mkdir first && echo $$ >first/pid && read -r line && read go <go && REPLY; \
                  while read -r line; do REPLY; done";
    let policy = Policy { deadline: Duration::from_secs(1), sessions: false, ..Policy::default() };
    let mut clients = TestClients::of(vec![client(script, folder.path())], policy);
    info(&clients.call(1), "timed out");
    std::fs::write(&fifo, "go\n").unwrap();
    let late: u64 = std::fs::read_to_string(folder.path().join("first/pid")).unwrap().trim().parse().unwrap();
    while !matches!(clients.call(2), Outcome::Ok(_, reply) if reply["pid"] == late) {
        clients.clients.end_session(2);
    }
}

#[test]
fn processes_that_never_reply_do_not_keep_requests_from_being_sent() {
    let folder = tempfile::tempdir().unwrap();
    let script = "while read -r line; do :; done";
    let policy = Policy { attempt: Duration::from_millis(50), sessions: false, ..Policy::default() };
    let mut clients = TestClients::of(vec![client(script, folder.path())], policy);
    for _ in 0..8 {
        info(&clients.call(1), "timed out");
    }
}
