//! Invariants of a system, checked against the probes of its nodes.

use std::collections::BTreeMap;
use std::fmt;

use crate::{AnyProbe, Gather, NodeId, Probe, Time};

/// A violation of an invariant.
#[derive(Clone, Debug, PartialEq)]
pub struct Violation {
    /// The invariant's name, which is also the name of the anomaly: `election-safety`.
    pub invariant: &'static str,
    /// A one-sentence explanation that names the nodes and values.
    pub because: String,
}

type ProbeCheck<P> = Box<dyn FnMut(Time, NodeId, &P) -> Result<(), String> + Send>;
type StatusCheck<P> = Box<dyn Fn(&BTreeMap<NodeId, &P>) -> Result<(), String> + Send>;

enum Check<P> {
    /// After each probe.
    Always(ProbeCheck<P>),
    /// When all faults are over.
    OnceRecovered(StatusCheck<P>),
}

/// A predicate over the probes of all nodes, checked after each of them.
///
/// A missing probe must never violate it: a process that dies may lose its last probes. The probes of one
/// node come in the order it emitted them, those of different nodes in any order, so only their times may be
/// compared.
///
/// An invariant that holds [once the system has recovered](Invariant::once_recovered) is a predicate over the
/// status of all nodes.
///
/// A check may use `assert!`: a run treats a panic like a returned error.
pub struct Invariant<P> {
    /// The name: `election-safety`.
    pub name: &'static str,
    /// The guarantee, in one sentence, with the paper's section.
    pub promise: &'static str,
    /// Whether the invariant holds only with correct clocks and without pauses. Only simulations without such
    /// faults can check it, since a real process may be descheduled at any moment.
    #[doc(hidden)]
    pub needs_timely_nodes: bool,
    check: Check<P>,
}

impl<P> Invariant<P> {
    fn of(name: &'static str, promise: &'static str, check: Check<P>) -> Invariant<P> {
        Invariant { name, promise, needs_timely_nodes: false, check }
    }

    /// An invariant whose `check` sees each probe with its time and node, and returns an error that says what
    /// is wrong.
    pub fn new(
        name: &'static str,
        promise: &'static str,
        check: impl FnMut(Time, NodeId, &P) -> Result<(), String> + Send + 'static,
    ) -> Invariant<P> {
        Invariant::of(name, promise, Check::Always(Box::new(check)))
    }

    /// An invariant that faults may break temporarily, but that must hold after the last fault. It detects a
    /// system that works but has lost its fault tolerance, for example because a replica never caught up.
    ///
    /// `check` sees the [status](crate::Node::status) of every node that reports one. A violation counts if
    /// it lasts. Only simulations can check this, since the status of a process is in its memory.
    pub fn once_recovered(
        name: &'static str,
        promise: &'static str,
        check: impl Fn(&BTreeMap<NodeId, &P>) -> Result<(), String> + Send + 'static,
    ) -> Invariant<P> {
        Invariant::of(name, promise, Check::OnceRecovered(Box::new(check)))
    }

    /// Whether the invariant must hold only once the system has recovered.
    #[doc(hidden)]
    pub fn needs_recovery(&self) -> bool {
        matches!(self.check, Check::OnceRecovered(_))
    }

    /// Restricts the invariant to runs with correct clocks and without pauses.
    #[must_use]
    pub fn if_nodes_are_timely(self) -> Invariant<P> {
        Invariant { needs_timely_nodes: true, ..self }
    }

    /// Checks one more probe.
    #[doc(hidden)]
    pub fn observe(&mut self, at: Time, node: NodeId, probe: &P) -> Result<(), Violation> {
        let Check::Always(check) = &mut self.check else { return Ok(()) };
        check(at, node, probe)
            .map_err(|because| Violation { invariant: self.name, because: crate::plain(&because) })
    }

    /// Checks the status of all nodes, after the system had time to recover.
    #[doc(hidden)]
    pub fn check_recovery(&self, status: &BTreeMap<NodeId, &P>) -> Result<(), Violation> {
        let Check::OnceRecovered(check) = &self.check else { return Ok(()) };
        check(status).map_err(|because| Violation { invariant: self.name, because: crate::plain(&because) })
    }
}

impl<P: Probe> Invariant<P> {
    /// Converts to an invariant over [`AnyProbe`]s. It ignores the probes of other systems.
    #[doc(hidden)]
    pub fn erased(self) -> Invariant<AnyProbe> {
        let Invariant { name, promise, needs_timely_nodes, check } = self;
        let check = match check {
            Check::Always(mut check) => {
                let check = move |at, node, probe: &AnyProbe| match probe.get() {
                    Some(probe) => check(at, node, probe),
                    None => Ok(()),
                };
                Check::Always(Box::new(check))
            }
            Check::OnceRecovered(check) => {
                Check::OnceRecovered(Box::new(move |status: &BTreeMap<NodeId, &AnyProbe>| {
                    let status = status.iter().filter_map(|(node, probe)| Some((*node, probe.get()?)));
                    check(&status.gather())
                }))
            }
        };
        Invariant { name, promise, needs_timely_nodes, check }
    }
}

impl<P> fmt::Debug for Invariant<P> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Invariant").field("name", &self.name).finish_non_exhaustive()
    }
}
