//! The set of threads.py with Tokio, and a task for each message.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};

#[derive(Default)]
struct State {
    elements: Vec<Value>,
    acknowledged: HashMap<Value, usize>,
}

impl State {
    fn add(&mut self, element: &Value) {
        if !self.elements.contains(element) {
            self.elements.push(element.clone());
        }
    }
}

fn send(source: &Value, destination: &Value, body: &Value) {
    println!("{}", json!({ "src": source, "dest": destination, "body": body }));
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

async fn gossip(state: Arc<Mutex<State>>, node: Value, peers: Vec<Value>) {
    while let Some(peer) = fastrand::choice(&peers) {
        tokio::time::sleep(Duration::from_millis(fastrand::u64(50..150))).await;
        let State { elements, acknowledged } = &*state.lock().expect("no task has panicked");
        let news = &elements[acknowledged.get(peer).copied().unwrap_or(0)..];
        if !news.is_empty() {
            send(&node, peer, &json!({ "type": "gossip", "elements": news, "count": elements.len() }));
        }
    }
}

async fn handle(shared: Arc<Mutex<State>>, message: Value) {
    let (node, sender, body) = (&message["dest"], &message["src"], &message["body"]);
    let kind = body["type"].as_str().expect("a message has a type");
    let mut reply = json!({ "type": format!("{kind}_ok") });
    let mut state = shared.lock().expect("no task has panicked");
    match kind {
        "init" => {
            let peers = list(&body["node_ids"]).filter(|&peer| peer != node).cloned().collect();
            tokio::spawn(gossip(Arc::clone(&shared), node.clone(), peers));
        }
        "add" => state.add(&body["element"]),
        "read" => reply["value"] = json!(state.elements),
        "gossip" => {
            list(&body["elements"]).for_each(|element| state.add(element));
            reply["count"] = body["count"].clone();
        }
        "gossip_ok" => {
            let count = body["count"].as_u64().expect("an acknowledgement has a count") as usize;
            let known = state.acknowledged.entry(sender.clone()).or_default();
            *known = count.max(*known);
            return;
        }
        _ => return,
    }
    drop(state);
    if let Some(id) = body.get("msg_id") {
        reply["in_reply_to"] = id.clone();
    }
    send(node, sender, &reply);
}

#[tokio::main(worker_threads = 4)]
async fn main() -> io::Result<()> {
    let state = Arc::default();
    let mut lines = BufReader::new(stdin()).lines();
    while let Some(line) = lines.next_line().await? {
        tokio::spawn(handle(Arc::clone(&state), serde_json::from_str(&line)?));
    }
    Ok(())
}
