//! A failed run in Markdown, for the tracker of the tested program. Its readers need not know Rashomon.

use std::collections::BTreeSet;

use rashomon_core::{Anomaly, History};
use rashomon_results::faults::FaultSpan;
use rashomon_results::headline;
use rashomon_results::logs::Source;
use rashomon_results::markdown::{MAX_BLOCK, block, text};
use rashomon_results::plan::PlanView;
use rashomon_results::{Finding, RunFolder, RunVerdict};
use rashomon_results::{describe, terminal};

use super::parts::Loaded;
use super::{Parts, crashes, logs};

/// The budget for log lines in bytes.
const LOG_BUDGET: usize = 15_000;
/// Maximum number of faults in the steps.
const MAX_STEPS: usize = 30;

/// The facts of a bug report that the folder of a run does not contain.
#[derive(Clone, Copy, Debug)]
pub struct BugReport<'a> {
    /// The failure to describe.
    pub finding: &'a Finding,
    /// The guarantee that is violated.
    pub expected: &'a str,
    /// A description of the workload.
    pub workload: &'a str,
    /// The operating system and architecture.
    pub platform: &'a str,
    /// The shell commands that start the system.
    pub commands: &'a str,
    /// The name and text of each configuration file.
    pub files: &'a [(String, String)],
    /// A sentence on how often the failure occurs.
    pub rate: &'a str,
    /// The command that repeats the failure.
    pub repeat: &'a str,
    /// The text of the plan that this command reads.
    pub plan: &'a str,
}

impl BugReport<'_> {
    /// The report on a run. `None` if the run has no verdict with the finding.
    pub fn render(&self, run: &RunFolder, history: &History) -> Option<String> {
        let loaded = Loaded::read(run, false);
        let verdict = loaded.verdict.as_ref()?;
        let anomaly = self.finding.among(&verdict.checkers).next()?;
        let parts = Parts { history, state: &[], ..loaded.parts() };
        let spans = logs::injected(&parts);
        let sections = [
            ("Version", self.version(verdict)),
            ("Commands", block("sh", self.commands)),
            ("Configuration", self.configuration()),
            ("Steps to reproduce", self.steps(PlanView::new(parts.plan?), &spans)),
            ("Expected", self.expected.to_owned()),
            ("Observed", block("text", &terminal::anomaly(anomaly, &verdict.noun(), history))),
            ("File operations before the crash", block("text", &crashes::text(&parts, anomaly))),
            ("Log lines", log_lines(run, &parts, anomaly, &spans)),
            (
                "Rate",
                format!(
                    "{}\n\n{}\n\n{}",
                    self.rate,
                    block("sh", self.repeat),
                    folded("shrunk-plan.json", self.plan)
                ),
            ),
        ];
        let sections = sections.iter().filter(|(_, body)| !body.is_empty());
        let sections: Vec<String> = sections.map(|(name, body)| format!("## {name}\n\n{body}\n")).collect();
        Some(format!(
            "# {}\n\n{}\n\n{}",
            title(verdict, anomaly, &spans),
            text(&headline(anomaly)),
            sections.join("\n")
        ))
    }

    fn version(&self, verdict: &RunVerdict) -> String {
        let version = verdict.info.own_version().map_or("not recorded".to_owned(), text);
        let harness = env!("CARGO_PKG_VERSION");
        format!(
            "- Program: {version}\n- Platform: {}\n- Found with Rashomon {harness}, a fault-injection test harness",
            text(self.platform)
        )
    }

    fn configuration(&self) -> String {
        let (mut blocks, mut size, mut omitted) = (Vec::new(), 0, 0);
        for (name, content) in self.files {
            if size + content.len() > MAX_BLOCK {
                omitted += 1;
            } else {
                size += content.len();
                blocks.push(folded(name, content));
            }
        }
        blocks.extend(
            (omitted > 0)
                .then(|| format!("Omitted for length: {}.", describe::counted(omitted, "file", "files"))),
        );
        blocks.join("\n\n")
    }

    fn steps(&self, plan: PlanView<'_>, spans: &[FaultSpan]) -> String {
        let mut steps = vec![
            format!("Start {}.", describe::counted(plan.nodes().unwrap_or(1), "node", "nodes")),
            format!(
                "Let {} send about {} requests per second in total. The workload is {}.",
                describe::counted(plan.concurrency().unwrap_or(1), "client", "clients"),
                plan.requests_per_second().unwrap_or_default(),
                self.workload
            ),
        ];
        let (mut injected, mut explained) = (spans.iter(), BTreeSet::new());
        for span in injected.by_ref().take(MAX_STEPS) {
            let until = span.to.map_or("the end".to_owned(), describe::instant);
            let meaning = span
                .kind
                .filter(|kind| explained.insert(*kind))
                .map(|kind| format!(" ({})", kind.spec().summary));
            steps.push(format!(
                "From {} to {until}: {}{}.",
                describe::instant(span.from),
                text(&span.title()),
                meaning.unwrap_or_default()
            ));
        }
        steps.extend(injected.next().map(|_| "Inject the remaining faults in `schedule.jsonl`.".to_owned()));
        steps.push("Check the replies that the clients receive, and that all nodes keep running.".to_owned());
        steps.iter().zip(1..).map(|(step, number)| format!("{number}. {step}")).collect::<Vec<_>>().join("\n")
    }
}

fn title(verdict: &RunVerdict, anomaly: &Anomaly, spans: &[FaultSpan]) -> String {
    let kinds: BTreeSet<&str> = spans.iter().map(FaultSpan::name).collect();
    let faults = if kinds.is_empty() {
        "without faults".to_owned()
    } else {
        format!("after {}", Vec::from_iter(kinds).join(" and "))
    };
    text(&format!("{}: {} {faults}", verdict.info.system.as_deref().unwrap_or_default(), anomaly.name))
}

fn log_lines(run: &RunFolder, parts: &Parts<'_>, anomaly: &Anomaly, spans: &[FaultSpan]) -> String {
    let logs =
        rashomon_results::logs::read(run.path(), &logs::focus(parts.history, &[anomaly], spans), LOG_BUDGET);
    let line = |(node, line): &logs::Row| {
        format!("{:8.3} {node:3} {:7} {}", line.time.as_secs_f64(), line.source.name(), line.text)
    };
    let mut rows = logs::merged(&Parts { logs: &logs, ..*parts }, &[anomaly], spans);
    // Later lines cannot explain a wrong reply, and the end of the test looks like another fault.
    if !anomaly.events.is_empty()
        && let Some(last) = rows.iter().position(|(_, line)| line.source == Source::Anomaly(0))
    {
        rows.truncate(last + 1);
    }
    let lines: Vec<String> = rows.iter().map(line).collect();
    format!("Times are seconds since the start of the test.\n\n{}", block("text", &lines.join("\n")))
}

fn folded(name: &str, content: &str) -> String {
    let name = maud::html! { (describe::clean(name, 200)) }.into_string();
    format!("<details><summary>{name}</summary>\n\n{}\n\n</details>", block("text", content))
}
