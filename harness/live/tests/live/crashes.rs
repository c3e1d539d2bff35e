//! Crashes of programs: what other nodes, clients and commands see of them.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;

use rashomon_core::{Disruption, NodeId, World};
use rashomon_live::Config;
use serde_json::json;

use crate::support::{self, TestCluster, nodes};

tests![no_target_of_a_crash_sees_another_die,    a_copy_shows_the_files_before_the_restart: check_own_disks,
    clients_go_on_while_a_fault_waits_for_a_disk: check_loopback check_own_disks,
    a_failed_action_has_taken_effect_only_if_a_fault_interrupted_it,
];

const CLIENT: &str = "[client.http]\nbase = 'http://{ip}:8000'\nread.get = '/'";

/// One node that runs this shell script, with its data folder and its name as arguments.
fn program(script: &str, tables: &str, config: &Config) -> Config {
    support::program("sh script.sh {dir} {node}", tables, script, &config.dir)
}

fn no_target_of_a_crash_sees_another_die() {
    // The pipe ends when n1 dies. Later incarnations do nothing.
    let script = r#"mkfifo pipe
        if ! mkdir "$2"; then echo serving
        elif [ "$2" = n1 ]; then exec 3> pipe; echo serving
        else exec 3< pipe; echo serving; read line <&3; : > seen
        fi
        exec sleep 1000"#;
    let both = || nodes(&[1, 2]);
    for fault in [
        Disruption::Kill { nodes: both() },
        Disruption::Restart { nodes: both() },
        Disruption::Wipe { nodes: both() },
    ] {
        let mut cluster =
            TestCluster::with(2, |own| *own = Config { nodes: 2, ..program(script, CLIENT, own) });
        let id = cluster.inject(&fault);
        cluster.heal(id);
        cluster.world.verify_healed().unwrap();
        assert!(cluster.dir.path().join("n2").exists());
        assert!(!cluster.dir.path().join("seen").exists(), "{fault}");
    }
}

fn a_copy_shows_the_files_before_the_restart() {
    let script = r#"cd "$1"; mkdir -p sub; ln -sf sub/log link
        echo start >> sub/log; truncate -s +1M sub/log; echo end >> sub/log
        echo serving; exec sleep 1000"#;
    let mut cluster = TestCluster::with(1, |own| {
        *own = Config {
            disk: Some(rashomon_live::best_disk()),
            copies_data: true,
            ..program(script, CLIENT, own)
        };
    });
    for _ in 0..2 {
        let id = cluster.inject(&Disruption::Restart { nodes: nodes(&[1]) });
        cluster.heal(id);
        cluster.world.verify_healed().unwrap();
    }
    cluster.world.shutdown().unwrap();
    let written = format!("start\n{}end\n", "\0".repeat(1 << 20));
    for crash in 1..=2 {
        let link = cluster.dir.path().join(format!("nodes/n1/crashes/{crash}/data/link"));
        assert!(link.is_symlink() && std::fs::read_to_string(link).unwrap() == written.repeat(crash));
    }
}

fn clients_go_on_while_a_fault_waits_for_a_disk() {
    // The port must be closed until the node has started.
    let address = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let client = CLIENT.replace("{ip}:8000", &address.to_string());
    let mut cluster = TestCluster::with(1, |own| {
        *own = Config {
            disk: Some(rashomon_live::best_disk()),
            ..program("echo serving; exec sleep 1000", &client, own)
        };
    });
    let server = TcpListener::bind(address).unwrap();
    let pid = cluster.world.pids()[&NodeId(1)];
    let data = format!("/proc/{pid}/root{}/nodes/n1/data", cluster.dir.path().display());
    // The disk cannot be unmounted until a request has arrived.
    let open_folder = std::fs::File::open(data).unwrap();
    std::thread::spawn(move || {
        let (mut stream, _) = server.accept().unwrap();
        BufReader::new(&stream).read_line(&mut String::new()).unwrap();
        stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n").unwrap();
        drop(open_folder);
    });
    let id = cluster.inject(&Disruption::PowerOff { nodes: nodes(&[1]) });
    let record = cluster.dir.path().join("nodes/n1/crashes/1/crash.json");
    assert!(!record.exists());
    cluster.begin(1, &json!({"type": "read"}));
    cluster.heal(id);
    assert!(record.exists());
    cluster.world.verify_healed().unwrap();
}

fn a_failed_action_has_taken_effect_only_if_a_fault_interrupted_it() {
    let action = "[faults.compact]\nstart = 'sh -c \"until test -e fail; do sleep 0.01; done; exit 1\"'";
    let mut kind = None;
    let mut cluster = TestCluster::with(1, |own| {
        *own = program("echo serving; exec sleep 1000", &format!("{action}\n{CLIENT}"), own);
        kind = own.program.as_ref().map(|program| program.faults[0].kind);
    });
    let action = Disruption::Operational { kind: kind.unwrap(), nodes: nodes(&[1]) };
    let interrupted = cluster.inject(&action);
    cluster.inject(&Disruption::Kill { nodes: nodes(&[1]) });
    std::fs::write(cluster.dir.path().join("fail"), "").unwrap();
    assert!(cluster.heal(interrupted).took_effect);
    let failed = cluster.inject(&action);
    assert!(!cluster.heal(failed).took_effect);
}
