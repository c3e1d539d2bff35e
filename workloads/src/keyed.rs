//! What workloads with independent keys have in common.

use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Keys, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, Rng, Time, Value};

use crate::expected::Sets;
use crate::rehearsal::{Rehearsal, Step, has_content};
use crate::{Backlog, Request, Sightings, Workload};

/// Maximum number of operations that are generated to find one with a given name.
const MAX_DRAWS: usize = 1000;

/// A workload whose operations each use one key, and do not depend on replies.
pub trait KeyedWorkload: Default + Send + 'static {
    /// Whether each key is a set of unique integers, which may become visible late.
    #[doc(hidden)]
    const IS_SET: bool = false;
    /// See [`Workload::overwrites`].
    const OVERWRITES: bool = false;
    /// Whether a client can keep others from writing to a key, also between its requests.
    const HAS_LEASES: bool = false;

    /// See [`Workload::covers`]. The keys need not be compared.
    fn covers(_write: &Invocation, _earlier: &Invocation) -> bool {
        true
    }

    /// The next operation, on a key from [`Keys::draw`].
    fn next(&mut self, keys: &mut Keys, context: &mut GeneratorContext<'_>) -> Next<Invocation>;

    /// See [`Workload::request`].
    fn request(&self, invocation: &Invocation) -> Request;

    /// See [`Workload::response`].
    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String>;

    /// See [`Workload::is_write`].
    fn is_write(&self, invocation: &Invocation) -> bool {
        !self.request(invocation).read_only
    }

    /// See [`Workload::read_back`].
    fn read_back(&self, _write: &Invocation) -> Option<Invocation> {
        None
    }

    /// The reads for the end of a run. The default is one operation `read` for each key.
    fn final_reads(&self, keys: &Keys) -> Vec<Invocation> {
        keys.all().iter().map(|key| Invocation::new("read", key, Value::Null)).collect()
    }

    /// See [`Workload::shows_data`].
    #[doc(hidden)]
    fn shows_data(result: &Value) -> bool {
        has_content(result)
    }

    /// See [`Workload::rehearse`].
    #[doc(hidden)]
    fn rehearse(&mut self, _rehearsal: &Rehearsal, _keys: &mut Keys) -> Option<Step> {
        None
    }

    /// See [`Workload::adopt`].
    #[doc(hidden)]
    fn adopt(&mut self, _invocation: &mut Invocation) -> Result<(), String> {
        Ok(())
    }

    /// Creates the workload for one run. It replaces a key once many operations on it have an unknown
    /// outcome.
    fn over(keys: Keys) -> Box<dyn Workload> {
        Box::new(Keyed { keys, inner: Self::default(), backlog: None, expected: None })
    }
}

struct Keyed<W> {
    keys: Keys,
    inner: W,
    backlog: Option<Backlog>,
    expected: Option<Sets>,
}

impl<W: KeyedWorkload> Generator<Invocation> for Keyed<W> {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        self.inner.next(&mut self.keys, context)
    }

    fn update(&mut self, thread: usize, op: &Op) {
        self.backlog.iter_mut().for_each(|backlog| backlog.observe_set(op));
        if let Some(expected) = &mut self.expected {
            expected.prune(&self.keys);
            expected.update(thread, op);
        }
        if let (Kind::Info, Some(key)) = (op.kind, &op.key) {
            self.keys.info(key);
        }
    }
}

impl<W: KeyedWorkload> Workload for Keyed<W> {
    fn request(&self, invocation: &Invocation) -> Request {
        self.inner.request(invocation)
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        self.inner.response(invocation, reply)
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        self.inner.is_write(invocation)
    }

    fn read_back(&self, write: &Invocation) -> Option<Invocation> {
        self.inner.read_back(write)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        self.inner.final_reads(&self.keys)
    }

    fn shows_data(&self, result: &Value) -> bool {
        W::shows_data(result)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        self.inner.rehearse(rehearsal, &mut self.keys)
    }

    fn allow_lag(&mut self) {
        self.expected = W::IS_SET.then(Sets::default);
    }

    fn is_behind(&self, _invocation: &Invocation, completion: &Op) -> bool {
        self.expected.as_ref().is_some_and(|expected| expected.is_behind(completion))
    }

    fn sightings(&mut self) -> Option<&mut Sightings> {
        Some(&mut self.expected.as_mut()?.sightings)
    }

    fn track_backlog(&mut self) {
        self.backlog = W::IS_SET.then(Backlog::default);
    }

    fn backlog(&mut self) -> Option<&mut Backlog> {
        self.backlog.as_mut()
    }

    fn write_again(&mut self, write: &Invocation, rng: &mut Rng) -> Option<Invocation> {
        let mut keys = self.keys.scratch();
        let mut context = GeneratorContext {
            now: Time::ZERO,
            stalls: &rashomon_core::Stalls::NONE,
            free: &[0],
            threads: 1,
            rng,
        };
        (0..MAX_DRAWS).find_map(|_| match self.inner.next(&mut keys, &mut context) {
            Next::Do(_, drawn) if drawn.f == write.f && W::covers(&drawn, write) => {
                Some(Invocation { key: write.key.clone(), ..drawn })
            }
            Next::Do(..) | Next::Wait(_) | Next::Done => None,
        })
    }

    fn covers(&self, write: &Invocation, earlier: &Invocation) -> bool {
        write.key == earlier.key && W::covers(write, earlier)
    }

    fn may_block(&self, invocation: &Invocation) -> bool {
        W::HAS_LEASES && self.is_write(invocation)
    }

    fn overwrites(&self) -> bool {
        W::OVERWRITES
    }

    fn keys(&mut self) -> Option<&mut Keys> {
        Some(&mut self.keys)
    }

    fn adopt(&mut self, _thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        self.inner.adopt(invocation)
    }
}
