//! Counters on which all nodes agree in the end.

use rand::RngExt;
use rashomon_core::generator::{Choice, Generator, GeneratorContext, Invocation, Mix, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use rashomon_core::{Op, Phase, Rng, Value};

use crate::expected::Sums;
use crate::options::Reads;
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type};
use crate::{Backlog, Field};

/// The workloads `g-counter` and `pn-counter`: one counter, whose sum every node returns once the faults are
/// healed and the system had time to settle. Both have the messages of Maelstrom, which has no keys.
///
/// The final reads are invoked with [`Phase::Final`]. Other reads may miss any add.
#[derive(Debug)]
pub struct EventualCounter {
    /// The smallest number that is added.
    least: i64,
    /// The share of reads, in percent.
    reads: u64,
    backlog: Option<Backlog>,
    expected: Option<Sums>,
}

const READS: WorkloadOption = Reads.of(33, (10, 90));

impl EventualCounter {
    /// A counter that only grows.
    pub const GROW_ONLY: WorkloadInfo = WorkloadInfo {
        name: "g-counter",
        summary: "add amounts to one counter, whose sum all nodes must return in the end",
        notes: "The counter is eventually consistent, so only the final reads of a run must include every \
                addition.\n\n\
                The counter begins at 0, which a read may return as `null`. The final reads must also \
                agree on the additions whose outcome is unknown.",
        ops: &["add", "read"],
        requests: &[
            RequestExample { request: r#"{"type":"add","delta":3}"#, reply: r#"{"type":"add_ok"}"# },
            RequestExample { request: r#"{"type":"read"}"#, reply: r#"{"type":"read_ok","value":12}"# },
        ],
        options: &[WorkloadOption::PACED, READS],
        checkers: &["g-counter", "stats", "availability"],
        make: || Box::new(EventualCounter::new(1)),
        ..WorkloadInfo::DEFAULT
    };

    /// A counter that also goes down.
    pub const POSITIVE_NEGATIVE: WorkloadInfo = WorkloadInfo {
        name: "pn-counter",
        summary: "add positive and negative amounts to one counter, whose sum all nodes must return in the end",
        checkers: &["pn-counter", "stats", "availability"],
        make: || Box::new(EventualCounter::new(-5)),
        fields: &[Field::required("delta").signed()],
        ..EventualCounter::GROW_ONLY
    };

    fn new(least: i64) -> EventualCounter {
        EventualCounter { least, reads: READS.default, backlog: None, expected: None }
    }
}

fn invocation(f: &'static str, value: impl Into<Value>) -> Invocation {
    Invocation { f: f.into(), key: None, value: value.into(), node: None }
}

impl Generator<Invocation> for EventualCounter {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let invocation = if Choice::draw(self.reads, context.rng).is_read() {
            invocation("read", Value::Null)
        } else {
            invocation("add", context.rng.random_range(self.least..=5))
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, _thread: usize, op: &Op) {
        self.expected.iter_mut().for_each(|expected| expected.update(op));
        self.backlog.iter_mut().for_each(|backlog| backlog.observe_counter(op));
    }
}

impl Workload for EventualCounter {
    fn request(&self, invocation: &Invocation) -> Request {
        match &*invocation.f {
            "read" => Request::new("read", []).read_only(),
            _ => Request::new("add", [("delta", invocation.value.clone())]),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f != "read" {
            return expect_type(reply, "add_ok").map(|()| invocation.value.clone());
        }
        expect_type(reply, "read_ok")?;
        match reply.get("value") {
            Some(sum) if sum.is_i64() => Ok(sum.clone()),
            // Key-value stores have no value before the first add.
            Some(Value::Null) => Ok(0.into()),
            _ => Err("`value` is not an integer".to_owned()),
        }
    }

    fn allow_lag(&mut self) {
        self.expected = Some(Sums::new());
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        self.expected.as_ref().is_some_and(|expected| expected.is_behind(completion))
    }

    fn converges(&self) -> bool {
        self.expected.is_some()
    }

    fn track_backlog(&mut self) {
        // A sum that also goes down does not show which adds it contains.
        self.backlog = (self.least > 0).then(Backlog::default);
    }

    fn backlog(&mut self) -> Option<&mut Backlog> {
        self.backlog.as_mut()
    }

    fn set_mix(&mut self, mix: Mix) {
        self.reads = mix.get(Reads).unwrap_or(self.reads);
    }

    fn shows_data(&self, result: &Value) -> bool {
        *result != 0
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => Some(Step::send(invocation("add", 1))),
            1 => {
                let read = Step::send(invocation("read", Value::Null));
                Some(read.shows("a sum other than 0", |sum| *sum != 0).may_lag())
            }
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![invocation("read", Phase::Final)]
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::{Seed, Time};

    use super::*;

    #[test]
    fn only_one_of_the_counters_goes_down() {
        for (info, least) in [(EventualCounter::GROW_ONLY, 1), (EventualCounter::POSITIVE_NEGATIVE, -5)] {
            let (mut counter, mut rng) = ((info.make)(), Seed(5).rng());
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng: &mut rng,
            };
            let deltas = (0..500).filter_map(|_| match counter.next(&mut context) {
                Next::Do(_, invocation) => invocation.value.as_i64(),
                other => panic!("{other:?}"),
            });
            assert_eq!(deltas.min(), Some(least));
        }
    }
}
