//! Registers in an embedded store: `embedded-stores sled|redb|fjall FOLDER`.
//!
//! Each write is synced before its reply. Each store also syncs after it opens: a killed process may have
//! left a write that is visible but not yet durable.

use std::path::Path;

use redb::{ReadableDatabase, ReadableTable};
use serde_json::{Value, json};

type Result<T = ()> = std::result::Result<T, Box<dyn std::error::Error>>;

fn main() -> Result {
    match &std::env::args().collect::<Vec<_>>()[1..] {
        [store, folder] if store == "sled" => sled(&Path::new(folder).join("db")),
        [store, folder] if store == "redb" => redb(&Path::new(folder).join("db")),
        [store, folder] if store == "fjall" => fjall(&Path::new(folder).join("db")),
        _ => Err("usage: embedded-stores sled|redb|fjall FOLDER".into()),
    }
}

fn serve(read: impl Fn(&str) -> Result<Option<Vec<u8>>>, write: impl Fn(&str, &[u8]) -> Result) -> Result {
    println!("ready");
    for line in std::io::stdin().lines() {
        let request: Value = line?.parse()?;
        let key = request["key"].as_str().ok_or("the request has no key")?;
        let mut reply = if request["type"] == "write" {
            write(key, request["value"].to_string().as_bytes())?;
            json!({"type": "write_ok"})
        } else {
            let value: Option<Value> = read(key)?.map(|bytes| serde_json::from_slice(&bytes)).transpose()?;
            json!({"type": "read_ok", "value": value})
        };
        reply["in_reply_to"] = request["msg_id"].clone();
        println!("{reply}");
    }
    Ok(())
}

fn sled(path: &Path) -> Result {
    let db: sled::Db = sled::open(path)?;
    db.flush()?;
    serve(
        |key| Ok(db.get(key)?.map(|value| value.to_vec())),
        |key, value| {
            db.insert(key, value)?;
            Ok(db.flush().map(drop)?)
        },
    )
}

fn redb(path: &Path) -> Result {
    const TABLE: redb::TableDefinition<&str, &[u8]> = redb::TableDefinition::new("registers");
    let db = redb::Database::create(path)?;
    let transaction = db.begin_write()?;
    transaction.open_table(TABLE)?;
    transaction.commit()?;
    serve(
        |key| Ok(db.begin_read()?.open_table(TABLE)?.get(key)?.map(|value| value.value().to_vec())),
        |key, value| {
            let transaction = db.begin_write()?;
            transaction.open_table(TABLE)?.insert(key, value)?;
            Ok(transaction.commit()?)
        },
    )
}

fn fjall(path: &Path) -> Result {
    let db = fjall::Database::builder(path).open()?;
    // A small memtable makes flushes and compactions common.
    let options = || fjall::KeyspaceCreateOptions::default().max_memtable_size(64 << 10);
    let registers = db.keyspace("registers", options)?;
    db.persist(fjall::PersistMode::SyncAll)?;
    serve(
        |key| Ok(registers.get(key)?.map(|value| value.to_vec())),
        |key, value| {
            registers.insert(key, value)?;
            Ok(db.persist(fjall::PersistMode::SyncAll)?)
        },
    )
}
