//! The modes that answer JSON lines on standard input.

use std::collections::BTreeMap;
use std::time::Duration;
use std::{fs, io, process, thread};

use serde_json::{Value, json};

/// The sequential specification of one key, for the custom workload.
pub(crate) fn model() -> io::Result<()> {
    for line in io::stdin().lines() {
        let step: Value = line?.parse()?;
        let states = if step["f"] == "store" {
            vec![&step["input"]["value"]]
        } else if step["output"].is_null() || step["output"]["value"] == step["state"] {
            vec![&step["state"]]
        } else {
            Vec::new()
        };
        println!("{}", json!({"states": states}));
    }
    Ok(())
}

/// A client program or a node for Maelstrom. Each key is a file in the current folder.
pub(crate) fn serve(behaviour: &str) -> io::Result<()> {
    match behaviour {
        "import" => {
            eprintln!("Traceback:\n  File \"client.py\", line 6\nNo module named 'driver'");
            process::exit(1);
        }
        "slow-start" => thread::sleep(Duration::from_secs(3)),
        _ => {}
    }
    // The owner of each lock. Locks are only in memory, so they end with this process.
    let mut owners = BTreeMap::new();
    for line in io::stdin().lines() {
        let message: Value = line?.parse()?;
        let request = message.get("body").unwrap_or(&message);
        let (kind, key) = (request["type"].as_str().unwrap(), request["key"].as_str().unwrap_or_default());
        let mut reply = json!({"type": format!("{kind}_ok"), "in_reply_to": request["msg_id"]});
        match kind {
            "write" => write(key, &request["value"].to_string()),
            "read" if read(key).is_null() => (reply["type"], reply["code"]) = ("error".into(), 20.into()),
            "read" => reply["value"] = read(key),
            "acquire" if owners.contains_key(key) && behaviour != "shared-locks" => {
                (reply["type"], reply["code"]) = ("error".into(), 22.into());
            }
            "acquire" => drop(owners.insert(key.to_owned(), request["owner"].clone())),
            "release" => owners.retain(|_, owner| *owner != request["owner"]),
            // It loses a micro-operation.
            "txn" => reply["txn"] = request["txn"].as_array().unwrap()[1..].into(),
            _ => {}
        }
        match message.get("src") {
            Some(client) => println!("{}", json!({"src": message["dest"], "dest": client, "body": reply})),
            None => println!("{reply}"),
        }
    }
    Ok(())
}

fn read(key: &str) -> Value {
    fs::read_to_string(format!("key-{key}")).map_or(Value::Null, |text| text.parse().unwrap())
}

fn write(key: &str, value: &str) {
    let new = format!("new-{value}");
    fs::write(&new, value).unwrap();
    fs::rename(new, format!("key-{key}")).unwrap();
}
