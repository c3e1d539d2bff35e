//! Programs that speak HTTP, and what each of their replies means.

use std::io::Read;

use super::*;

mod bodies;
mod statuses;

/// How a server ends a connection after its replies.
#[derive(Clone, Copy)]
enum End {
    Close,
    Reset,
    /// It waits until the client closes the connection.
    Wait,
}

/// Starts a server with scripted replies and an ending for each connection. Its thread returns the requests
/// received.
fn serve(connections: Vec<(Vec<String>, End)>) -> (AnyServer, JoinHandle<Vec<String>>) {
    let (port, thread) = listen(connections);
    (server(port), thread)
}

fn listen<R: AsRef<[u8]> + Send + 'static>(
    connections: Vec<(Vec<R>, End)>,
) -> (u16, JoinHandle<Vec<String>>) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port();
    let thread = std::thread::spawn(move || {
        let mut requests = Vec::new();
        for (replies, end) in connections {
            let (mut stream, _) = listener.accept().unwrap();
            for reply in replies {
                requests.push(request(&mut stream));
                // The client closes the connection if a reply is too long.
                let _ = stream.write_all(reply.as_ref());
            }
            match end {
                End::Close => {}
                End::Reset => {
                    requests.push(request(&mut stream));
                    rustix::net::sockopt::set_socket_linger(&stream, Some(Duration::ZERO)).unwrap();
                }
                End::Wait => drop(stream.read_to_end(&mut Vec::new())),
            }
        }
        requests
    });
    (port, thread)
}

/// Reads a request with its body.
fn request(stream: &mut TcpStream) -> String {
    let mut text = String::new();
    let mut byte = [0];
    while !text.ends_with("\r\n\r\n") {
        stream.read_exact(&mut byte).unwrap();
        text.push(byte[0].into());
    }
    let length = text.lines().find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.map_or(0, |length| length.parse().unwrap())];
    stream.read_exact(&mut body).unwrap();
    text + &String::from_utf8(body).unwrap()
}

/// The only node of a program, which listens at this port.
fn server(port: u16) -> AnyServer {
    server_with(port, &[409, 421], "/done")
}

/// Like `server`, with these statuses in `fail`, and this pointer in `expect`.
fn server_with(port: u16, fail: &[u16], pointer: &str) -> AnyServer {
    let program = parse(&format!(
        r#"
        name = "kv"
        workloads = ["register"]
        [node]
        command = "sh"
        ready = "tcp://{{ip}}:1"
        [client.http]
        base = "http://{{ip}}:{port}/v1/"
        headers = {{ authorization = "Bearer x" }}
        read = {{ get = "/kv/{{key}}", value = "/value" }}
        write = {{ put = "/kv/{{key}}?s={{session}}", json = {{ value = "{{value}}" }} }}
        cas = {{ post = "/cas", text = "{{from}} {{to}}", expect = {{ "{pointer}" = true }} }}
        fail = {fail:?}
        "#
    ));
    let addresses = SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    of_program(&program.unwrap(), &addresses).unwrap()
}

fn reply(status: u16, body: &str) -> String {
    format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n{body}", body.len())
}

/// The outcome of one call, and the request that the server received for it.
fn outcome(reply: &str, end: End, call: fn(&mut TestClients) -> Outcome) -> (Outcome, String) {
    let replies = if reply.is_empty() { vec![] } else { vec![reply.to_owned()] };
    let (server, thread) = serve(vec![(replies, end)]);
    let mut clients = TestClients::patient(vec![server]);
    let outcome = call(&mut clients);
    drop(clients);
    (outcome, thread.join().unwrap().remove(0))
}

fn write(reply: &str) -> Outcome {
    outcome(reply, End::Close, |clients| clients.call(1)).0
}

fn read(reply: &str) -> Outcome {
    outcome(reply, End::Close, TestClients::read).0
}

fn ok(outcome: &Outcome, body: &Value) {
    let Outcome::Ok(_, reply) = outcome else { panic!("{outcome:?}") };
    assert_eq!(Value::Object(reply.clone()), *body);
}

fn fail(outcome: &Outcome, reason: &str) {
    assert!(
        matches!(outcome, Outcome::Fail(found) if found.text.contains(reason)),
        "{outcome:?}, not {reason}"
    );
}

fn mismatch(outcome: &Outcome, reason: &str) {
    assert!(
        matches!(outcome, Outcome::Mismatch(_, text) if text.contains(reason)),
        "{outcome:?}, not {reason}"
    );
}

#[test]
fn a_success_is_ok() {
    let (written, request) = outcome(&reply(204, ""), End::Close, |clients| clients.call(7));
    ok(&written, &json!({"type": "write_ok"}));
    assert!(request.starts_with("PUT /v1/kv/a%20b?s=7 HTTP/1.1\r\n"), "{request}");
    assert!(request.ends_with("\r\n\r\n{\"value\":1}"), "{request}");
    assert!(request.contains("authorization: Bearer x\r\n"), "{request}");
    assert!(request.contains("content-type: application/json\r\n"), "{request}");
    ok(&read(&reply(200, r#"{"value":3}"#)), &json!({"type": "read_ok", "value": 3}));
    ok(&read(&reply(200, r#"{"value":"3"}"#)), &json!({"type": "read_ok", "value": 3}));
}

#[test]
fn a_key_that_does_not_exist_reads_null() {
    let raw = "GET /v1/kv/a%20b: status 404: no such key; see kv.toml:10: `read`";
    ok(&read(&reply(404, "no such key")), &json!({"type": "read_ok", "value": null, "raw-reply": raw}));
    info(&write(&reply(404, "no such key")), "status 404: no such key");
}

#[test]
fn a_listed_404_is_no_read_of_null() {
    let (port, _) = listen(vec![(vec![reply(404, "starting")], End::Close)]);
    fail(&TestClients::patient(vec![server_with(port, &[404], "/done")]).read(), "status 404");
}

#[test]
fn a_missing_optional_field_is_a_mismatch() {
    let (port, _) = listen(vec![(vec![reply(200, "{}")], End::Close)]);
    let mut clients = TestClients::patient(vec![server_with(port, &[409], "/done?")]);
    mismatch(&clients.request(1, &json!({"type": "cas", "from": 1, "to": 2})), "is not true");
}

#[test]
fn only_a_listed_status_says_that_nothing_happened() {
    fail(&write(&reply(409, "conflict")), "status 409: conflict");
    info(&write(&reply(500, "oops")), "status 500: oops");
    info(&write(&reply(503, "")), "status 503");
    info(&write(&reply(400, "")), "status 400");
}

const GRAPHQL_ERROR: &str = r#"{"data":null,"errors":[{"message":"down"}]}"#;

#[test]
fn an_error_with_status_200_leaves_the_outcome_unknown() {
    info(&write(&reply(200, GRAPHQL_ERROR)), "down");
    info(&read(&reply(200, GRAPHQL_ERROR)), "down");
    ok(&read(&reply(200, r#"{"value":3,"error":"none"}"#)), &json!({"type": "read_ok", "value": 3}));
}

/// The clients of the workload `recovery`, whose server gives these replies on one connection.
fn page_clients(replies: Vec<String>) -> (TestClients, JoinHandle<Vec<String>>) {
    let (port, requests) = listen(vec![(replies, End::Close)]);
    let program = parse(&format!(
        r#"
        name = "web"
        workloads = ["recovery"]
        node = {{ command = "sh", ready = "tcp://{{ip}}:1" }}
        client.http = {{ base = "http://{{ip}}:{port}", any-status = true, home.get = "/" }}
        "#
    ));
    let addresses = SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    (TestClients::patient(vec![of_program(&program.unwrap(), &addresses).unwrap()]), requests)
}

fn redirect(location: &str) -> String {
    format!(
        "HTTP/1.1 302 Found\r\nLocation: {location}\r\nSet-Cookie: a=b; Path=/\r\nContent-Length: 0\r\n\r\n"
    )
}

#[test]
fn any_status_follows_redirects_within_the_system() {
    let (port, other) = listen(vec![(vec![reply(200, "<title>\n Set up &amp; go</title>")], End::Close)]);
    let url = format!("http://n1:{port}/install");
    let replies =
        vec![redirect("http://example.com/"), redirect("start"), redirect(&format!("{url}?step=1"))];
    let (mut clients, requests) = page_clients(replies);
    let mut get = || clients.request(1, &json!({"type": "home"}));
    ok(&get(), &json!({"type": "home_ok", "status": 302, "location": "http://example.com/"}));
    ok(&get(), &json!({"type": "home_ok", "status": 200, "url": url, "title": "Set up & go"}));
    assert!(requests.join().unwrap()[2].starts_with("GET /start "));
    let last = &other.join().unwrap()[0];
    assert!(last.starts_with("GET /install?step=1 ") && last.contains("cookie: a=b\r"), "{last}");
}

#[test]
fn any_status_accepts_no_endless_redirect_and_no_error_behind_one() {
    let (mut clients, _) = page_clients([vec![redirect("/a"); 12], vec![reply(500, "")]].concat());
    let mut get = || clients.request(1, &json!({"type": "home"}));
    info(&get(), "too many redirects");
    info(&get(), "500");
}

#[test]
fn any_status_accepts_no_error_with_status_200_after_a_success() {
    let (mut clients, _) =
        page_clients([GRAPHQL_ERROR, "{}", GRAPHQL_ERROR].map(|body| reply(200, body)).into());
    let home = json!({"type": "home"});
    for _ in 0..2 {
        ok(&clients.request(1, &home), &json!({"type": "home_ok", "status": 200}));
    }
    info(&clients.request(1, &home), "down");
}

#[test]
fn only_another_value_of_the_expected_field_is_a_mismatch() {
    let cas = |body: &str| {
        let cas = |clients: &mut TestClients| clients.request(1, &json!({"type": "cas", "from": 1, "to": 2}));
        outcome(&reply(200, body), End::Close, cas)
    };
    let (outcome, request) = cas(r#"{"done":true}"#);
    ok(&outcome, &json!({"type": "cas_ok"}));
    assert!(request.ends_with("\r\n\r\n1 2"), "{request}");
    mismatch(&cas(r#"{"done":false}"#).0, "`/done` is not true");
    for body in [r#"{"state":"timeout"}"#, r#"{"done":null}"#, r#"{"done":"unknown"}"#] {
        info(&cas(body).0, "`/done` is missing or has an unexpected type");
    }
    malformed(&cas("yes").0, "not JSON");
}

#[test]
fn a_node_that_cannot_serve_the_request_is_followed_by_the_next() {
    let (follower, first) = serve(vec![(vec![reply(421, "")], End::Close)]);
    let (leader, second) = serve(vec![(vec![reply(200, "")], End::Close)]);
    let outcome = TestClients::patient(vec![server(unused_address().port()), follower, leader]).call(1);
    assert!(matches!(outcome, Outcome::Ok(NodeId(3), _)), "{outcome:?}");
    assert_eq!((first.join().unwrap().len(), second.join().unwrap().len()), (1, 1));
}

#[test]
fn a_lost_connection_leaves_the_outcome_unknown() {
    info(&outcome("", End::Reset, |clients| clients.call(1)).0, "connection lost");
    info(&write("HTTP/1.1 200 OK\r\n"), "connection lost");
    info(&write("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhalf"), "connection lost");
}

#[test]
fn nonsense_leaves_the_outcome_unknown() {
    info(&write("what?\r\n\r\n"), "unparsable");
    info(&write("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nwhat?\r\n"), "connection lost");
}

fn malformed(outcome: &Outcome, reason: &str) {
    assert!(matches!(outcome, Outcome::Malformed(_, text) if text.contains(reason)), "{outcome:?}");
}

#[test]
fn a_complete_success_without_its_result_is_malformed() {
    malformed(&read(&reply(200, "3 4")), "not JSON");
    malformed(&read(&reply(200, r#"{"val":3}"#)), "no `/value` in the reply");
}

#[test]
fn a_reply_may_come_in_chunks_but_not_without_end() {
    let chunked =
        "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n6\r\n{\"valu\r\n5\r\ne\":3}\r\n0\r\n\r\n";
    ok(&read(chunked), &json!({"type": "read_ok", "value": 3}));
    let huge = format!("HTTP/1.1 200 OK\r\n\r\n{}", " ".repeat(5 * 1024 * 1024));
    unusable(&read(&huge), ReasonKind::BeyondLimit, "longer than 4 MiB");
    let error = read(&huge.replace("200 OK", "500 Oops"));
    assert!(matches!(&error, Outcome::Info(reason) if reason.kind == ReasonKind::Indeterminate), "{error:?}");
}

#[test]
fn an_idle_connection_that_the_node_closed_is_no_doubt() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let mut clients = TestClients::patient(vec![server(listener.local_addr().unwrap().port())]);
    let (closing, closed) = std::sync::mpsc::channel();
    let thread = std::thread::spawn(move || {
        for _ in 0..2 {
            let (mut stream, _) = listener.accept().unwrap();
            request(&mut stream);
            stream.write_all(reply(200, "").as_bytes()).unwrap();
            drop(stream);
            closing.send(()).unwrap();
        }
    });
    for _ in 0..2 {
        ok(&clients.call(1), &json!({"type": "write_ok"}));
        closed.recv().unwrap();
    }
    thread.join().unwrap();
}

#[test]
fn a_server_that_closes_without_notice_loses_one_request_which_is_not_repeated() {
    let once = |end| (vec![reply(200, "")], end);
    let (server, thread) = serve(vec![once(End::Reset), once(End::Wait), once(End::Wait)]);
    let mut clients = TestClients::patient(vec![server]);
    ok(&clients.call(1), &json!({"type": "write_ok"}));
    assert!(matches!(clients.call(1), Outcome::Info(_)));
    ok(&clients.call(1), &json!({"type": "write_ok"}));
    ok(&clients.call(1), &json!({"type": "write_ok"}));
    assert_eq!(thread.join().unwrap().len(), 4);
}

#[test]
fn a_connection_is_used_again() {
    let (server, thread) = serve(vec![(vec![reply(200, ""), reply(200, ""), reply(409, "")], End::Wait)]);
    let mut clients = TestClients::patient(vec![server]);
    ok(&clients.call(1), &json!({"type": "write_ok"}));
    ok(&clients.call(1), &json!({"type": "write_ok"}));
    fail(&clients.call(1), "409");
    drop(clients);
    assert_eq!(thread.join().unwrap().len(), 3);
}

#[test]
fn a_second_reply_is_not_taken_for_that_of_the_next_request() {
    let twice = reply(200, r#"{"value":1}"#).repeat(2);
    let (server, thread) =
        serve(vec![(vec![twice], End::Wait), (vec![reply(200, r#"{"value":2}"#)], End::Wait)]);
    let mut clients = TestClients::patient(vec![server]);
    ok(&clients.read(), &json!({"type": "read_ok", "value": 1}));
    ok(&clients.read(), &json!({"type": "read_ok", "value": 2}));
    drop(clients);
    assert_eq!(thread.join().unwrap().len(), 2);
}

#[test]
fn a_late_reply_is_not_taken_for_that_of_the_next_request() {
    let answers = std::iter::repeat_n((vec![reply(200, r#"{"value":2}"#)], End::Wait), 20);
    let (server, _thread) = serve(std::iter::once((vec![], End::Wait)).chain(answers).collect());
    let policy = Policy { deadline: Duration::from_mins(1), ..Policy::default() };
    // The server does not accept the second attempt before the client has closed the connection of the first.
    ok(&TestClients::of(vec![server], policy).read(), &json!({"type": "read_ok", "value": 2}));
}

/// Clients with these lines in `[client.http]`, of a server that closes the connection after each reply.
fn scripted(lines: &str, replies: &[String]) -> (TestClients, JoinHandle<Vec<String>>) {
    let close = |reply: &String| (vec![reply.replacen("\r\n", "\r\nConnection: close\r\n", 1)], End::Close);
    let (port, thread) = listen(replies.iter().map(close).collect());
    let program = parse(&format!(
        "name = 'kv'\nworkloads = ['read-write']\nnode = {{ command = 'sh', ready = 'tcp://{{ip}}:1' }}\n\
         [client.http]\nbase = 'http://{{ip}}:{port}'\n{lines}\n\
         read = {{ get = '/', value = '$[?@.done==true].title' }}\n\
         write = {{ post = '/', form = {{ title = 'a&b {{value}}', done = true }} }}"
    ));
    let addresses = SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    (TestClients::patient(vec![of_program(&program.unwrap(), &addresses).unwrap()]), thread)
}

#[test]
fn a_value_is_sent_in_a_form_and_selected_by_a_path() {
    let list = reply(200, r#"[{"title":"a&b 1","done":true},{"title":"2"}]"#);
    let lines = "txn = { get = '/', txn = '$[:1].title' }";
    let (mut clients, thread) = scripted(lines, &[reply(200, ""), list.clone(), list]);
    clients.call(1);
    ok(&clients.read(), &json!({"type": "read_ok", "value": 1}));
    ok(&clients.request(1, &json!({"type": "txn"})), &json!({"type": "txn_ok", "txn": [1]}));
    let request = &thread.join().unwrap()[0];
    assert!(request.contains("x-www-form-urlencoded") && request.ends_with("title=a%26b%201&done=true"));
}

const TOKEN: &str =
    "login = { post = '/login', token = '/jwt' }\nheaders.authorization = 'Bearer {login.token}'";

#[test]
fn the_last_exchange_is_kept_until_the_warm_up_ends_and_has_no_login() {
    let lines = r#"login = { post = "/login", json = { user = "a" }, token = "/token" }"#;
    let (mut clients, thread) = scripted(lines, &[reply(200, r#"{"token":"t"}"#), reply(404, "no\nroute")]);
    clients.call(1);
    thread.join().unwrap();
    clients.clients.end_session(1);
    let exchange = clients.clients.last_exchange(1).unwrap();
    assert!(
        exchange.request.contains(" http://127.0.0.1:") && !exchange.request.contains("login"),
        "{exchange:?}"
    );
    assert_eq!(exchange.reply.as_deref(), Some("404 no route"));
    assert!(exchange.place.unwrap().ends_with("`write`"));
    clients.clients.end_warm_up();
    assert_eq!(clients.clients.last_exchange(1), None);
}

#[test]
fn a_refused_token_is_renewed_but_its_request_is_not_repeated() {
    let token = |text| reply(200, &json!({"jwt": text}).to_string());
    let replies = [
        token("first-jwt"),
        reply(401, "first-jwt expired"),
        reply(500, ""),
        token("next-jwt"),
        reply(200, ""),
    ];
    let (mut clients, thread) = scripted(TOKEN, &replies);
    info(&clients.call(1), "status 401: {login.token} expired");
    fail(&clients.call(1), "cannot log in: POST /login: status 500");
    ok(&clients.call(1), &json!({"type": "write_ok"}));
    let requests = thread.join().unwrap();
    let tokens =
        requests.iter().map(|text| text.lines().find_map(|line| line.strip_prefix("authorization: Bearer")));
    assert_eq!(tokens.collect::<Vec<_>>(), [None, Some(" first-jwt"), None, None, Some(" next-jwt")]);
}

#[test]
fn a_token_that_the_selector_misses_is_not_shown() {
    let replies = [reply(200, r#"{"token":"of-sixteen-bytes"}"#)];
    fail(&scripted(TOKEN, &replies).0.call(1), r#"{"token":"***"}"#);
    assert_eq!(rashomon_user_text::secrets::redact("of-sixteen-bytes"), "{login.token}");
}

#[test]
fn cookies_are_sent_back_and_replaced() {
    let set = |status, cookie| {
        reply(status, "").replacen("\r\n", &format!("\r\nSet-Cookie: {cookie}; Path=/\r\n"), 1)
    };
    let replies = [set(302, "sid=a"), set(200, "csrftoken=c"), set(200, "sid=b"), reply(200, "")];
    let (mut clients, thread) = scripted("login = { post = '/login' }", &replies);
    (0..3).for_each(|_| ok(&clients.call(1), &json!({"type": "write_ok"})));
    let requests = thread.join().unwrap();
    assert!(requests[1].contains("cookie: sid=a\r\n"), "{requests:?}");
    assert!(requests[3].contains("cookie: csrftoken=c; sid=b\r\nx-csrftoken: c\r\n"), "{requests:?}");
}
