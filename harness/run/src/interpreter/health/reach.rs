//! The warm-up of the workload `recovery`. It finds out how much of a system the requests test.

use std::collections::{BTreeMap, BTreeSet};

use rashomon_core::generator::Invocation;
use rashomon_core::{Fallback, Kind, NodeId, TestCommand, Value};
use rashomon_results::{Note, NoteKind};
use rashomon_system_file::{Program, secrets};

use super::evidence;
use super::warm_up::await_open;
use crate::interpreter::{Interpreter, InterpreterError, Report, Step, TICK, serving};

/// How often each request is sent. A service that gets fewer packets meanwhile is not needed for them.
const ROUNDS: u64 = 12;

/// Waits until every request succeeds, and notes the replies and the services that they do not reach.
pub(super) fn learn_reach(run: &mut Interpreter<'_>, program: &Program) -> Step {
    let (requests, mut described) = (run.workload().final_reads(), Vec::new());
    let thread = run.new_client(run.nodes()[0]);
    for request in &requests {
        let status = await_reply(run, thread, request)?["status"].as_u64();
        let node = serving(run.roles(), &run.workload().request(request).body)[0];
        let host = run.roles().of(node).map_or("", |role| &role.name);
        let port = used_ports(run, host);
        let status = status.map(|status| format!(" (status {status})")).unwrap_or_default();
        described.push(format!("`{}`{status}", program.describe_at(&request.f, host, &port)));
    }
    let before: BTreeMap<_, _> = run.delivered().into_iter().collect();
    for request in (0..ROUNDS).flat_map(|_| &requests) {
        await_reply(run, thread, request)?;
    }
    let (after, opened) = (run.delivered(), run.world().connections());
    let role = |node: NodeId| run.roles().of(node).map(|role| role.name.as_str());
    let mut packets = BTreeMap::<_, u64>::new();
    for (link, count) in after.iter().filter(|(link, _)| opened.iter().any(|(own, _)| own == link)) {
        *packets.entry((role(link.from), role(link.to))).or_default() +=
            count - before.get(link).unwrap_or(&0);
    }
    packets.retain(|_, count| *count >= ROUNDS);
    // The clients have no role.
    let mut reached = BTreeSet::from([None]);
    while let Some((_, to)) =
        packets.keys().find(|(from, to)| reached.contains(from) && !reached.contains(to))
    {
        reached.insert(*to);
    }
    let targets = program.roles.iter().filter(|role| role.faults && !role.clients && !opened.is_empty());
    let others: Vec<&str> =
        targets.map(|role| &*role.name).filter(|name| !reached.contains(&Some(name))).collect();

    let mut notes = vec![format!("clients sent {}", described.join(" and "))];
    if !others.is_empty() {
        notes.push(format!(
            "these requests never reached {}. They do not show whether the system works again after a fault there",
            others.join(", ")
        ));
    }
    if run.plan().test_command(TestCommand::Verify).is_none() {
        let file = program
            .new_command
            .as_ref()
            .map(|command| format!("write this test with `{command}`, and "))
            .unwrap_or_default();
        notes.push(format!(
            "this test checked recovery, and no data. To check data, {file}add your own tests as [tests], or a \
             workload such as `records`"
        ));
    }
    for text in notes {
        run.report(Report::Note(Note::new(NoteKind::Scope, secrets::redact(&text))));
    }
    Ok(())
}

/// The ports of a role to which clients have connected.
fn used_ports(run: &Interpreter<'_>, role: &str) -> String {
    let has_role = |node| run.roles().of(node).is_some_and(|own| own.name == role);
    let connections = run.world().connections().into_iter();
    let used = connections.filter(|(link, _)| link.from == NodeId::CLIENTS && has_role(link.to));
    let ports: BTreeSet<String> = used.map(|(_, port)| port.to_string()).collect();
    Vec::from_iter(ports).join("|")
}

fn await_reply(run: &mut Interpreter<'_>, thread: usize, request: &Invocation) -> Step<Value> {
    let (end, mut is_first) = (run.now() + run.baseline().warm_up_timeout, true);
    loop {
        run.invoke(thread, request.clone(), Fallback::Always)?;
        let op = await_open(run)?.pop().expect("one operation was open").op;
        if op.kind == Kind::Ok {
            return Ok(op.value);
        }
        run.check_nodes()?;
        if run.now() >= end {
            let key = if run.plan().system.recovery.is_adaptive {
                "the role's `timeout`"
            } else {
                "`recovery-timeout`"
            };
            let text = format!(
                "`{}` does not succeed before any fault, within {:?} ({key}){}",
                op.f,
                run.baseline().warm_up_timeout,
                evidence(run, request, &op)
            );
            return Err(InterpreterError::NoService(text).into());
        }
        if std::mem::take(&mut is_first) {
            run.report(Report::Warning(format!(
                "`{}` does not succeed yet: {}",
                op.f,
                op.error.unwrap_or_default()
            )));
        }
        run.wait(TICK * 5)?;
    }
}
