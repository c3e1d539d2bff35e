//! The warm-up of the workload `recovery`. It shows the user which pages the requests reach.

use std::collections::BTreeSet;
use std::time::Duration;

use rashomon_core::generator::Invocation;
use rashomon_core::{Deadline, Fallback, Kind, NodeId, OrderBy, Outcome, ReasonKind, TestCommand, Value};
use rashomon_plan::{ExternalProgram, secrets};
use rashomon_results::{Note, NoteKind};

use super::evidence;
use super::warm_up::await_open;
use crate::interpreter::capabilities::opened_connections;
use crate::interpreter::{Interpreter, InterpreterError, Report, Step, TICK, serving};

/// A port that has given no reply in HTTP for this long, although it accepts connections, has another
/// protocol.
const OTHER_PROTOCOL: Duration = Duration::from_secs(10);

/// Waits until every request succeeds, and notes the replies. A request that was only guessed is left out if
/// it keeps failing.
pub(super) fn learn_reach(run: &mut Interpreter<'_>, program: &dyn ExternalProgram) -> Step {
    let mut requests = run.workload().final_reads();
    requests.order_by_key(|request| program.is_guess(&request.f));
    let (mut described, mut notes) = (Vec::new(), Vec::new());
    let thread = run.new_client(run.nodes()[0]);
    let mut end = None;
    for request in &requests {
        let mut refusal = None;
        if program.is_guess(&request.f) {
            // The guesses come last, and share one timeout.
            let end = end.get_or_insert_with(|| run.deadline(run.now(), run.baseline().warm_up_timeout));
            refusal = try_guess(run, program, request, end)?;
        }
        let reply =
            if let Some(reason) = refusal { Err(reason) } else { Ok(await_reply(run, thread, request)?) };
        let node = serving(run.roles(), &run.workload().request(request).body)[0];
        let host = run.roles().of(node).map_or("", |role| &role.name);
        let url = program.describe_at(&request.f, host, &used_ports(run, host));
        match reply {
            Ok(reply) => described.push(format!("`{url}`{}", describe_reply(&reply))),
            Err(reason) => {
                notes.push(format!("left out `{url}`, which failed without a fault: {reason}"));
                run.leave_out(&request.f);
            }
        }
    }
    notes.insert(0, format!("clients sent {}", described.join(" and ")));
    if run.plan().test_command(TestCommand::Verify).is_none() {
        let file = run
            .plan()
            .system
            .declared
            .new_command
            .as_ref()
            .map_or_default(|command| format!("write this test with `{command}`, and "));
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

/// Where the redirects of a request have led, and the status and the title of that page.
fn describe_reply(reply: &Value) -> String {
    let Some(status) = reply["status"].as_u64() else { return String::new() };
    let mut parts = Vec::new();
    parts.extend(reply["url"].as_str().map(|url| format!("redirected to {url}")));
    parts.push(format!("status {status}"));
    parts.extend(reply["location"].as_str().map(|url| format!("not followed to {url}")));
    parts.extend(reply["title"].as_str().map(|title| format!("title \"{title}\"")));
    format!(" ({})", parts.join(", "))
}

/// The ports of a role to which clients have connected.
fn used_ports(run: &Interpreter<'_>, role: &str) -> String {
    let has_role = |node| run.roles().of(node).is_some_and(|own| own.name == role);
    let connections = opened_connections(run.world()).into_iter();
    let used = connections.filter(|(link, _)| link.from == NodeId::CLIENTS && has_role(link.to));
    let ports: BTreeSet<String> = used.map(|(_, port)| port.to_string()).collect();
    Vec::from_iter(ports).join("|")
}

/// Repeats a request until it succeeds, and otherwise returns its error at the `end`. These attempts are not
/// in the history, where they would be an operation that has never worked.
fn try_guess(
    run: &mut Interpreter<'_>,
    program: &dyn ExternalProgram,
    request: &Invocation,
    end: &Deadline,
) -> Step<Option<String>> {
    let body = run.workload().request(request).body;
    let soon = run.deadline(run.now(), OTHER_PROTOCOL);
    let mut is_first = true;
    loop {
        let (error, may_be_starting) = match run.request(serving(run.roles(), &body), body.clone())? {
            Outcome::Ok(..) => return Ok(None),
            Outcome::Fail(reason) | Outcome::Info(reason) => {
                (reason.text, reason.kind != ReasonKind::Indeterminate)
            }
            Outcome::Mismatch(_, text) | Outcome::Malformed(_, text) => (text, false),
        };
        let error = error.lines().next().unwrap_or_default().to_owned();
        if let Err(halt) = run.check_nodes() {
            let text = format!("clients had sent `{}` to a port that may not speak HTTP", request.f);
            run.report(Report::Note(Note::new(NoteKind::Advice, program.with_advice(&text))));
            return Err(halt);
        }
        if end.has_passed(run.now()) || !may_be_starting && soon.has_passed(run.now()) {
            return Ok(Some(error));
        }
        if std::mem::take(&mut is_first) {
            run.report(Report::Warning(format!("`{}` does not succeed yet: {error}", request.f)));
        }
        run.wait(TICK * 5)?;
    }
}

fn await_reply(run: &mut Interpreter<'_>, thread: usize, request: &Invocation) -> Step<Value> {
    let end = run.deadline(run.now(), run.baseline().warm_up_timeout);
    let mut is_first = true;
    loop {
        run.invoke(thread, request.clone(), Fallback::Always)?;
        let op = await_open(run)?.pop().expect("one operation was open").op;
        if op.kind == Kind::Ok {
            return Ok(op.value);
        }
        run.check_nodes()?;
        if end.has_passed(run.now()) {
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
        if is_first {
            is_first = false;
            run.report(Report::Warning(format!(
                "`{}` does not succeed yet: {}",
                op.f,
                op.error.unwrap_or_default().lines().next().unwrap_or_default()
            )));
        }
        run.wait(TICK * 5)?;
    }
}
