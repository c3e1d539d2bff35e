//! Programs that speak the protocol of Redis, and what each of their replies means.

use std::io::Read;

use super::*;

/// The outcome of one call to a server that expects this command and returns this reply.
fn outcome(request: &Value, command: &str, reply: &'static str) -> Outcome {
    outcome_with("expect = 1", request, command, reply)
}

/// Like `outcome`, with this `expect` for `cas` and `add`.
fn outcome_with(expect: &str, request: &Value, command: &str, reply: &'static str) -> Outcome {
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
        workload.own = {{ operations.get = {{}}, check = "true" }}
        [node]
        command = "sh"
        ready = "tcp://{{ip}}:1"
        [client.redis]
        address = "{{ip}}:{port}"
        read = "GET {{key}}"
        write = "SET {{key}} {{value}}"
        cas = {{ command = "EVAL 'return 1' 1 {{key}}", {expect} }}
        add = {{ command = "ADD", {expect} }}
        get = "GET"
        fail = ["WRONGTYPE"]
        "#
    ));
    let addresses = SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    let server = of_program(&program.unwrap(), &addresses).unwrap();
    let mut clients = TestClients::patient(vec![server]);
    let outcome = clients.request(1, request);
    assert_eq!(thread.join().unwrap(), command);
    let exchange = clients.clients.last_exchange(1).unwrap();
    assert!(exchange.request.split(' ').all(|word| command.contains(word)), "{exchange:?}");
    assert!(exchange.reply.is_none_or(|shown| shown == reply.trim().replace("\r\n", " ")));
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

#[test]
fn a_number_may_be_expected_or_returned_as_a_string() {
    for expect in ["expect = 1", "expect = '1'"] {
        let cas = |reply| {
            let request = json!({"type": "cas", "key": "0", "from": 1, "to": 2});
            outcome_with(
                expect,
                &request,
                "*4\r\n$4\r\nEVAL\r\n$8\r\nreturn 1\r\n$1\r\n1\r\n$1\r\n0\r\n",
                reply,
            )
        };
        assert!(
            matches!([cas(":1\r\n"), cas("$1\r\n1\r\n")], [Outcome::Ok(..), Outcome::Ok(..)]),
            "{expect}"
        );
        assert!(matches!(cas("$1\r\n0\r\n"), Outcome::Mismatch(..)), "{expect}");
    }
}

#[test]
fn a_write_whose_expect_has_never_matched_may_have_had_an_effect() {
    let outcome = outcome_with("expect = 'ok'", &json!({"type": "add"}), "*1\r\n$3\r\nADD\r\n", "+OK\r\n");
    info(&outcome, "no reply has matched `expect`");
}

#[test]
fn a_custom_workload_gets_texts_as_texts() {
    let reply = "*4\r\n$4\r\nnull\r\n$3\r\n[1]\r\n$3\r\n1e3\r\n$1\r\n7\r\n";
    let Outcome::Ok(_, body) = outcome(&json!({"type": "get"}), "*1\r\n$3\r\nGET\r\n", reply) else {
        panic!()
    };
    assert_eq!(body["value"], json!(["null", "[1]", "1e3", 7]));
}
