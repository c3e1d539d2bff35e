//! Whether a session sees its operations on a register in the order in which it invoked them.

use rashomon_core::history::Pair;
use rashomon_core::{History, Kind, Value, Verdict};

use crate::Budget;
use crate::anomalies::{Anomalies, Decide, by_key, completed, impossible_read, wrong};
use crate::describe::returned;
use crate::undecided::Undecided;

/// Checks registers that each belong to one session, like Jepsen's `causal`. On each key, the session runs
/// `read-init`, `write`, `read`, `write`, `read`, and must see them in causal order.
///
/// Operations: `write` with a value; `read` and `read-init`, which return the register's value, initially 0.
/// The operations on a key must not overlap. A `read` of nil is ignored, and a `read-init` of nil means that
/// nothing was written.
///
/// A value may be an object with `value`, `position` and `link`: the position that the database assigned to
/// the operation, and the position of the previous operation or `"init"`. (Jepsen has them next to the
/// value.)
///
/// - *read-your-writes*: a read returns an older value than the session wrote last;
/// - *monotonic-reads*: it returns an older value than the session read before;
/// - *dirty-read*, *future-read*, *garbage-read*: it returns a value whose write failed, began later, or does
///   not exist;
/// - *broken-link*: an operation's link is not the position of the previous operation.
///
/// Each of them is *invalid*. A write that ended `info` may take effect at any later time, or never. So for
/// each such write, one later read may start to return its value. (Jepsen's checker expects consecutive
/// values, so it reports the write that follows a failed write. This checker does not.) *Unknown* if no read
/// returned a value, or if operations on a key overlap.
#[derive(Clone, Copy, Debug, Default)]
pub struct Causal;

/// The names of its anomalies, the most serious first.
const ORDER: [&str; 6] =
    ["garbage-read", "dirty-read", "future-read", "read-your-writes", "monotonic-reads", "broken-link"];

/// The register of one key, as its session last saw it.
#[derive(Debug, Default)]
struct Register<'h> {
    /// Its values so far, the current one last.
    values: Vec<Value>,
    /// The write or read from which the session knows the value.
    source: Option<Pair<'h>>,
    /// The writes of unknown outcome whose values no read has returned.
    pending: Vec<(Value, Pair<'h>)>,
    position: Option<&'h Value>,
    last: Option<Pair<'h>>,
}

/// The value of an op, without its position and link.
fn plain(value: &Value) -> &Value {
    value.as_object().and_then(|object| object.get("value")).unwrap_or(value)
}

/// The position or the link of an op.
fn metadata<'a>(value: &'a Value, name: &str) -> Option<&'a Value> {
    value.as_object().and_then(|object| object.get(name)).filter(|value| !value.is_null())
}

impl<'h> Register<'h> {
    fn replace(&mut self, value: Value, by: Pair<'h>) {
        self.values.push(value);
        self.source = Some(by);
    }

    /// Applies the next operation. `writes` has all writes of the key.
    fn apply(
        &mut self,
        pair: Pair<'h>,
        writes: &[Pair<'h>],
        anomalies: &mut Anomalies,
    ) -> Result<(), String> {
        if let Some(last) = self.last.replace(pair)
            && matches!(last.outcome(), Kind::Ok | Kind::Fail)
            && completed(&last) > pair.invoke.index
        {
            let last = last.invoke.index;
            let reason =
                format!("it overlaps with op {last}, but the operations on a key must follow each other");
            return Err(wrong(&pair, reason));
        }
        let result = returned(&pair);
        if let Some(result) = result {
            self.check_link(pair, result, anomalies);
        }
        match (pair.invoke.f.as_str(), pair.outcome(), result.map(plain)) {
            ("write", Kind::Ok, _) => self.replace(plain(&pair.invoke.value).clone(), pair),
            ("write", Kind::Info | Kind::Invoke, _) => {
                self.pending.push((plain(&pair.invoke.value).clone(), pair));
            }
            ("read-init", _, Some(Value::Null)) => self.read(&Value::from(0), pair, writes, anomalies),
            ("read" | "read-init", _, Some(value)) if !value.is_null() => {
                self.read(value, pair, writes, anomalies);
            }
            ("write" | "read" | "read-init", _, _) => {}
            (other, _, _) => return Err(wrong(&pair, format!("unknown operation `{other}`"))),
        }
        Ok(())
    }

    fn read(&mut self, value: &Value, read: Pair<'h>, writes: &[Pair<'h>], anomalies: &mut Anomalies) {
        let Some(current) = self.values.last().filter(|current| *current != value) else {
            self.source = Some(read);
            return;
        };
        if let Some(index) = self.pending.iter().position(|(pending, _)| pending == value) {
            let (value, _) = self.pending.remove(index);
            self.replace(value, read);
            return;
        }
        let write = writes.iter().find(|write| plain(&write.invoke.value) == value).copied();
        let impossible = write.and_then(|write| impossible_read(&read, &write));
        let (name, reason, other) = if let Some(source) = self.source.filter(|_| self.values.contains(value))
        {
            let (name, verb) = match source.invoke.f.as_str() {
                "write" => ("read-your-writes", "written"),
                _ => ("monotonic-reads", "read"),
            };
            let op = source.invoke.index;
            (name, format!(" after the same session had {verb} {current} (op {op})"), Some(source))
        } else if let (Some(write), Some((name, reason))) = (write, impossible) {
            let name = if name == "G1a" { "dirty-read" } else { name };
            let op = write.invoke.index;
            (name, format!(", but the write of that value (op {op}) {reason}"), Some(write))
        } else {
            let reason = format!(", but the value was {current}, and {value} was not written since");
            ("garbage-read", reason, write)
        };
        let because = || format!("a read (op {}) returned {value}{reason}", read.invoke.index);
        anomalies.report(name, [other, Some(read)].into_iter().flatten(), because);
    }

    /// Checks that an operation's link is the position of the previous operation.
    fn check_link(&mut self, pair: Pair<'h>, result: &'h Value, anomalies: &mut Anomalies) {
        let link = metadata(result, "link").filter(|link| *link != "init");
        if let (Some(link), last) = (link, self.position)
            && last != Some(link)
        {
            anomalies.report("broken-link", [pair], || {
                let last = last.map_or("none".to_owned(), Value::to_string);
                let op = pair.invoke.index;
                format!("op {op} links to the position {link}, but that of the last operation was {last}")
            });
        }
        self.position = metadata(result, "position").or(self.position);
    }
}

impl Decide for Causal {
    fn name(&self) -> &'static str {
        "causal"
    }

    fn decide(&self, history: &History, budget: &Budget<'_>) -> Result<Verdict, Undecided> {
        let keys = by_key(history, budget, |pairs: &mut Vec<Pair<'_>>, pair| {
            pairs.push(pair);
            Ok(size_of::<(Pair<'_>, Value)>() * 2)
        })?;
        let mut anomalies = Anomalies::within(budget);
        let mut reads = 0;
        for (step, pairs) in (0..).zip(&keys) {
            budget.check(step, 0)?;
            let writes = pairs.iter().filter(|pair| pair.invoke.f == "write");
            let writes: Vec<Pair<'_>> = writes.copied().collect();
            let mut register = Register { values: vec![Value::from(0)], ..Register::default() };
            for pair in pairs {
                register.apply(*pair, &writes, &mut anomalies)?;
                let has_value = returned(pair).is_some_and(|value| !plain(value).is_null());
                reads += usize::from(pair.invoke.f.starts_with("read") && has_value);
            }
        }
        let facts = format!("{} keys, {reads} reads that returned a value", keys.len());
        let tested = if reads == 0 { Err("") } else { Ok(", all in the order of their sessions") };
        let counts = [("keys", keys.len()), ("reads", reads)];
        Ok(anomalies.conclude(self.name(), &ORDER, &facts, tested, &counts))
    }
}
