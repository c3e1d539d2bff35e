//! The options of a plan's workload: which values the user has set, and how runs vary the others.
//!
//! A sweep or a search of a reference system draws one mix for each seed, which is then part of the plan. A
//! black box has few runs, so the interpreter changes its mix every few seconds.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::generator::{Arrivals, Mix, MixOption, WorkloadOption};
use rashomon_core::{Map, Rng, Value, unknown_of};
use rashomon_results::MixSpan;
use rashomon_workloads::ValuesPerReply;
use serde::{Deserialize, Serialize};

use crate::derives::JsonSchema;
use crate::layers::{Layers, Origin, Sourced};
use crate::support::Cluster;
use crate::{Mode, Plan, PlanError, System};

/// The default number of operations per second.
const DEFAULT_RATE: u32 = 500;
/// The default number of clients for each node.
const CLIENTS_PER_NODE: usize = 2;
/// A test of a program has at least this many clients by default. Some anomalies need three or four
/// transactions at once, and those must also meet on a key.
const MIN_CLIENTS: usize = 10;
/// The default percentage of deletes among the changes, if a system file defines that request.
const DEFAULT_DELETES: u64 = 10;

/// How a run of a black box changes its mix.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, rename_all = "kebab-case", deny_unknown_fields)]
pub struct Mixes {
    /// Whether a mix may ignore the rate. Default: for a program, if no rate is set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub unpaced: bool,
    /// Whether only two clients for each node send requests, and the others only in bursts that get quick
    /// answers. Default: for a program, if the number of clients is not set.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub gentle: bool,
    /// The mixes of another run, instead of random ones. With an empty list, the mix never changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recorded: Option<Vec<RecordedMix>>,
}

/// A mix of another run, to be used at the same time.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecordedMix {
    /// When the mix begins.
    #[serde(with = "humantime_serde")]
    #[schemars(with = "String")]
    pub at: Duration,
    /// When the mix ends.
    #[serde(with = "humantime_serde")]
    #[schemars(with = "String")]
    pub until: Duration,
    /// The options of the workload that differ from the plan's.
    #[schemars(with = "Map<String, Value>")]
    pub mix: Mix,
}

impl Mixes {
    /// The plan's own mix for the whole run.
    pub const NONE: Mixes = Mixes { unpaced: false, gentle: false, recorded: Some(Vec::new()) };

    /// The mixes of a plan, and its default number of clients.
    pub(super) fn resolve(layers: &Layers, cluster: Cluster<'_>, is_measured: bool) -> (Mixes, usize) {
        let Cluster { system, nodes, world } = cluster;
        let mut mixes = layers.get(|fields| fields.mixes.clone()).value.unwrap_or_default();
        // A stored plan says whether its rate and its clients were defaults. Those of higher layers are not.
        for higher in layers.iter().take_while(|layer| layer.fields.mixes.is_none()) {
            mixes.unpaced &= higher.fields.rate.is_none();
            mixes.gentle &= higher.fields.concurrency.is_none();
        }
        let clients = CLIENTS_PER_NODE * usize::from(nodes);
        if !system.kind.is_program() || is_measured {
            return (mixes, clients);
        }
        // Computing takes no virtual time, so nothing would limit such a load.
        mixes.unpaced |= !layers.get(|fields| fields.rate).origin.is_fixed() && !world.simulates_program;
        mixes.gentle |= layers.get(|fields| fields.concurrency).value.is_none() && clients < MIN_CLIENTS;
        (mixes, clients.max(MIN_CLIENTS))
    }

    /// These mixes, with the spans of a run whose plan began to count at `start`.
    pub fn repeating(self, spans: &[MixSpan], start: rashomon_core::Time) -> Mixes {
        let recorded = |span: &MixSpan| RecordedMix {
            at: span.from.since(start),
            until: span.until.since(start),
            mix: span.mix,
        };
        Mixes { recorded: Some(spans.iter().map(recorded).collect()), ..self }
    }
}

/// The options of a system's workload.
fn options_of(system: &System, workload: &str) -> &'static [WorkloadOption] {
    system.workload(workload).map_or(&[], |info| info.options)
}

/// Whether a workload has the option of that name.
pub(super) fn has_option(system: &System, workload: &str, name: &str) -> bool {
    options_of(system, workload).iter().any(|one| one.option.name() == name)
}

/// Reads the value of an option of a workload.
fn parse(name: &str, value: &Value, system: &System, workload: &str) -> Result<(MixOption, u64), String> {
    let options = || options_of(system, workload).iter().map(|one| one.option);
    let Some(option) = options().find(|option| option.name() == name) else {
        return Err(unknown_of(
            "option",
            name,
            &format!("the workload {workload}"),
            options().map(MixOption::name),
        ));
    };
    Ok((option, option.parse(value)?))
}

fn wrong_option(origin: &Origin, name: &str, reason: String) -> PlanError {
    origin.error_at(&format!("--set workload.{name}"), &["workload-options", name], reason)
}

/// Refuses the default of an option that does not exist, or that is out of range.
pub(super) fn check_defaults(options: &Map<String, Value>) -> Result<(), String> {
    for (name, value) in options {
        let option = MixOption::ALL.into_iter().find(|option| option.name() == name);
        let unknown = || unknown_of("option", name, "the workloads", MixOption::ALL.map(MixOption::name));
        option.ok_or_else(unknown)?.parse(value)?;
    }
    Ok(())
}

/// Reads the options of the workload. Drops those of a system file or a seed that are meant for another.
pub(super) fn resolve(layers: &Layers, system: &System, workload: &str) -> Result<Mix, PlanError> {
    let is_experiment =
        layers.iter().any(|layer| layer.fields.measure.is_some_and(|measure| measure.experiment));
    let mut mix = Mix::default();
    if !is_experiment && has_default_deletes(layers, system, workload) {
        mix = mix.with(MixOption::Deletes, DEFAULT_DELETES);
    }
    for (name, Sourced { value, origin }) in layers.table(|fields| &fields.workload_options) {
        if origin.is_command() || has_option(system, workload, name) {
            let (option, value) =
                parse(name, value, system, workload).map_err(|reason| wrong_option(origin, name, reason))?;
            if option == MixOption::Deletes && value > 0 {
                // The columns of a comparison must get the same requests.
                if is_experiment && !origin.is_command() {
                    continue;
                }
                check_deletes(system, workload).map_err(|reason| wrong_option(origin, name, reason))?;
            }
            mix = mix.with(option, value);
        }
    }
    Ok(mix)
}

/// Whether a workload gets deletes without being asked. The stored plan of a run says itself if it had any.
fn has_default_deletes(layers: &Layers, system: &System, workload: &str) -> bool {
    system.declared.defines_delete
        && has_option(system, workload, MixOption::Deletes.name())
        && check_deletes(system, workload).is_ok()
        && layers.iter().all(|layer| layer.fields.command.is_none())
}

/// Refuses deletes for a system that cannot get them in this workload.
fn check_deletes(system: &System, workload: &str) -> Result<(), String> {
    let has_cas = system.workload(workload).is_some_and(|info| info.ops.contains(&"cas"));
    let reason = match &system.declared.delete_obstacle {
        _ if !system.kind.is_program() && !system.deletes => "it has no request `delete`",
        Some(obstacle) => obstacle,
        None if has_cas && system.declared.reuses_versions => {
            "its `cas` compares versions, which begin again after a delete; use the workload read-write"
        }
        None => return Ok(()),
    };
    Err(format!("{} cannot get deletes: {reason}", system.name))
}

/// The rate of a plan with this mix.
pub(super) fn rate(layers: &Layers, mix: Mix) -> Result<u32, PlanError> {
    let Sourced { value: rate, origin } = layers.get(|fields| fields.rate);
    match (mix.arrivals(), rate) {
        (Arrivals::Unpaced, Some(rate @ 1..)) if origin.is_fixed() => {
            let name = MixOption::Arrivals.name();
            let origin = layers.get(|fields| fields.workload_options.get(name)).origin;
            Err(wrong_option(
                origin,
                name,
                format!("unpaced arrivals cannot keep a rate of {rate}; set the rate to 0"),
            ))
        }
        (Arrivals::Unpaced, _) => Ok(0),
        (Arrivals::Even | Arrivals::Bursts, rate) => Ok(rate.unwrap_or(DEFAULT_RATE)),
    }
}

impl Plan {
    /// The values of all options of the workload, unless the run varies them.
    pub fn usual_mix(&self) -> Mix {
        self.mix.over(Mix::defaults(&self.workload_options()))
    }

    /// Whether the mix changes during a run.
    pub fn changes_mix(&self) -> bool {
        let kind = &self.system.kind;
        (kind.is_program() || kind.is_reference_as_black_box())
            && self.has_clients()
            && self.measure.is_none()
            && (!self.system.conventions().has_steady_load || self.nemesis.adaptive().is_some())
            && self.mixes.recorded.as_ref().is_none_or(|recorded| !recorded.is_empty())
    }

    /// Whether a trial may let the clients delete all keys.
    pub fn can_empty_store(&self) -> bool {
        let deletes = self.mix.get(MixOption::Deletes).map_or(self.system.deletes, |share| share > 0);
        deletes && self.changes_mix() && has_option(&self.system, &self.workload, MixOption::Deletes.name())
    }

    /// The options that the user has not set, with the ranges in which this plan may vary them.
    pub fn varied_options(&self) -> Vec<WorkloadOption> {
        let mut options = self.workload_options();
        options.retain(|one| self.mix.get(one.option).is_none());
        for WorkloadOption { option, default, range } in &mut options {
            match option {
                MixOption::Arrivals if !self.mixes.unpaced || self.has_queue() => {
                    range.1 = range.1.min(Arrivals::Bursts as u64);
                }
                MixOption::Deletes if !self.system.deletes => *range = (0, 0),
                MixOption::Reads if self.has_queue() => range.0 = *default,
                _ => {}
            }
        }
        options
    }

    /// Whether the system acknowledges work before it is done. Clients wait for their replies, so they can
    /// flood only such a system.
    pub fn has_queue(&self) -> bool {
        !self.system.settle.is_zero() || self.system.declared.has_jobs
    }

    /// How many clients send requests with the usual mix.
    pub fn usual_concurrency(&self) -> usize {
        if self.mixes.gentle && self.mix.arrivals() == Arrivals::Even {
            self.concurrency.min(CLIENTS_PER_NODE * usize::from(self.nodes))
        } else {
            self.concurrency
        }
    }

    /// This plan with the mixes of a run whose plan began to count at `start`.
    pub fn with_mixes_of(&self, spans: &[MixSpan], start: rashomon_core::Time) -> Plan {
        self.with(|plan| plan.mixes = self.mixes.clone().repeating(spans, start))
    }

    /// This plan without the mixes that a run would change to.
    pub fn without_changes_of_mix(&self) -> Plan {
        self.with(|plan| plan.mixes.recorded = Some(Vec::new()))
    }

    /// This plan with one mix for the whole run.
    pub fn with_mix(&self, mix: Mix) -> Plan {
        let recorded = self.changes_mix().then(Vec::new).or_else(|| self.mixes.recorded.clone());
        let rate = if mix.arrivals() == Arrivals::Unpaced { 0 } else { self.rate };
        self.with(|plan| (plan.mix, plan.rate, plan.mixes.recorded) = (mix, rate, recorded))
    }

    /// Fits the mix to the sizes of values, and gives half of the seeds a random one. Scripts and
    /// measurements assume the default mix.
    pub(super) fn complete_mix(&mut self, layers: &Layers, mode: Mode) -> Result<(), PlanError> {
        self.fit_replies(layers)?;
        let has_script = layers.nemesis().value.is_some_and(|nemesis| nemesis.random().is_none());
        let may_draw = mode != Mode::Test && self.measure.is_none() && !has_script && !self.changes_mix();
        let mut rng = self.seed.split("mix").rng();
        if may_draw && rng.random_bool(0.5) {
            self.values.mix = self.mix.over(self.random_mix(&mut rng));
        }
        Ok(())
    }

    /// Random values for the options that the user has not set.
    pub fn random_mix(&self, rng: &mut Rng) -> Mix {
        let options = self.varied_options();
        let mix = Mix::draw(&options, rng);
        // Transactions of a single step can break no isolation level, so they get longer readers beside them.
        let has_single_steps =
            mix.get(MixOption::TransactionLength) == Some(1) && mix.get(MixOption::ReadOnly).is_none();
        match options.iter().find(|one| one.option == MixOption::ReadOnly) {
            Some(read_only) if has_single_steps => mix.with(MixOption::ReadOnly, read_only.range.1),
            _ => mix,
        }
    }

    /// The options of the workload, within the limits that the program's `value-size` sets.
    fn workload_options(&self) -> Vec<WorkloadOption> {
        let mut options = options_of(&self.system, &self.workload).to_vec();
        for WorkloadOption { option, default, range } in &mut options {
            if let Some(limit) = self.reply_limit(*option) {
                *default = limit.min(*default);
                *range = (range.0.min(*default), *default);
            }
        }
        options
    }

    /// The highest value of an option with which the values of a reply still fit into it. `None` if the size
    /// of replies does not depend on the option, or if values are numbers.
    fn reply_limit(&self, option: MixOption) -> Option<u64> {
        let room = self.value_size()?.max_per_reply();
        let lengths = [MixOption::TransactionLength, MixOption::ReadOnlyLength];
        match self.system.workload(&self.workload)?.values_per_reply? {
            _ if lengths.contains(&option) => Some(room),
            ValuesPerReply::OfKeys(keys) if option == MixOption::KeyLifetime => {
                Some(room / lengths.iter().filter_map(|length| self.mix.get(*length)).fold(keys, u64::max))
            }
            ValuesPerReply::Fixed(_) | ValuesPerReply::OfKeys(_) => None,
        }
    }

    /// Fits the values that a seed has drawn to the program's `value-size`, and refuses those of the user.
    fn fit_replies(&mut self, layers: &Layers) -> Result<(), PlanError> {
        // The limit of a key's lifetime depends on the lengths of transactions, which come later in the list.
        for (option, value) in self.mix.values().collect::<Vec<_>>().into_iter().rev() {
            let Some(limit) = self.reply_limit(option).filter(|limit| value > *limit) else { continue };
            let name = option.name();
            let origin = layers.get(|fields| fields.workload_options.get(name)).origin;
            if origin.is_fixed() {
                let reason =
                    format!("`workload.{name}` is {value}; with this `value-size` it can be at most {limit}");
                return Err(wrong_option(origin, name, reason));
            }
            self.values.mix = self.mix.with(option, limit);
        }
        Ok(())
    }
}
