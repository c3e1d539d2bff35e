//! The interpreter's side of the driver: a world that passes everything to the test's task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, JoinHandle};
use std::time::Duration;

use rashomon_core::{Call, Disruption, Event, FaultId, Impact, NodeId, Time, World, WorldError};
use rashomon_nemesis::FaultCommand;
use rashomon_plan::Plan;
use rashomon_results::Network;
use rashomon_run::progress::NoObserver;
use rashomon_run::{Finished, FinishedRun, RunError, RunWorld, Settings, in_world};
use rashomon_verdict::{Incident, Record};

use super::panics::PanicWatch;

/// What the interpreter asks of the task.
pub(super) enum Command {
    /// Start this call.
    Call(Call),
    /// Start the faults of the service.
    InjectFaults,
    /// End the faults of the service, and send an answer when they have ended.
    Heal,
    /// Answer with the next event, at this time at the latest.
    Poll(Time),
}

/// The time in the run, and the event that has ended a wait.
pub(super) type Answer = (Time, Option<Event>);

/// The task's ends of the channels.
pub(super) struct Turns {
    pub(super) commands: Receiver<Command>,
    pub(super) answers: Sender<Answer>,
    pub(super) recorded_faults: Sender<FaultCommand>,
    /// Whether `inject_faults` has begun and not returned.
    pub(super) is_injecting: Arc<AtomicBool>,
}

/// Runs the plan in a new thread. That thread closes the channel of commands before it checks the history.
pub(super) fn start(
    plan: Plan,
    settings: Settings,
    timeout: Duration,
    panics: Arc<PanicWatch>,
) -> (JoinHandle<Result<FinishedRun, RunError>>, Turns) {
    let (command_sender, commands) = channel();
    let (answers, answer_receiver) = channel();
    let (recorded_faults, fault_receiver) = channel();
    let is_injecting = Arc::new(AtomicBool::new(false));
    let interrupted = Arc::new(AtomicBool::new(false));
    let world = Box::new(ServiceWorld {
        nodes: NodeId::first(plan.nodes),
        now: Time::ZERO,
        panics,
        timeout,
        commands: command_sender,
        answers: answer_receiver,
        recorded_faults: Some(fault_receiver),
        is_injecting: Arc::clone(&is_injecting),
        interrupted: Arc::clone(&interrupted),
    });
    let thread = thread::spawn(move || in_world(&plan, world, &settings, &mut NoObserver, &interrupted));
    (thread, Turns { commands, answers, recorded_faults, is_injecting })
}

struct ServiceWorld {
    nodes: Vec<NodeId>,
    /// The time of the last answer. Every later call begins after it.
    now: Time,
    timeout: Duration,
    commands: Sender<Command>,
    answers: Receiver<Answer>,
    recorded_faults: Option<Receiver<FaultCommand>>,
    is_injecting: Arc<AtomicBool>,
    interrupted: Arc<AtomicBool>,
    panics: Arc<PanicWatch>,
}

impl ServiceWorld {
    /// Interrupts the run if the test has dropped its future.
    fn send(&self, command: Command) {
        if self.commands.send(command).is_err() {
            self.interrupted.store(true, Ordering::Relaxed);
        }
    }

    /// Sends a command and waits for its answer. If the test has dropped its future, the time jumps to
    /// `until`, so that the run still reaches its end.
    fn ask(&mut self, command: Command, until: Time) -> Option<Event> {
        self.send(command);
        let (now, event) = self.answers.recv().unwrap_or((until, None));
        self.now = self.now.max(now);
        event
    }
}

impl World for ServiceWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    fn running(&self) -> Vec<NodeId> {
        self.nodes.clone()
    }

    fn now(&self) -> Time {
        self.now
    }

    fn call(&mut self, call: Call) {
        self.send(Command::Call(call));
    }

    fn call_limit(&self) -> Duration {
        self.timeout
    }

    fn poll(&mut self, until: Time) -> Option<Event> {
        self.ask(Command::Poll(until), until)
    }

    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        self.send(Command::InjectFaults);
        Ok(())
    }

    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.ask(Command::Heal, self.now);
        Ok(())
    }

    fn inject(&mut self, _id: FaultId, _disruption: &Disruption) -> Result<(), WorldError> {
        // The plan has no faults, so the test has injected this one.
        Ok(())
    }

    fn prepare_heal(&mut self, _id: FaultId) -> bool {
        self.ask(Command::Heal, self.now);
        true
    }

    fn heal(&mut self, _id: FaultId) -> Result<Impact, WorldError> {
        Ok(Impact { took_effect: true, ..Impact::default() })
    }
}

impl RunWorld for ServiceWorld {
    fn take_recorded_faults(&mut self) -> Option<Receiver<FaultCommand>> {
        self.recorded_faults.take()
    }

    fn add_facts(&self, record: &mut Record) {
        self.panics.report(record);
        if record.faults.is_empty() && self.is_injecting.load(Ordering::Relaxed) {
            let step = "`inject_faults` neither returned nor recorded a fault; raise `time_limit`, or \
                        implement `Service::fault_log`";
            record.incidents.push((self.now, Incident::NeverFired { step: step.to_owned() }));
        }
    }

    fn finish(&mut self) -> Result<Finished, WorldError> {
        Ok(Finished { network: Network::new([], Vec::new()), service_messages: None })
    }
}
