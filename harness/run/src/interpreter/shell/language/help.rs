//! The help of a shell, made from what the workload and the faults declare.

use rashomon_core::{FaultKind, Value};
use rashomon_plan::{Plan, registry};
use rashomon_results::terminal::{Align, Table, wrap};
use rashomon_workloads::Syntax;

use super::command::COMMANDS;
use super::{Destination, Language, faults};

/// The width that the help reserves for examples, in characters. The usage is wrapped to fit beside them.
const MAX_SAMPLE: usize = 30;

const SUFFIXES: [(&str, &str); 3] = [
    (
        "REQUEST @n1",
        "asks this node, and follows redirects on its side of a partition. Also @leader, @follower, and @target for the \
         node that the last fault hit",
    ),
    ("REQUEST until TEXT", "repeats the request until its result shows the text, such as `ok`"),
    ("REQUEST &", "sends the request in the background"),
];

fn table(head: [&str; 2], rows: impl Iterator<Item = [String; 2]>, width: usize) -> String {
    let mut table = Table::new(&head.map(|name| (name, Align::Left)));
    rows.for_each(|row| table.row(row.into()));
    table.render(width)
}

/// Wraps text to this width. It keeps existing line breaks, since the notes of a workload may have lists.
fn paragraph(text: &str, width: usize) -> String {
    let lines: Vec<String> = text.lines().map(|line| wrap(line, width).join("\n")).collect();
    lines.join("\n")
}

impl Language {
    /// The overview, or the help on one name.
    pub(crate) fn help(&self, name: Option<&str>, plan: &Plan, width: usize) -> Result<String, String> {
        let Some(name) = name else { return Ok(self.overview(plan, width)) };
        let command = COMMANDS.iter().find(|(own, ..)| *own == name);
        let parts = [
            self.requests
                .iter()
                .find(|syntax| syntax.name == name)
                .map(|syntax| request(syntax, plan, width)),
            self.fault(name).map(|kind| fault(kind, plan, width)),
            command.map(|(_, usage, summary)| format!("{usage}: {summary}")),
        ];
        let parts: Vec<String> = parts.into_iter().flatten().collect();
        if parts.is_empty() { Err(self.unknown(name, plan)) } else { Ok(parts.join("\n\n")) }
    }

    fn overview(&self, plan: &Plan, width: usize) -> String {
        let summary = registry::workload(&plan.workload).map(|info| format!(": {}", info.summary));
        let others: Vec<&str> =
            plan.system.workloads.iter().map(String::as_str).filter(|name| *name != plan.workload).collect();
        let others =
            (!others.is_empty()).then(|| format!(" Other requests need --workload {}.", others.join(" or ")));
        let workload = format!(
            "Workload {}{}.{}",
            plan.workload,
            summary.unwrap_or_default(),
            others.unwrap_or_default()
        );
        let requests = self.requests.iter().map(|syntax| {
            let usage = wrap(&syntax.usage(), width.saturating_sub(MAX_SAMPLE).max(MAX_SAMPLE));
            let samples = syntax.sample().into_iter().chain(std::iter::repeat(String::new()));
            usage.into_iter().zip(samples).map(<[String; 2]>::from)
        });
        let kinds: Vec<&str> = self.faults.iter().map(FaultKind::name).collect();
        let faults = format!(
            "Faults: {}. Each takes a target and lasts until `heal`, as in `kill n2` or `partition leader`.",
            if kinds.is_empty() { "none".to_owned() } else { kinds.join(", ") }
        );
        let commands = SUFFIXES.into_iter().chain(COMMANDS.map(|(_, usage, summary)| (usage, summary)));
        let commands = commands.map(|(usage, summary)| [usage.to_owned(), summary.to_owned()]);
        [
            paragraph(&workload, width),
            table(["request", "example"], requests.flatten(), width),
            paragraph(&faults, width),
            table(["command", "what it does"], commands, width),
        ]
        .join("\n\n")
    }

    /// The words that can be completed after the first of a line.
    pub(crate) fn arguments(&self, plan: &Plan) -> Vec<String> {
        let nodes = plan
            .node_ids()
            .into_iter()
            .map(|node| self.names.of(node))
            .flat_map(|node| [format!("@{node}"), node]);
        let names =
            faults::keywords().into_iter().chain(faults::shapes()).chain(["until"]).map(str::to_owned);
        let requests = self.requests.iter().map(|syntax| syntax.name.clone());
        let roles = plan.system.roles.iter().map(|role| role.name.clone());
        let destinations = Destination::NAMED.map(|(name, _)| format!("@{name}"));
        nodes.chain(names).chain(requests).chain(roles).chain(destinations).collect()
    }
}

fn request(syntax: &Syntax, plan: &Plan, width: usize) -> String {
    let mut lines = vec![syntax.usage()];
    lines.extend(syntax.sample().map(|sample| format!("  example  {sample}")));
    lines.extend(
        syntax.example.map(|example| format!("  request  {}\n  reply    {}", example.request, example.reply)),
    );
    let notes = registry::workload(&plan.workload).map(|info| info.notes).filter(|notes| !notes.is_empty());
    let rules = "Any argument can be given as name=value. Commas separate the rows of a list. The shell fills in the other \
                 fields of the request.";
    lines.extend([rules].into_iter().chain(notes).map(|text| format!("\n{}", paragraph(text, width))));
    lines.join("\n")
}

fn fault(kind: FaultKind, plan: &Plan, width: usize) -> String {
    let mut usage = vec![format!("{kind} [TARGET]")];
    let mut default = String::new();
    for (name, value) in faults::defaults(kind) {
        match name.as_str() {
            "fault" | "name" => {}
            "target" | "shape" | "change" => default = option(&value),
            _ => usage.push(format!("[{name}={}]", option(&value))),
        }
    }
    let roles: Vec<&str> = plan.system.roles.iter().map(|role| role.name.as_str()).collect();
    let roles = roles.join(", ");
    let target = format!(
        "nodes as in `n1 n2`, all nodes of a role ({roles}), `one of ROLE`, `2 of ROLE`, or one of {}",
        faults::keywords().join(", ")
    );
    let targets = match kind {
        FaultKind::Partition => format!(
            "{target}. They are cut off from the rest. Or sides as in `n1 n2 | n3`, or one of {}",
            faults::shapes().join(", ")
        ),
        FaultKind::Membership => format!("the nodes that stay, or one of {}", faults::CHANGES.join(", ")),
        _ => target,
    };
    let mut text = format!("TARGET: {targets}. The default is {default}.");
    if !plan.system.has_whole_messages() && plan.nodes > 1 && rashomon_results::Tries::KINDS.contains(&kind) {
        text += " With `ROLE -> ROLE` as the target, it waits for a message between them. Add request=NAME, \
                 reply-to=NAME or push=NAME to choose one.";
    } else if plan.nodes > 1 && kind.takes_crash_point() {
        text += " With request=KIND, it waits until the target sends or receives such a message, which is then lost. \
                 skip=N lets N of them through first. `messages` shows the kinds.";
    }
    format!("{}\n{}\n\n{}", usage.join(" "), paragraph(kind.spec().summary, width), paragraph(&text, width))
}

/// The value of a field of a fault, as it is typed.
fn option(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        Value::Object(fields) if let Some((variant, value)) = fields.iter().next() => {
            format!("{variant}:{}", option(value))
        }
        other => other.to_string(),
    }
}
