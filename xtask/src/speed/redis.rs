//! A Redis that stores nothing on disk: as a system under test, and under its own benchmark.

use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::process::{Child, Command, Stdio};
use std::time::Instant;

use anyhow::{Context, Result, ensure};

use super::feature::Step;

const HOST: &str = "127.0.0.1";

/// Writes `redis.toml`.
pub(super) fn system_file() -> Step {
    Step::File { name: "redis.toml", text: include_str!("redis.toml").to_owned() }
}

/// The operations a second of `redis-benchmark` with 32 clients. Half of the operations are reads.
pub(super) fn benchmark(operations: u64) -> Result<f64> {
    let folder = tempfile::tempdir()?;
    let port = TcpListener::bind((HOST, 0))?.local_addr()?.port().to_string();
    let mut server = Command::new("redis-server")
        .args(["--bind", HOST, "--port", &port, "--appendonly", "no", "--save", ""])
        .current_dir(&folder)
        .stdout(Stdio::piped())
        .spawn()
        .context("starting redis-server")?;
    let rate = wait_until_ready(&mut server).and_then(|()| load(&port, operations / 2));
    server.kill()?;
    server.wait()?;
    rate
}

/// Waits for the line in the server's log. An open port could also belong to another program.
fn wait_until_ready(server: &mut Child) -> Result<()> {
    let mut log = BufReader::new(server.stdout.as_mut().context("the log is a pipe")?);
    let mut text = String::new();
    while !text.contains("Ready to accept connections") {
        ensure!(log.read_line(&mut text)? > 0, "redis-server has ended:\n{text}");
    }
    Ok(())
}

fn load(port: &str, of_each_kind: u64) -> Result<f64> {
    let begun = Instant::now();
    let output = Command::new("redis-benchmark")
        .args(["-h", HOST, "-p", port, "-c", "32", "-t", "set,get", "-q", "-n", &of_each_kind.to_string()])
        .output()
        .context("starting redis-benchmark")?;
    ensure!(output.status.success(), "redis-benchmark failed: {}", String::from_utf8_lossy(&output.stderr));
    Ok(2.0 * of_each_kind as f64 / begun.elapsed().as_secs_f64())
}
