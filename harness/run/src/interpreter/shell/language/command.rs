//! Parses the lines of a shell.

use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Fault, FaultKind, NodeId, Point, closest_name, unknown};
use rashomon_plan::{Plan, registry};

use super::{Language, faults};

/// Maximum number of repetitions of a request.
const MAX_TIMES: u32 = 10_000;
const MAX_SLEEP: Duration = Duration::from_hours(24);

/// The commands of every shell, with their usage and summary.
pub(super) const COMMANDS: [(&str, &str, &str); 10] = [
    ("status", "status", "shows the nodes with their roles and states, and the active faults"),
    ("messages", "messages [KIND] [NODE]", "shows the messages since the last `messages`"),
    ("heal", "heal [NUMBER]", "heals all faults, or the one with this number"),
    ("sleep", "sleep TIME", "does nothing for a time, such as 500ms"),
    ("repeat", "repeat N REQUEST", "sends a request N times"),
    ("client", "client N", "goes on as another client, which has its own session"),
    ("wait", "wait", "waits for the requests in the background"),
    ("request", "request REQUEST", "sends a request that has the name of a command"),
    ("help", "help [NAME]", "shows this list, or explains a request or a fault"),
    ("quit", "quit", "heals, checks the history and writes the report; also Ctrl-D"),
];

#[derive(Debug)]
pub(crate) enum Command {
    Nothing,
    Request(Request),
    Fault(Fault, Option<Point>),
    Heal(Option<u32>),
    Status,
    /// The kinds and nodes to show; all if there are none.
    Messages(Vec<String>),
    Sleep(Duration),
    /// The thread of the next requests.
    Client(usize),
    Wait,
    Help(Option<String>),
    Quit,
}

/// A request, and how to send it. Its arguments are parsed for each attempt, which may need new numbers.
#[derive(Debug)]
pub(crate) struct Request {
    /// The index of the request's syntax in `Language::requests`.
    syntax: usize,
    arguments: Vec<String>,
    pub(crate) destination: Option<Destination>,
    pub(crate) times: u32,
    /// The request is repeated until its result contains this text.
    pub(crate) until: Option<String>,
    pub(crate) is_background: bool,
}

/// The node that a request goes to first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Destination {
    Node(NodeId),
    Leader,
    Follower,
    /// A node that the last fault hit.
    Target,
}

impl Destination {
    pub(super) const NAMED: [(&str, Destination); 3] = [
        ("leader", Destination::Leader),
        ("follower", Destination::Follower),
        ("target", Destination::Target),
    ];

    fn parse(name: &str, plan: &Plan) -> Result<Destination, String> {
        let nodes = plan.node_ids();
        let (first, last) = (nodes[0], nodes[nodes.len() - 1]);
        if let Ok(node) = plan.system.names().parse(name) {
            return rashomon_plan::exists(node, &nodes).map(|()| Destination::Node(node));
        }
        let named =
            Destination::NAMED.iter().find(|(own, _)| *own == name).map(|(_, destination)| *destination);
        let listed: Vec<String> = plan.system.names().iter().map(|(_, name)| format!("@{name}")).collect();
        let all = if listed.is_empty() { format!("@{first} to @{last}") } else { listed.join(", ") };
        named.ok_or_else(|| format!("`@{name}` is not {all}, @leader, @follower or @target"))
    }
}

impl Language {
    /// Parses a line. `#` begins a comment, and quotes make one word of several.
    pub(crate) fn parse(&self, line: &str, plan: &Plan) -> Result<Command, String> {
        let words = shlex::split(line).ok_or("a quote is not closed")?;
        let words: Vec<&str> = words.iter().map(String::as_str).collect();
        let number = |word: &str, most: usize| {
            let number = word.parse().ok().filter(|number| (1..=most).contains(number));
            number.ok_or_else(|| format!("`{word}` is not a number from 1 to {most}"))
        };
        Ok(match words[..] {
            [] => Command::Nothing,
            ["status"] => Command::Status,
            ["heal"] => Command::Heal(None),
            ["wait"] => Command::Wait,
            ["help" | "?"] => Command::Help(None),
            ["help", name] => Command::Help(Some(name.to_owned())),
            ["quit" | "exit"] => Command::Quit,
            [name, ..] if self.requests.iter().any(|syntax| syntax.name == name) => {
                self.request(&words, 1, plan)?
            }
            ["messages", ..] => Command::Messages(words[1..].iter().map(ToString::to_string).collect()),
            ["request", _, ..] => self.request(&words[1..], 1, plan)?,
            ["repeat", times, _, ..] => {
                self.request(&words[2..], number(times, MAX_TIMES as usize)? as u32, plan)?
            }
            ["heal", fault] => {
                Command::Heal(Some(fault.parse().map_err(|_| "`status` shows the number of each fault")?))
            }
            ["client", client] => Command::Client(number(client, plan.concurrency)? - 1),
            ["sleep", time] => {
                let time = humantime::parse_duration(time).ok().filter(|time| *time <= MAX_SLEEP);
                Command::Sleep(time.ok_or("a time has a unit, as in 500ms or 2s, and is at most a day")?)
            }
            [name, ..] if let Some((_, usage, _)) = COMMANDS.iter().find(|(own, ..)| *own == name) => {
                return Err(format!("usage: {usage}"));
            }
            // Also parse faults that are not possible here, so that validation can explain why.
            [name, ..] => match self.fault(name).or(name.parse().ok()) {
                Some(kind) => faults::parse(kind, &words[1..], plan)
                    .map(|(fault, point)| Command::Fault(fault, point))?,
                None => return Err(self.unknown(name, plan)),
            },
        })
    }

    pub(super) fn fault(&self, name: &str) -> Option<FaultKind> {
        self.faults.iter().copied().find(|kind| kind.name() == name)
    }

    /// The words that a line can begin with.
    pub(crate) fn commands(&self) -> Vec<String> {
        let requests = self.requests.iter().map(|syntax| syntax.name.as_str());
        let all =
            requests.chain(self.faults.iter().map(FaultKind::name)).chain(COMMANDS.map(|(name, ..)| name));
        all.map(str::to_owned).collect()
    }

    pub(super) fn unknown(&self, name: &str, plan: &Plan) -> String {
        let has_it = |own: &&String| registry::workload(own).is_some_and(|info| info.ops.contains(&name));
        if let Some(other) = plan.system.workloads.iter().find(has_it) {
            return format!(
                "`{name}` needs a shell with `--workload {other}`; `help` lists the requests of this one"
            );
        }
        match closest_name(name, self.commands().iter().map(String::as_str)) {
            Some(closest) => format!("unknown command `{name}`; did you mean `{closest}`?"),
            None => format!("unknown command `{name}`; `help` lists them"),
        }
    }

    fn request(&self, words: &[&str], times: u32, plan: &Plan) -> Result<Command, String> {
        let names = || self.requests.iter().map(|syntax| syntax.name.as_str());
        let syntax =
            names().position(|name| name == words[0]).ok_or_else(|| unknown("request", words[0], names()))?;
        let (is_background, words) =
            words[1..].strip_suffix(&["&"]).map_or((false, &words[1..]), |rest| (true, rest));
        let (words, until) = match words.iter().position(|word| *word == "until") {
            Some(position) => (&words[..position], Some(words[position + 1..].join(" "))),
            None => (words, None),
        };
        if until.as_ref().is_some_and(|text| text.is_empty() || is_background || times > 1) {
            return Err("`until` needs a text, and cannot be combined with `&` or `repeat`".to_owned());
        }
        let (destinations, arguments): (Vec<&str>, Vec<&str>) =
            words.iter().partition(|word| word.starts_with('@'));
        let destination = match destinations[..] {
            [] => None,
            [name] => Some(Destination::parse(&name[1..], plan)?),
            _ => return Err("a request goes to one node".to_owned()),
        };
        let arguments = arguments.into_iter().map(str::to_owned).collect();
        Ok(Command::Request(Request { syntax, arguments, destination, times, until, is_background }))
    }

    /// Builds the operation for one attempt of a request. If `is_sent` is false, this only validates, and
    /// uses up no unique number.
    pub(crate) fn invocation(&mut self, request: &Request, is_sent: bool) -> Result<Invocation, String> {
        let syntax = &self.requests[request.syntax];
        let mut copy = self.used.clone();
        let parsed = syntax.parse(&request.arguments, if is_sent { &mut self.used } else { &mut copy });
        parsed.map_err(|reason| format!("{reason}; usage: {}", syntax.usage()))
    }
}
