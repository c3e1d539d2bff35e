//! Replies whose meaning depends on the request, and on the replies before them.

use super::*;

/// The clients of a store with versions, whose server gives these replies.
fn store(replies: &[String]) -> (TestClients, SharedState) {
    let close = |reply: &String| (vec![reply.replacen("\r\n", "\r\nConnection: close\r\n", 1)], End::Close);
    let (port, _) = listen(replies.iter().map(close).collect());
    let program = parse(&format!(
        "name = 'kv'\nworkloads = ['register']\nnode = {{ command = 'sh', ready = 'tcp://{{ip}}:1' }}\n\
         [client.http]\nbase = 'http://{{ip}}:{port}'\n\
         read = {{ get = '/', value = '/value?', version = 'ETag' }}\n\
         read_set = {{ get = '/', value = '/results' }}\n\
         write = {{ put = '/', version = 'ETag' }}\n\
         cas = {{ patch = '/', headers = {{ If-Match = '{{version}}' }} }}\n\
         delete = {{ delete = '/' }}"
    ));
    let (addresses, shared) = (SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]), SharedState::default());
    let server = of_program_with(&program.unwrap(), &addresses, &shared).unwrap();
    (TestClients::patient(vec![server]), shared)
}

fn tagged(tag: &str) -> String {
    reply(200, "").replacen("\r\n", &format!("\r\nETag: {tag}\r\n"), 1)
}

fn delete(clients: &mut TestClients) -> Outcome {
    clients.request(1, &json!({"type": "delete", "key": "a b"}))
}

fn cas(clients: &mut TestClients) -> Outcome {
    clients.request(1, &json!({"type": "cas", "key": "a b", "from": 1, "to": 2}))
}

#[test]
fn a_delete_finds_no_key_only_after_another_has_shown_that_the_path_is_right() {
    let (clients, _) = &mut store(&[404, 410, 200, 404, 410].map(|status| reply(status, "")));
    fail(&delete(clients), "status 404");
    fail(&delete(clients), "status 410");
    for _ in 0..3 {
        assert!(matches!(delete(clients), Outcome::Ok(..)));
    }
}

#[test]
fn a_cas_of_a_missing_key_is_a_conflict() {
    let (clients, _) = &mut store(&[tagged("\"1\""), reply(404, "")]);
    clients.call(1);
    assert!(matches!(cas(clients), Outcome::Fail(reason) if reason.kind == ReasonKind::Declined));
}

#[test]
fn a_weak_tag_is_blamed_until_a_cas_has_succeeded() {
    let (clients, _) = &mut store(&[tagged("W/\"1\""), reply(412, ""), reply(200, ""), reply(412, "")]);
    clients.call(1);
    fail(&cas(clients), "`cas`. The `ETag` is weak");
    cas(clients);
    assert!(matches!(cas(clients), Outcome::Fail(reason) if !reason.text.contains("weak")));
}

#[test]
fn a_request_that_needs_a_condition_has_failed() {
    fail(&delete(&mut store(&[reply(428, "")]).0), "only `cas` can send a `{version}`; see ");
}

#[test]
fn a_reply_that_looks_like_an_error_is_one_unless_the_warm_up_had_it() {
    let error = |text: &str| reply(200, &json!({"ok": false, "error": text}).to_string());
    let with_value = reply(200, r#"{"value": 3, "error": "slow"}"#);
    let (clients, shared) = &mut store(&[
        error("no key 1"),
        error("no key 27"),
        with_value,
        error("no key 1"),
        error("recovering"),
    ]);
    let read = |clients: &mut TestClients| match clients.read() {
        Outcome::Ok(_, reply) => reply["value"].clone(),
        other => panic!("{other:?}"),
    };
    assert_eq!(read(clients), Value::Null);
    shared.end_warm_up();
    assert_eq!([read(clients), read(clients)], [Value::Null, json!(3)]);
    info(&clients.call(1), "looks like an error");
    info(&clients.call(1), "looks like an error");
}

#[test]
fn a_body_may_announce_a_further_page() {
    let read = |more: &str| {
        let body = format!(r#"{{"results": [5], {more}}}"#);
        store(&[reply(200, &body)]).0.request(1, &json!({"type": "read_set"}))
    };
    for more in [r#""next": "/?page=2""#, r#""has_more": true"#, r#""meta": {"nextPage": 2}"#] {
        unusable(&read(more), ReasonKind::WrongFile, "only a part of the list");
    }
    for more in [r#""next": null"#, r#""next": 6"#, r#""next_id": "b""#, r#""items": [{"next": "b"}]"#] {
        ok(&read(more), &json!({"type": "read_set_ok", "value": [5]}));
    }
}
