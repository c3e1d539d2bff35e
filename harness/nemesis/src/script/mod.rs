//! Scripted faults: each step waits for its own trigger.

mod steps;

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::{
    AnyProbe, Breakpoint, Cluster, Disruption, Fault, FaultId, MessageName, NodeId, Point, ProbeRecord, Rng,
    Target, Time,
};

use super::names::Names;
use super::strategy::PlannedStep;
use super::{Attempt, FaultCommand, LEADER_POLL, Observation, POINT_WAIT, Seen, Strategy, planned};
use crate::config::{PlannedTime, ProbeMatch, Script, ScriptStep, is_first_start};
use steps::{State, Steps};

#[derive(Debug)]
pub(super) struct ScriptedFaults {
    steps: Steps,
    /// The names of the steps that have been injected.
    injected: BTreeSet<String>,
    /// The positions of the steps that are due and wait for a leader.
    without_leader: BTreeSet<usize>,
    /// The positions of the steps that were carried out.
    fired: BTreeSet<usize>,
    /// The positions of the steps whose fault found no target.
    skipped: BTreeSet<usize>,
    /// What each step has hit when it last fired.
    disruptions: BTreeMap<usize, Disruption>,
    names: Names,
    next_id: u32,
    /// The crashes that wait for a point or have just reached it, by the position of their step.
    attempts: BTreeMap<usize, Attempt>,
    /// When each step first began to wait for its point, and when that wait ended.
    waits: BTreeMap<usize, (Time, Time)>,
    /// The time by which the interpreter has postponed the script.
    postponed: Duration,
    /// When each step that was triggered should fire, on a clock that is not postponed.
    planned_starts: BTreeMap<usize, Duration>,
    /// When each step should have been healed, if its `heal` step came before it.
    missed_ends: BTreeMap<usize, Duration>,
    planned: Vec<(FaultId, PlannedTime)>,
    deviations: Vec<String>,
}

impl ScriptedFaults {
    pub(super) fn new(script: &Script) -> ScriptedFaults {
        let mut faults = ScriptedFaults {
            steps: Steps::new(&script.steps),
            injected: BTreeSet::new(),
            without_leader: BTreeSet::new(),
            fired: BTreeSet::new(),
            skipped: BTreeSet::new(),
            disruptions: BTreeMap::new(),
            names: Names::default(),
            next_id: script.steps.iter().filter_map(|step| step.id).max().map_or(0, |id| id + 1),
            attempts: BTreeMap::new(),
            waits: BTreeMap::new(),
            postponed: Duration::ZERO,
            planned_starts: BTreeMap::new(),
            missed_ends: BTreeMap::new(),
            planned: Vec::new(),
            deviations: Vec::new(),
        };
        for (position, step) in script.steps.iter().enumerate() {
            // The interpreter injects crashes during the first start itself, before the clients begin.
            if is_first_start(step.point.as_ref()) {
                faults.steps.set(position, State::Done);
                faults.fired.insert(position);
                faults.injected.extend(step.name.clone());
            }
        }
        faults.arm(Time::ZERO);
        faults
    }

    /// The positions of the steps that wait only for their trigger, if it `has_come`.
    fn triggered(&self, has_come: impl Fn(&ScriptStep) -> bool) -> Vec<usize> {
        let is_ready = |step: &ScriptStep| step.once_after.iter().all(|name| self.injected.contains(name));
        let triggered = self.steps.waiting().filter(|(_, step)| has_come(step) && is_ready(step));
        triggered.map(|(position, _)| position).collect()
    }

    /// Triggers the steps that wait only for a time.
    fn arm(&mut self, now: Time) {
        for position in self.triggered(|step| step.on.is_none()) {
            let ScriptStep { at, after, .. } = self.steps[position].0;
            let trigger = at.map_or(now, |at| (Time::ZERO + at).max(now));
            self.steps.set(position, State::Armed { at: trigger + after, source: None });
            let planned = at.unwrap_or(now.since(Time::ZERO) + self.postponed);
            self.planned_starts.insert(position, planned.saturating_add(after));
        }
    }

    fn observe_probe(&mut self, now: Time, node: NodeId, probe: &AnyProbe) {
        if self.steps.waiting().all(|(_, step)| step.on.is_none()) {
            return;
        }
        let probe = &probe.record();
        for position in self.triggered(|step| step.on.as_ref().is_some_and(|on| matches(on, node, probe))) {
            let at = now + self.steps[position].0.after;
            self.steps.set(position, State::Armed { at, source: Some(node) });
            self.planned_starts.insert(position, at.since(Time::ZERO) + self.postponed);
        }
    }

    fn observe_point(&mut self, now: Time, node: NodeId, point: &Point) {
        let mut attempts = self.attempts.iter();
        if let Some((position, _)) = attempts.find(|(_, attempt)| {
            attempt.breakpoint.matching(node, point).is_some_and(|own| own.skip() == point.skip())
        }) {
            assert!(
                matches!(self.steps[*position].1, State::Watching | State::Armed { .. }),
                "a step has a breakpoint although it does not wait for a point"
            );
            // Time zero puts this crash before all other due steps, whose commands would release the node.
            self.steps.set(*position, State::Armed { at: Time::ZERO, source: Some(node) });
            self.waits.entry(*position).and_modify(|(_, until)| *until = now.min(*until));
        }
    }

    fn active(&self) -> impl Iterator<Item = &Disruption> {
        let is_active = |position: usize| matches!(self.steps[position].1, State::Active { .. });
        self.disruptions.iter().filter(move |(position, _)| is_active(**position)).map(|(_, active)| active)
    }

    /// The step that has been due for longest.
    fn next_due_step(&self, now: Time) -> Option<usize> {
        self.steps.due().next().filter(|(at, _)| *at <= now).map(|(_, position)| position)
    }

    /// Heals the steps with these names, which should end at the time `end`.
    fn heal(&mut self, names: &[String], end: Option<Duration>, commands: &mut Vec<FaultCommand>) {
        if names.is_empty() {
            return;
        }
        for position in 0..self.steps.len() {
            let (step, state) = &self.steps[position];
            if !step.name.as_ref().is_some_and(|name| names.contains(name)) {
                continue;
            }
            if let State::Active { id, .. } = *state {
                commands.push(FaultCommand::Heal { id });
                self.steps.set(position, State::Done);
                self.planned.retain(|(own, time)| *own != id || !matches!(time, PlannedTime::Length(_)));
                self.planned.extend(end.map(|time| (id, PlannedTime::End(time))));
            } else if !self.fired.contains(&position)
                && let Some(end) = end
            {
                self.missed_ends.entry(position).or_insert(end);
            }
        }
    }

    /// Reports a step that hits fewer nodes than it asks for.
    fn check_size(&mut self, position: usize, fault: &Fault, disruption: &Disruption, cluster: &Cluster<'_>) {
        let Some(target) = fault.target() else { return };
        let (mut asked, hit) = (target.size(cluster.roles), disruption.nodes().len());
        if target == Target::Minority {
            asked = cluster.sparing_groups(&cluster.roles.fault_targets(), asked).len();
        }
        if (1..asked).contains(&hit) && !self.fired.contains(&position) {
            let (step, kind) = (position + 1, fault.kind());
            self.deviations.push(format!(
                "step {step} of the script, `{kind} {target}`, found only {hit} of its {asked} nodes"
            ));
        }
    }

    fn inject(
        &mut self,
        position: usize,
        source: Option<NodeId>,
        now: Time,
        cluster: &Cluster<'_>,
        rng: &mut Rng,
        commands: &mut Vec<FaultCommand>,
    ) -> State {
        assert!(matches!(self.steps[position].1, State::Armed { .. }), "a step fires before its trigger");
        let mut step = self.steps[position].0.clone();
        // The point of a fault of messages selects them, and the step does not wait for it.
        let changes_messages = step.fault.as_ref().is_some_and(|fault| fault.kind().changes_messages());
        let selected = step.point.take_if(|_| changes_messages).and_then(|point| MessageName::of(&point));
        let reached = self.attempts.remove(&position);
        // A step with a point waits for as long as that takes.
        let start = self.planned_starts.remove(&position).filter(|_| step.point.is_none());
        let cluster = &Cluster { source, ..cluster.clone() };
        self.heal(&step.heal, start, commands);
        if reached.is_none()
            && let Some(name) = step.leader_as
        {
            self.names.name_leader(name, cluster);
        }
        let Some(fault) = step.fault.clone() else { return State::Done };
        let fault = self.names.resolve(fault).with_sides(cluster.nodes, self.active());
        let fault = match (reached, &step.point) {
            (Some(attempt), _) => attempt.fault,
            (None, None) => fault,
            (None, Some(point)) => {
                self.attempts.insert(position, planned(fault, point, cluster, rng));
                self.waits.entry(position).or_insert((now, now + POINT_WAIT));
                return State::Watching;
            }
        };
        let id = FaultId(step.id.unwrap_or(self.next_id));
        self.next_id += 1;
        if let Some(disruption) = fault.resolve(cluster, rng).map(|all| all.of_message(selected)) {
            // If the step has missed its `heal` because it was late, it keeps its length.
            let end = self.missed_ends.remove(&position);
            let length = end.zip(start).and_then(|(end, start)| end.checked_sub(start));
            let lasts = step.lasts.into_iter().chain(length).min();
            let times =
                [start.map(PlannedTime::Start), lasts.map(PlannedTime::Length), end.map(PlannedTime::End)];
            self.planned.extend(times.into_iter().flatten().map(|time| (id, time)));
            self.check_size(position, &fault, &disruption, cluster);
            self.disruptions.insert(position, disruption.clone());
            commands.push(FaultCommand::Inject { id, fault, disruption });
            State::Active { id, until: lasts.map(|lasts| now + lasts) }
        } else {
            commands.push(FaultCommand::Skip { id, fault });
            // A probe may be read after another step has killed its node. The next probe may find a target.
            if step.on.is_some() { State::Waiting } else { State::Done }
        }
    }
}

impl Strategy for ScriptedFaults {
    fn observe(&mut self, now: Time, observation: Observation<'_>, _: &mut Rng) {
        match observation {
            Observation::Probe(node, probe) => self.observe_probe(now, node, probe),
            Observation::Point(node, point) => self.observe_point(now, node, point),
            Observation::Postponed(time) => self.postponed += time,
            _ => {}
        }
    }

    fn next_due(&self) -> Option<Time> {
        self.steps.due().next().map(|(at, _)| at)
    }

    fn due(&mut self, now: Time, cluster: &Cluster<'_>, rng: &mut Rng) -> Vec<FaultCommand> {
        let mut commands = Vec::new();
        // A step may trigger others that are due at once.
        while let Some(position) = self.next_due_step(now) {
            let (step, state) = self.steps[position].clone();
            match state {
                State::Active { id, .. } => {
                    commands.push(FaultCommand::Heal { id });
                    self.steps.set(position, if step.repeat { State::Waiting } else { State::Done });
                    self.arm(now);
                }
                State::Armed { source, .. }
                    if cluster.leader.is_none()
                        && !self.attempts.contains_key(&position)
                        && (step.leader_as.is_some() || step.fault.iter().any(Fault::needs_leader)) =>
                {
                    self.without_leader.insert(position);
                    self.steps.set(position, State::Armed { at: now + LEADER_POLL, source });
                }
                State::Armed { source, .. } => {
                    self.without_leader.remove(&position);
                    let state = self.inject(position, source, now, cluster, rng, &mut commands);
                    self.steps.set(position, state);
                    if state == State::Watching {
                        continue;
                    }
                    if step.fault.is_none() || matches!(state, State::Active { .. }) {
                        self.fired.insert(position);
                    } else {
                        self.skipped.insert(position);
                    }
                    if state != State::Waiting {
                        self.injected.extend(step.name);
                        self.arm(now);
                    }
                }
                State::Waiting | State::Watching | State::Done => {
                    unreachable!("only armed and active steps are ever due")
                }
            }
        }
        commands
    }

    fn next_step(&self) -> Option<PlannedStep> {
        // A crash at a point has no time, and a step that repeats could postpone the end of the run forever.
        let is_timed =
            |position: usize| !self.steps[position].0.repeat && !self.attempts.contains_key(&position);
        let mut timed = self.steps.due().filter(|(_, position)| is_timed(*position)).peekable();
        let (first, _) = *timed.peek()?;
        let planned = timed.take_while(|(at, _)| *at == first).map(|(at, position)| {
            let (step, state) = &self.steps[position];
            PlannedStep { at, injects: step.fault.is_some() && matches!(state, State::Armed { .. }) }
        });
        planned.min()
    }

    fn take_id(&mut self) -> Option<FaultId> {
        self.next_id += 1;
        Some(FaultId(self.next_id - 1))
    }

    fn breakpoints(&self) -> Vec<Breakpoint> {
        self.attempts.values().map(|attempt| attempt.breakpoint.clone()).collect()
    }

    fn waited(&self, now: Time) -> Duration {
        self.waits.values().map(|(since, until)| now.min(*until).since(*since)).sum()
    }

    fn planned_times(&self) -> &[(FaultId, PlannedTime)] {
        &self.planned
    }

    fn deviations(&self) -> &[String] {
        &self.deviations
    }

    fn unfired(&self, seen: &Seen<'_>) -> Vec<String> {
        let describe = |(position, (step, state)): (usize, &(ScriptStep, State))| {
            let earlier = step.once_after.iter().find(|name| !self.injected.contains(*name));
            let reason = match (earlier, &step.on) {
                _ if self.without_leader.contains(&position) => {
                    "it targets the leader, and there was none".to_owned()
                }
                _ if self.skipped.contains(&position) => "no node was left to target".to_owned(),
                _ if let (State::Watching, Some(point)) = (state, &step.point) => {
                    format!("no node reached {point}{}", (seen.points)(point))
                }
                (Some(name), _) => format!("it waits for the step `{name}`"),
                (None, Some(on)) if *state == State::Waiting => {
                    let others = (seen.events)(on);
                    format!("it waits for a matching event `{}`, which never came{others}", on.probe)
                }
                (None, _) => "the run ended first".to_owned(),
            };
            format!("step {} of the script never fired: {reason}", position + 1)
        };
        self.steps
            .iter()
            .enumerate()
            .filter(|(position, _)| !self.fired.contains(position))
            .map(describe)
            .collect()
    }
}

fn matches(on: &ProbeMatch, node: NodeId, probe: &ProbeRecord) -> bool {
    probe.probe == on.probe
        && on.node.is_none_or(|wanted| wanted == node)
        && on
            .fields
            .iter()
            .all(|(field, values)| probe.fields.get(field).is_some_and(|value| values.contains(value)))
}
