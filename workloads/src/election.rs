//! ZooKeeper's recipe for electing a primary among its clients.

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, SmallMap, Value};
use serde_json::json;

use crate::numbers::Numbers;
use crate::rehearsal::{self, Rehearsal, has_content};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo};
use crate::znodes::invocation;
use crate::{Field, Znodes};

/// The parent of all candidates.
const PARENT: &str = "/election";
/// The path of a candidate, without its number.
const PREFIX: &str = "/election/n";

/// The workload: every client is a candidate, waits for its turn, acts as the primary, and leaves.
#[derive(Debug, Default)]
pub struct Election {
    /// Keeps the session and the watches of each client.
    sessions: Znodes,
    numbers: Numbers,
    /// The clients that have created a znode to stand for election, by client number.
    candidates: SmallMap<usize, Candidate>,
    /// The znode that each client has just deleted. The client writes to it once more, which must fail.
    deleted: SmallMap<usize, String>,
    /// The client that got the latest successful reply, which is preferred for the next operation. A waiting
    /// client is not preferred. Nor is a primary that has just resigned, so that others see its end before it
    /// joins again.
    busy: Option<usize>,
}

#[derive(Debug)]
struct Candidate {
    /// The path of the znode that represents this candidate.
    path: String,
    step: Step,
}

/// What a candidate does next.
#[derive(Debug, PartialEq, Eq)]
enum Step {
    /// It lists the candidates.
    List,
    /// It sets a watch on this znode, which belongs to the candidate before it.
    Watch(String),
    /// It waits for an event.
    Wait,
    /// It is the primary.
    Lead,
}

impl Election {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "election",
        summary: "elect a primary among themselves, with ZooKeeper's recipe of sequential nodes and watches",
        notes: "Sessions and events work as in [`znodes`](#znodes). Each client is a candidate, and follows \
                these steps:\n\n\
                1. It creates a sequential child of `/election`, and lists the `children`.\n\
                2. If its own child has the lowest number, the client is the primary, and writes to that \
                child.\n\
                3. Otherwise it watches the child before its own, or the whole list. The list is written as \
                `/election/` in `watches` and `events`.\n\
                4. It sends `sync` until an event arrives, and then lists the children again.\n\n\
                A candidate leaves by deleting its child, by closing its session, or by letting the session \
                expire. The reply to `connect` has `\"closed\":false` if the client's previous session may \
                not have ended yet.",
        ops: &["connect", "create", "children", "get", "sync", "set", "delete"],
        requests: &[
            Znodes::INFO.requests[0],
            RequestExample {
                request: r#"{"type":"create","path":"/election/n","value":7,"mode":"sequential","client":{"id":5,"zxid":5,"connection":1,"watches":[]}}"#,
                reply: r#"{"type":"create_ok","path":"/election/n0000000001","zxid":6,"connection":2,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"children","path":"/election","watch":true,"client":{"id":5,"zxid":6,"connection":2,"watches":[]}}"#,
                reply: r#"{"type":"children_ok","children":["n0000000001"],"zxid":6,"connection":3,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"get","path":"/election/n0000000001","watch":false,"client":{"id":5,"zxid":6,"connection":3,"watches":["/election/"]}}"#,
                reply: r#"{"type":"get_ok","node":{"value":7,"version":0,"created":6,"owner":5,"modified":6},"zxid":6,"connection":4,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"sync","client":{"id":5,"zxid":6,"connection":4,"watches":["/election/"]}}"#,
                reply: r#"{"type":"sync_ok","zxid":6,"connection":5,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"set","path":"/election/n0000000001","value":8,"client":{"id":5,"zxid":6,"connection":5,"watches":["/election/"]}}"#,
                reply: r#"{"type":"set_ok","version":1,"zxid":7,"connection":6,"events":[]}"#,
            },
            RequestExample {
                request: r#"{"type":"delete","path":"/election/n0000000001","client":{"id":5,"zxid":7,"connection":6,"watches":["/election/"]}}"#,
                reply: r#"{"type":"delete_ok","zxid":8,"connection":7,"events":["/election/"]}"#,
            },
        ],
        checkers: &["election", "stats", "availability"],
        make: || Box::new(Election::default()),
        fields: &[
            Field::of_client("former"),
            Field::of_client("client"),
            Field::unique("value"),
            Field::optional("mode", "sequential"),
            Field::optional("watch", "false"),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// Chooses the client for the next operation, and prefers the one in `busy`. So elections complete even
    /// if the rate is too low to keep all sessions alive.
    fn choose_thread(&self, context: &mut GeneratorContext<'_>) -> usize {
        match self.busy {
            Some(thread) if context.free.contains(&thread) && context.rng.random_bool(0.8) => thread,
            _ => context.thread(),
        }
    }

    /// The step of a candidate after a successful request. `None` if its node is gone.
    fn after(&self, thread: usize, candidate: Candidate, op: &Op) -> Option<Candidate> {
        let step = match (op.f.as_str(), candidate.step) {
            ("connect" | "delete", _) => return None,
            ("children", _) => {
                let names = op.value["children"].as_array()?.iter().filter_map(Value::as_str);
                let mut paths: Vec<String> = names.map(|name| format!("{PARENT}/{name}")).collect();
                paths.sort_unstable();
                let watches_list = self.sessions.session(thread)?["watches"]
                    .as_array()?
                    .contains(&format!("{PARENT}/").into());
                match paths.binary_search(&candidate.path).ok()? {
                    0 => Step::Lead,
                    _ if watches_list => Step::Wait,
                    place => Step::Watch(paths.swap_remove(place - 1)),
                }
            }
            ("get", _) if op.value["node"].is_null() => Step::List,
            ("get", Step::Watch(_)) => Step::Wait,
            (_, Step::Wait) if op.value["events"] != json!([]) => Step::List,
            (_, step) => step,
        };
        Some(Candidate { path: candidate.path, step })
    }
}

fn has_children(reply: &Value) -> bool {
    has_content(&reply["children"])
}

impl Generator<Invocation> for Election {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        let thread = self.choose_thread(context);
        let Some(client) = self.sessions.session(thread) else {
            return Next::Do(thread, self.sessions.connect(thread));
        };
        if let Some(path) = self.deleted.remove(&thread) {
            let mut write = invocation("delete", json!({ "path": path, "client": client }));
            if context.rng.random_bool(0.5) {
                (write.f, write.value["value"]) = ("set".into(), self.numbers.draw(context.rng).into());
            }
            return Next::Do(thread, write);
        }
        let Some(Candidate { path, step }) = self.candidates.get(&thread) else {
            let value = self.numbers.draw(context.rng);
            let fields = json!({ "path": PREFIX, "value": value, "mode": "sequential", "client": client });
            return Next::Do(thread, invocation("create", fields));
        };
        let next = match (step, context.rng.random_range(0..100_u8)) {
            (Step::List, percent) => {
                invocation("children", json!({ "path": PARENT, "watch": percent < 30, "client": client }))
            }
            (Step::Watch(before), _) => {
                invocation("get", json!({ "path": before, "watch": true, "client": client }))
            }
            // As after a crash of the primary, its node stays until its session expires.
            (Step::Lead, 0) => invocation("connect", json!({ "former": null })),
            (Step::Lead, 1..15) => self.sessions.connect(thread),
            (Step::Lead, 15..30) | (Step::Wait, 0..5) => {
                invocation("delete", json!({ "path": path, "client": client }))
            }
            (Step::Lead, 30..80) => invocation(
                "set",
                json!({ "path": path, "value": self.numbers.draw(context.rng), "client": client }),
            ),
            (Step::Lead, 80..90) => {
                invocation("get", json!({ "path": path, "watch": false, "client": client }))
            }
            (Step::Lead | Step::Wait, _) => invocation("sync", json!({ "client": client })),
        };
        Next::Do(thread, next)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        let writer = self.candidates.get_mut(&thread).filter(|_| matches!(op.f.as_str(), "set" | "delete"));
        match (writer, op.kind) {
            // Keep the session even if the error says that it has ended. The next requests show whether that
            // is true, and whether the write had an effect after all.
            (Some(candidate), Kind::Fail) => {
                candidate.step = Step::List;
                return;
            }
            (Some(candidate), Kind::Ok) if op.f == "delete" => {
                self.deleted.insert(thread, candidate.path.clone());
            }
            _ => {}
        }
        self.sessions.update(thread, op);
        if op.kind != Kind::Ok {
            return;
        }
        let was_primary = self.candidates.get(&thread).is_some_and(|candidate| candidate.step == Step::Lead);
        let candidate = if op.f == "create" {
            op.value["path"].as_str().map(|path| Candidate { path: path.to_owned(), step: Step::List })
        } else {
            self.candidates.remove(&thread).and_then(|candidate| self.after(thread, candidate, op))
        };
        let pauses = candidate.as_ref().map_or(was_primary, |candidate| candidate.step == Step::Wait);
        self.busy = (!pauses).then_some(thread);
        self.candidates.extend(candidate.map(|candidate| (thread, candidate)));
    }
}

impl Workload for Election {
    fn request(&self, invocation: &Invocation) -> Request {
        self.sessions.request(invocation)
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        self.sessions.response(invocation, reply)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        self.sessions.is_write(invocation)
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_children(result)
    }

    /// A client of the rehearsal's own would be a candidate that never leads.
    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<rehearsal::Step> {
        match rehearsal.done.len() {
            0 => Some(rehearsal::Step::of_load("create")),
            1 => Some(rehearsal::Step::of_load("children").shows("a candidate", has_children)),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![invocation("children", json!({ "path": PARENT, "watch": false, "client": null }))]
    }

    fn repeat(&mut self, thread: usize, invocation: Invocation) -> Invocation {
        self.sessions.repeat(thread, invocation)
    }

    fn adopt(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let path = invocation.value["path"].as_str().unwrap_or_default();
        let fits = match &*invocation.f {
            "connect" => return self.sessions.adopt(thread, invocation),
            "sync" => true,
            "create" => path == PREFIX && invocation.value["mode"] == "sequential",
            "children" => path == PARENT,
            _ => path.starts_with(PREFIX),
        };
        if !fits {
            return Err(format!("an election has only the sequential nodes {PREFIX}, below {PARENT}"));
        }
        invocation.value["client"] =
            self.sessions.session(thread).ok_or("this client has no session; `connect` first")?;
        Ok(())
    }

    fn has_state(&self, _thread: usize) -> bool {
        true
    }
}

#[cfg(test)]
mod tests {
    use rashomon_core::Process;

    use super::*;

    #[test]
    fn a_candidate_watches_its_predecessor_and_leads_only_when_it_is_first() {
        let mut election = Election::default();
        let watch = |number| Some(Step::Watch(format!("{PREFIX}{number}")));
        for (f, answer, step) in [
            ("connect", json!({ "id": 5 }), None),
            ("create", json!({ "path": "/election/n3" }), Some(Step::List)),
            ("children", json!({ "children": ["n2", "n4", "n1", "n3"] }), watch(2)),
            ("get", json!({ "node": null }), Some(Step::List)),
            ("children", json!({ "children": ["n1", "n3"] }), watch(1)),
            ("get", json!({ "node": {} }), Some(Step::Wait)),
            ("sync", json!({ "events": [] }), Some(Step::Wait)),
            ("sync", json!({ "events": ["/election/n1"] }), Some(Step::List)),
            ("children", json!({ "children": ["n4", "n3"] }), Some(Step::Lead)),
            ("children", json!({ "children": ["n4"] }), None),
        ] {
            election.update(0, &Op::new(Process::Client(0), Kind::Ok, f, answer));
            assert_eq!(election.candidates.get(&0).map(|candidate| &candidate.step), step.as_ref(), "{f}");
        }
    }
}
