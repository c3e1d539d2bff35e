//! A message broker for the workload `ack-queue`, which for a while answers every fifth request with an error
//! after carrying it out.
//!
//! `broker correct ADDRESS` serves requests over HTTP, and `broker lossy ADDRESS` also drops every 20th
//! message. `broker client ADDRESS` is a client for `[client.command]`.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use serde_json::{Value, json};

/// How long a message is hidden after its delivery.
const VISIBILITY_TIMEOUT: Duration = Duration::from_millis(200);
/// The requests that may get an error. They come after the baseline, and before the final reads.
const UNRELIABLE: Range<u64> = 300..700;

#[derive(Default)]
struct Broker {
    is_lossy: bool,
    requests: u64,
    /// The messages of each queue, and when each becomes visible.
    queues: BTreeMap<String, BTreeMap<u64, Instant>>,
}

impl Broker {
    /// Carries out `/enqueue/KEY/VALUE`, `/receive/KEY` or `/ack/KEY/RECEIPT`. Returns the reply, unless it
    /// is an error.
    fn handle(&mut self, path: &str) -> Option<Value> {
        let mut parts = path.split('/').skip(1);
        let (kind, queue) = (parts.next()?, self.queues.entry(parts.next()?.to_owned()).or_default());
        let (now, mut reply) = (Instant::now(), json!({"value": null}));
        match kind {
            "enqueue" => {
                let value: u64 = parts.next()?.parse().ok()?;
                if !(self.is_lossy && value.is_multiple_of(20)) {
                    queue.insert(value, now);
                }
            }
            "ack" => drop(queue.remove(&parts.next()?.strip_prefix("00")?.parse().ok()?)),
            _ => {
                if let Some((value, visible)) = queue.iter_mut().find(|(_, visible)| **visible <= now) {
                    *visible = now + VISIBILITY_TIMEOUT;
                    reply = json!({"value": value, "receipt": format!("00{value}")});
                }
            }
        }
        self.requests += 1;
        let fails = UNRELIABLE.contains(&self.requests) && self.requests.is_multiple_of(5);
        (!fails).then_some(reply)
    }
}

fn serve(mut stream: &TcpStream, broker: &Mutex<Broker>) -> io::Result<()> {
    for line in BufReader::new(stream).lines() {
        if let ["POST", path, _] = line?.split(' ').collect::<Vec<_>>()[..] {
            let reply = broker.lock().expect("no thread panics").handle(path);
            let (status, body) = (if reply.is_some() { 200 } else { 500 }, format!("{}\n", json!(reply)));
            stream.write_all(
                format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\n\r\n{body}", body.len()).as_bytes(),
            )?;
        }
    }
    Ok(())
}

fn client(mut stream: &TcpStream) -> io::Result<()> {
    let mut lines = BufReader::new(stream).lines();
    for line in io::stdin().lines() {
        let request: Value = serde_json::from_str(&line?)?;
        let argument = request.get("receipt").unwrap_or(&request["value"]);
        let [kind, key, argument] =
            [&request["type"], &request["key"], argument].map(|part| part.to_string().replace('"', ""));
        stream.write_all(format!("POST /{kind}/{key}/{argument} HTTP/1.1\r\n\r\n").as_bytes())?;
        let mut reply: Value = serde_json::from_str(&lines.nth(3).ok_or(io::ErrorKind::UnexpectedEof)??)?;
        if reply.is_null() {
            reply = json!({"type": "error", "code": 13, "text": "status 500"});
        } else {
            reply["type"] = format!("{kind}_ok").into();
        }
        reply["in_reply_to"] = request["msg_id"].clone();
        println!("{reply}");
    }
    Ok(())
}

fn main() -> io::Result<()> {
    let [_, mode, address] = &std::env::args().collect::<Vec<_>>()[..] else {
        return Err(io::Error::other("usage: broker correct|lossy|client ADDRESS"));
    };
    if mode == "client" {
        return client(&TcpStream::connect(address)?);
    }
    let listener = TcpListener::bind(address)?;
    let broker = &Mutex::new(Broker { is_lossy: mode == "lossy", ..Broker::default() });
    std::thread::scope(|scope| {
        for stream in listener.incoming() {
            scope.spawn(move || serve(&stream?, broker));
        }
    });
    Ok(())
}
