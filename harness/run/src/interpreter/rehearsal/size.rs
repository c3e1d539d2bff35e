//! A system file without a size gets three nodes. If they are copies that know nothing of each other, the
//! checkers would call a correct single server broken.

use rashomon_core::generator::{Invocation, Keys};
use rashomon_core::{Fallback, Kind, NodeId};
use rashomon_workloads::{Rehearsal, StepSource};

use super::first::rehearse;
use super::miss::{Sent, tries};
use super::old_data::has_locks;
use super::passes::Purpose;
use crate::interpreter::{Interpreter, InterpreterError, Meanwhile, Step};

/// Returns an error if the file has no size, and the nodes share nothing. `steps` of the rehearsal have
/// worked.
pub(super) fn check_size(run: &mut Interpreter<'_>, steps: usize) -> Step {
    if !run.plan().is_size_assumed {
        return Ok(());
    }
    let symptom = if has_locks(run) { separate_locks(run)? } else { separate_data(run, steps)? };
    let Some(symptom) = symptom else { return Ok(()) };
    let nodes = run.plan().nodes;
    let text = format!(
        "the system file does not set `nodes`, so {nodes} nodes run, and {symptom}\n  For a single server, add \
         `nodes = 1`. If the nodes should share their data, add `nodes = {nodes}`, and the checkers decide."
    );
    Err(InterpreterError::Refused(text).into())
}

fn separate_data(run: &mut Interpreter<'_>, steps: usize) -> Step<Option<String>> {
    let (passes, miss) = rehearse(run, Purpose::AcrossNodes, steps)?;
    Ok(miss.filter(|miss| miss.unmet_goal().is_some()).map(|miss| {
        format!("none showed the writes of another in {}{}", tries(run, &passes.retries), miss.evidence(run))
    }))
}

/// Lets clients at two nodes ask for one lock.
fn separate_locks(run: &mut Interpreter<'_>) -> Step<Option<String>> {
    let key = run.workload_mut().keys().map_or_default(Keys::spare);
    let nodes: Vec<NodeId> = run.nodes().iter().copied().take(2).collect();
    let (mut clients, mut grants) = (Vec::new(), Vec::new());
    for node in nodes {
        let mut client = Rehearsal { thread: run.new_client(node), key: key.clone(), done: Vec::new() };
        grants.extend(send_next(run, &mut client, node)?);
        clients.push((client, node));
    }
    if let [first, second] = &grants[..]
        && first.completed.answered != second.completed.answered
    {
        let lines = [first.lines(run), second.lines(run)].concat().join("\n  ");
        return Ok(Some(format!("two of them granted the same lock\n  {lines}")));
    }
    for (mut client, node) in clients {
        if !client.done.is_empty() {
            send_next(run, &mut client, node)?;
        }
        run.end_client(client.thread);
    }
    Ok(None)
}

/// Sends the next step once, and returns it if it has worked.
fn send_next(run: &mut Interpreter<'_>, rehearsal: &mut Rehearsal, node: NodeId) -> Step<Option<Sent>> {
    let Some(StepSource::Own(invocation)) = run.next_rehearsed(rehearsal).map(|step| step.source) else {
        return Ok(None);
    };
    let invocation = Invocation { node: invocation.node.or(Some(node)), ..invocation };
    let completed = run.ask(rehearsal.thread, invocation, Fallback::Always, Meanwhile::ClientsWait)?;
    let Some(completed) = completed.filter(|own| own.is_success && own.op.kind == Kind::Ok) else {
        return Ok(None);
    };
    rehearsal.done.push((completed.open.invocation.clone(), completed.op.clone()));
    Ok(Some(Sent::new(run, completed)))
}
