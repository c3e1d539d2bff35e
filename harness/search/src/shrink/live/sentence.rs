//! Describes a script in English.

use std::time::Duration;

use rashomon_core::{Fault, FaultKind, Point, Shape, SmallMap, Target};
use rashomon_plan::{Nemesis, Plan};

/// The faults of a shrunk plan, such as `partition the leader for 6 s`.
pub fn sentence(plan: &Plan) -> String {
    let steps = if let Nemesis::Script(script) = &plan.nemesis { &script.steps[..] } else { &[] };
    let mut parts = Vec::new();
    let mut active_until = Duration::ZERO;
    let mut starts = SmallMap::new();
    for step in steps {
        let Some(fault) = &step.fault else { continue };
        let trigger = step.at.or_else(|| starts.get(step.once_after.first()?).copied());
        let at = trigger.unwrap_or_default() + step.after;
        let lasts = step.lasts.unwrap_or_default();
        starts.extend(step.name.as_ref().map(|name| (name, at)));
        let follows_restart = step.point.is_some() && step.at.is_none() && step.after.is_zero();
        let link = match (parts.is_empty(), at < active_until && !follows_restart) {
            (true, _) => "",
            (false, true) => "meanwhile ",
            (false, false) => "then ",
        };
        let leader = step.leader_as.map_or_default(|name| format!(" ({name} leads)"));
        parts.push(match &step.point {
            Some(Point::Message(message)) if fault.kind().changes_messages() => {
                format!("{link}{}{leader} of each `{}` for {} s", action(fault), message.name, seconds(lasts))
            }
            Some(point @ Point::Message(message))
                if fault.kind().is_connection() || fault.target() == Some(Target::One) =>
            {
                let kind = fault.kind();
                let role = if message.is_of_clients() { &message.to } else { &message.from };
                let target = role.as_deref().unwrap_or("the caller");
                let length = (kind == FaultKind::Stall).then(|| format!(" for {} s", seconds(lasts)));
                format!("{link}{kind} {}{}", point.place(kind, target), length.unwrap_or_default())
            }
            Some(point) if plan.nodes == 1 => {
                format!("{link}{} at {point}", fault.kind().name().replace('-', " "))
            }
            Some(point) => format!("{link}{}{leader} at {point}", action(fault)),
            None => format!("{link}{}{leader} for {} s", action(fault), seconds(lasts)),
        });
        active_until = active_until.max(at + lasts);
    }
    if parts.is_empty() {
        parts.push(format!("no fault for {} s", seconds(plan.time_limit)));
    }
    if !plan.mix.is_empty() {
        parts.push(format!("with the workload options {}", plan.mix));
    }
    parts.join(", ")
}

fn seconds(time: Duration) -> f64 {
    time.as_millis() as f64 / 1000.0
}

fn nodes(target: &Target) -> String {
    match target {
        Target::Role(role) => format!("every {role}"),
        Target::Nodes(nodes) => rashomon_run::interpreter::names(nodes),
        Target::Leader => "the leader".to_owned(),
        Target::All => "all nodes".to_owned(),
        Target::Clients => "the clients".to_owned(),
        Target::List(parts) => parts.iter().map(nodes).collect::<Vec<_>>().join(" and "),
        _ => "some nodes".to_owned(),
    }
}

fn action(fault: &Fault) -> String {
    let object = match (fault, fault.target()) {
        (Fault::Membership { .. }, _) => return "change the membership".to_owned(),
        (Fault::Partition { shape: Shape::Links(links) }, _) => {
            let links: Vec<String> = links.iter().map(|link| format!("{}>{}", link.from, link.to)).collect();
            return format!("cut the links {}", links.join(" "));
        }
        (Fault::Partition { shape: Shape::Sides(sides) }, _) => {
            sides.iter().map(nodes).collect::<Vec<_>>().join(" | ")
        }
        (_, target) => nodes(&target.unwrap_or_default()),
    };
    if let Fault::Preempt { calls, .. } = fault
        && !calls.is_empty()
    {
        return format!("preempt {object} before `{}`", calls.join("`, `"));
    }
    match fault.kind() {
        FaultKind::PowerOff => format!("power off {object}"),
        FaultKind::Clock => format!("skew the clock of {object}"),
        kind @ (FaultKind::Partition
        | FaultKind::Isolate
        | FaultKind::Kill
        | FaultKind::Pause
        | FaultKind::Preempt
        | FaultKind::Restart
        | FaultKind::Stop
        | FaultKind::Wipe) => format!("{kind} {object}"),
        kind => format!("{kind} on {object}"),
    }
}
