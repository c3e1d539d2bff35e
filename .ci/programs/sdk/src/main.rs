//! A store in memory that uses each kind of assertion of the Rust SDK. Its tenth write violates the one that
//! its argument names.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

use antithesis_sdk::prelude::*;
use serde_json::json;

/// The number of writes, and the values.
static STORE: Mutex<(u64, BTreeMap<String, String>)> = Mutex::new((0, BTreeMap::new()));

fn main() -> io::Result<()> {
    antithesis_init();
    let arguments: Vec<String> = std::env::args().collect();
    for stream in TcpListener::bind((arguments[1].as_str(), 8000))?.incoming() {
        let violated = arguments[2].clone();
        std::thread::spawn(move || serve(&stream?, &violated));
    }
    assert_reachable!("it stops listening");
    Ok(())
}

fn serve(mut stream: &TcpStream, violated: &str) -> io::Result<()> {
    let mut input = BufReader::new(stream);
    loop {
        let lines = input.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
        let head: Vec<String> = lines.map(|line| line.to_lowercase()).collect();
        let Some((method, key)) = head.first().and_then(|line| line.split_once(' ')) else { return Ok(()) };
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        let body = io::read_to_string(input.by_ref().take(length.unwrap_or(0)))?;
        let (writes, values) = &mut *STORE.lock().unwrap();
        if method == "put" {
            *writes += 1;
            values.insert(key.to_owned(), body);
            report(*writes, if *writes == 10 { violated } else { "" });
        }
        let value = values.get(key).map_or("null", String::as_str);
        stream.write_all(
            format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{value}", value.len()).as_bytes(),
        )?;
    }
}

fn report(writes: u64, violated: &str) {
    let details = json!({ "writes": writes });
    lifecycle::send_event("stored", &details);
    assert_sometimes!(writes > 1, "there is a second write");
    assert_always!(violated != "always", "claim of always", &details);
    match violated {
        "always-or-unreachable" => {
            assert_always_or_unreachable!(false, "claim of always-or-unreachable", &details)
        }
        "unreachable" => assert_unreachable!("claim of unreachable", &details),
        _ => {}
    }
}
