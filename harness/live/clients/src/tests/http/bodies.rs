//! Bodies that are cut, paged, compressed or deep, and values that only look different.

use flate2::Compression;
use flate2::read::{GzEncoder, ZlibEncoder};

use super::*;

const FAIL_IF: &str = "fail-if = { '/error' = 'not the leader', '' = 'try later*' }";

/// The outcomes of one type of request with these lines in `[client.http]`, and the requests that the server
/// received. The server closes the connection after each reply.
fn exchanges(lines: &str, kind: &str, replies: Vec<Vec<u8>>) -> (Vec<Outcome>, Vec<String>) {
    let count = replies.len();
    let (port, thread) = listen(replies.into_iter().map(|reply| (vec![reply], End::Close)).collect());
    let program = parse(&format!(
        "name = 'kv'\nworkloads = ['set']\nnode = {{ command = 'sh', ready = 'tcp://{{ip}}:1' }}\n\
         [client.http]\nbase = 'http://{{ip}}:{port}'\n{lines}\n\
         add = {{ post = '/' }}\n\
         read_set = {{ get = '/', value = '' }}\n\
         read = {{ get = '/', value = '$[?@.id==7].title' }}\n\
         write = {{ put = '/', expect = {{ '/ok' = 1 }} }}"
    ));
    let addresses = SmallMap::from([(NodeId(1), Ipv4Addr::LOCALHOST)]);
    let server = of_program(&program.unwrap(), &addresses).unwrap();
    let mut clients = TestClients::patient(vec![server]);
    let mut call = |_| {
        let body = json!({"type": kind}).as_object().unwrap().clone();
        clients
            .clients
            .call(Call { fallback: rashomon_core::Fallback::Never, ..Call::new(1, vec![NodeId(1)], body) });
        match clients.runtime.block_on(clients.notices.recv()).unwrap() {
            Notice::Completion(_, outcome, _) => outcome,
            other => panic!("{other:?}"),
        }
    };
    ((0..count).map(&mut call).collect(), thread.join().unwrap())
}

fn exchange(lines: &str, kind: &str, reply: Vec<u8>) -> Outcome {
    exchanges(lines, kind, vec![reply]).0.remove(0)
}

/// A reply that ends with its connection. `head` is its status, and may go on with headers.
fn unframed(head: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    [format!("HTTP/1.1 {head}\r\nConnection: close\r\n\r\n").as_bytes(), body.as_ref()].concat()
}

fn framed(head: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    unframed(&format!("{head}\r\nContent-Length: {}", body.as_ref().len()), body)
}

fn all_bytes(mut reader: impl Read) -> Vec<u8> {
    let mut bytes = Vec::new();
    reader.read_to_end(&mut bytes).unwrap();
    bytes
}

#[test]
fn a_request_that_could_have_a_body_has_a_length() {
    let has_length =
        |kind| exchanges("", kind, vec![framed("200 OK", "[]")]).1[0].contains("content-length: 0\r");
    assert_eq!(["add", "write", "read_set"].map(has_length), [true, true, false]);
}

#[test]
fn a_refusal_that_breaks_off_is_no_success() {
    let add = |reply| exchange(FAIL_IF, "add", reply);
    for body in [r#"{"error": "not "#, "{", "try la"] {
        info(&add(unframed("200 OK", body)), "in the middle of a reply");
        ok(&add(framed("200 OK", body)), &json!({"type": "add_ok"}));
    }
    fail(&add(unframed("200 OK", r#"{"error": "not the leader"}"#)), "`fail-if`");
    info(&exchange(FAIL_IF, "read", unframed("404 X", r#"{"error": "not "#)), "in the middle of a reply");
}

#[test]
fn a_whole_success_needs_no_length() {
    for body in ["", "{}", "OK", "\n"] {
        ok(&exchange(FAIL_IF, "add", unframed("200 OK", body)), &json!({"type": "add_ok"}));
    }
    let replies = || ["", "{}", ""].map(|body| unframed("200 OK", body)).to_vec();
    info(&exchanges(FAIL_IF, "add", replies()).0[2], "in the middle of a reply");
    ok(&exchanges("", "add", replies()).0[2], &json!({"type": "add_ok"}));
}

#[test]
fn one_page_is_not_the_whole_list() {
    let read = |head| exchange("", "read_set", framed(head, "[5, 7]"));
    for head in [
        "206 X",
        "206 X\r\nContent-Range: items 0-1/45",
        "200 X\r\nContent-Range: 0-1/3",
        "200 X\r\nLink: </?page=1>; rel=\"first\", </?page=2>; rel=\"next\"",
        "200 X\r\nLink: </>; rel=self\r\nLink: </?page=2>;REL=next",
        "200 X\r\nLink: </?page=2>; rel=\"last next\"",
    ] {
        unusable(&read(head), ReasonKind::WrongFile, "`read_set`");
    }
    for head in [
        "206 X\r\nContent-Range: items 0-1/2",
        "200 X\r\nContent-Range: 0-1/*",
        "200 X\r\nLink: </next>; rel=\"prev\"; title=\"next\", </a>; rel=next-archive",
    ] {
        ok(&read(head), &json!({"type": "read_set_ok", "value": [5, 7]}));
    }
}

#[test]
fn a_search_in_one_page_counts_if_it_finds_its_value() {
    let search = |body| exchange("", "read", framed("206 X", body));
    ok(&search(r#"[{"id": 7, "title": 3}]"#), &json!({"type": "read_ok", "value": 3}));
    unusable(&search(r#"[{"id": 6, "title": 3}]"#), ReasonKind::WrongFile, "status 206");
}

#[test]
fn a_compressed_body_is_read_within_the_limit() {
    const GZIP: &str = "200 OK\r\nContent-Encoding: gzip";
    let gzip = |text: &str| all_bytes(GzEncoder::new(text.as_bytes(), Compression::fast()));
    let deflated = all_bytes(ZlibEncoder::new(&b"[5]"[..], Compression::fast()));
    let read = |reply| exchange("", "read_set", reply);
    for reply in [framed(GZIP, gzip("[5]")), unframed("200 OK\r\nContent-Encoding: Deflate", deflated)] {
        ok(&read(reply), &json!({"type": "read_set_ok", "value": [5]}));
    }
    fail(&exchange(FAIL_IF, "add", framed(GZIP, gzip("try later"))), "try later");
    info(&read(unframed(GZIP, &gzip("[5]")[..12])), "in the middle of a compressed reply");
    malformed(&read(framed(GZIP, &gzip("[5]")[..12])), "not JSON");
    unusable(&read(framed(GZIP, gzip(&" ".repeat(5_000_000)))), ReasonKind::BeyondLimit, "4 MiB");
}

#[test]
fn a_body_that_the_harness_cannot_read_matters_only_if_it_is_needed() {
    for (reply, kind, reason) in [
        (framed("200 OK\r\nContent-Encoding: br", "?"), ReasonKind::WrongFile, "`Accept-Encoding`"),
        (framed("200 OK", deep_json()), ReasonKind::BeyondLimit, "128 levels"),
    ] {
        unusable(&exchange("", "read_set", reply.clone()), kind, reason);
        unusable(&exchange(FAIL_IF, "add", reply.clone()), kind, reason);
        ok(&exchange("", "add", reply), &json!({"type": "add_ok"}));
    }
    malformed(&exchange("", "read_set", framed("200 OK", "[".repeat(200))), "not JSON");
    ok(
        &exchange(FAIL_IF, "add", framed("200 OK\r\nContent-Encoding: UTF-8", "{}")),
        &json!({"type": "add_ok"}),
    );
}

#[test]
fn a_write_has_failed_only_once_expect_has_matched() {
    let replies = ["0", "1.0", "0.0"].map(|number| framed("200 OK", format!(r#"{{"ok": {number}}}"#)));
    let (outcomes, _) = exchanges("", "write", replies.to_vec());
    info(&outcomes[0], "no reply has matched `expect`");
    ok(&outcomes[1], &json!({"type": "write_ok"}));
    mismatch(&outcomes[2], "`/ok` is not 1");
}
