//! Programs that speak the protocol of PostgreSQL, and what each of their replies means.

use std::io::Read;

use rashomon_core::rpc::{ErrorCode, RpcError};

use super::*;

/// A message of the server: its kind, its length and its body.
fn message(kind: char, body: &[u8]) -> Vec<u8> {
    let length = u32::try_from(body.len() + 4).unwrap();
    [&[kind as u8], &length.to_be_bytes()[..], body].concat()
}

/// A `ReadyForQuery` message. `state` is `I` (idle), `T` (in a transaction) or `E` (in a failed transaction).
fn ready(state: char) -> Vec<u8> {
    message('Z', &[state as u8])
}

/// The result of a statement.
fn done(tag: &str, state: char) -> Vec<u8> {
    [message('C', format!("{tag}\0").as_bytes()), ready(state)].concat()
}

/// A row with two columns.
fn row(value: &str) -> Vec<u8> {
    let length = u32::try_from(value.len()).unwrap().to_be_bytes();
    message('D', &[&[0, 2], &length[..], value.as_bytes(), &[0xff; 4]].concat())
}

/// An error, after which the session continues if its severity is `ERROR`.
fn error(severity: &str, code: &str) -> Vec<u8> {
    let error = message('E', format!("SFEHLER\0V{severity}\0C{code}\0Mno luck\0\0").as_bytes());
    if severity == "ERROR" { [error, ready('E')].concat() } else { error }
}

/// The words of the next statement, followed by those of its parameters.
fn receive(stream: &mut impl Read, is_first: bool) -> String {
    let mut text = Vec::new();
    loop {
        let mut header = vec![0; if is_first { 4 } else { 5 }];
        stream.read_exact(&mut header).unwrap();
        let mut body = vec![0; u32::from_be_bytes(*header.last_chunk().unwrap()) as usize - 4];
        stream.read_exact(&mut body).unwrap();
        if header[0] != b'D' {
            text.extend(body.into_iter().map(|byte| byte.max(b' ')));
        }
        if !b"PBDE".contains(&header[0]) {
            return String::from_utf8_lossy(&text).split_whitespace().collect::<Vec<_>>().join(" ");
        }
    }
}

/// The clients' end of a server that listens at this port.
fn server(port: u16) -> AnyServer {
    let program = parse(&format!(
        r#"
        name = "postgres"
        workloads = ["register"]
        [node]
        command = "sh"
        ready = "tcp://{{ip}}:1"
        [client.postgres]
        address = "{{ip}}:{port}"
        user = "me"
        read = "select v from r where k = {{key}}"
        write = "update r set v = {{value}} where k = {{key}}"
        cas = {{ sql = "update r set v = {{to}} where v = {{from}}", expect = "UPDATE 1" }}
        txn = {{ r = "read {{key}}", append = "append {{key}} {{value}}" }}
        add = {{ sql = "add", expect = "INSERT 0 1" }}
        read_set = "elements"
        acquire = "lock"
        release = "unlock"
        "#
    ));
    let addresses = SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    of_program(&program.unwrap(), &addresses).unwrap()
}

/// Makes one attempt of each request.
fn send_all(server: &AnyServer, requests: &[Value]) -> Vec<Attempt> {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let (connector, time_left) = (Connector::direct(), || Duration::from_mins(1));
    let send = |request: &Value| {
        let (request, connection) = (request.as_object().unwrap(), rashomon_core::ClientConnection::Pooled);
        runtime.block_on(server.request(&connector, request, connection, &time_left)).attempt
    };
    requests.iter().map(send).collect()
}

/// How the attempts of one session end, and the statements that the server received. The server sends
/// `replies` in order, the first at session startup, then closes the connection.
fn attempts(requests: &[Value], replies: Vec<Vec<u8>>) -> (Vec<Attempt>, Vec<String>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let server = server(listener.local_addr().unwrap().port());
    let thread = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        let mut statements = Vec::new();
        for (index, reply) in replies.into_iter().enumerate() {
            statements.push(receive(&mut stream, index == 0));
            // The client closes the connection if a reply is too long.
            let _ = stream.write_all(&reply);
        }
        statements
    });
    (send_all(&server, requests), thread.join().unwrap())
}

fn attempt(request: &Value, replies: Vec<Vec<u8>>) -> (Attempt, Vec<String>) {
    let (mut attempts, statements) = attempts(std::slice::from_ref(request), replies);
    (attempts.remove(0), statements)
}

fn start() -> Vec<u8> {
    [message('R', &[0; 4]), message('S', b"a\0b\0"), ready('I')].concat()
}

/// How a single statement with this reply ends.
fn write(reply: Vec<u8>) -> Attempt {
    let (attempt, statements) =
        attempt(&json!({"type": "write", "key": "it's", "value": 3}), vec![start(), reply]);
    assert_eq!(statements, ["user me database me", "update r set v = $1 where k = $2 3 it's"]);
    attempt
}

/// How a transaction with these replies ends, and the last statement.
fn transaction(replies: &[Vec<u8>]) -> (Attempt, String) {
    let request = json!({"type": "txn", "txn": [["r", 3, null], ["append", 3, 2]]});
    let (attempt, mut statements) = attempt(&request, [&[start()], replies].concat());
    (attempt, statements.pop().unwrap())
}

/// Asserts that the attempt definitely failed with this code and reason.
fn fail(attempt: &Attempt, code: ErrorCode, reason: &str) {
    let is_expected = |error: &RpcError| error.code == code && error.text.contains(reason);
    assert!(
        matches!(attempt, Attempt::Error(error) if is_expected(error)),
        "{attempt:?}, not {code:?}: {reason}"
    );
}

fn indeterminate(attempt: &Attempt, reason: &str) {
    assert!(
        matches!(attempt, Attempt::Indeterminate(text) if text.contains(reason)),
        "{attempt:?}, not {reason}"
    );
}

fn ends_run(attempt: &Attempt, kind: ReasonKind, reason: &str) {
    let is_expected = matches!(attempt, Attempt::Classified(found, _) if *found == kind);
    assert!(is_expected && attempt.to_string().contains(reason), "{attempt:?}, not {reason}");
}

#[test]
fn a_row_becomes_the_value() {
    let read = |reply| match attempt(&json!({"type": "read", "key": "0"}), vec![start(), reply]).0 {
        Attempt::Reply(body) => body["value"].clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(read([row("3"), row("4"), done("SELECT 2", 'I')].concat()), json!(3));
    assert_eq!(read([row("[3, 4]"), done("SELECT 1", 'I')].concat()), json!([3, 4]));
    assert_eq!(read(done("SELECT 0", 'I')), Value::Null);
}

#[test]
fn an_error_rolls_a_statement_back_unless_it_ends_the_session() {
    assert!(matches!(write(done("UPDATE 1", 'I')), Attempt::Reply(..)));
    for (code, meaning) in [
        ("40001", ErrorCode::TxnConflict),
        ("40P01", ErrorCode::TxnConflict),
        ("23505", ErrorCode::Abort),
        // A standby: another node can write.
        ("25006", ErrorCode::TemporarilyUnavailable),
    ] {
        fail(&write(error("ERROR", code)), meaning, code);
    }
    let Attempt::Classified(ReasonKind::Unavailable, full_disk) = write(error("ERROR", "53100")) else {
        panic!("a full disk refuses service")
    };
    fail(&full_disk, ErrorCode::Abort, "53100");
    // Other databases with this protocol may not know how a transaction ended.
    indeterminate(&write(error("ERROR", "40003")), "40003");
    indeterminate(&write(error("FATAL", "57P01")), "57P01");
    indeterminate(&write([message('C', b"COMMIT\0"), error("ERROR", "23505")].concat()), "after a commit");
    indeterminate(&write(Vec::new()), "end of stream");
    indeterminate(&write(b"HTTP/1.1 400".to_vec()), "unparsable");
}

#[test]
fn a_statement_without_the_expected_result_did_nothing() {
    let cas = |tag| attempt(&json!({"type": "cas", "from": 1, "to": 2}), vec![start(), done(tag, 'I')]).0;
    assert!(matches!(cas("UPDATE 1"), Attempt::Reply(..)));
    indeterminate(&cas("UPDATE 2"), "`UPDATE 2`");
    fail(&cas("UPDATE 0"), ErrorCode::PreconditionFailed, "`UPDATE 0`, not `UPDATE 1`");
}

#[test]
fn a_server_that_refuses_a_session_gets_no_request() {
    let write = |reply| attempt(&json!({"type": "write", "key": "0", "value": 3}), vec![reply]).0;
    for (reply, code, reason) in [
        (error("FATAL", "57P03"), ErrorCode::TemporarilyUnavailable, "57P03"),
        (message('R', &[0, 0, 0, 10]), ErrorCode::NodeNotFound, "password"),
        (Vec::new(), ErrorCode::NodeNotFound, "end of stream"),
    ] {
        fail(&write(reply), code, reason);
    }
}

#[test]
fn a_transaction_is_ok_once_it_is_committed() {
    let begin = [done("BEGIN", 'T'), [row("[1]"), done("SELECT 1", 'T')].concat(), done("INSERT 0 1", 'T')];
    let (committed, last) = transaction(&[&begin[..], &[done("COMMIT", 'I')]].concat());
    let Attempt::Reply(body) = committed else { panic!("{committed:?}") };
    assert_eq!(Value::Object(body), json!({"type": "txn_ok", "txn": [["r", 3, [1]], ["append", 3, 2]]}));
    assert_eq!(last, "commit");
    let commit = |reply| transaction(&[&begin[..], &[reply]].concat()).0;
    fail(&commit(done("ROLLBACK", 'I')), ErrorCode::Abort, "ROLLBACK");
    fail(&commit(error("ERROR", "40001")), ErrorCode::TxnConflict, "40001");
    indeterminate(&commit(error("FATAL", "57P01")), "57P01");
    for code in ["08006", "08007", "08P01", "40003", "57014", "58030", "XX000", ""] {
        indeterminate(&commit(error("ERROR", code)), code);
        indeterminate(&write(error("ERROR", code)), code);
    }
    indeterminate(&commit(done("OK", 'I')), "answered by OK");
    indeterminate(&commit(Vec::new()), "end of stream");
}

#[test]
fn a_transaction_without_a_commit_has_no_effect() {
    let (conflict, last) = transaction(&[done("BEGIN", 'T'), error("ERROR", "40001"), done("ROLLBACK", 'I')]);
    fail(&conflict, ErrorCode::TxnConflict, "40001");
    assert_eq!(last, "rollback");
    let (shutdown, last) = transaction(&[done("BEGIN", 'T'), error("FATAL", "57P01")]);
    fail(&shutdown, ErrorCode::Abort, "57P01");
    assert_eq!(last, "read $1 3");
    let (cut, last) = transaction(&[done("BEGIN", 'T'), done("SELECT 0", 'T'), Vec::new()]);
    fail(&cut, ErrorCode::NodeNotFound, "end of stream");
    assert_eq!(last, "append $1 $2 3 2");
}

#[test]
fn a_list_is_one_value_or_all_rows() {
    let read = |rows: &[Vec<u8>]| {
        let reply = [rows.concat(), done("SELECT 1", 'I')].concat();
        attempt(&json!({"type": "read_set"}), vec![start(), reply]).0
    };
    let value = |rows: &[Vec<u8>]| match read(rows) {
        Attempt::Reply(body) => body["value"].clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(value(&[row("3")]), json!([3]));
    assert_eq!(value(&[row("3"), row("4"), row("3")]), json!([3, 4, 3]), "a duplicate stays");
    assert_eq!(value(&[row("[3, 4]"), row("[3]")]), json!([3, 4]));
    assert_eq!(value(&[row("3"), message('C', b"SELECT 1\0"), row("4")]), json!([3]));
    let integers = message('T', &[&b"\0\x01a\0"[..], &[0; 6], &1007_u32.to_be_bytes(), &[0; 8]].concat());
    assert_eq!(value(&[integers, row("{3,4}")]), json!([3, 4]));
    for rows in [vec![row(&"x".repeat(5_000_000))], vec![row(&"x".repeat(1_000_000)); 6]] {
        ends_run(&read(&rows), ReasonKind::BeyondLimit, "4 MiB");
    }
}

#[test]
fn the_severity_of_an_error_needs_only_one_field() {
    let error = |severity| message('E', format!("S{severity}\0C40001\0Mno luck\0\0").as_bytes());
    fail(&write([error("ERROR"), ready('I')].concat()), ErrorCode::TxnConflict, "40001");
    indeterminate(&write(error("FATAL")), "40001");
}

#[test]
fn a_commit_that_has_not_waited_for_its_standby_is_indeterminate() {
    let notice = |function| {
        let notice = message('N', format!("SWARNING\0Mcanceling wait\0R{function}\0\0").as_bytes());
        write([notice, done("UPDATE 1", 'I')].concat())
    };
    indeterminate(&notice("SyncRepWaitForLSN"), "canceling wait");
    assert!(matches!(notice("exec_stmt_raise"), Attempt::Reply(_)));
}

#[test]
fn a_statement_must_end_its_transaction() {
    ends_run(&write(done("INSERT 0 1", 'T')), ReasonKind::WrongFile, "`commit`");
}

#[test]
fn an_update_without_a_row_is_a_mistake_unless_the_server_has_lost_that_row() {
    let (step, last) = transaction(&[done("BEGIN", 'T'), done("SELECT 0", 'T'), done("UPDATE 0", 'T')]);
    ends_run(&step, ReasonKind::WrongFile, "`append`");
    assert_eq!(last, "append $1 $2 3 2");
    let upsert = [message('C', b"UPDATE 0\0"), done("INSERT 0 1", 'I')].concat();
    assert!(matches!(
        [write(upsert), write(done("INSERT 0 0", 'I'))],
        [Attempt::Reply(_), Attempt::Reply(_)]
    ));

    let writes = ["a", "a", "b"].map(|key| json!({"type": "write", "key": key, "value": 3}));
    let replies = vec![start(), done("UPDATE 1", 'I'), done("UPDATE 0", 'I'), done("UPDATE 0", 'I')];
    let (ends, _) = attempts(&writes, replies);
    assert!(matches!(ends[..2], [Attempt::Reply(_), Attempt::Reply(_)]), "{ends:?}");
    ends_run(&ends[2], ReasonKind::WrongFile, "on conflict");
}

#[test]
fn an_insert_without_a_row_has_failed_only_once_expect_has_matched() {
    let replies = vec![start(), done("INSERT 0 0", 'I'), done("INSERT 0 1", 'I'), done("INSERT 0 0", 'I')];
    let (ends, _) = attempts(&vec![json!({"type": "add"}); 3], replies);
    indeterminate(&ends[0], "no reply has matched `expect`");
    fail(&ends[2], ErrorCode::PreconditionFailed, "`INSERT 0 0`");
}

#[test]
fn every_holder_of_a_lock_keeps_its_connection() {
    const CLIENTS: u64 = 70;
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let server = server(listener.local_addr().unwrap().port());
    let thread = std::thread::spawn(move || {
        let answer = |stream: &mut TcpStream, is_first: bool| {
            let statement = receive(stream, is_first);
            stream.write_all(&if is_first { start() } else { done("SELECT 1", 'I') }).unwrap();
            statement
        };
        let mut sessions = Vec::new();
        for _ in 0..CLIENTS {
            let (mut stream, _) = listener.accept().unwrap();
            answer(&mut stream, true);
            answer(&mut stream, false);
            sessions.push(stream);
        }
        sessions.iter_mut().all(|stream| answer(stream, false) == "unlock")
    });
    let requests = |kind| (0..CLIENTS).map(move |session| json!({"type": kind, "session": session}));
    let ends = send_all(&server, &requests("acquire").chain(requests("release")).collect::<Vec<_>>());
    assert!(thread.join().unwrap() && ends.iter().all(|end| matches!(end, Attempt::Reply(_))));
}
