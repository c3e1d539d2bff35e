//! `rashomon doctor`: which features this machine supports, and how to enable the others.

use std::fs;
use std::io::Write;
use std::net::{TcpListener, UdpSocket};
use std::path::Path;
use std::time::Instant;

use clap::Args;
use rashomon_linux::Ids;
use rashomon_live::container::cache;
use rashomon_live::{Access, try_tun};
use rashomon_results::terminal::{Align, Table};
use serde_json::json;

use crate::exit::{Exit, fail};
use crate::output::terminal;

/// Show which features this machine supports, and how to enable the others.
#[derive(Debug, Args)]
pub(crate) struct DoctorArguments {
    /// First delete the exported images that no running test uses. The images of Docker and Podman stay.
    #[arg(long)]
    pub(crate) clear_images: bool,
    /// Print an array of JSON objects.
    #[arg(long)]
    pub(crate) json: bool,
}

/// The result of one check.
struct Finding {
    what: &'static str,
    status: Status,
    /// What the check found.
    seen: String,
    /// The purpose of the feature, or how to enable it.
    note: &'static str,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Status {
    /// Everything works.
    Ok,
    /// Runs work, but some feature is missing or degraded.
    Limited,
    /// Runs do not work.
    Missing,
}

impl Status {
    fn name(self) -> &'static str {
        match self {
            Status::Ok => "ok",
            Status::Limited => "limited",
            Status::Missing => "missing",
        }
    }
}

pub(crate) fn run(arguments: &DoctorArguments) -> Exit {
    if arguments.clear_images
        && let Err(error) = cache::clear()
    {
        return fail(Exit::Harness, &error);
    }
    // The cache depends on the user, so it is read before a check enters a user namespace.
    let images = image_cache();
    // A later check may enter a user namespace, which has all capabilities.
    let container = container_flags();
    let findings = [
        self_exec(),
        loopback(),
        ephemeral_ports(),
        receive_buffer(),
        open_files(),
        cores(),
        disk(),
        fault_of_programs(
            "disks of programs",
            "power-off, full-disk and crash points",
            rashomon_live::check_fuse(),
        ),
        fault_of_programs(
            "--disk ext4",
            "power-off and full-disk",
            rashomon_live::check_disk(rashomon_core::DiskKind::Ext4),
        ),
        fault_of_programs("syncs of programs", "slow-disk", rashomon_live::check_slow_disks()),
        fault_of_programs("clocks of programs", "clock", rashomon_live::check_clocks()),
        fault_of_programs("held threads", "preempt", rashomon_live::check_threads()),
        virtual_time(),
        engine(),
        images,
        container_ids(),
        // This check may enter a user namespace, so it comes last.
        tun(),
    ];
    let findings: Vec<Finding> = findings.into_iter().chain(container).collect();
    if arguments.json {
        let rows: Vec<_> = findings
            .iter()
            .map(|f| json!({"check": f.what, "status": f.status.name(), "seen": f.seen, "note": f.note}))
            .collect();
        outln!("{:#}", serde_json::Value::Array(rows));
    } else {
        let columns = ["check", "status", "seen", "note"].map(|name| (name, Align::Left));
        let mut table = Table::new(&columns);
        for f in &findings {
            table.row(vec![f.what.into(), f.status.name().into(), f.seen.clone(), f.note.into()]);
        }
        outln!("{}", table.render(terminal::width()));
    }
    if findings.iter().any(|finding| finding.status == Status::Missing) { Exit::Harness } else { Exit::Valid }
}

fn self_exec() -> Finding {
    let seen = fs::read_link("/proc/self/exe");
    Finding {
        what: "node processes",
        status: if seen.is_ok() { Status::Ok } else { Status::Missing },
        seen: seen.map_or_else(|error| error.to_string(), |_| "/proc/self/exe can be executed".into()),
        note: "each node is a process of this program; needs Linux with /proc mounted",
    }
}

/// Checks that TCP and UDP sockets can bind to an arbitrary address in 127.0.0.0/8. Each node needs its own
/// address in that range.
fn loopback() -> Finding {
    let bound = TcpListener::bind("127.77.88.99:0").and_then(|_| UdpSocket::bind("127.77.88.99:0"));
    Finding {
        what: "loopback network",
        status: if bound.is_ok() { Status::Ok } else { Status::Missing },
        seen: bound.map_or_else(|error| error.to_string(), |_| "127.0.0.0/8 can be bound".into()),
        note: "partitions and packet faults between reference nodes; needs the loopback interface up",
    }
}

fn ephemeral_ports() -> Finding {
    let text = fs::read_to_string("/proc/sys/net/ipv4/ip_local_port_range").unwrap_or_default();
    let low = text.split_whitespace().next().and_then(|low| low.parse::<u16>().ok());
    Finding {
        what: "ports",
        status: match low {
            Some(low) if low >= 2048 => Status::Ok,
            _ => Status::Limited,
        },
        seen: low
            .map_or("the ephemeral range is unknown".into(), |low| format!("ephemeral ports begin at {low}")),
        note: "nodes listen below the ephemeral range, so that a dead node's address stays refused",
    }
}

fn receive_buffer() -> Finding {
    let allowed = number("/proc/sys/net/core/rmem_max");
    Finding {
        what: "receive buffers",
        status: if allowed >= Some(1 << 20) { Status::Ok } else { Status::Limited },
        seen: allowed.map_or("unknown".into(), |bytes| format!("up to {} KiB", bytes / 1024)),
        note: "smaller ones make the kernel drop bursts, which is counted; raise net.core.rmem_max",
    }
}

fn open_files() -> Finding {
    let limits = fs::read_to_string("/proc/self/limits").unwrap_or_default();
    let soft = limits
        .lines()
        .find_map(|line| line.strip_prefix("Max open files"))
        .and_then(|rest| rest.split_whitespace().next())
        .and_then(|soft| soft.parse::<u64>().ok());
    Finding {
        what: "open files",
        status: if soft >= Some(1024) { Status::Ok } else { Status::Limited },
        seen: soft.map_or("unlimited or unknown".into(), |soft| soft.to_string()),
        note: "a socket per pair of nodes, and per client and node; raise with `ulimit -n`",
    }
}

fn cores() -> Finding {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    Finding {
        what: "cores",
        status: if cores >= 2 { Status::Ok } else { Status::Limited },
        seen: cores.to_string(),
        note: "two are enough for five nodes at the default rate",
    }
}

/// Measures the median duration of an fsync in the current folder. That duration determines how much unsynced
/// data a correct node has.
fn disk() -> Finding {
    let path = Path::new(".rashomon-doctor");
    let timed = || -> std::io::Result<u128> {
        let mut file = fs::File::create(path)?;
        let mut times = Vec::new();
        for _ in 0..9 {
            file.write_all(&[0; 512])?;
            let begun = Instant::now();
            file.sync_data()?;
            times.push(begun.elapsed().as_micros());
        }
        Ok(rashomon_core::median(times).unwrap_or_default())
    };
    let result = timed();
    // If the file was never created, the result says so.
    let _ = fs::remove_file(path);
    Finding {
        what: "disk",
        status: match result {
            Ok(micros) if micros < 20_000 => Status::Ok,
            Ok(_) => Status::Limited,
            Err(_) => Status::Missing,
        },
        seen: result.map_or_else(|error| error.to_string(), |micros| format!("fsync takes {micros} us here")),
        note: "runs are written below the current directory; choose a faster disk with `--out`",
    }
}

/// Checks whether `--fabric tun` works here. Network faults of unmodified programs need it.
fn tun() -> Finding {
    let result = try_tun();
    Finding {
        what: "tun network",
        status: if result.is_ok() { Status::Ok } else { Status::Limited },
        seen: match result {
            Ok(Access::Privileged) => "works".to_owned(),
            Ok(Access::UserNamespace) => "works, in a user namespace".to_owned(),
            Err(error) => error.to_string(),
        },
        note: "`--fabric tun`: network faults for programs that run unchanged; reference systems do not need it",
    }
}

/// The flags of `docker run` that all faults need, if this process is in a container.
fn container_flags() -> Option<Finding> {
    ["/.dockerenv", "/run/.containerenv"].into_iter().find(|mark| Path::new(mark).exists())?;
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let granted =
        status.lines().find_map(|line| u64::from_str_radix(line.strip_prefix("CapBnd:")?.trim(), 16).ok())?;
    let profile = fs::read_to_string("/proc/self/attr/current").unwrap_or_default();
    let lacks = |capability: u32| granted & (1 << capability) == 0;
    let flags = [
        ("--cap-add SYS_ADMIN", lacks(21)),
        ("--cap-add NET_ADMIN", lacks(12)),
        ("--cap-add SYS_PTRACE", lacks(19)),
        ("--device /dev/net/tun", !Path::new("/dev/net/tun").exists()),
        ("--device /dev/fuse", !Path::new("/dev/fuse").exists()),
        ("--security-opt apparmor=unconfined", profile.contains("(enforce)")),
    ];
    let missing: Vec<&str> =
        flags.into_iter().filter_map(|(flag, is_missing)| is_missing.then_some(flag)).collect();
    Some(Finding {
        what: "container",
        status: if missing.is_empty() { Status::Ok } else { Status::Limited },
        seen: if missing.is_empty() {
            "no flag is missing".to_owned()
        } else {
            format!("missing: {}", missing.join(" "))
        },
        note: "flags of `docker run` for all faults of programs; see `rashomon docs containers`",
    })
}

fn virtual_time() -> Finding {
    let result = rashomon_live::check_virtual_time();
    Finding {
        what: "virtual time",
        status: if result.is_ok() { Status::Ok } else { Status::Limited },
        seen: result.err().unwrap_or_else(|| "programs can be simulated".to_owned()),
        note: "`sim` for your programs; without it, `explore` searches in real time only",
    }
}

fn engine() -> Finding {
    let version = rashomon_system_file::check_engine();
    Finding {
        what: "images",
        status: if version.is_ok() { Status::Ok } else { Status::Limited },
        seen: version.unwrap_or_else(|error| error.to_string()),
        note: "`image` and `compose` in system files; they also need the tun network",
    }
}

fn image_cache() -> Finding {
    let describe = |image: &cache::CachedImage| {
        let id = image.id.trim_start_matches("sha256:");
        format!("{} ({id:.12}, {} MB)", image.name, image.bytes.div_ceil(1_000_000))
    };
    let images: Vec<String> = cache::list().iter().map(describe).collect();
    let images = if images.is_empty() { "no images".to_owned() } else { images.join(", ") };
    Finding {
        what: "image cache",
        status: Status::Ok,
        seen: format!("{} has {images}", cache::folder().display()),
        note: "`--clear-images` deletes those that no running test uses",
    }
}

fn container_ids() -> Finding {
    let (status, seen) = match Ids::of_user() {
        Ids::All => (Status::Ok, "all ids"),
        Ids::Subordinate { .. } => (Status::Ok, "subordinate ids"),
        Ids::One => {
            (Status::Limited, "one id, so an entrypoint cannot change its user; give its role that `user`")
        }
    };
    Finding {
        what: "users in images",
        status,
        seen: seen.to_owned(),
        note: "without root, more ids need `newuidmap` (package uidmap) and a range in /etc/subuid and /etc/subgid",
    }
}

/// Whether faults of this kind can be injected into programs that a system file describes.
fn fault_of_programs(
    what: &'static str,
    faults: &'static str,
    check: Result<(), rashomon_live::Unsupported>,
) -> Finding {
    Finding {
        what,
        status: if check.is_ok() { Status::Ok } else { Status::Limited },
        seen: check.map_or_else(|reason| reason.to_string(), |()| format!("{faults} can be injected")),
        note: "for system files only; reference systems need no privilege",
    }
}

fn number(path: &str) -> Option<u64> {
    fs::read_to_string(path).ok()?.trim().parse().ok()
}
