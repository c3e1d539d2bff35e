//! Programs that speak the protocol of Redis, and what each of their replies means.

use std::io::Read;

use rashomon_system_file::testing::parse;

use super::*;

/// The outcome of one call to a server that expects this command and returns this reply.
fn outcome(request: &Value, command: &str, reply: &'static str) -> Outcome {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    let mut received = vec![0; command.len()];
    let thread = std::thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        stream.read_exact(&mut received).unwrap();
        stream.write_all(reply.as_bytes()).unwrap();
        String::from_utf8(received).unwrap()
    });
    let program = parse(&format!(
        r#"
        name = "redis"
        workloads = ["register"]
        [node]
        command = "sh"
        ready = "tcp://{{ip}}:1"
        [client.redis]
        address = "{{ip}}:{port}"
        read = "GET {{key}}"
        write = "SET {{key}} {{value}}"
        cas = {{ command = "EVAL 'return 1' 1 {{key}}", expect = 1 }}
        fail = ["WRONGTYPE"]
        "#
    ));
    let addresses = BTreeMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    let server = of_program(&program.unwrap(), &addresses).unwrap();
    let outcome = TestClients::patient(vec![server]).request(1, request);
    assert_eq!(thread.join().unwrap(), command);
    outcome
}

fn write(reply: &'static str) -> Outcome {
    let request = json!({"type": "write", "key": "a b", "value": 3});
    outcome(&request, "*3\r\n$3\r\nSET\r\n$3\r\na b\r\n$1\r\n3\r\n", reply)
}

#[test]
fn a_reply_becomes_the_value() {
    let read = |reply| match outcome(
        &json!({"type": "read", "key": "0"}),
        "*2\r\n$3\r\nGET\r\n$1\r\n0\r\n",
        reply,
    ) {
        Outcome::Ok(_, body) => Value::Object(body),
        other => panic!("{other:?}"),
    };
    assert_eq!(read("$1\r\n3\r\n"), json!({"type": "read_ok", "value": 3}));
    assert_eq!(read("$-1\r\n"), json!({"type": "read_ok", "value": null}));
    assert!(matches!(write("+OK\r\n"), Outcome::Ok(..)));
}

#[test]
fn errors_are_indeterminate_unless_they_are_known() {
    for reply in ["-WRONGTYPE no\r\n", "-NOAUTH no\r\n"] {
        assert!(matches!(write(reply), Outcome::Fail(_)), "{reply}");
    }
    info(&write("-ERR script failed\r\n"), "ERR script failed");
    info(&write("hello\r\n"), "unparsable");
    info(&write("+OK"), "end of stream");
}

#[test]
fn an_unexpected_result_did_nothing() {
    let cas = |reply| {
        let request = json!({"type": "cas", "key": "0", "from": 1, "to": 2});
        outcome(&request, "*4\r\n$4\r\nEVAL\r\n$8\r\nreturn 1\r\n$1\r\n1\r\n$1\r\n0\r\n", reply)
    };
    assert!(matches!(cas(":1\r\n"), Outcome::Ok(..)));
    assert!(matches!(cas(":0\r\n"), Outcome::Mismatch(_, text) if text.contains("not 1")));
}
