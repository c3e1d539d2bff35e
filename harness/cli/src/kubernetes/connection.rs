//! One `kubectl exec` to a pod: receives its results, and renews its lease.

use std::io::{self, BufReader, Read, Write};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};

use super::protocol::{MAX_BLOCK, Message, RENEW};

const RENEWAL: Duration = Duration::from_secs(2);
/// A pod sends several messages in each second, so a connection that is silent for this long hangs.
const MAX_SILENCE: Duration = Duration::from_secs(30);

pub(super) struct Connection {
    kubectl: Child,
    orders: Sender<&'static str>,
    messages: Receiver<Message>,
    reader: JoinHandle<io::Error>,
    last_message: Instant,
}

impl Connection {
    /// Starts the command, and stores the results that it sends in `folder`.
    pub(super) fn open(mut command: Command, folder: PathBuf) -> io::Result<Connection> {
        std::fs::create_dir_all(&folder)?;
        // Ctrl-C must not reach kubectl, since the last results come after it.
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).process_group(0);
        let mut kubectl = command.spawn()?;
        let mut stdin = kubectl.stdin.take().expect("it is a pipe");
        let mut stdout = BufReader::new(kubectl.stdout.take().expect("it is a pipe"));
        let (orders, pending) = mpsc::channel();
        thread::spawn(move || -> io::Result<()> {
            loop {
                match pending.recv_timeout(RENEWAL) {
                    Err(RecvTimeoutError::Disconnected) => return Ok(()),
                    order => writeln!(stdin, "{}", order.unwrap_or(RENEW))?,
                }
            }
        });
        let (received, messages) = mpsc::channel();
        let reader = thread::spawn(move || {
            loop {
                match Message::receive(&mut stdout, &folder) {
                    Ok(message) => drop(received.send(message)),
                    Err(error) => return error,
                }
            }
        });
        Ok(Connection { kubectl, orders, messages, reader, last_message: Instant::now() })
    }

    pub(super) fn order(&self, order: &'static str) {
        let _ = self.orders.send(order);
    }

    /// The new messages, and whether more can follow.
    pub(super) fn receive(&mut self) -> (Vec<Message>, bool) {
        let is_open = !self.reader.is_finished();
        let messages: Vec<Message> = self.messages.try_iter().collect();
        if !messages.is_empty() {
            self.last_message = Instant::now();
        }
        (messages, is_open && self.last_message.elapsed() < MAX_SILENCE)
    }

    /// Ends the connection, and says what was wrong with it.
    pub(super) fn close(mut self) -> String {
        let _ = kill_process_group(Pid::from_child(&self.kubectl), Signal::KILL);
        let _ = self.kubectl.wait();
        let mut stderr = String::new();
        let _ = self.kubectl.stderr.take().map(|pipe| pipe.take(MAX_BLOCK).read_to_string(&mut stderr));
        match self.reader.join() {
            Ok(error) if error.kind() != io::ErrorKind::UnexpectedEof => error.to_string(),
            _ => stderr.lines().last().unwrap_or("no answer").to_owned(),
        }
    }
}
