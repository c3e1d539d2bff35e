//! The main phase of a [measured run](crate::interpreter::measure).
//!
//! Killing or starting a process can take a second. If clients waited for that, the measurement would show
//! an outage that the system did not have. So they go on while the world is busy.

use std::time::Duration;

use rashomon_core::generator::Next;
use rashomon_core::{Deadline, Fallback, Time, Usage, World};
use rashomon_nemesis::FaultCommand;
use rashomon_plan::Measure;
use rashomon_results::Ended;

use super::Interpreter;
use crate::interpreter::capabilities::usage;
use crate::interpreter::clients::Request;
use crate::interpreter::measure::{CALM, MAX_WARM_UP, Meter, RECONNECT, limits};
use crate::interpreter::{Fallible, Halt, Step, TICK, Watcher, until};

/// How often the workload is asked for requests, and the action whether it has ended.
const POLL: Duration = Duration::from_micros(500);

impl Interpreter<'_> {
    /// Warms the system up for a measurement, and returns its resource usage so far. Returns `None` if the
    /// plan measures nothing, or if the run replays a list of operations, which has no rate to measure
    /// against.
    pub(super) fn prepare_measurement(&mut self) -> Step<Option<Usage>> {
        let Some(measure) = self.plan.measure else { return Ok(None) };
        if self.clients.is_exhausted() {
            return Ok(None);
        }
        self.clients.use_planned_rate();
        let warm =
            self.run_clients(self.baseline.recovery_timeout, &mut until(|run| run.successes() > 0)).and_then(
                |()| self.run_clients(MAX_WARM_UP.min(measure.steady.unwrap_or_default() / 2), &mut ()),
            );
        // If the workload completed during warm-up, continue, so that the limits report the missing
        // measurement.
        if !matches!(warm, Err(Halt::Ended(Ended::Complete))) {
            warm?;
        }
        self.drain(&mut ())?;
        Ok(Some(usage(self.world)))
    }

    /// Runs clients and faults, records the measurement and checks its limits.
    pub(super) fn run_measured(&mut self, start: Time, before: Usage) -> Step {
        assert!(!self.measurement.is_running(), "another measurement is under way");
        self.clients.catch_up();
        self.measurement.meter = Some(Meter::new(self.plan, start, self.faults.leader_changes()));
        let steady = self.plan.measure.and_then(|measure| measure.steady);
        let is_all_steady = steady.is_some() && self.plan.kinds().is_empty();
        let result = match steady {
            Some(_) if is_all_steady => self
                .run_clients_as_planned(self.plan.time_limit, &mut ())
                .and_then(|()| self.await_calm(start, &self.deadline(self.now(), CALM), false)),
            Some(steady) => self.run_with_steady_state(start, steady, before),
            None => self.run_and_recover(),
        };
        let end = self.world.now();
        let unsent = self.clients.due();
        self.close_timeline()?;
        // The latencies of open requests count too.
        self.drain(&mut ())?;
        let mut meter = self.measurement.meter.take().unwrap_or_default();
        let used = usage(self.world);
        if is_all_steady {
            meter.end_steady_state(end, before, used);
        }
        let (seen, mut measurement) = meter.finish(end, unsent, used, self.recovery.log.ended.clone());
        self.clients.use_planned_rate();
        measurement.starved = limits::is_starved(&self.stalls(), start..self.now());
        let (reporter, run) = self.reporter_and_run();
        limits::check(reporter, &run, &seen, &measurement)?;
        self.measurement.result = Some(measurement);
        result
    }

    /// Runs a measurement for `compare`: a steady state without faults, then the faults, then the recovery,
    /// all within the time limit.
    fn run_with_steady_state(&mut self, start: Time, steady: Duration, before: Usage) -> Step {
        let end = self.scheduled(start, self.plan.time_limit, self.plan.stretches_time_limit());
        self.run_clients_as_planned(steady.min(self.plan.time_limit), &mut ())?;
        // A system that falls behind without a fault will never catch up.
        let keeps_up = self.overdue() < steady / 4;
        let now = self.world.now();
        let after = self.while_clients_run(Some(&mut ()), usage)?;
        if let Some(meter) = &mut self.measurement.meter {
            meter.end_steady_state(now, before, after);
        }
        let is_over =
            |run: &Interpreter<'_>| run.faults.next_due().is_none() && run.faults.active().is_empty();
        self.run_clients_until(&end, &mut until(is_over))?;
        self.run_until_recovered(&end, keeps_up)
    }

    /// Runs clients and faults until the time limit, heals the active faults, and waits for the recovery.
    fn run_and_recover(&mut self) -> Step {
        self.run_clients_as_planned(self.plan.time_limit, &mut until(|run| run.faults.has_none_left()))?;
        self.faults.stop();
        for id in self.faults.active() {
            self.carry_out_beside(&FaultCommand::Heal { id }, Some(&mut ()))?;
        }
        // Latencies are complete only when the clients have sent all overdue requests. Limits on outage and
        // recovery do not need those.
        let needs_all = |measure: Measure| measure.max_p99.is_some() || measure.limits().next().is_none();
        let must_catch_up = self.plan.measure.is_some_and(needs_all);
        self.run_until_recovered(&self.deadline(self.now(), self.baseline.recovery_timeout), must_catch_up)?;
        if self.recovery.is_recovering(self.now(), Duration::ZERO) {
            self.check_after_last_fault()
        } else {
            Ok(())
        }
    }

    fn run_until_recovered(&mut self, end: &Deadline, must_catch_up: bool) -> Step {
        self.run_clients_until(
            end,
            &mut until(|run| !run.recovery.is_recovering(run.now(), Duration::ZERO)),
        )?;
        let reconnect =
            if self.plan.kinds().iter().any(|kind| kind.is_link()) { RECONNECT } else { Duration::ZERO };
        self.await_calm(self.calm_from() + reconnect, end, must_catch_up)
    }

    fn await_calm(&mut self, since: Time, end: &Deadline, must_catch_up: bool) -> Step {
        let is_calm = &mut until(|run| {
            run.now() >= since + CALM
                && !run.recovery.is_recovering(run.now(), CALM)
                && run.measurement.meter.as_ref().is_some_and(|meter| meter.is_serving(run.now()))
                && (!must_catch_up || run.overdue() < TICK)
        });
        self.run_clients_until(end, is_calm)
    }

    /// For how long the next request has been due.
    fn overdue(&self) -> Duration {
        self.clients.due().map_or(Duration::ZERO, |due| self.world.now().since(due))
    }

    /// Runs an action on the world. The workload goes on meanwhile if it is running, which `clients` shows
    /// with its watcher, and if the run is measured in real time.
    pub(super) fn while_clients_run<T: Send>(
        &mut self,
        clients: Option<&mut (dyn Watcher + '_)>,
        action: impl Fn(&mut dyn World) -> T + Sync,
    ) -> Fallible<T> {
        let Some(watcher) = clients.filter(|_| self.measurement.is_running()) else {
            return Ok(action(self.world));
        };
        let Some(stand_in) = self.measurement.stand_in.take() else { return Ok(action(self.world)) };
        // The recovery check must know of a new fault before it gets the requests that fail because of it.
        self.sample_nodes();
        let world = std::mem::replace(&mut self.world, stand_in);
        let mut result = None;
        let mut served = Ok(());
        let ran = world.background().and_then(|background| {
            background.run(&mut |world| result = Some(action(world)), &mut || {
                if served.is_ok() {
                    served = self.serve_clients(watcher);
                }
            })
        });
        self.measurement.stand_in = Some(std::mem::replace(&mut self.world, world));
        ran?;
        served?;
        Ok(result.expect("the action has run"))
    }

    /// Sends the requests that are due, and waits briefly for the end of one.
    fn serve_clients(&mut self, watcher: &mut dyn Watcher) -> Fallible {
        while !self.clients.pool.free().is_empty()
            && !self.recovery.holds_clients()
            && let Next::Do(thread, invocation) = self.next_invocation()
        {
            self.call(Request::new(thread, invocation, Fallback::Always))?;
        }
        if let Some(event) = self.world.poll(self.world.now() + POLL) {
            self.handle_event(event, watcher)?;
        }
        Ok(())
    }
}
