//! A program for Maelstrom as the nodes of a simulated world.
//!
//! Each node has the same command and the same pipes as in real time. A [`Scheduler`] decides when its
//! threads run.

use std::collections::BTreeMap;
use std::io::{self, PipeReader, Read};
use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::client::Attempt;
use rashomon_core::erased::AnyValue;
use rashomon_core::rpc::Body;
use rashomon_core::{Link, NodeId, Seed, SmallMap, Time, excerpt};
use rashomon_net::pipes::{self, PendingReply, Received, Router, Settings};
use rashomon_process::control::MAX_LINE;
use rashomon_process::notice::{Notice, OutputLine};
use rashomon_process::output::{LastLines, LineSplitter};
use rashomon_sandbox::context::NodeCommands;
use rashomon_sandbox::log_watch::{LogFindings, LogWatch};
use rashomon_sim::{NodeClocks, ProgramEffect};
use rashomon_system_file::{NodeAddresses, NodeContext, PlainPaths, Program, describe};
use rashomon_user_text::secrets;
use rashomon_virtual_time::{Clocks, FOLDER, Host, Obstacle, Progress, Scheduler, Streams};

use super::calendar::{self, UPTIME, YEAR};

/// How many bytes may pass through the pipes of a node while no virtual time passes.
const MAX_BURST: u64 = 256 << 20;
/// The same for the number of messages and lines.
const MAX_EFFECTS: usize = 1_000_000;

/// A message, as a line of JSON.
type Line = Arc<[u8]>;

/// The processes of all nodes of one run.
#[derive(Debug)]
pub struct SimulatedProgram {
    program: Arc<Program>,
    settings: Settings,
    addresses: NodeAddresses,
    /// The time of day at the reading 0 of a wall clock.
    date: Duration,
    nodes: SmallMap<NodeId, Node>,
    network: Network,
    /// It comes last, since it waits for the end of all processes when it is dropped.
    host: Host,
}

#[derive(Debug, Default)]
struct Node {
    process: Option<Process>,
    watch: LogWatch,
    last_lines: LastLines,
}

#[derive(Debug)]
struct Process {
    scheduler: Scheduler,
    log: PipeReader,
    splitter: LineSplitter,
    /// A feature that the process was refused, if it has sent no message since then.
    refused: Option<&'static str>,
}

#[derive(Debug)]
struct Network {
    router: Router,
    /// The open attempt of each client process, with its number.
    attempts: BTreeMap<u64, (u64, PendingReply)>,
    replies_of_services: u64,
}

impl SimulatedProgram {
    /// Prepares the folders of these nodes.
    pub fn new(program: Arc<Program>, settings: Settings, nodes: &[NodeId], seed: Seed) -> io::Result<Self> {
        if let Some(reason) = program.simulation_obstacle() {
            return Err(io::Error::other(reason));
        }
        let host = Host::start()?;
        program.unpack(&host.reach(FOLDER.as_ref()))?;
        std::fs::create_dir_all(host.reach(&Program::shared_folder(FOLDER.as_ref())))?;
        let router = Router::new(settings, nodes, seed.split("pipes"));
        Ok(SimulatedProgram {
            program,
            settings,
            addresses: nodes.iter().map(|node| (*node, Ipv4Addr::LOCALHOST)).collect(),
            date: calendar::date(seed),
            nodes: nodes.iter().map(|node| (*node, Node::default())).collect(),
            network: Network { router, attempts: BTreeMap::new(), replies_of_services: 0 },
            host,
        })
    }

    /// What the log of each node has shown.
    pub fn logs(&self) -> SmallMap<NodeId, LogFindings> {
        self.nodes.iter().map(|(id, node)| (*id, node.watch.findings())).collect()
    }

    /// How many messages went to Maelstrom's services and back.
    pub fn service_messages(&self) -> u64 {
        2 * self.network.replies_of_services
    }

    fn spawn(&mut self, id: NodeId, incarnation: u32, seed: Seed) -> io::Result<()> {
        let (program, plain) = (&self.program, &PlainPaths::default());
        let context =
            NodeContext { program, addresses: &self.addresses, run: Path::new(FOLDER), plain, node: id };
        let process = context.process().expect("the harness starts each node of a simulated program");
        std::fs::create_dir_all(self.host.reach(&context.disk()))?;
        let command = context.start_command(process.command_of_start(incarnation == 1, context.position().1));
        let [input, output] = self.network.router.connect(id, incarnation)?;
        let (log, errors) = io::pipe()?;
        rustix::io::ioctl_fionbio(&log, true)?;
        let scheduler = self.host.spawn(&command.command(), &[input, output, errors.into()], seed)?;
        let node = self.nodes.get_mut(&id).expect("the node exists");
        node.watch.follow(context);
        node.last_lines = LastLines::default();
        node.process = Some(Process { scheduler, log, splitter: LineSplitter::new(MAX_LINE), refused: None });
        Ok(())
    }

    /// What follows from the end of the first process of a node.
    fn exit(&mut self, id: NodeId) -> Result<ProgramEffect, Obstacle> {
        let process = self.nodes.get_mut(&id).and_then(|node| node.process.take());
        let Process { scheduler, refused, .. } = process.expect("the node has just run");
        let report = describe(self.host.end(scheduler)?) + &rashomon_sim::Program::last_output(self, id);
        let report = self.program.with_cause(&report);
        Ok(match refused {
            Some(feature) => ProgramEffect::BeyondLimit(format!(
                "cannot be simulated, if it needs {feature}: it asked for that in vain, and then {report}"
            )),
            None => ProgramEffect::Exit(report),
        })
    }
}

impl rashomon_sim::Program for SimulatedProgram {
    fn start(&mut self, node: NodeId, incarnation: u32, seed: Seed) -> Result<(), String> {
        self.spawn(node, incarnation, seed).map_err(|error| format!("cannot be simulated: {error}"))
    }

    fn kill(&mut self, node: NodeId) {
        if let Some(process) = self.nodes.get_mut(&node).and_then(|node| node.process.take()) {
            // If the host has ended, the next start of a node says so.
            let _ = self.host.end(process.scheduler);
        }
        self.network.router.disconnect(node);
    }

    fn run(&mut self, id: NodeId, clocks: NodeClocks, effects: &mut Vec<ProgramEffect>) {
        let Some(Node { process: Some(process), watch, last_lines }) = self.nodes.get_mut(&id) else {
            return;
        };
        let Process { scheduler, log, splitter, refused } = process;
        self.network.router.flush(id);
        let mut transfer = Transfer {
            node: id,
            now: clocks.now,
            moved_before: self.network.router.bytes_moved(id),
            network: &mut self.network,
            log,
            splitter,
            watch,
            last_lines,
            effects,
            logged: 0,
        };
        let monotonic = UPTIME + clocks.monotonic.since(Time::ZERO);
        let progress = scheduler
            .run(Clocks { monotonic, wall: self.date + clocks.wall.since(Time::ZERO) }, &mut transfer);
        if matches!(progress, Ok(Progress::Ended)) {
            transfer.end_log();
        }
        self.network.take_notices(id, effects);
        if effects.iter().any(|effect| matches!(effect, ProgramEffect::Ready)) {
            scheduler.end_start();
        }
        effects.extend((0..scheduler.take_syncs()).map(|_| ProgramEffect::Sync));
        let is_message = |effect: &ProgramEffect| {
            matches!(effect, ProgramEffect::Ready | ProgramEffect::Send(..) | ProgramEffect::Reply(..))
        };
        let has_sent = effects.iter().any(is_message);
        *refused = scheduler.take_refused().or(refused.filter(|_| !has_sent));
        let last = progress.and_then(|progress| match progress {
            // No run lasts so long.
            Progress::WaitsUntil(time) if time > monotonic + YEAR => Ok(None),
            Progress::WaitsUntil(time) => {
                Ok(Some(ProgramEffect::WakeUp(Time::ZERO + time.saturating_sub(UPTIME))))
            }
            Progress::WaitsForInput => Ok(None),
            Progress::Ended => self.exit(id).map(Some),
        });
        effects.extend(last.unwrap_or_else(|obstacle| {
            Some(ProgramEffect::BeyondLimit(format!("cannot be simulated: {obstacle}")))
        }));
    }

    fn request(&mut self, process: u64, attempt: u64, node: NodeId, body: &Body) -> AnyValue {
        let mut body = body.clone();
        body.insert("msg_id".to_owned(), attempt.into());
        let (line, reply) = self.network.router.call(process, node, body);
        self.network.attempts.insert(process, (attempt, reply));
        // A node that has closed its output gets no more input.
        AnyValue::new(Line::from(line.unwrap_or_default()))
    }

    fn give_up(&mut self, process: u64) -> Attempt {
        match self.network.attempts.remove(&process) {
            Some((_, reply)) => reply.give_up(),
            None => Attempt::Indeterminate("timed out".to_owned()).timed_out(),
        }
    }

    fn deliver(&mut self, link: Link, message: &AnyValue) {
        self.network.router.send(link, message.get::<Line>());
    }

    fn latency(&self, link: Link, sequence: u64) -> Duration {
        self.network.router.latency(link, sequence)
    }

    fn kind(&self, message: &AnyValue) -> String {
        pipes::kind(message.get::<Line>())
    }

    fn describe(&self, message: &AnyValue) -> (String, bool) {
        let label = pipes::label(message.get::<Line>());
        (label.text, label.reply)
    }

    fn last_output(&self, node: NodeId) -> String {
        excerpt("the end of its log", &self.nodes[&node].last_lines.to_vec())
    }

    fn why_not_ready(&self) -> &'static str {
        self.settings.why_not_ready()
    }
}

impl Network {
    /// Handles the next line of a node's output. Returns false if there is none.
    fn receive(&mut self, node: NodeId, effects: &mut Vec<ProgramEffect>) -> bool {
        let mut text = Vec::new();
        match self.router.receive(node, &mut text) {
            Received::Message(link, _) if link.to == NodeId::CLIENTS => {
                self.router.send(link, &text);
                self.attempts.retain(|_, (number, reply)| {
                    let Some(end) = reply.answer() else { return true };
                    effects.push(ProgramEffect::Reply(*number, end));
                    false
                });
            }
            Received::Message(link, _) => {
                effects.push(ProgramEffect::Send(link.to, AnyValue::new(Line::from(text))));
            }
            Received::OfService(..) => {
                let (link, sequence) = (Link { from: node, to: node }, 2 * self.replies_of_services);
                self.replies_of_services += 1;
                let delay = self.router.latency(link, sequence) + self.router.latency(link, sequence + 1);
                effects.push(ProgramEffect::ServiceReply(delay, AnyValue::new(Line::from(text))));
            }
            Received::Handled | Received::Stray => {}
            Received::Nothing => return false,
        }
        true
    }

    /// Adds what the router has found while a node ran.
    fn take_notices(&mut self, node: NodeId, effects: &mut Vec<ProgramEffect>) {
        effects.extend(self.router.take_notices().into_iter().map(|notice| match notice {
            Notice::Output { line: OutputLine::Invalid(line), .. } => ProgramEffect::InvalidOutput(line),
            Notice::Output { .. } => ProgramEffect::Ready,
            Notice::BeyondLimit(other, reason) if other != node => {
                ProgramEffect::BeyondLimit(format!("{other}: {reason}"))
            }
            Notice::BeyondLimit(_, reason) => ProgramEffect::BeyondLimit(reason),
            _ => unreachable!("the router has no other notices"),
        }));
        effects.extend(self.router.take_prompted().into_iter().map(ProgramEffect::Prompt));
    }
}

/// Turns the output of a node into effects, while the node runs once.
struct Transfer<'a> {
    node: NodeId,
    now: Time,
    network: &'a mut Network,
    log: &'a mut PipeReader,
    splitter: &'a mut LineSplitter,
    watch: &'a LogWatch,
    last_lines: &'a mut LastLines,
    effects: &'a mut Vec<ProgramEffect>,
    /// How many bytes had passed through the router before, and how many were logged since.
    moved_before: u64,
    logged: u64,
}

impl Transfer<'_> {
    fn bytes_moved(&self) -> u64 {
        self.network.router.bytes_moved(self.node).saturating_sub(self.moved_before) + self.logged
    }

    fn check_limits(&self) -> Result<(), Obstacle> {
        if self.bytes_moved() <= MAX_BURST && self.effects.len() <= MAX_EFFECTS {
            return Ok(());
        }
        let megabytes = MAX_BURST >> 20;
        Err(Obstacle::Limit(format!(
            "it writes more than {megabytes} MiB or {MAX_EFFECTS} lines without a pause"
        )))
    }

    fn add_to_log(&mut self, bytes: &[u8]) {
        self.splitter.feed(bytes, |lines| {
            for line in lines {
                let text = secrets::redact(&String::from_utf8_lossy(line));
                self.watch.observe(self.now, &text);
                self.last_lines.push(&text);
                self.effects.push(ProgramEffect::Log(text));
            }
        });
    }

    /// Completes the last line of a process that has ended.
    fn end_log(&mut self) {
        self.add_to_log(b"\n");
    }
}

impl Streams for Transfer<'_> {
    fn transfer(&mut self) -> Result<bool, Obstacle> {
        let before = self.bytes_moved();
        // The log comes first, since a line usually explains the message that follows it.
        let mut chunk = [0; 4096];
        while let Ok(count @ 1..) = self.log.read(&mut chunk) {
            self.logged += count as u64;
            self.add_to_log(&chunk[..count]);
            self.check_limits()?;
        }
        while self.network.receive(self.node, self.effects) {
            self.check_limits()?;
        }
        self.network.router.flush(self.node);
        self.check_limits().map(|()| self.bytes_moved() > before)
    }
}
