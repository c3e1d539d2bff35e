//! A valid history for each checker, for the tests of what all checkers must do.

use rashomon_checkers::generate::{HistoryConfig, HistoryKind};
use rashomon_checkers::notation::history;
use rashomon_core::{History, Seed, Value};
use serde_json::json;

use crate::corruption::recording;

fn generated(kind: HistoryKind) -> History {
    HistoryConfig { operations: 60, clients: 3, open_per_mille: 0, seed: Seed(1) }.history(kind, None)
}

/// Successful operations, one after another, each written as `process f argument result`, with more fields of
/// its events after that.
fn sequence(operations: &str) -> History {
    let events = |operation: &str| {
        let words: Vec<&str> = operation.split_whitespace().collect();
        let [process, f, argument, result, more @ ..] = &words[..] else { panic!("{operation}") };
        let more = more.join(" ");
        format!("{process} invoke {f} {argument} {more}\n{process} ok {f} {result} {more}\n")
    };
    history(&operations.split(';').map(events).collect::<String>())
}

/// A transfer in the bank of our workload, and a read that lists it.
fn one_transfer() -> History {
    let transfer = json!({"id": 1, "from": 0, "to": 1, "amount": 3});
    let account = |(number, balance): (u32, u32)| {
        let transfers = if number < 2 { json!([1]) } else { json!([]) };
        (number.to_string(), json!({"balance": balance, "transfers": transfers}))
    };
    let accounts: Value = (0..).zip([17, 23, 20, 20, 20, 20]).map(account).collect();
    sequence(&format!("0 transfer {transfer} {transfer}; 1 read null {accounts}"))
}

/// A valid history for the checker of this name. Every checker must have one.
pub(crate) fn sample(checker: &str) -> History {
    match checker {
        "linearizable-register"
        | "process-crash-register"
        | "process-crash-replicas"
        | "cache"
        | "sequential"
        | "session-guarantees"
        | "read-your-writes"
        | "monotonic-reads"
        | "monotonic-writes"
        | "writes-follow-reads"
        | "stats"
        | "availability" => generated(HistoryKind::Register),
        "linearizable-multi-register" | "rw-register" => generated(HistoryKind::RwRegister),
        "list-append" => generated(HistoryKind::ListAppend),
        "linearizable-counter" | "counter" => generated(HistoryKind::Counter),
        "linearizable-queue" | "unordered-queue" => generated(HistoryKind::Queue),
        "linearizable-stack" => generated(HistoryKind::Stack),
        "linearizable-priority-queue" => generated(HistoryKind::PriorityQueue),
        "linearizable-set" | "set" => generated(HistoryKind::Set),
        "bank" => generated(HistoryKind::Bank),
        "linearizable-bank" | "atomic-commitment" => one_transfer(),
        "kafka" => recording("queue"),
        "consumer-group" => recording("consumer-group"),
        "watch" => recording("etcd-watch"),
        "files" => recording("gfs"),
        "append-only" => recording("hdfs"),
        "znodes" => recording("zab"),
        "effects" => recording("saga"),
        "cluster" => recording("yarn"),
        "batch" => recording("mapreduce"),
        "stream" => recording("flink"),
        "adya" => history(
            "0 invoke insert [1,null] key=1\n1 invoke insert [null,2] key=1\n0 ok insert [1,null] key=1\n1 fail insert [null,2] key=1",
        ),
        other => sequence(written_by_hand(other)),
    }
}

fn written_by_hand(checker: &str) -> &'static str {
    match checker {
        "linearizable-kv" => r#"0 put "a" "a"; 1 append "b" "b"; 0 get null "ab""#,
        "linearizable-element-set" => "0 add 1 true; 1 contains 1 true; 0 remove 1 true; 1 contains 1 false",
        "linearizable-list" => "0 append 1 1; 1 append 2 2; 0 read null [1,2]",
        "linearizable-mutex" | "ephemeral-mutex" | "free-locks" => {
            "0 acquire null null node=n1; 0 release null null; 1 acquire null null node=n1; 1 release null null"
        }
        "linearizable-fenced-mutex" | "ephemeral-fenced-mutex" => {
            "0 acquire null 1 node=n1; 0 release null null; 1 acquire null 2 node=n1; 1 release null null"
        }
        "g-set" => r#"0 add 1 1; 1 add 2 2; 0 read "final" [1,2]; 1 read "final" [1,2]"#,
        "broadcast" => r#"0 broadcast 1 1; 1 broadcast 2 2; 0 read "final" [1,2]; 1 read "final" [1,2]"#,
        "or-set" => {
            r#"0 add 1 1; 1 add 2 2; 0 read null [1,2]; 0 remove 1 1; 0 read "final" [2]; 1 read "final" [2]"#
        }
        "total-queue" => "0 enqueue 1 1; 1 enqueue 2 2; 0 dequeue null 1; 0 drain null [2]",
        "ack-queue" => r#"0 enqueue 1 1; 1 receive null 1; 1 ack 1 1; 0 receive "final" null"#,
        "g-counter" | "pn-counter" => {
            r#"0 add 1 1; 1 add 2 2; 0 add 3 3; 1 add 4 4; 0 read null 7; 0 add 5 5; 1 add 6 6; 0 read "final" 21"#
        }
        "unique-ids" => "0 generate null 1; 1 generate null 2; 0 generate null 3",
        "records" => r#"0 create 7 "a" key=1; 1 fetch null 7 key=1; 0 fetch "final" 7 key=1"#,
        "write-once" => r#"0 write 7 7 key=1; 1 read null 7 key=1; 0 read "final" 7 key=1"#,
        "echo" => r#"0 echo "a" "a"; 1 echo "b" "b""#,
        "consensus" => r#"0 propose 1 1; 1 propose 2 1; 0 learn "final" 1"#,
        "lookup-agreement" => {
            r#"0 lookup "final" {"position":15,"owner":["n2",20],"asked":["n1",10]} key=x node=n1;
               1 lookup "final" {"position":15,"owner":["n2",20],"asked":["n2",20]} key=x node=n2"#
        }
        "critical-sections" => {
            r#"0 work 1 {"token":1,"read":0,"wrote":1}; 1 work 2 {"token":2,"read":1,"wrote":2};
               2 read null [[1,1,"read",0],[1,1,"write",1],[2,2,"read",1],[2,2,"write",2]]"#
        }
        "long-fork" => {
            r#"0 txn [["w",0,1]] [["w",0,1]]; 1 txn [["r",0,null],["r",1,null]] [["r",0,1],["r",1,null]];
               0 txn [["w",1,1]] [["w",1,1]]; 1 txn [["r",0,null],["r",1,null]] [["r",0,1],["r",1,1]]"#
        }
        "causal-reverse" => "0 write 1 1; 1 write 2 2; 0 read null [1,2]",
        "causal" => "0 read-init null 0; 0 write 1 1; 0 read null 1; 0 write 2 2; 0 read null 2",
        "election" => {
            r#"1 create {"path":"/e/n","mode":"sequential","client":{"id":1}} {"path":"/e/n1","zxid":1,"events":[]};
               1 children {"path":"/e","watch":false,"client":{"id":1}} {"children":["n1"],"zxid":1,"events":[]};
               1 set {"path":"/e/n1","client":{"id":1}} {"version":1,"zxid":2,"events":[]}"#
        }
        other => panic!("the checker `{other}` needs a sample"),
    }
}
