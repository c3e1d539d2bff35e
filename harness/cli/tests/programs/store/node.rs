//! A node and its behaviours.

use std::io::{self, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fs, process, thread};

use rustix::process::{Resource, Rlimit, Signal, getpid, kill_process, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use crate::http::{self, PORT, Reply, Upstream};
use crate::log::{Durability, Log};

static HAS_READ: AtomicBool = AtomicBool::new(false);

struct Node {
    behaviour: &'static str,
    name: &'static str,
    /// `None` at the primary.
    primary: Option<SocketAddr>,
    has_restarted: bool,
    started: Instant,
    requests: AtomicUsize,
    health_checks: AtomicUsize,
    log: Mutex<Log>,
    /// The only connection to the primary, with `no-timeout` and `no-reconnect`.
    shared: Mutex<Upstream>,
}

pub(crate) fn run(
    behaviour: &'static str,
    name: &'static str,
    ip: &str,
    dir: &Path,
    primary: &str,
) -> io::Result<()> {
    setrlimit(Resource::Core, Rlimit { current: Some(0), maximum: Some(0) })?;
    let has_restarted = dir.join("log").exists();
    let behaviour = behaviour.strip_prefix("then-").filter(|_| has_restarted).unwrap_or(behaviour);
    ctrlc::set_handler(move || stop(behaviour)).map_err(io::Error::other)?;
    if !has_restarted {
        Log::create(dir)?;
    }
    let durability = match behaviour {
        "in-memory" => Durability::Memory,
        "no-fsync" => Durability::PageCache,
        _ => Durability::Disk,
    };
    let log = Log::open(dir, durability);
    let is_damaged = log.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::InvalidData);
    match behaviour {
        "cannot-start" => panic!("corrupt log"),
        "never-listens" => thread::sleep(Duration::MAX),
        "hangs-on-damage" if is_damaged => thread::sleep(Duration::MAX),
        "refuses-damage" | "needs-primary" if is_damaged => {
            let _listener = TcpListener::bind((ip, PORT))?;
            eprintln!("the log is damaged; waiting for an operator");
            thread::sleep(Duration::MAX);
        }
        "needs-primary" if ip != primary => {
            while await_answer(primary).is_err() {
                thread::sleep(Duration::from_millis(50));
            }
        }
        "race" => eprintln!("WARNING: DATA RACE\n  main.put()"),
        "panic" => eprintln!("panic: nil map\n  main.put()"),
        _ => {}
    }
    let node = &Node {
        behaviour,
        name,
        primary: (ip != primary).then(|| SocketAddr::new(primary.parse().unwrap(), PORT)),
        has_restarted,
        started: Instant::now(),
        requests: AtomicUsize::new(0),
        health_checks: AtomicUsize::new(0),
        log: Mutex::new(log?),
        shared: Mutex::default(),
    };
    let listener = TcpListener::bind((ip, PORT))?;
    eprintln!("listening as {}", if node.primary.is_none() { "the primary" } else { "a follower" });
    thread::scope(|scope| {
        for stream in listener.incoming().flatten() {
            scope.spawn(move || match behaviour {
                "tls" => node.serve(http::accept_tls(stream), dir),
                _ => node.serve(stream, dir),
            });
        }
    });
    Ok(())
}

fn await_answer(ip: &str) -> io::Result<()> {
    let mut stream = TcpStream::connect((ip, PORT))?;
    stream.write_all(b"GET /0 HTTP/1.1\r\n\r\n")?;
    stream.read_exact(&mut [0])
}

/// Keeps a lock file for so long that a kill almost always leaves some behind.
fn hold_lock(dir: &Path, key: &str, request: usize) -> io::Result<()> {
    let locks = dir.join("locks").join(key);
    let lock = locks.join(request.to_string());
    fs::create_dir_all(locks)?;
    fs::write(&lock, "")?;
    thread::sleep(Duration::from_millis(200));
    fs::remove_file(lock)
}

fn is_locked(dir: &Path, key: &str) -> bool {
    fs::read_dir(dir.join("locks").join(key)).is_ok_and(|mut locks| locks.next().is_some())
}

/// Handles SIGTERM. Acknowledged writes are already synced, so there is nothing to flush.
fn stop(behaviour: &str) {
    match behaviour {
        "ignores-sigterm" => {}
        "segfault-on-stop" => segfault(),
        "abort-on-stop" => process::abort(),
        "status-on-stop" => process::exit(3),
        _ => process::exit(0),
    }
}

fn segfault() -> ! {
    // Rust's handler for stack overflows consumes the first signal.
    loop {
        kill_process(getpid(), Signal::SEGV).unwrap();
    }
}

impl Node {
    fn serve(&self, stream: impl Read + Write, dir: &Path) -> io::Result<()> {
        let (mut stream, mut upstream) = (BufReader::new(stream), Upstream::default());
        loop {
            let path = http::read_head(&mut stream)?;
            let (key, value) =
                path[1..].split_once('/').map_or((&path[1..], None), |(key, value)| (key, Some(value)));
            let count = self.requests.fetch_add(1, Ordering::Relaxed);
            match self.behaviour {
                "aborts" if count == 20 && !self.has_restarted => process::abort(),
                "exits" if count == 5 && fs::create_dir(dir.join("exited")).is_ok() => process::exit(1),
                // It crashes three times, since a kill at the same moment hides a crash.
                "segfaults"
                    if count == 2
                        && (0..3).any(|n| fs::create_dir(dir.join(format!("crash-{n}"))).is_ok()) =>
                {
                    segfault();
                }
                "keeps-locks" if value.is_some() && !self.has_restarted => hold_lock(dir, key, count)?,
                "keeps-locks" if value.is_some() && is_locked(dir, key) => {
                    http::write_reply(stream.get_mut(), &(507, "the key is locked".to_owned()))?;
                    continue;
                }
                // Only once, since each error would slow down the final reads.
                "not-json" if value.is_none() && count > 2 && fs::create_dir(dir.join("garbled")).is_ok() => {
                    http::write_reply(stream.get_mut(), &(200, "<html>".to_owned()))?;
                    continue;
                }
                // These requests come after the baseline. Clients retry reads, so only writes show the error.
                "cut-short" if (220..280).contains(&count) => {
                    return stream.get_mut().write_all(b"HTTP/1.0 200 OK\r\n\r\n{\"val");
                }
                _ => {}
            }
            let mut reply = match (self.intercept(key, value.is_some(), count), self.primary) {
                (Some((status, body)), _) => (status, body.to_owned()),
                (None, None) => self.execute(key, value),
                (None, Some(primary)) if matches!(self.behaviour, "no-timeout" | "no-reconnect") => self
                    .shared
                    .lock()
                    .unwrap()
                    .forward_carelessly(primary, &path, self.behaviour == "no-timeout"),
                (None, Some(primary)) => self.relay(upstream.forward(primary, &path), key, value),
            };
            if self.behaviour == "error-in-200" && value.is_some() && count % 4 == 3 {
                reply = (200, r#"{"error":"timeout"}"#.to_owned());
            }
            http::write_reply(stream.get_mut(), &reply)?;
        }
    }

    /// The reply to a request that this node does not execute. `count` is the number of earlier requests.
    fn intercept(&self, key: &str, is_write: bool, count: usize) -> Option<(u16, &'static str)> {
        let age = self.started.elapsed().as_millis();
        Some(match (self.behaviour, is_write) {
            // Custom faults and `leave` create this file.
            _ if Path::new(self.name).with_extension("drained").exists() => (503, "drained"),
            ("unauthorized", _) => (401, "no token"),
            ("rate-limit", _) => (429, "too many requests"),
            // The first check passes, so the node gets ready.
            ("unhealthy", _) if key == "health" && self.health_checks.fetch_add(1, Ordering::Relaxed) > 0 => {
                (500, "the worker has died")
            }
            ("overloaded", _) if count.is_multiple_of(2) => (503, "overloaded"),
            ("404-at-start", _) if age < 700 => (404, "no routes yet"),
            ("recovers-in-2s", _) if age < 2000 => (503, "recovering"),
            ("recovers-in-7s", _) if age < 7000 => (503, "recovering"),
            ("unavailable", _) => (503, "try another node"),
            ("read-only", true) => (507, "read only"),
            // The outage begins after the baseline, which is not measured.
            ("write-outage", true) if (count > 115 || self.has_restarted) && self.is_in_outage() => {
                (507, "compacting")
            }
            // Otherwise new writes could replace all lost values before a client reads one.
            ("in-memory" | "no-fsync", true) if self.has_restarted && count < 15 => (507, "warming up"),
            ("garbage", false) if count > 150 => (200, r#"{"value":"@@garbage"}"#),
            _ => return None,
        })
    }

    /// Whether the first call at the primary was less than 4 s ago, regardless of restarts and clock faults.
    fn is_in_outage(&self) -> bool {
        let now = Duration::try_from(clock_gettime(ClockId::Monotonic)).unwrap().as_millis();
        let mut log = self.log.lock().unwrap();
        if log.get("outage-end").is_none() {
            log.put("outage-end", &(now + 4000).to_string());
        }
        self.primary.is_none() && now < log.get("outage-end").unwrap().parse().unwrap()
    }

    /// Handles the reply of the primary at a follower. With `stale-reads`, its copy is never updated.
    fn relay(&self, reply: Reply, key: &str, value: Option<&str>) -> Reply {
        match (reply.0, value) {
            (200, Some(value)) if self.behaviour != "stale-reads" => self.log.lock().unwrap().put(key, value),
            (503 | 504, None) if self.behaviour == "stale-reads" => return self.execute(key, None),
            _ => {}
        }
        reply
    }

    fn execute(&self, key: &str, value: Option<&str>) -> Reply {
        let mut log = self.log.lock().unwrap();
        let Some(value) = value else {
            let value =
                log.get(key).unwrap_or(if self.behaviour == "zero-for-missing" { "0" } else { "null" });
            return (
                200,
                match self.behaviour {
                    "first-read-is-empty" if !HAS_READ.swap(true, Ordering::Relaxed) => {
                        r#"{"value":""}"#.to_owned()
                    }
                    "plain-text" => value.to_owned(),
                    "cuts-values" => format!("{value:.100}"),
                    _ => format!(r#"{{"value":{value}}}"#),
                },
            );
        };
        log.put(key, value);
        (200, r#"{"done":true}"#.to_owned())
    }
}
