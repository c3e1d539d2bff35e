//! The signature of a finding: the conditions that identify it, and the `[[known]]` entry that would accept
//! it.

use std::collections::BTreeSet;

use rashomon_checkers::custom::MODEL;
use rashomon_core::{Anomaly, FaultKind, NodePhase, SmallMap, SmallSet, Value};
use rashomon_plan::KnownEntry;
use rashomon_results::{VERIFY_FAILED, assertions, cause, failed_test, last_output};

use super::NO_RECOVERY;
use super::occurrence::Occurrence;
use super::remainder::REGISTER;

/// The anomaly names for a register that returns an old value. One bug can get any of them, depending on the
/// operations that follow.
pub const OLD_VALUE: [&str; 3] = ["stale-read", "lost-write", "lost-update"];
/// The names that an entry needs for an old value that stays until the end of the run: at some nodes, or at
/// all. So an entry for a replica that lags accepts neither, and one for a stuck replica accepts no loss.
pub(super) const STUCK_REPLICA: &str = "stuck-replica";
pub(super) const DATA_LOSS: &str = "data-loss";
/// The anomaly names for a system that does not serve requests. One bug often causes several of them.
const NO_SERVICE: [&str; 3] = ["slow-recovery", "unreadable", "unwritable"];
/// Maximum number of words of a log line in a pattern.
const MAX_WORDS: usize = 12;

/// The conditions of a `[[known]]` entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Signature {
    anomalies: Vec<String>,
    fault: Option<FaultKind>,
    target: Option<String>,
    role: Option<String>,
    during: Option<NodePhase>,
    log: Option<String>,
}

impl Signature {
    fn of(entry: &KnownEntry) -> Signature {
        Signature {
            anomalies: entry.anomalies.clone(),
            fault: entry.fault,
            target: entry.target.clone(),
            role: entry.role.clone(),
            during: entry.during,
            log: entry.log.as_ref().map(ToString::to_string),
        }
    }

    pub(super) fn without_fault(found: &Occurrence) -> Signature {
        Signature::with_lasting(found, found.lasting)
    }

    /// The texts by which a later suite recognizes an occurrence. One of them ignores whether an old value
    /// has lasted, since that depends on the writes that happen to follow.
    pub(super) fn keys(found: &Occurrence) -> [String; 2] {
        [found.lasting, None].map(|lasting| Signature::with_lasting(found, lasting).symptom())
    }

    fn with_lasting(found: &Occurrence, lasting: Option<&str>) -> Signature {
        let name = found.anomaly.name.as_str();
        let names = match lasting {
            _ if found.needs_fault => &[NO_RECOVERY][..],
            Some(lasting) if found.checker == REGISTER => &[&OLD_VALUE[..], &[lasting]].concat(),
            Some(lasting) => &[lasting],
            _ if [REGISTER, MODEL].contains(&&*found.checker) && OLD_VALUE.contains(&name) => &OLD_VALUE,
            _ => &[name],
        };
        let log = if name == "crash" { Some(crash_pattern(found)) } else { message(&found.anomaly) };
        let during = (name == "crash" || found.during == NodePhase::FirstStart).then_some(found.during);
        Signature {
            anomalies: names.iter().map(ToString::to_string).collect(),
            fault: None,
            target: None,
            role: None,
            during,
            log,
        }
    }

    /// The entry as TOML.
    pub(super) fn entry(&self) -> String {
        // A JSON string is also a TOML string.
        let quoted = |text: &String| Value::from(text.as_str()).to_string();
        let names = self.anomalies.iter().map(quoted).collect::<Vec<_>>().join(", ");
        let names = if self.anomalies.len() == 1 { names } else { format!("[{names}]") };
        let keys = [
            ("anomaly", Some(names)),
            ("fault", self.fault.map(|fault| format!("\"{fault}\""))),
            ("target", self.target.as_ref().map(quoted)),
            ("role", self.role.as_ref().map(quoted)),
            ("during", self.during.map(|phase| serde_json::json!(phase).to_string())),
            ("log", self.log.as_ref().map(quoted)),
        ];
        let lines: Vec<String> =
            keys.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}", value?))).collect();
        format!("[[known]]\n{}\nreason = \"TODO: a link to the bug report\"\n", lines.join("\n"))
    }

    /// The conditions in words, without the pattern, and with this description of the fault.
    fn conditions(&self, fault: Option<&str>) -> String {
        let names = match self.anomalies.as_slice() {
            [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
            names => names.concat(),
        };
        let during = match self.during {
            Some(NodePhase::FirstStart) => " in the first start",
            Some(NodePhase::Recovery) => " during recovery",
            Some(NodePhase::Serving) => " while serving",
            None => "",
        };
        format!("{names}{}{during}", fault.map_or_default(|fault| format!(" after {fault}")))
    }

    /// The title of an entry in the system file. Its `log` pattern is left out, since an arbitrary regular
    /// expression may be unreadable.
    pub(super) fn of_entry(entry: &KnownEntry) -> String {
        let fault = match (entry.fault, &entry.target) {
            (Some(kind), Some(target)) => Some(format!("{kind} {target}")),
            (Some(kind), None) => Some(kind.to_string()),
            (None, Some(target)) => Some(format!("a fault of {target}")),
            (None, None) => None,
        };
        let role = entry.role.as_ref().map_or_default(|role| format!(", in {role}"));
        Signature::of(entry).conditions(fault.as_deref()) + &role
    }

    /// The title of a suggested entry.
    pub(super) fn title(&self, fault: Option<&str>) -> String {
        let log = self.log.as_ref().map(|log| format!(" with \"{}\"", plain(log)));
        self.conditions(fault) + &log.unwrap_or_default()
    }

    /// The title without any fault. Occurrences with the same symptom are grouped into one finding.
    pub(super) fn symptom(&self) -> String {
        let is_outage = self.anomalies.iter().all(|name| NO_SERVICE.contains(&name.as_str()));
        let anomalies = if is_outage { NO_SERVICE.map(str::to_owned).into() } else { self.anomalies.clone() };
        Signature { anomalies, ..self.clone() }.title(None)
    }
}

/// Turns a regular expression that this module has generated back into readable text.
fn plain(pattern: &str) -> String {
    let mut text = String::new();
    let mut letters = pattern.chars();
    while let Some(letter) = letters.next() {
        match letter {
            '\\' => text.extend(letters.next()),
            '.' => text.truncate(text.trim_end().len()),
            '*' if letters.as_str().starts_with(' ') || text.ends_with(':') => text.push(' '),
            '*' => text.push_str(" … "),
            '$' => {}
            other => text.push(other),
        }
    }
    text.replace("  ", " ")
}

/// Suggests a signature for each occurrence. If several faults may have caused an occurrence, the signature
/// names the one that most occurrences with the same symptom share.
pub(super) fn suggest(all: &[Occurrence], has_several_roles: bool) -> Vec<Signature> {
    let signatures: Vec<Signature> = all.iter().map(Signature::without_fault).collect();
    let mut votes = SmallMap::<_, usize>::new();
    for (found, signature) in all.iter().zip(&signatures).filter(|(found, _)| found.entry.is_none()) {
        for fault in candidates(found).map(Some).chain(candidates(found).next().is_none().then_some(None)) {
            *votes.entry((signature, fault)).or_default() += 1;
        }
    }
    let with_fault = |(found, signature): (&Occurrence, &Signature)| {
        let needs_fault = found.needs_fault || !is_specific(found) && !votes.contains_key(&(signature, None));
        let likeliest = candidates(found).max_by_key(|fault| {
            let severity = (fault.is_disk_error(), fault.ends_process(), fault.is_outage());
            (votes.get(&(signature, Some(*fault))).copied(), severity)
        });
        let mut signature = signature.clone();
        if needs_fault {
            signature.fault = likeliest;
        }
        if has_several_roles {
            let last = found.acceptable.iter().rfind(|(kind, _)| Some(*kind) == signature.fault);
            signature.target = last.and_then(|(_, targets)| targets.first().cloned());
            signature.role.clone_from(&found.role);
        }
        signature
    };
    let suggested: Vec<Signature> = all.iter().zip(&signatures).map(with_fault).collect();
    // A loss also shows as an old value that is soon overwritten. After the same fault, that is one finding.
    let distinct: BTreeSet<&Signature> = suggested.iter().collect();
    let or_loss = |signature: &Signature| {
        let with = |lasting: &str| {
            let anomalies = [&signature.anomalies[..], &[lasting.to_owned()]].concat();
            Signature { anomalies, ..signature.clone() }
        };
        let mut graver = [DATA_LOSS, STUCK_REPLICA].map(with).into_iter();
        graver.find(|other| distinct.contains(other)).unwrap_or_else(|| signature.clone())
    };
    suggested.iter().map(or_loss).collect()
}

/// The faults that an entry for this occurrence may name.
fn candidates(found: &Occurrence) -> impl Iterator<Item = FaultKind> {
    let kinds: SmallSet<FaultKind> = found.acceptable.iter().map(|(kind, _)| *kind).collect();
    kinds.into_iter()
}

/// Whether the anomaly identifies its bug without naming a fault, as a fatal log line or an assertion does.
pub(super) fn is_specific(found: &Occurrence) -> bool {
    found.checker == assertions::CHECK || found.anomaly.name == "fatal-log"
}

/// Joins a summary without an error to the last line of the log.
const LAST_OUTPUT: &str = "; its last output was: ";

/// One line that says how a process ended, with its last error and the origin of that error.
pub(super) fn crash_summary(found: &Occurrence) -> String {
    let crash = &found.anomaly;
    let Some(error) = last_error(found) else {
        let output = last_output(crash).map_or_default(|line| format!("{LAST_OUTPUT}{line}"));
        return format!("{} without an error message{output}", ending(crash));
    };
    let earlier = earlier_error(found).map_or_default(|error| format!(" after {error}"));
    let frame = found.origin.as_ref().map_or_default(|origin| format!(" at {}", origin.frame));
    format!("{}: {error}{earlier}{frame}", ending(crash))
}

/// A pattern for the [`crash_summary`]. The message alone would also match a process that survives this
/// error and then ends for another reason.
fn crash_pattern(found: &Occurrence) -> String {
    let Some(message) = last_error(found).as_deref().and_then(pattern) else {
        let summary = crash_summary(found);
        let (start, output) = summary.split_once(LAST_OUTPUT).unwrap_or((&summary, ""));
        // A line with a number is likely a routine entry of the log, which the next crash does not repeat.
        let is_message = !output.is_empty() && !output.contains(char::is_numeric);
        return regex_lite::escape(if is_message { &summary } else { start });
    };
    let mut parts = vec![regex_lite::escape(ending(&found.anomaly)) + ": ", message];
    parts.extend(earlier_error(found).and_then(pattern));
    parts.extend(found.origin.as_ref().map(|origin| format!(" at {}$", regex_lite::escape(&origin.frame))));
    parts.join(".*")
}

/// The error at the end of a crashed process's log, or else that at the origin of the crash.
fn last_error(found: &Occurrence) -> Option<String> {
    let at_origin = || found.origin.as_ref()?.error.clone();
    cause(&found.anomaly).or_else(at_origin).filter(|error| pattern(error).is_some())
}

/// The error at the origin of a crash, unless it is also the last one.
fn earlier_error(found: &Occurrence) -> Option<&str> {
    let error = found.origin.as_ref()?.error.as_deref()?;
    let last = last_error(found)?;
    // Compare patterns instead of texts, since the evidence has only the beginning of a long line.
    (pattern(error) != pattern(&last)).then_some(error)
}

/// How a process ended, such as its exit status. This leaves out the time, which differs between runs.
fn ending(crash: &Anomaly) -> &str {
    crash.details.get("ending").and_then(Value::as_str).unwrap_or("crashed")
}

/// A pattern for the line in which a node says why it has failed.
fn message(anomaly: &Anomaly) -> Option<String> {
    let mut tests = Vec::new();
    if anomaly.name == VERIFY_FAILED {
        tests.extend(anomaly.evidence.iter().filter_map(|line| failed_test(line)).map(regex_lite::escape));
    }
    if tests.is_empty() { pattern(&cause(anomaly)?) } else { Some(tests.join("|")) }
}

/// A regular expression that matches a log line in other runs too. Words with digits become wildcards, since
/// they usually differ between runs.
fn pattern(line: &str) -> Option<String> {
    let varies = |word: &&str| word.contains(|c: char| c.is_numeric() || c.is_control() || c == '…');
    let words: Vec<&str> = line.split(' ').collect();
    // A timestamp may have the name of a month among its first words.
    let is_time = |word: &&str| varies(word) && word.matches(':').count() == 2;
    let start = words.iter().take(6).position(is_time).filter(|at| words[..*at].iter().any(varies));
    let words = &words[start.unwrap_or(0)..];
    let parts = words[..words.len().min(MAX_WORDS)].split(varies).map(|part| part.join(" "));
    let parts: Vec<String> = parts
        .filter(|part| part.contains(char::is_alphabetic))
        .map(|part| regex_lite::escape(part.trim()))
        .collect();
    (!parts.is_empty()).then(|| parts.join(".*"))
}
