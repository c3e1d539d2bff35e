//! Tests of client programs, including misbehaving programs. The programs are shell scripts.

use std::path::Path;

use tempfile::TempDir;

use super::*;
use crate::clients::command::CommandClient;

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
        crate::clock::Clock::starting_now(),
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
fn a_process_serves_one_request_after_the_other() {
    let (mut clients, _folder) = clients("while read -r line; do REPLY; done");
    let first = clients.call(1);
    let second = clients.call(2);
    assert_eq!(pid(&first), pid(&second));
    drop(clients);
    assert!(!Path::new(&format!("/proc/{}", pid(&first))).exists(), "it ends with the clients");
}

#[test]
fn a_second_reply_is_skipped() {
    let (mut clients, _folder) = clients("while read -r line; do REPLY; REPLY; done");
    assert_eq!(pid(&clients.call(1)), pid(&clients.call(2)));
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
    info(&first_outcome("tr '\\0' x </dev/zero"), "a reply longer than");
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
    while !matches!(clients.call(1), Outcome::Ok(_, reply) if reply["pid"] == late) {}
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
