//! An API with jobs, which survives kills: `/login`, `/TOKEN/create/VALUE` and `/TOKEN/fetch/ID`.
//!
//! A job finishes after its first fetch. A restart makes all jobs open again, and changes the token.
//! If the behaviour has the prefix `public-`, the token is always `public`.

use std::collections::BTreeSet;
use std::io::{self, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;
use std::{fs, process};

use serde_json::json;

use crate::http::{PORT, read_head};

pub(crate) fn serve(behaviour: &str, ip: &str, dir: &Path) -> io::Result<()> {
    let has_restarted = fs::read_dir(dir)?.next().is_some();
    let start = format!("{}e", fs::read_dir(dir)?.count() + 1);
    let (behaviour, token) = match behaviour.strip_prefix("public-") {
        Some(behaviour) => (behaviour, "public".to_owned()),
        None => (behaviour, format!("secret-{start}-{}", process::id())),
    };
    let mut finished = BTreeSet::new();
    eprintln!("the token is {token}");
    for (number, stream) in TcpListener::bind((ip, PORT))?.incoming().enumerate() {
        let mut stream = stream?;
        let Ok(path) = read_head(&mut BufReader::new(&stream)) else { continue };
        let (status, body) = match path.split('/').collect::<Vec<_>>()[1..] {
            ["login"] => (200, json!({"token": token})),
            [sent, "create", value] if sent == token => {
                let id = format!("{start}{number}");
                fs::write(dir.join(&id), value)?;
                (201, json!({"id": id}))
            }
            [sent, "fetch", id] if sent == token => {
                let has_flaw = |flaw| behaviour == flaw && !id.starts_with(&start);
                // The copy has stopped following at the restart.
                let uses_copy =
                    behaviour == "stuck-replica" || behaviour == "stale-reads" && is_chosen(number);
                let is_missing = has_flaw("forgets") || uses_copy && has_restarted && id.starts_with(&start);
                match fs::read_to_string(dir.join(id)).ok().filter(|_| !is_missing) {
                    None => (404, json!("no such job")),
                    Some(_) if finished.insert(id.to_owned()) || has_flaw("stuck") => {
                        (200, json!({"state": "open"}))
                    }
                    Some(value) => (200, json!({"state": "done", "title": value})),
                }
            }
            _ => (401, json!("who are you")),
        };
        // The client may have timed out.
        let _ = stream.write_all(format!("HTTP/1.0 {status} X\r\n\r\n{body}").as_bytes());
    }
    Ok(())
}

/// Chooses half of the requests, without a pattern that the order of the requests could match.
fn is_chosen(request: usize) -> bool {
    crc32c::crc32c(request.to_string().as_bytes()) % 101 < 50
}
