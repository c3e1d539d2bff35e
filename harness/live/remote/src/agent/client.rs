//! The harness's connection to an agent.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel, sync_channel};
use std::thread::Builder;
use std::time::Duration;

use rashomon_process::subprocess::Subprocess;
use rashomon_sandbox::command::{Task, TaskProcess};

use super::protocol::{LEASE, Order, Reply, VERSION};

/// How long an agent may take to answer.
const TIMEOUT: Duration = Duration::from_secs(40);
/// Maximum number of bytes that are read from an agent.
const MAX_OUTPUT: u64 = 16 << 20;

/// A running agent. Dropping it closes the connection, which ends the agent's faults.
#[derive(Debug)]
pub struct Agent {
    process: TaskProcess,
    lines: Sender<String>,
    replies: Receiver<Reply>,
}

impl Agent {
    /// Starts an agent. `task` runs our executable at the node.
    pub fn connect(mut task: Task) -> Result<Agent, String> {
        let arguments = Subprocess::Agent.arguments();
        task.line.words.extend(arguments.iter().map(|word| word.to_string_lossy().into_owned()));
        let agent = Agent::spawn(&task).map_err(|error| format!("{}: {error}", task.place))?;
        match agent.ask(&Order::Version) {
            Ok(VERSION) => Ok(agent),
            Ok(_) => Err(format!("{} runs another version of Rashomon", task.place)),
            Err(reason) => Err(format!("{}: {reason}", task.place)),
        }
    }

    fn spawn(task: &Task) -> io::Result<Agent> {
        let mut process = task.spawn(Stdio::piped(), Stdio::piped())?;
        let pipes = process.child.stdin.take().zip(process.child.stdout.take());
        let (mut input, output) = pipes.expect("the command has two pipes");
        let (lines, queued) = channel::<String>();
        Builder::new().name("lease".to_owned()).spawn(move || {
            loop {
                let line = queued.recv_timeout(LEASE / 8);
                if line == Err(RecvTimeoutError::Disconnected)
                    || input.write_all((line.unwrap_or_default() + "\n").as_bytes()).is_err()
                {
                    return;
                }
            }
        })?;
        let (sender, replies) = sync_channel(1);
        Builder::new().name("agent".to_owned()).spawn(move || {
            // The login shell of a host may print lines of its own.
            let lines = BufReader::new(output.take(MAX_OUTPUT)).split(b'\n').map_while(Result::ok);
            lines
                .filter_map(|line| serde_json::from_slice(&line).ok())
                .try_for_each(|reply| sender.send(reply))
        })?;
        Ok(Agent { process, lines, replies })
    }

    /// Sends an order, and waits for its result. After an error, the agent must not be used again.
    pub fn ask(&self, order: &Order) -> Reply {
        self.send(order);
        self.replies.recv_timeout(TIMEOUT).map_err(|error| {
            let end = if error == RecvTimeoutError::Timeout { "does not answer" } else { "has ended" };
            format!("the agent {end}{}", self.process.stderr.excerpt("its standard error"))
        })?
    }

    /// Sends a last order, which the agent may not survive.
    pub fn send(&self, order: &Order) {
        // An agent that has ended has released everything.
        let _ = self.lines.send(serde_json::json!(order).to_string());
    }

    /// Whether the connection has ended.
    pub fn has_ended(&mut self) -> bool {
        !matches!(self.process.child.try_wait(), Ok(None))
    }
}
