//! Small programs for `rashomon maelstrom test`: one for each workload, each with a bug on request.
//!
//! The first argument names the program, and the second one the bug that it makes, if any. Without Rashomon's
//! own crates, they are what a user would write.

#![expect(unreachable_pub, reason = "the words `pub(crate)` would only distract in a small program")]

mod broadcast;
mod counter;
mod echo;
mod g_set;
mod kafka;
mod lin_kv;
mod node;
mod txn;
mod unique_ids;

fn main() {
    let mut arguments = std::env::args().skip(1);
    let program = arguments.next().unwrap_or_default();
    let bug = arguments.next().unwrap_or_default();
    match &*program {
        "echo" => node::run(echo::Echo::new(&bug)),
        "unique-ids" => node::run(unique_ids::UniqueIds::new(&bug)),
        "broadcast" => node::run(broadcast::Broadcast::new(&bug)),
        "g-set" => node::run(g_set::GSet::new(&bug)),
        "counter" => node::run(counter::Counter::new(&bug)),
        "lin-kv" => node::run(lin_kv::LinKv::new(&bug)),
        "txn" => node::run(txn::Txn::new(&bug)),
        "kafka" => node::run(kafka::Kafka::new(&bug)),
        _ => {
            eprintln!("unknown program `{program}`");
            std::process::exit(1);
        }
    }
}
