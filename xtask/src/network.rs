//! Compares the `tun` network with namespaces that are joined by pairs of virtual Ethernet devices.

use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context, Result, bail};
use clap::Args;
use tempfile::TempDir;

use crate::runs;

const PORT: u16 = 7000;
const SECOND: Duration = Duration::from_secs(1);
const CONNECTIONS: usize = 16;

#[derive(Debug, Args)]
pub(crate) struct Arguments {
    /// How often to measure each network.
    #[arg(long, default_value_t = 3)]
    times: u32,
}

/// One of the two programs that exchange messages.
#[derive(Debug, Args)]
pub(crate) struct PeerArguments {
    /// The role: peer 1 answers, and peer 2 measures.
    index: u32,
    /// The address of the other peer.
    other: String,
    /// Keep running after the measurement, as a node of a test must.
    #[arg(long)]
    stay: bool,
}

/// What one measurement found.
#[derive(Clone, Copy, Debug)]
struct Measurements {
    round_trip: Duration,
    /// Round trips a second over several connections.
    rate: f64,
    megabytes: f64,
}

pub(crate) fn run(arguments: &Arguments) -> Result<()> {
    println!(
        "| network | round trip of 64 bytes, median | round trips/s, {CONNECTIONS} connections | bulk | five nodes up |"
    );
    println!("|---|---|---|---|---|");
    for _ in 0..arguments.times {
        let (tun, tracked, veth) = (on_tun("none")?, on_tun("reset")?, on_veth()?);
        let (tun_up, veth_up) = (five_on_tun()?, five_on_veth()?);
        for (name, Measurements { round_trip, rate, megabytes }, up) in
            [("`tun` network", tun, tun_up), ("veth pairs", veth, veth_up)]
        {
            let (trip, up) = (round_trip.as_micros(), up.as_millis());
            println!("| {name} | {trip} us | {rate:.0} | {megabytes:.0} MB/s | {up} ms |");
        }
        println!(
            "| ratio | {:.1} | {:.2} | {:.2} | {:.1} |",
            tun.round_trip.as_secs_f64() / veth.round_trip.as_secs_f64(),
            tun.rate / veth.rate,
            tun.megabytes / veth.megabytes,
            tun_up.as_secs_f64() / veth_up.as_secs_f64()
        );
        println!(
            "| `tun` that tracks connections, against `tun` | {:.2} | {:.2} | {:.2} | |",
            tracked.round_trip.as_secs_f64() / tun.round_trip.as_secs_f64(),
            tracked.rate / tun.rate,
            tracked.megabytes / tun.megabytes,
        );
    }
    Ok(())
}

/// Runs this command on each node of the `tun` network. Returns the folder with the run.
fn nodes_on_tun(nodes: u32, command: &str, ready: &str, nemesis: &str) -> Result<TempDir> {
    let folder = tempfile::tempdir()?;
    let system = folder.path().join("peers.toml");
    let text = format!(
        "name = \"peers\"\nnodes = {nodes}\nrecovery-timeout = \"1s\"\nworkloads = [\"read-write\"]\n\n[node]\ncommand = '{command}'\npeer = \"{{ip}}\"\n\
         ready = {{ log = \"{ready}\" }}\n\n[client.http]\nbase = \"http://{{ip}}:1\"\n\
         read = {{ get = \"/{{key}}\", value = \"/value\" }}\nwrite = {{ put = \"/{{key}}\", json = {{ value = \"{{value}}\" }} }}\n",
    );
    std::fs::write(&system, text)?;
    let output = Command::new(runs::binary()?)
        .arg("test")
        .arg(&system)
        .args(["--fabric", "tun", "--nemesis", nemesis, "--time-limit", "100ms", "--out"])
        .arg(folder.path())
        .output()?;
    if !folder.path().join("latest/nodes").exists() {
        bail!("the nodes did not start: {}", String::from_utf8_lossy(&output.stderr));
    }
    Ok(folder)
}

/// Measures TCP between two nodes on the `tun` network. They measure before they report that they are ready,
/// and so before any fault.
fn on_tun(nemesis: &str) -> Result<Measurements> {
    let command = format!("\"{}\" peer {{index}} {{peers}} --stay", std::env::current_exe()?.display());
    let folder = nodes_on_tun(2, &command, "serving|round trip", nemesis)?;
    parse(&std::fs::read_to_string(folder.path().join("latest/nodes/n2/stderr.log"))?)
}

/// The time from the start of the harness until programs run on five connected nodes.
fn five_on_tun() -> Result<Duration> {
    let begun = SystemTime::now();
    let folder = nodes_on_tun(5, "sh -c \"date +%s%N; exec sleep 100\"", "[0-9]+", "none")?;
    let logs = (1..=5).map(|node| folder.path().join(format!("latest/nodes/n{node}/stderr.log")));
    let times = logs.map(|log| since(begun, &std::fs::read_to_string(log)?)).collect::<Result<Vec<_>>>()?;
    Ok(times.into_iter().max().unwrap_or_default())
}

/// The time until programs run in five namespaces, each with a virtual Ethernet device on a bridge.
fn five_on_veth() -> Result<Duration> {
    let script = "ip link add bridge type bridge; ip link set bridge up; own=$(readlink /proc/$$/ns/net)
        for i in 1 2 3 4 5; do
            unshare --net sleep 100 >/dev/null & node=$!; nodes=\"$nodes $node\"
            while [ \"$(readlink /proc/$node/ns/net)\" = \"$own\" ]; do :; done
            ip link add v$i type veth peer name device netns $node; ip link set v$i master bridge up
            nsenter --net=/proc/$node/ns/net sh -ec \"ip addr add 10.77.0.$i/24 dev device; ip link set device up\"
        done
        date +%s%N; kill $nodes";
    let begun = SystemTime::now();
    let Output { status, stdout, stderr } =
        Command::new("unshare").args(["--net", "sh", "-ec", script]).output()?;
    if !status.success() {
        bail!("ip of iproute2 and bridges are needed: {}", String::from_utf8_lossy(&stderr));
    }
    since(begun, &String::from_utf8_lossy(&stdout))
}

/// The time since `begun`, from the last line that `date +%s%N` printed.
fn since(begun: SystemTime, text: &str) -> Result<Duration> {
    let time = text.lines().rev().find_map(|line| line.split_whitespace().last()?.parse().ok());
    let nanos = time.with_context(|| format!("no time is in {text:?}"))?;
    Ok((SystemTime::UNIX_EPOCH + Duration::from_nanos(nanos)).duration_since(begun)?)
}

fn on_veth() -> Result<Measurements> {
    let program = std::env::current_exe()?;
    let mut server = Command::new("unshare")
        .arg("--net")
        .arg(&program)
        .args(["peer", "1", "-"])
        .stdout(Stdio::null())
        .spawn()
        .context("unshare of util-linux is needed")?;
    let space = format!("/proc/{}/ns/net", server.id());
    while std::fs::read_link(&space)? == std::fs::read_link("/proc/self/ns/net")? {
        std::thread::sleep(Duration::from_millis(1));
    }
    let script = format!(
        "set -e; ip link add v2 type veth peer name v1 netns {}; ip addr add 10.77.0.2/24 dev v2; ip link set v2 up\n\
         nsenter --net={space} sh -ec 'ip addr add 10.77.0.1/24 dev v1; ip link set v1 up'\nexec {} peer 2 10.77.0.1",
        server.id(),
        program.display()
    );
    let output = Command::new("unshare").args(["--net", "sh", "-c", &script]).output();
    server.kill()?;
    server.wait()?;
    let Output { status, stdout, stderr } = output?;
    if !status.success() {
        bail!("ip of iproute2 is needed: {}", String::from_utf8_lossy(&stderr));
    }
    parse(&String::from_utf8_lossy(&stdout))
}

fn parse(text: &str) -> Result<Measurements> {
    let line = text.lines().find_map(|line| Some(line.split_once("round trip ")?.1));
    let numbers: Vec<f64> =
        line.unwrap_or_default().split(' ').filter_map(|number| number.parse().ok()).collect();
    let [nanos, rate, megabytes] = numbers[..] else { bail!("nothing was measured: {text}") };
    Ok(Measurements { round_trip: Duration::from_nanos(nanos as u64), rate, megabytes })
}

pub(crate) fn peer(arguments: &PeerArguments) -> Result<()> {
    if arguments.index == 1 {
        return serve();
    }
    let open = || -> Result<TcpStream> {
        let begun = Instant::now();
        loop {
            match TcpStream::connect((arguments.other.as_str(), PORT)) {
                Ok(stream) => {
                    stream.set_nodelay(true)?;
                    return Ok(stream);
                }
                Err(error) if begun.elapsed() > SECOND => return Err(error.into()),
                Err(_) => std::thread::sleep(Duration::from_millis(5)),
            }
        }
    };
    let median = rashomon_core::median(round_trips(&mut open()?)?).context("there was no round trip")?;
    let streams = (0..CONNECTIONS).map(|_| open()).collect::<Result<Vec<_>>>()?;
    let threads: Vec<_> =
        streams.into_iter().map(|mut stream| std::thread::spawn(move || round_trips(&mut stream))).collect();
    let mut count = 0;
    for thread in threads {
        count += thread.join().expect("a measuring thread does not panic")?.len();
    }
    let (mut bulk, block, begun, mut sent) = (open()?, vec![1; 1 << 16], Instant::now(), 0);
    while begun.elapsed() < SECOND {
        bulk.write_all(&block)?;
        sent += block.len();
    }
    println!(
        "round trip {} {count} {}",
        median.as_nanos(),
        sent as f64 / 1e6 / begun.elapsed().as_secs_f64()
    );
    if arguments.stay {
        loop {
            std::thread::park();
        }
    }
    Ok(())
}

/// The times of as many round trips as fit into a second.
fn round_trips(stream: &mut TcpStream) -> Result<Vec<Duration>> {
    let (begun, mut times, mut message) = (Instant::now(), Vec::new(), [b' '; 64]);
    // The harness classifies each message that it forwards. That is slowest for text, so measure with text.
    message[..31].copy_from_slice(b"SELECT total FROM orders WHERE ");
    while begun.elapsed() < SECOND {
        let sent = Instant::now();
        stream.write_all(&message)?;
        stream.read_exact(&mut message)?;
        times.push(sent.elapsed());
    }
    Ok(times)
}

/// Answers each message of 64 bytes that begins with an `S`, and discards everything else.
fn serve() -> Result<()> {
    let listener = TcpListener::bind(("0.0.0.0", PORT))?;
    println!("serving");
    for stream in listener.incoming() {
        let mut stream = stream?;
        stream.set_nodelay(true)?;
        std::thread::spawn(move || {
            let mut buffer = vec![0; 1 << 16];
            while let Ok(count) = stream.read(&mut buffer) {
                if count == 0 || buffer[0] == b'S' && stream.write_all(&buffer[..count]).is_err() {
                    break;
                }
            }
        });
    }
    Ok(())
}
