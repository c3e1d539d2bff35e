//! The longest order in which the operations of an anomaly can take effect, and why no operation can follow.

use maud::{Html, html};
use rashomon_core::{Anomaly, History};
use rashomon_results::describe;
use serde_json::Value;

/// Maximum number of steps listed. Earlier steps are omitted.
const LISTED: usize = 30;

/// The longest legal sequential order of operations that the checker found, with the state after each step.
#[derive(Debug)]
pub(crate) struct LongestOrder {
    initial: Option<String>,
    pub(crate) steps: Vec<Step>,
    /// The state after the last step.
    state: Option<String>,
    /// The operations that cannot follow, with the reason if there is one.
    refused: Vec<(u64, Option<String>)>,
}

/// One operation of the order.
#[derive(Debug)]
pub(crate) struct Step {
    /// The index of its invocation.
    pub(crate) op: u64,
    state: Option<String>,
}

impl LongestOrder {
    /// Reads the order from the details of an anomaly. Returns `None` if the checker got stuck at an
    /// operation that is not among those marked `impossible`, since the explanation would then contradict the
    /// drawing.
    pub(crate) fn of(anomaly: &Anomaly, impossible: &[u64]) -> Option<LongestOrder> {
        let details = &anomaly.details;
        let stuck =
            details.get("stuck").and_then(Value::as_u64).filter(|stuck| impossible.contains(stuck))?;
        let list = |name: &str| details.get(name).and_then(Value::as_array).map_or(&[][..], Vec::as_slice);
        let shown = |name: &str| details.get(name).map(describe::value);
        let order: Vec<u64> = list("order").iter().filter_map(Value::as_u64).collect();
        let states = list("states");
        let is_known = states.len() == order.len();
        let steps = order.iter().enumerate().map(|(number, op)| Step {
            op: *op,
            state: states.get(number).filter(|_| is_known).map(describe::value),
        });
        let steps: Vec<Step> = steps.collect();
        let refused = list("impossible").iter().filter_map(|one| {
            let because = one.get("because").and_then(Value::as_str);
            Some((one.get("invoke")?.as_u64()?, because.map(|text| describe::clean(text, 400))))
        });
        let mut refused: Vec<_> = refused.collect();
        if !refused.iter().any(|(op, _)| *op == stuck) {
            refused.insert(0, (stuck, None));
        }
        (!steps.is_empty()).then(|| LongestOrder {
            initial: shown("initial"),
            steps,
            state: shown("state"),
            refused,
        })
    }

    /// The state after an operation of the order.
    pub(crate) fn after(&self, op: u64) -> Option<&str> {
        self.steps.iter().find(|step| step.op == op)?.state.as_deref()
    }

    /// For an operation that cannot follow: the state at the end of the order, and the reason.
    pub(crate) fn refused(&self, op: u64) -> Option<(&str, &str)> {
        let (_, because) = self.refused.iter().find(|(refused, _)| *refused == op)?;
        Some((self.state.as_deref()?, because.as_deref().unwrap_or("it cannot follow")))
    }

    /// The state at the end of the order.
    pub(crate) fn state(&self) -> Option<&str> {
        self.state.as_deref()
    }

    /// Renders the order as a list.
    pub(crate) fn list(&self, history: &History) -> Html {
        let name = |index: u64| {
            let op = history.labels().of(index);
            history.op(index).map_or_else(
                || format!("op {op}"),
                |invoke| {
                    let (action, result) = describe::in_short(invoke, history.partner_of(invoke));
                    format!("{action} → {result} (op {op})")
                },
            )
        };
        let skipped = self.steps.len().saturating_sub(LISTED);
        html! {
            details.order-steps open[self.steps.len() <= 8] {
                summary { "The state after each operation of the longest possible order" }
                ol {
                    @if skipped == 0 {
                        @if let Some(initial) = &self.initial { li value="0" { "the initial state is " b { (initial) } } }
                    }
                    @for (number, step) in self.steps.iter().enumerate().skip(skipped) {
                        li value=(number + 1) {
                            code { (name(step.op)) }
                            @if let Some(state) = &step.state { ": the state is then " b { (state) } }
                        }
                    }
                }
                ul {
                    @for (op, because) in &self.refused {
                        li.refused {
                            code { (name(*op)) } " cannot follow"
                            @if let Some(because) = because { ": " (because) }
                        }
                    }
                }
            }
        }
    }
}
