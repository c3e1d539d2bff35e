//! The fields of a plan that are shown.

use serde_json::Value;

use crate::text::describe;

/// A stored plan. A field that is missing or has another shape is not shown.
#[derive(Clone, Copy, Debug)]
pub struct PlanView<'a> {
    plan: &'a Value,
}

impl<'a> PlanView<'a> {
    /// A view of the content of a `plan.json`.
    pub fn new(plan: &'a Value) -> PlanView<'a> {
        PlanView { plan }
    }

    fn text(self, field: &str) -> Option<String> {
        match self.plan.get(field)? {
            Value::Null => None,
            Value::String(text) => Some(describe::clean(text, 200)),
            other => Some(describe::value(other)),
        }
    }

    /// The name or the file of the system.
    pub fn system(self) -> Option<String> {
        self.text("system")
    }

    /// The name of the workload.
    pub fn workload(self) -> Option<String> {
        self.text("workload")
    }

    /// The seed, as text.
    pub fn seed(self) -> Option<String> {
        self.text("seed")
    }

    /// The number of nodes.
    pub fn nodes(self) -> Option<u64> {
        self.plan.get("nodes").and_then(Value::as_u64)
    }

    /// The rate of all clients together; 0 is unlimited.
    pub fn requests_per_second(self) -> Option<u32> {
        self.plan.get("rate")?.as_u64()?.try_into().ok()
    }

    /// The number of concurrent clients.
    pub fn concurrency(self) -> Option<u64> {
        self.plan.get("concurrency").and_then(Value::as_u64).filter(|clients| *clients > 0)
    }

    /// The names of the seeded bugs, if there are any.
    pub fn bugs(self) -> Option<String> {
        let bugs = self.plan.get("bugs")?.as_array()?;
        let names: Vec<String> =
            bugs.iter().filter_map(Value::as_str).map(|name| describe::clean(name, 60)).collect();
        (!names.is_empty()).then(|| names.join(", "))
    }

    /// The shell command that repeats the run. It is never shortened to fit, since a partial command would
    /// not run.
    pub fn command(self) -> Option<String> {
        self.plan.get("command")?.as_str().map(|command| describe::clean(command, 4096))
    }

    /// The faults of the plan, in one line.
    pub(crate) fn nemesis(self) -> Option<String> {
        let nemesis = self.plan.get("nemesis")?;
        if let Some(script) = nemesis.get("script").and_then(Value::as_array) {
            return Some(format!("scripted: {}", describe::counted(script.len() as u64, "step", "steps")));
        }
        let kinds = nemesis.get("kinds")?.as_array()?;
        let names: Vec<&str> = kinds.iter().filter_map(Value::as_str).collect();
        if names.is_empty() {
            return Some("none".to_owned());
        }
        let every = nemesis.get("interval").and_then(Value::as_str);
        let every = every.map(|every| format!(", one every {every} on average"));
        let every = every.as_deref().unwrap_or(if nemesis["adaptive"] == true {
            ", with the adaptive nemesis"
        } else {
            ""
        });
        Some(describe::clean(&format!("{}{every}", names.join(", ")), 300))
    }

    /// The fields that matter to a reader, with their names.
    pub fn rows(self) -> Vec<(&'static str, String)> {
        let fields = [
            ("system", self.system()),
            ("nodes", self.text("nodes")),
            ("workload", self.workload()),
            ("workload options", self.text("workload-options")),
            ("nemesis", self.nemesis()),
            ("time limit", self.text("time-limit")),
            ("rate", self.rate()),
            ("clients", self.text("concurrency")),
            ("seed", self.seed()),
            ("bugs", self.bugs()),
            ("options", self.text("options").filter(|options| options != "{}")),
        ];
        fields.into_iter().filter_map(|(name, value)| value.map(|value| (name, value))).collect()
    }

    fn rate(self) -> Option<String> {
        match self.plan.get("rate")?.as_u64() {
            Some(0) => Some("as fast as the clients can".to_owned()),
            Some(rate) => Some(format!("{} ops/s", describe::count(rate))),
            None => self.text("rate"),
        }
    }
}
