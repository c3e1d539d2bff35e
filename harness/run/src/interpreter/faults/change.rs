//! The three steps of injecting or healing a fault: record the intent, act on the world, record the result.
//!
//! Only the second step takes time. It needs nothing but the world, so the clients can run beside it.

use rashomon_core::switch::LinkRule;
use rashomon_core::{
    Counter, Disruption, Downtime, FaultId, FaultKind, Impact, Kind, Op, Point, Process, TestCommand, Time,
    TraceEvent, Value, World, WorldError,
};
use rashomon_nemesis::FaultCommand;
use rashomon_plan::MaxDown;
use rashomon_results::{Coverage, ScheduleEntry, ScheduleEvent};

use super::{Faults, is_mild};
use crate::interpreter::record::reporter::Reporter;
use crate::interpreter::{Fallible, Sink};
use crate::progress::Event;

/// An injection or a healing that has begun.
pub(crate) struct Change {
    id: FaultId,
    pub(crate) disruption: Disruption,
    description: String,
    is_healing: bool,
    pub(crate) begun: Time,
}

impl Change {
    /// Acts on the world. Only a healing has an impact.
    pub(crate) fn apply(&self, world: &mut dyn World) -> Result<Impact, WorldError> {
        if self.is_healing {
            world.heal(self.id)
        } else {
            world.inject(self.id, &self.disruption).map(|()| Impact::default())
        }
    }

    /// The event in the history: `start-kill` or `stop-kill`, before and after the action, as in Jepsen.
    pub(crate) fn op(&self, time: Time) -> Op {
        let f = format!("{}-{}", if self.is_healing { "stop" } else { "start" }, self.disruption.kind());
        Op { time, ..Op::new(Process::Nemesis, Kind::Info, f, Value::String(self.description.clone())) }
    }
}

impl Faults {
    /// Records the intent of a command. Returns `None` if the world has nothing to do.
    pub(crate) fn begin(
        &mut self,
        order: FaultCommand,
        world: &mut dyn World,
        sink: &mut dyn Sink,
    ) -> Fallible<Option<Change>> {
        let (FaultCommand::Skip { id, .. } | FaultCommand::Inject { id, .. } | FaultCommand::Heal { id }) =
            order;
        self.last_id = self.last_id.max(Some(id));
        // A skipped fault changes nothing. Nor does healing a reset or a blackhole, since the connection
        // stays broken.
        let kind = self.active.get(&id).map(Disruption::kind);
        let is_skipped = matches!(order, FaultCommand::Skip { .. });
        if !is_skipped && !kind.is_some_and(|kind| kind.is_connection() && kind.is_instant()) {
            self.changed = world.now();
        }
        match order {
            FaultCommand::Skip { id, fault } => {
                self.retry(world.now(), fault.kind());
                let mut entry = ScheduleEntry::new(world.now(), id, ScheduleEvent::Skipped);
                entry.fault = Some(fault);
                let limit = if self.scheduler.max_down == MaxDown::All { "" } else { " within `max-down`" };
                entry.note = Some(format!("no node was left to target{limit}"));
                sink.schedule(&entry)?;
                Ok(None)
            }
            FaultCommand::Inject { id, fault, disruption } => {
                let mut entry = ScheduleEntry::new(world.now(), id, ScheduleEvent::Intent);
                entry.fault = Some(fault);
                entry.disruption = Some(disruption.clone());
                entry.leader = self.leader_for(&disruption).filter(|leader| world.running().contains(leader));
                let stops_processes = disruption.kind().ends_process() || disruption.kind().pauses();
                let hits_leader = entry.leader.is_some_and(|leader| disruption.nodes().contains(&leader));
                if self.leads.is_some() && stops_processes && hits_leader {
                    let changes = self.leader_changes();
                    self.stopped_leaders.insert(id, changes);
                }
                self.record_point(&mut entry, &disruption);
                sink.schedule(&entry)?;
                if entry.point.as_ref().and_then(Point::message).is_some() {
                    world.breakpoints()?.claim_message(id, disruption.kind());
                }
                let description = self.describe(id, &disruption);
                let begun = world.now();
                let text = || format!("{} {description}", disruption.kind());
                sink.trace(&|| TraceEvent::Fault { at: begun, id, text: text() });
                // Active from the first attempt: an injection that fails half-way is healed as well.
                self.active.insert(id, disruption.clone());
                self.majority.observe(begun, &self.nodes, &Vec::from_iter(self.active.values()));
                self.record_injection(&entry, &disruption, &description, world.now());
                Ok(Some(Change { id, disruption, description, is_healing: false, begun }))
            }
            FaultCommand::Heal { id } => {
                self.last_arrival = self.last_arrival.max(world.now() + self.longest_delay(|_| true));
                let delay = self.longest_delay(|link| link.is_of_clients());
                if !delay.is_zero() {
                    self.late_until = self.late_until.max(Some(world.now() + delay));
                }
                let Some(disruption) = self.active.get(&id).cloned() else { return Ok(None) };
                let description = self.describe(id, &disruption);
                let begun = world.now();
                sink.trace(&|| TraceEvent::Healed { at: begun, id });
                Ok(Some(Change { id, disruption, description, is_healing: true, begun }))
            }
        }
    }

    /// Records the result of [`Change::apply`].
    pub(crate) fn finish(
        &mut self,
        change: &Change,
        result: Result<Impact, WorldError>,
        now: Time,
        sink: &mut dyn Sink,
        reporter: &mut Reporter<'_>,
    ) -> Fallible {
        let &Change { id, ref disruption, ref description, is_healing, .. } = change;
        if is_healing {
            let impact = result?;
            self.active.remove(&id);
            self.majority.observe(now, &self.nodes, &Vec::from_iter(self.active.values()));
            return self.record_healing(change, impact, now, sink, reporter);
        }
        if let Err(error) = result {
            let mut entry = ScheduleEntry::new(now, id, ScheduleEvent::Failed);
            entry.note = Some(error.to_string());
            sink.schedule(&entry)?;
            return Err(error.into());
        }
        if let Disruption::Membership { steps } = disruption {
            self.membership.inject(id, steps);
        }
        sink.schedule(&ScheduleEntry::new(now, id, ScheduleEvent::Injected))?;
        if is_mild(disruption) {
            self.disturbed = None;
        } else {
            self.disturb(now);
        }
        reporter.observer.event(&Event::Injected(id, disruption, description));
        Ok(())
    }

    fn record_healing(
        &mut self,
        &Change { id, ref disruption, .. }: &Change,
        mut impact: Impact,
        now: Time,
        sink: &mut dyn Sink,
        reporter: &mut Reporter<'_>,
    ) -> Fallible {
        let plan = reporter.plan;
        // `verify` tests the restart, even if no request arrived while the node was down.
        impact.took_effect |=
            disruption.kind().is_crash() && plan.test_command(TestCommand::Verify).is_some();
        impact.took_effect |= self.failed_requests.cause == Some(id);
        // A failover is an effect, even if the old leader has had no request.
        impact.took_effect |=
            self.stopped_leaders.remove(&id).is_some_and(|before| before < self.leader_changes());
        // A loss of 0% does all that an experiment asks of it.
        impact.took_effect |= plan.is_experiment()
            && matches!(disruption, Disruption::Links { rule, .. } if *rule == LinkRule::default());
        if let Some(point) = self.at_points.remove(&id)
            && !disruption.kind().is_connection()
        {
            impact.counts.add(point.file().map_or(Counter::MessagePoints, |_| Counter::CrashPoints), 1);
            impact.took_effect = true;
        }
        if let Some(fault) = self.log.injected.iter_mut().rfind(|fault| fault.id == id) {
            fault.until = now;
            fault.held = std::mem::take(&mut impact.held);
            fault.has_failed_heal = impact.counts.get(Counter::FailedHeals) > 0;
            fault.lacked_data = impact.counts.get(Counter::WithoutData) > 0;
            fault.took_effect = impact.took_effect || disruption.kind() == FaultKind::Membership;
        }
        if !disruption.kind().is_instant() {
            self.disturb(now.max(self.last_arrival));
        }
        if let Disruption::Membership { .. } = disruption {
            impact = Impact::new(disruption.kind(), [(Counter::Changes, self.membership.heal(id))]);
            if !self.roles.supporting(disruption.kind()).is_empty() {
                impact.details.extend(self.membership.error.clone());
            }
        }
        let kind = disruption.kind();
        self.restarts += restarts(disruption, &impact);
        reporter.add_details(kind, &impact.details);
        self.log.coverage.entry(kind).or_insert_with(|| Coverage::new(kind)).add(&impact);
        self.retry(now, kind);
        let mut entry = ScheduleEntry::new(now, id, ScheduleEvent::Healed);
        entry.impact = Some(impact);
        sink.schedule(&entry)?;
        reporter.observer.event(&Event::Healed(id));
        Ok(())
    }
}

/// The number of processes that a healed fault has ended and started again.
fn restarts(disruption: &Disruption, impact: &Impact) -> u64 {
    match disruption.kind().spec().downtime {
        // If killing a child ends the whole node, that restart is counted when the exit is handled.
        _ if disruption.kind().kills_one_process() => 0,
        Downtime::UntilHealed | Downtime::Restart => disruption.nodes().len() as u64,
        Downtime::Rolling => impact.counts.get(Counter::Stops),
        Downtime::None | Downtime::Unreachable | Downtime::DiskError => 0,
    }
}
