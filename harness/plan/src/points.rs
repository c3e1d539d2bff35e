//! Which crash points and message points a system allows.

use rashomon_core::{FaultKind, MessageName, MessageRole, NodePhase, Point};
use rashomon_nemesis::config::NamedPoint;

use crate::file::Mistake;
use crate::support::Cluster;
use crate::{Nemesis, Plan, ScriptStep, System, SystemKind, is_first_start};

impl System {
    /// Whether the harness gets each message as a whole, and not as a part of a TCP connection.
    pub fn has_whole_messages(&self) -> bool {
        !self.kind.is_program() || self.conventions().uses_pipes
    }

    /// The smallest cluster of this system in which a kind of fault can reveal a bug.
    pub(crate) fn min_nodes(&self, kind: FaultKind) -> u16 {
        if kind.is_connection() && self.declared.has_client_program { 1 } else { kind.spec().min_nodes }
    }
}

impl Plan {
    /// Whether the run crashes nodes during their first start, before the system file's `setup` runs.
    ///
    /// Random faults do so only at the points that an earlier run has seen. So the first cluster is always
    /// tested while it runs, where a fault can lose data.
    pub fn crashes_in_first_start(&self) -> bool {
        let Some(random) = self.nemesis.random() else {
            return !self.nemesis.first_start_crashes().is_empty();
        };
        self.can_search_first_start()
            && random.learned.knows_first_start()
            && !random.learned.avoided.has_first_start()
    }

    /// Whether random faults may crash the system during its first start, in this run or in a later one.
    pub fn can_search_first_start(&self) -> bool {
        self.nemesis.random().is_some()
            && self.nemesis.has_crash_points()
            && first_start_obstacle(&self.system, self.nodes).is_none()
    }
}

fn first_start_obstacle(system: &System, nodes: u16) -> Option<&'static str> {
    system.kind.external()?.first_start_obstacle(nodes)
}

/// Validates the points of a nemesis.
pub(super) fn check(nemesis: &Nemesis, cluster: Cluster<'_>) -> Result<(), Mistake> {
    let list = if matches!(nemesis, Nemesis::Script(_)) { "script" } else { "recorded" };
    let wrong = |index: usize, reason: String| Mistake::at(&[list, &index.to_string(), "point"], reason);
    let points = nemesis.named_points();
    if nemesis.has_crash_points()
        && let Err(reason) = &cluster.world.crash_points
    {
        let reason = format!("crash points are not possible: {reason}");
        return Err(match points.iter().find(|named| matches!(named.point, Point::File(_))) {
            Some(named) => wrong(named.index, reason),
            None => Mistake::at(&["crash-points"], reason),
        });
    }
    for NamedPoint { index, fault, point, .. } in points {
        fits(&point, fault.kind(), cluster)
            .map_err(|reason| wrong(index, format!("{} at {point}: {reason}", fault.kind())))?;
    }
    Ok(())
}

/// Checks that a kind of fault can wait for a point.
pub(super) fn fits(point: &Point, kind: FaultKind, cluster: Cluster<'_>) -> Result<(), String> {
    let Cluster { system, nodes, world } = cluster;
    let reason = match point {
        Point::File(_) if !point.takes(kind) => {
            Some("only `kill` and `power-off` can wait for a crash point")
        }
        Point::File(point) if point.after.len() > 2 => Some("`after` takes at most two operations"),
        Point::File(_) if is_first_start(Some(point)) => first_start_obstacle(system, nodes),
        Point::File(_) => None,
        Point::Message(message)
            if kind.changes_messages()
                && (MessageName::of(point).is_none()
                    || message.name.is_empty()
                    || message.name.ends_with('*')) =>
        {
            Some("this fault selects messages only by `request`, with a whole name of up to 64 bytes")
        }
        Point::Message(message) if message.role == MessageRole::AfterReply && !point.takes(kind) => {
            Some("only `reset` can wait for `after-reply-to`")
        }
        Point::Message(_) if !point.takes(kind) && !kind.changes_messages() => {
            Some("only `reset`, `stall`, `blackhole`, `pause`, `kill` and `power-off` can wait for a message")
        }
        Point::Message(_) if kind == FaultKind::Pause && !system.has_whole_messages() => {
            Some("`pause` cannot wait for a message of a TCP connection; use `stall`")
        }
        Point::Message(_) if matches!(system.kind, SystemKind::Service) => {
            Some("this kind of run cannot hold a message")
        }
        Point::Message(point)
            if system.has_whole_messages()
                && (point.role != MessageRole::Request || point.port.is_some() || point.during.is_some()) =>
        {
            Some("every message of this system is a `request`, and has no port or phase")
        }
        Point::Message(point) if point.during == Some(NodePhase::FirstStart) => {
            Some("`during` of a message is `recovery` or `serving`")
        }
        Point::Message(_) if nodes < system.min_nodes(FaultKind::Reset) => {
            Some("it needs a connection between two nodes, or a client program")
        }
        Point::Message(point) => {
            let caller =
                point.from.iter().filter(|_| !(point.is_of_clients() && system.declared.has_client_program));
            let roles = || system.roles.iter().map(|role| role.name.as_str());
            return match caller.chain(&point.to).find(|name| roles().all(|role| role != *name)) {
                Some(_) if point.is_of_clients() && !system.declared.has_client_program => {
                    Err("faults hit the connections of clients only with [client.command]".to_owned())
                }
                Some(name) => Err(rashomon_core::unknown("role", name, roles())),
                None if !system.has_whole_messages() => world.supports(FaultKind::Reset, false),
                None => Ok(()),
            };
        }
    };
    reason.map_or(Ok(()), |reason| Err(reason.to_owned()))
}

/// Validates how a step combines `point` and `id` with its other fields.
pub(super) fn check_step(step: &ScriptStep, earlier: &[ScriptStep]) -> Result<(), &'static str> {
    let ScriptStep { name, id, point, fault, .. } = step.clone();
    if id.is_some() && (step.repeat || earlier.iter().any(|other| other.id == id)) {
        Err("an `id` belongs to one fault, so it cannot be shared or repeated")
    } else if id.is_some_and(|id| id > u32::MAX / 2) {
        Err("its `id` is too large")
    } else if point.is_some() && fault.is_none() {
        Err("`point` needs a fault (`do`)")
    } else if is_first_start(point.as_ref())
        && *step != (ScriptStep { name, point, id, fault, ..ScriptStep::default() })
    {
        Err(
            "a crash in the first start comes before all other steps, and takes only `point`, `do`, `name` and `id`",
        )
    } else {
        Ok(())
    }
}
