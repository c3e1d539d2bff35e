//! Echo: the reply must repeat the request. This measures the harness itself.

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Op, Rng, Value};

use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, ValuesPerReply, Workload, WorkloadInfo, expect_type};

/// The echo workload: a reply must repeat the number of its request.
#[derive(Debug, Default)]
pub struct Echo {
    last: u64,
    /// Whether the number is part of a string.
    has_text: bool,
}

impl Echo {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "echo",
        summary: "send numbers that must come back unchanged, which measures the harness alone",
        ops: &["echo"],
        requests: &[RequestExample {
            request: r#"{"type":"echo","echo":7}"#,
            reply: r#"{"type":"echo_ok","echo":7}"#,
        }],
        checkers: &["echo", "stats", "availability"],
        make: || Box::new(Echo::default()),
        values_per_reply: Some(ValuesPerReply::Fixed(1)),
        ..WorkloadInfo::DEFAULT
    };

    fn invocation(&self, number: u64) -> Invocation {
        let value = if self.has_text { format!("Please echo {number}").into() } else { number.into() };
        Invocation { f: "echo".into(), key: None, value, node: None }
    }
}

impl Generator<Invocation> for Echo {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        self.last += 1;
        Next::Do(context.thread(), self.invocation(self.last))
    }

    fn update(&mut self, _thread: usize, _op: &Op) {}
}

impl Workload for Echo {
    fn use_types_of_maelstrom(&mut self) {
        self.has_text = true;
    }

    fn request(&self, invocation: &Invocation) -> Request {
        Request::new("echo", [("echo", invocation.value.clone())]).read_only()
    }

    fn response(&self, _invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, "echo_ok")?;
        reply.get("echo").cloned().ok_or_else(|| "echo_ok without `echo`".to_owned())
    }

    fn first_reads(&self) -> Vec<Invocation> {
        Vec::new()
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        rehearsal.done.is_empty().then(|| {
            self.last += 1;
            Step::send(self.invocation(self.last))
        })
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.invocation(self.last + 1)]
    }
}
