//! What a system and its tests take for granted. A program for Maelstrom follows Maelstrom's conventions, and
//! every other system follows ours.

use rashomon_core::NodeId;

use crate::System;

/// The properties in which a program for Maelstrom differs from other systems.
#[derive(Clone, Copy, Debug)]
#[expect(clippy::struct_excessive_bools, reason = "they are independent of each other")]
pub struct Conventions {
    /// The name of the first node.
    pub first_node: NodeId,
    /// Whether all messages pass the harness through the standard streams of the nodes.
    pub uses_pipes: bool,
    /// Whether it can get each workload of Maelstrom, also one that its file does not list. Requests then
    /// have Maelstrom's types.
    pub takes_any_workload: bool,
    /// Whether its nodes always form one cluster, so that it cannot be a single server.
    pub is_always_cluster: bool,
    /// Whether it gets crashes and duplicated messages only if the user names them. Naming a crash also says
    /// that the program stores its state.
    pub has_gentle_defaults: bool,
    /// Whether a fault may miss it without making the run unknown, as a partition of a single node does.
    pub may_avoid_faults: bool,
    /// Whether the load stays the same under faults on a timer, because exercises are graded by that load.
    pub has_steady_load: bool,
    /// Whether only the final reads must show a write. Each replica must then show the final state itself.
    pub is_judged_at_end: bool,
    /// Whether its error replies are answers, which it may give to any share of the requests.
    pub may_answer_with_errors: bool,
    /// Whether it usually runs without a system file, so that advice cannot name a key of one.
    pub lacks_system_file: bool,
}

impl Conventions {
    /// The conventions of a program for Maelstrom, or else the usual ones.
    pub fn of(speaks_maelstrom: bool) -> Conventions {
        if speaks_maelstrom { MAELSTROM } else { USUAL }
    }
}

const USUAL: Conventions = Conventions {
    first_node: NodeId(1),
    uses_pipes: false,
    takes_any_workload: false,
    is_always_cluster: false,
    has_gentle_defaults: false,
    may_avoid_faults: false,
    has_steady_load: false,
    is_judged_at_end: false,
    may_answer_with_errors: false,
    lacks_system_file: false,
};

const MAELSTROM: Conventions = Conventions {
    first_node: NodeId(0),
    uses_pipes: true,
    takes_any_workload: true,
    is_always_cluster: true,
    has_gentle_defaults: true,
    may_avoid_faults: true,
    has_steady_load: true,
    is_judged_at_end: true,
    may_answer_with_errors: true,
    lacks_system_file: true,
};

impl System {
    /// What the system and its tests take for granted.
    pub fn conventions(&self) -> Conventions {
        Conventions::of(self.declared.speaks_maelstrom)
    }
}
