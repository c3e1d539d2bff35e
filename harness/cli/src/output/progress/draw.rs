//! Turns the [state](super::state) of the live view into lines of text. All functions here are pure.

use std::time::Duration;

use console::{Style, measure_text_width, truncate_str};
use rashomon_core::{NodeId, OrderBy, SmallMap};
use rashomon_results::terminal::wrap;
use rashomon_run::progress::Phase;

use super::overdue;
use super::state::{
    Case, Column, Detail, Fault, Line, MAX_COLUMNS, Mark, Node, Run, State, Suite, Unprinted,
};

const SPINNER: [char; 10] = ['⠋', '⠙', '⠹', '⠸', '⠼', '⠴', '⠦', '⠧', '⠇', '⠏'];
/// The first bar stands for no successful request at all.
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];
/// Where the line of a fault says what followed, if there is room.
const FOLLOWED_COLUMN: usize = 40;
/// The width of the text beside a strip.
const LABEL_WIDTH: usize = 22;
/// The longest name of a node beside a strip.
const NAME_WIDTH: usize = 20;
/// The rows that strips leave for faults, the rate, the status and the cursor.
const OTHER_ROWS: usize = 8;
/// The shortest strip in a grid of nodes.
const MIN_STRIP: usize = 4;

/// The size of a terminal, and whether it shows colours.
#[derive(Clone, Copy)]
pub(super) struct Canvas {
    pub(super) width: usize,
    pub(super) height: usize,
    pub(super) colour: bool,
}

impl Canvas {
    /// The part of the view that is redrawn, `elapsed` after its start. It always fits the terminal.
    pub(super) fn frame(self, state: &State, elapsed: Duration) -> Vec<String> {
        let spinner = SPINNER[(elapsed.as_millis() / 100) as usize % SPINNER.len()];
        let suite = state.suite.as_ref().map(|suite| self.suite(suite, state.cases.len(), elapsed));
        let suite = suite.unwrap_or_default();
        let room = self.height.saturating_sub(1 + suite.len());
        let detailed = state
            .cases
            .values()
            .find_map(|case| Some((case, case.run.as_ref().filter(|run| run.detail == Detail::Strips)?)));
        let mut lines = match detailed {
            Some((case, run)) => self.run(&case.name, run, spinner, room),
            None => at_most(room, self.cases(state, spinner, elapsed)),
        };
        lines.extend(suite);
        // On a tiny terminal, the status at the end matters most.
        let excess = lines.len().saturating_sub(self.height.saturating_sub(1).max(1));
        lines[excess..].iter().map(|line| truncate_str(line.trim_end(), self.width, "…").into()).collect()
    }

    /// The lines that stay on the screen. Long ones are wrapped.
    pub(super) fn log(self, unprinted: &Unprinted) -> Vec<String> {
        let mut lines = Vec::new();
        if unprinted.dropped > 0 {
            lines.extend(
                self.text(&format!(
                    "({} lines left out, since the terminal took no output)",
                    unprinted.dropped
                )),
            );
        }
        for line in &unprinted.lines {
            match line {
                Line::Text(text) => lines.extend(text.lines().flat_map(|line| self.text(line))),
                Line::Fault(fault) => lines.extend(self.fault(fault)),
            }
        }
        lines
    }

    fn text(self, text: &str) -> Vec<String> {
        let whole = clean(text);
        if measure_text_width(&whole) <= self.width {
            return vec![whole];
        }
        let lines = wrap(&keep_gaps(text), self.width.saturating_sub(4)).into_iter().enumerate();
        lines
            .map(|(number, line)| if number == 0 { line } else { format!("    {}", line.trim_start()) })
            .collect()
    }

    /// A fault and what followed it, on a second line if the first is too short.
    fn fault(self, fault: &Fault) -> Vec<String> {
        let mut followed = Vec::new();
        if let Some((leader, at)) = &fault.leader {
            followed.push((at.since(fault.begun), format!("{leader} leads")));
        }
        followed.extend(fault.length().map(|length| (length, "healed".to_owned())));
        followed.order_by_key(|(after, _)| *after);
        let describe =
            |(after, what): &(Duration, String)| format!("{what} after {:.1} s", after.as_secs_f64());
        let followed = followed.iter().map(describe).collect::<Vec<_>>().join("; ");

        let style = if fault.healed.is_none() { Style::new().yellow().bold() } else { Style::new().bold() };
        let start = format!("{:6.1} s  {}", fault.begun.as_secs_f64(), self.paint(style, fault.kind.name()));
        let fits = measure_text_width(&start) + 1 + fault.target.len() <= self.width;
        let first = format!(
            "{start} {}",
            clean(&if fits { fault.target.clone() } else { abbreviate(&fault.target) })
        );
        let indent = FOLLOWED_COLUMN.min(self.width.saturating_sub(measure_text_width(&followed)));
        let beside = format!("{}{followed}", pad(&format!("{first}  "), indent));
        let lines = if followed.is_empty() {
            vec![first]
        } else if measure_text_width(&beside) <= self.width {
            vec![beside]
        } else {
            vec![first, format!("{:indent$}{followed}", "")]
        };
        lines.iter().map(|line| truncate_str(line, self.width, "…").into()).collect()
    }

    /// A run in at most `room` rows: its open faults, its strips and its status.
    fn run(self, name: &str, run: &Run, spinner: char, room: usize) -> Vec<String> {
        let cluster = &run.cluster;
        let mut below = Vec::new();
        if cluster.phase.is_some_and(|phase| Phase::Starting < phase && phase < Phase::Stopping) {
            let rows = self.height.saturating_sub(OTHER_ROWS).max(1);
            below.push(String::new());
            below.extend(if run.nodes.len() <= rows { self.strips(run) } else { self.grid(run, rows) });
        }
        let name = if name.is_empty() { String::new() } else { format!("{}: ", clean(name)) };
        let counts = if cluster.ok + cluster.fail + cluster.info == 0 {
            String::new()
        } else {
            format!("   {} ok, {} fail, {} info", cluster.ok, cluster.fail, cluster.info)
        };
        below.push(format!("  {spinner} {name}{}{}", phase(run), self.paint(Style::new().dim(), &counts)));
        let mut lines: Vec<String> = cluster.faults.iter().flat_map(|fault| self.fault(fault)).collect();
        // The latest faults matter most. The others are printed when they have ended.
        lines.drain(..lines.len().saturating_sub(room.saturating_sub(below.len())));
        lines.extend(below);
        lines
    }

    /// One row for each node, and one for the rate.
    fn strips(self, run: &Run) -> Vec<String> {
        let names = run.nodes.iter().map(|node| measure_text_width(&node.name));
        let name_width = names.max().unwrap_or(0).clamp(2, NAME_WIDTH);
        let length = self.width.saturating_sub(name_width + 6 + LABEL_WIDTH).clamp(1, MAX_COLUMNS);
        let row = |(position, node): (usize, &Node)| {
            let name = pad(&truncate_str(&node.name, name_width, "…"), name_width);
            let label = self.paint(appearance(run.mark(node)).1, &label(run, node));
            format!("  {name}  {}  {label}", self.strip(run, position, length))
        };
        let mut lines: Vec<String> = run.nodes.iter().enumerate().map(row).collect();
        lines.extend(self.rate(run, name_width, length));
        lines
    }

    /// Short strips side by side, for more nodes than `rows`. One line replaces their labels.
    fn grid(self, run: &Run, rows: usize) -> Vec<String> {
        let name_width = run.nodes.last().map_or(0, |node| node.id.to_string().len());
        let most = (self.width / (name_width + 2 + MIN_STRIP)).max(1);
        let across = run.nodes.len().div_ceil(rows).min(most);
        let rows = run.nodes.len().div_ceil(across).min(rows);
        let length = (self.width / across).saturating_sub(name_width + 2).max(1);
        let shown = run.nodes.len().min(across * rows);
        let cell = |position: usize| {
            let name = run.nodes[position].id.to_string();
            format!(" {name:>name_width$} {}", pad(&self.strip(run, position, length), length))
        };
        let mut lines: Vec<String> =
            (0..rows).map(|row| (row..shown).step_by(rows).map(cell).collect()).collect();
        let hidden = run.nodes.len() - shown;
        let hidden = if hidden == 0 { String::new() } else { format!("({hidden} not shown)  ") };
        lines.push(format!("  {hidden}{}", self.census(run)));
        lines.extend(self.rate(run, 2, self.width.saturating_sub(8 + LABEL_WIDTH).clamp(1, MAX_COLUMNS)));
        lines
    }

    /// The leader, and how many nodes are in each condition.
    fn census(self, run: &Run) -> String {
        let mut counts = SmallMap::<Mark, usize>::new();
        let mut parts = Vec::new();
        for node in &run.nodes {
            let mark = run.mark(node);
            if run.cluster.leader == Some(node.id) && node.is_running {
                parts.push((mark, format!("{} leads", node.name)));
            } else {
                *counts.entry(mark).or_default() += 1;
            }
        }
        let counted = |(mark, count): (Mark, usize)| (mark, format!("{count} {}", appearance(mark).2));
        parts.extend(counts.into_iter().rev().map(counted));
        let part = |(mark, text): &(Mark, String)| format!("{} {text}", self.marks(*mark, 1));
        parts.iter().map(part).collect::<Vec<_>>().join("   ")
    }

    /// The latest `length` columns of the node at `position`.
    fn strip(self, run: &Run, position: usize, length: usize) -> String {
        let marks: Vec<Mark> = latest(run, length).map(|column| column.marks[position]).collect();
        marks.chunk_by(PartialEq::eq).map(|same| self.marks(same[0], same.len())).collect()
    }

    fn marks(self, mark: Mark, count: usize) -> String {
        let (glyph, style, _) = appearance(mark);
        self.paint(style, &glyph.repeat(count))
    }

    /// The row of successful requests. The highest bar is the highest count in view.
    fn rate(self, run: &Run, name_width: usize, length: usize) -> Option<String> {
        let highest = latest(run, length).filter_map(|column| column.ok).max().unwrap_or(0);
        let bar = |column: &Column| match column.ok {
            None => " ".to_owned(),
            Some(0) => self.paint(Style::new().red(), &BARS[0].to_string()),
            Some(ok) => {
                let height = (ok * (BARS.len() as u64 - 1)).div_ceil(highest);
                self.paint(Style::new().green(), &BARS[height as usize].to_string())
            }
        };
        let bars: String = latest(run, length).map(bar).collect();
        let rate = run.rate().map_or_default(|rate| format!("{rate:.0}/s"));
        (run.has_clients && !bars.is_empty()).then(|| format!("  {:name_width$}  {bars}  {rate}", "ok"))
    }

    /// One row for each running case: its age, its name, its phase, its rate and its active faults.
    fn cases(self, state: &State, spinner: char, elapsed: Duration) -> Vec<String> {
        let name_width = state.cases.values().map(|case| measure_text_width(&case.name)).max().unwrap_or(0);
        let row = |case: &Case| {
            let age = elapsed.saturating_sub(case.begun).as_secs();
            let mut parts = vec![format!("  {spinner} {age:3} s"), pad(&clean(&case.name), name_width)];
            if let Some(run) = &case.run {
                parts.push(phase(run));
                parts.extend(run.rate().map(|rate| format!("{rate:4.0} ok/s")));
                let active = run.cluster.faults.iter().filter(|fault| fault.healed.is_none());
                let active: Vec<_> = active.map(|fault| fault.kind.name()).collect();
                parts.push(self.paint(Style::new().yellow(), &active.join(", ")));
            }
            parts.join("  ")
        };
        state.cases.values().map(row).collect()
    }

    /// The last lines of a suite: its latest failure, and how far it is.
    fn suite(self, suite: &Suite, running: usize, elapsed: Duration) -> Vec<String> {
        let Suite { unit, count, budget, done, failure } = suite;
        let of = count.map_or_default(|count| format!(" of {count}"));
        let time = match (budget, count) {
            (Some(budget), _) => format!(" of {}", seconds(*budget)),
            (None, Some(count)) if *done > 0 && done < count => {
                let left = elapsed.as_secs_f64() * (count - done) as f64 / *done as f64;
                format!(
                    ", about {} left",
                    seconds(Duration::try_from_secs_f64(left).unwrap_or(Duration::MAX))
                )
            }
            (None, _) => String::new(),
        };
        let done = self.paint(Style::new().bold(), &format!("{done}{of} {unit} done"));
        let failure =
            failure.iter().map(|text| format!("  {}", self.paint(Style::new().red(), &clean(text))));
        failure.chain([format!("  {done}, {running} running, {}{time}", seconds(elapsed))]).collect()
    }

    fn paint(self, style: Style, text: &str) -> String {
        if text.is_empty() {
            String::new()
        } else {
            style.force_styling(self.colour).apply_to(text).to_string()
        }
    }
}

/// The glyph, the colour and the word for a condition. The glyphs differ, so that no colour is needed.
fn appearance(mark: Mark) -> (&'static str, Style, &'static str) {
    let style = Style::new();
    match mark {
        Mark::Up => ("─", style, "up"),
        Mark::Disturbed => ("┄", style.yellow(), "disturbed"),
        Mark::Leader => ("━", style.cyan(), "leader"),
        Mark::DisturbedLeader => ("┅", style.cyan(), "leader"),
        Mark::Starting => ("·", style.yellow(), "starting"),
        Mark::Partitioned => ("░", style.yellow(), "partitioned"),
        Mark::Paused => ("=", style.magenta(), "paused"),
        Mark::Down => ("╳", style.red(), "down"),
    }
}

/// The role of a node, and what is wrong with it.
fn label(run: &Run, node: &Node) -> String {
    let mark = run.mark(node);
    // A program with several roles names its nodes after them. Those need not follow the leader.
    let is_follower = run.cluster.election.is_some() && node.name.parse::<NodeId>().is_ok();
    let role = match &node.role {
        _ if run.cluster.leader == Some(node.id) && mark != Mark::Down => Some("leader"),
        Some(role) => Some(role.as_str()),
        None => (is_follower && ![Mark::Down, Mark::Starting].contains(&mark)).then_some("follower"),
    };
    let condition = match mark {
        Mark::Up | Mark::Leader if role.is_some() => None,
        Mark::Disturbed | Mark::DisturbedLeader => {
            run.faults_of(node.id).last().map(|fault| fault.kind.name())
        }
        _ => Some(appearance(mark).2),
    };
    role.into_iter().chain(condition).collect::<Vec<_>>().join(", ")
}

fn phase(run: &Run) -> String {
    match run.cluster.phase {
        None => "waiting".to_owned(),
        Some(Phase::Main) => {
            let passed = run.cluster.now.since(run.cluster.start);
            overdue(passed, run.limit, run.cluster.stalled).unwrap_or_else(|| {
                format!("running, {} of {} s", passed.as_secs(), run.limit.as_secs_f64().ceil())
            })
        }
        Some(Phase::Scenario(name)) => format!("scenario {name}"),
        Some(phase) => phase.title().to_owned(),
    }
}

fn latest(run: &Run, length: usize) -> impl Iterator<Item = &Column> {
    run.cluster.columns.iter().skip(run.cluster.columns.len().saturating_sub(length))
}

/// Keeps `room` lines. If there are more, the last one counts the rest.
fn at_most(room: usize, mut lines: Vec<String>) -> Vec<String> {
    if lines.len() > room {
        let rest = lines.split_off(room.saturating_sub(1)).len();
        lines.push(format!("    and {rest} more"));
    }
    lines
}

/// Shortens each long list of nodes in a text: `n1 n2 and 62 more | n3 n5 and 62 more`.
fn abbreviate(text: &str) -> String {
    let words: Vec<&str> = text.split(' ').collect();
    let is_node = |word: &str| word.trim_end_matches([':', ',', ';']).parse::<NodeId>().is_ok();
    let shorten = |list: &[&str]| match list {
        [first, second, _, _, .., last] => {
            let punctuation = last.trim_start_matches(char::is_alphanumeric);
            format!("{first} {second} and {} more{punctuation}", list.len() - 2)
        }
        _ => list.join(" "),
    };
    let lists = words.chunk_by(|word, next| word.parse::<NodeId>().is_ok() && is_node(next));
    lists.map(shorten).collect::<Vec<_>>().join(" ")
}

/// Puts a text on one line, without control characters and secrets. It may quote a program under test.
fn clean(text: &str) -> String {
    wrap(&keep_gaps(text), usize::MAX).concat()
}

/// Protects the spaces that align columns from [`wrap`], which keeps only those that do not break.
fn keep_gaps(text: &str) -> String {
    text.replace("  ", "\u{a0}\u{a0}").replace("\u{a0} ", "\u{a0}\u{a0}")
}

fn pad(text: &str, width: usize) -> String {
    format!("{text}{}", " ".repeat(width.saturating_sub(measure_text_width(text))))
}

/// A time in whole seconds, such as `1m 5s`.
fn seconds(time: Duration) -> String {
    humantime::format_duration(Duration::from_secs(time.as_secs())).to_string()
}
