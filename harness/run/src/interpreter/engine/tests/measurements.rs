//! Measurements on a machine that is slow to inject faults, or is starved. A simulation plays that machine.

use std::cell::RefCell;
use std::rc::Rc;

use rashomon_core::{Background, Call, Cause, Disruption, Event, FaultId, Impact, Validity, WorldError};
use rashomon_results::RunVerdict;
use rashomon_results::measurement::Metric;
use rashomon_sim::Config;

use super::*;

/// A world whose actions in the background take a second. Its clones are its stand-ins.
#[derive(Clone)]
struct SlowWorld(Rc<RefCell<dyn World>>, Vec<NodeId>, ActiveClock);

impl World for SlowWorld {
    fn nodes(&self) -> &[NodeId] {
        &self.1
    }
    fn now(&self) -> Time {
        self.0.borrow().now()
    }
    fn active_clock(&self) -> ActiveClock {
        self.2.clone()
    }
    fn call(&mut self, call: Call) {
        self.0.borrow_mut().call(call);
    }
    fn inject(&mut self, id: FaultId, disruption: &Disruption) -> Result<(), WorldError> {
        self.0.borrow_mut().inject(id, disruption)
    }
    fn heal(&mut self, id: FaultId) -> Result<Impact, WorldError> {
        self.0.borrow_mut().heal(id)
    }
    fn verify_healed(&mut self) -> Result<(), WorldError> {
        self.0.borrow_mut().verify_healed()
    }
    fn end_warm_up(&mut self) -> Result<(), WorldError> {
        Ok(())
    }
    fn running(&self) -> Vec<NodeId> {
        self.0.borrow().running()
    }
    fn poll(&mut self, until: Time) -> Option<Event> {
        self.0.borrow_mut().poll(until)
    }
    fn background(&mut self) -> Result<&mut dyn Background, WorldError> {
        Ok(self)
    }
}

impl Background for SlowWorld {
    fn stand_in(&self) -> Box<dyn World> {
        Box::new(self.clone())
    }

    fn run(
        &mut self,
        action: &mut (dyn FnMut(&mut dyn World) + Send),
        meanwhile: &mut dyn FnMut(),
    ) -> Result<(), WorldError> {
        let end = self.now() + Duration::from_secs(1);
        action(self);
        while self.now() < end {
            meanwhile();
        }
        Ok(())
    }
}

/// Kills one of three servers, on a machine that loses this percentage of its time.
fn measure(percent: u32) -> (RunVerdict, Memory) {
    let plan = plan(
        r#"{"version":1,"system":"echo","nodes":3,"time-limit":"5s","rate":100,"measure":{"max-outage":"100ms"},
        "nemesis":{"script":[{"at":"1s","do":{"fault":"kill"},"for":"2s"}]}}"#,
    );
    let simulation = plan.system.simulate(Config::new(3, plan.seed)).unwrap();
    let mut world = SlowWorld(Rc::new(RefCell::new(simulation)), NodeId::first(3), busy(percent));
    let mut stand_in = world.stand_in();
    let mut workload = (plan.system.workload(&plan.workload).unwrap().make)();
    let options = Options { stand_in: Some(stand_in.as_mut()), ..Options::default() };
    let (record, memory) = interpret_with(&plan, &mut world, workload.as_mut(), options);
    (verdict(&record), memory)
}

#[test]
fn no_request_waits_for_an_injection_or_a_healing() {
    let (verdict, memory) = measure(0);
    for f in ["start-kill", "stop-kill"] {
        let events: Vec<u64> = memory.ops.iter().filter(|op| op.f == f).map(|op| op.index).collect();
        assert!(events[1] - events[0] > 150, "{f}: {events:?}");
    }
    let readings = verdict.measurement.unwrap().readings;
    assert!(readings[&Metric::Outage].value < 100.0 && readings[&Metric::P99].value < 100.0, "{readings:?}");
}

#[test]
fn a_starved_measurement_is_marked_and_passes_no_limit() {
    for (percent, is_starved) in [(20, false), (30, true)] {
        let (verdict, _) = measure(percent);
        assert_eq!(
            verdict.valid,
            if is_starved { Validity::Unknown } else { Validity::Valid },
            "{verdict:?}"
        );
        assert_eq!(verdict.problems.iter().any(|problem| problem.cause == Cause::Starved), is_starved);
        assert_eq!(verdict.measurement.unwrap().starved, is_starved);
    }
}
