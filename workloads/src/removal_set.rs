//! Sets whose elements are also removed.

use std::collections::BTreeMap;

use rand::RngExt;
use rashomon_core::generator::{Choice, Generator, GeneratorContext, Invocation, Keys, Next, WorkloadOption};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Phase, Rng, Value};

use crate::expected::Sets;
use crate::keyed::KeyedWorkload;
use crate::options::{self, Reads};
use crate::rehearsal::{Rehearsal, Step, has_element};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};
use crate::{Field, Set, Sightings};

/// The workload `or-set`: every element is added once, and most are removed once, after their add was
/// acknowledged.
///
/// So sets stay small, and are often empty. A few removals name an element that does not exist, and must
/// fail. The final reads are invoked with [`Phase::Final`], and only they must show what was acknowledged.
#[derive(Debug)]
pub struct RemovalSet {
    keys: Keys,
    /// The workload of grow-only sets, which builds the requests and parses the replies for this one too.
    set: Set,
    last_added: i64,
    /// The elements of each set whose add was acknowledged, and which no operation removes yet.
    present: BTreeMap<String, Vec<Value>>,
    expected: Option<Sets>,
}

const OPTIONS: &[WorkloadOption] = &options::keyed(Reads.of(20, (10, 80)), 3);
/// An element that is never added.
const MISSING: i64 = 0;

impl RemovalSet {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "or-set",
        summary: "add unique elements to sets and remove them again; all nodes must agree in the end",
        notes: "The sets are eventually consistent, so only the final reads of a run must show every \
                change. If the node finds no such element, `remove` must fail with error 22 and change \
                nothing.\n\n\
                A read lists each element once, in any order. The final reads must also agree on the \
                requests whose outcome is unknown.",
        ops: &["add", "remove", "read"],
        requests: &[
            RequestExample {
                request: r#"{"type":"add","key":"0","element":7}"#,
                reply: r#"{"type":"add_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"remove","key":"0","element":7}"#,
                reply: r#"{"type":"remove_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"read_set","key":"0"}"#,
                reply: r#"{"type":"read_set_ok","value":[5,7]}"#,
            },
        ],
        options: OPTIONS,
        checkers: &["or-set", "stats", "availability"],
        make: || {
            let (keys, present) = (Keys::of(OPTIONS), BTreeMap::new());
            Box::new(RemovalSet { keys, set: Set::default(), last_added: 0, present, expected: None })
        },
        values_per_reply: Some(ValuesPerReply::OfKeys(1)),
        fields: &[Field::unique("add.element")],
        ..WorkloadInfo::DEFAULT
    };
}

impl Generator<Invocation> for RemovalSet {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let key = self.keys.draw(context.rng);
        if !self.present.contains_key(&key) {
            // Forget the keys that were replaced by new ones.
            self.present.retain(|key, _| self.keys.is_active(key));
        }
        let present = self.present.entry(key.clone()).or_default();
        let invocation = match self.keys.choose(context.rng) {
            Choice::Read(_) => Invocation::new("read", key, Value::Null),
            Choice::Write(..25) if context.rng.random_ratio(1, 8) => Invocation::new("remove", key, MISSING),
            Choice::Write(..50) if !present.is_empty() => {
                let element = present.swap_remove(context.rng.random_range(0..present.len()));
                Invocation::new("remove", key, element)
            }
            Choice::Write(_) => {
                self.last_added += 1;
                Invocation::new("add", key, self.last_added)
            }
        };
        Next::Do(context.thread(), invocation)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        if let Some(expected) = &mut self.expected {
            expected.prune(&self.keys);
            expected.update(thread, op);
        }
        let Some(key) = &op.key else { return };
        match (op.kind, op.f.as_str()) {
            (Kind::Info, _) => self.keys.info(key),
            (Kind::Ok, "add") | (Kind::Fail, "remove") if op.value != MISSING => {
                self.present.entry(key.clone()).or_default().push(op.value.clone());
            }
            (Kind::Invoke | Kind::Ok | Kind::Fail, _) => {}
        }
    }
}

impl Workload for RemovalSet {
    fn request(&self, invocation: &Invocation) -> Request {
        if invocation.f != "remove" {
            return self.set.request(invocation);
        }
        let key = ("key", invocation.key.clone().into());
        Request::new("remove", [key, ("element", invocation.value.clone())])
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        if invocation.f != "remove" {
            return self.set.response(invocation, reply);
        }
        expect_type(reply, "remove_ok").map(|()| invocation.value.clone())
    }

    fn write_again(&mut self, write: &Invocation, _rng: &mut Rng) -> Option<Invocation> {
        self.last_added += 1;
        Some(Invocation::new("add", write.key.clone()?, self.last_added))
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "add"
    }

    fn allow_lag(&mut self) {
        self.expected = Some(Sets::default());
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        self.expected.as_ref().is_some_and(|expected| expected.is_behind(completion))
    }

    fn sightings(&mut self) -> Option<&mut Sightings> {
        Some(&mut self.expected.as_mut()?.sightings)
    }

    fn converges(&self) -> bool {
        self.expected.is_some()
    }

    fn shared_state(&self, read: &Op) -> Value {
        Sets::state(read)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        let read = || rehearsal.send("read", Value::Null);
        match rehearsal.done.len() {
            0 => {
                self.last_added += 1;
                Some(rehearsal.send("add", self.last_added))
            }
            1 => Some(read().lists(rehearsal.argument(0)).may_lag()),
            2 => Some(rehearsal.send("remove", rehearsal.argument(0).clone())),
            3 => {
                let element = rehearsal.argument(0).clone();
                let text = format!("a list without {element}");
                Some(read().shows(text, move |list| !has_element(list, &element)).may_lag())
            }
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.keys.all().iter().map(|key| Invocation::new("read", key.as_str(), Phase::Final)).collect()
    }

    fn adopt(&mut self, _thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let present = self.present.entry(invocation.key.clone().unwrap_or_default()).or_default();
        if invocation.f == "remove" {
            let position = present.iter().position(|element| *element == invocation.value);
            present.remove(position.ok_or("an element can be removed once, after its add has succeeded")?);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rashomon_core::{Process, Seed, Time};

    use super::*;

    #[test]
    fn an_element_is_removed_once_and_after_its_add() {
        let (mut set, mut rng) = ((RemovalSet::INFO.make)(), Seed(5).rng());
        let (mut added, mut removed) = (BTreeSet::new(), BTreeSet::new());
        for _ in 0..2000 {
            let mut context = GeneratorContext {
                now: Time::ZERO,
                stalls: &rashomon_core::Stalls::NONE,
                free: &[0],
                threads: 1,
                rng: &mut rng,
            };
            let Next::Do(_, Invocation { f, key, value, .. }) = set.next(&mut context) else {
                panic!("the workload is endless")
            };
            match &*f {
                "add" => assert!(value != MISSING && added.insert(value.to_string())),
                "remove" if value == MISSING => continue,
                "remove" => assert!(added.contains(&value.to_string()) && removed.insert(value.to_string())),
                _ => continue,
            }
            let (index, time, process) = (0, Time::ZERO, Process::Client(0));
            let (f, error, node) = (f.into_owned(), None, None);
            set.update(0, &Op { index, time, kind: Kind::Ok, process, f, value, key, error, node });
        }
        assert!(removed.len() > added.len() / 2, "{} of {}", removed.len(), added.len());
    }
}
