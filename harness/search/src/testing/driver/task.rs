//! The test's side of the driver: one future that makes all requests, and spawns nothing.

use std::future::{pending, poll_fn};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::Poll;
use std::time::Duration;

use rashomon_core::client::{Attempt, Attempts, Policy, Step};
use rashomon_core::rpc::parse_reply;
use rashomon_core::{Call, Event, NodeId, Time, Value};

use super::world::{Command, Turns};
use super::{RequestError, Service};
use crate::testing::TestError;

/// The pause after an attempt that took no time. Without it, endless retries could keep a virtual clock from
/// advancing. The first such attempt of an instant has no pause, so that the next request can follow it
/// before the system's tasks run.
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(1);

/// Carries out the commands of the interpreter until it has no more, or the test records a wrong fault.
pub(super) async fn serve(
    service: &impl Service,
    nodes: &[NodeId],
    policy: Policy,
    turns: Turns,
) -> Result<(), TestError> {
    let Turns { commands, answers, recorded_faults, is_injecting } = turns;
    let log = service.fault_log().cloned().unwrap_or_default();
    let client = Client { service, policy, start: service.now(), last_instant: AtomicU64::new(u64::MAX) };
    let mut calls = Vec::new();
    let mut faults = None;
    // This blocks only while the interpreter computes its next step.
    while let Ok(command) = commands.recv() {
        let event = match command {
            Command::Call(call) => {
                calls.push(Box::pin(client.call(call)));
                continue;
            }
            Command::InjectFaults => {
                faults = Some(Box::pin(async {
                    is_injecting.store(true, Ordering::Relaxed);
                    service.inject_faults().await;
                    is_injecting.store(false, Ordering::Relaxed);
                    pending().await
                }));
                continue;
            }
            Command::Heal => {
                if faults.take().is_some() {
                    service.heal().await;
                }
                None
            }
            Command::Poll(until) => {
                // A fault ends the wait, so that the history has it at the right time.
                let recorded = async {
                    log.changed().await;
                    None
                };
                let next = race(recorded, client.until(until, next_completion(&mut calls)));
                match &mut faults {
                    Some(faults) => race(faults, next).await,
                    None => next.await,
                }
            }
        };
        for entry in log.take_unread() {
            if recorded_faults.send(entry.into_command(nodes)?).is_err() {
                break;
            }
        }
        if answers.send((client.now(), event)).is_err() {
            break;
        }
    }
    Ok(())
}

/// The result of the future that is ready first. If both are, that is `preferred`.
async fn race<T>(preferred: impl Future<Output = T>, other: impl Future<Output = T>) -> T {
    let mut preferred = pin!(preferred);
    let mut other = pin!(other);
    poll_fn(|cx| match preferred.as_mut().poll(cx) {
        Poll::Pending => other.as_mut().poll(cx),
        ready @ Poll::Ready(_) => ready,
    })
    .await
}

/// Waits until one of the calls has ended, and removes it.
async fn next_completion(calls: &mut Vec<Pin<Box<impl Future<Output = Event>>>>) -> Event {
    poll_fn(|cx| {
        for position in 0..calls.len() {
            if let Poll::Ready(event) = calls[position].as_mut().poll(cx) {
                drop(calls.remove(position));
                return Poll::Ready(event);
            }
        }
        Poll::Pending
    })
    .await
}

struct Client<'a, S> {
    service: &'a S,
    policy: Policy,
    /// The start of the run, on the clock of the service.
    start: Duration,
    /// When an attempt last took no time, in nanoseconds of the run.
    last_instant: AtomicU64,
}

impl<S: Service> Client<'_, S> {
    fn now(&self) -> Time {
        self.service.now().saturating_sub(self.start).into()
    }

    /// The result of a future, unless the deadline comes first.
    async fn until<T>(&self, deadline: Time, future: impl Future<Output = T>) -> Option<T> {
        let timeout = async {
            self.sleep_until(deadline).await;
            None
        };
        race(async { Some(future.await) }, timeout).await
    }

    async fn sleep_until(&self, time: Time) {
        let left = time.since(self.now());
        if !left.is_zero() {
            self.service.sleep(left).await;
        }
    }

    /// Makes the attempts of one operation, by the same outcome rules as all other clients.
    async fn call(&self, call: Call) -> Event {
        let Call { process, sequence, nodes, read_only, mut body, fallback, .. } = call;
        body.insert("session".to_owned(), process.into());
        body.insert("sequence".to_owned(), sequence.into());
        let mut attempts = Attempts::new(self.policy, nodes, read_only, self.now()).with_fallback(fallback);
        loop {
            let begun = self.now();
            match attempts.step(begun) {
                Step::Try(node, deadline) => {
                    let reply = self.until(deadline, self.service.request(node, body.clone().into())).await;
                    attempts.ended(attempt_of(reply).or_missing_key(&body));
                    if self.now() == begun && self.last_instant.swap(begun.0, Ordering::Relaxed) == begun.0 {
                        self.service.sleep(SHORTEST_ATTEMPT).await;
                    }
                }
                Step::Pause(until) => self.sleep_until(until).await,
                Step::Finish(outcome) => return Event::Completion { process, outcome },
            }
        }
    }
}

/// `reply` is `None` after a timeout.
fn attempt_of(reply: Option<Result<Value, RequestError>>) -> Attempt {
    match reply {
        Some(Ok(Value::Object(body))) => match parse_reply(body) {
            Ok(Ok(body)) => Attempt::Reply(body),
            Ok(Err(error)) => Attempt::Error(error),
            Err(error) => Attempt::Malformed(error.to_string()),
        },
        Some(Ok(_)) => Attempt::Malformed("the reply is not a JSON object".to_owned()),
        Some(Err(RequestError::NotSent)) => Attempt::Refused,
        Some(Err(RequestError::Indeterminate(reason))) => Attempt::Indeterminate(reason),
        None => Attempt::Indeterminate("timeout".to_owned()),
    }
}
