//! Finds the system that a request names, and the layers that its system file adds.

use std::collections::BTreeMap;
use std::sync::Arc;

use rashomon_core::Seed;

use super::{Mode, Request};
use crate::layers::{Layer, Layers, Place, Sourced, values};
use crate::{LayerKind, PlanError, PlanFile, System, mixes, registry, secrets};

impl Request {
    /// The installed system for a seed, and the layers of the user.
    pub(super) fn subject(&self, seed: Seed) -> Result<(Arc<System>, Layers), PlanError> {
        let mut layers = self.layers.clone();
        let mut system = match &self.system {
            Some(system) => Arc::clone(system),
            None => self.find_system(&layers)?,
        };
        let settings = self.draw_settings(&system, seed);
        if !settings.is_empty() {
            let fields = PlanFile { settings, ..PlanFile::default() };
            layers.add(Layer::new(LayerKind::Seed, Place::Nowhere, fields));
            system = self.find_system(&layers)?;
        }
        if let Some(program) = system.kind.external() {
            program.installed()?;
        } else if let Some((name, entry)) = layers.table(|fields| &fields.settings).first() {
            let reason =
                format!("{} has no system file with `settings`; its plan takes `options`", system.name);
            return Err(entry.origin.error_at("--set", &["settings", name], reason));
        }
        add_defaults(&mut layers, &system)?;
        Ok((system, layers))
    }

    /// The name is that of a registered system, or the path of a system file.
    fn find_system(&self, layers: &Layers) -> Result<Arc<System>, PlanError> {
        let Sourced { value: Some(name), origin } = layers.get(|fields| fields.system.as_deref()) else {
            let reason = format!("no system is named; there are: {}", registry::names().join(", "));
            let lowest = layers.iter().last().expect("a request has its flags");
            return Err(lowest.origin.error_at("command line", &[], reason));
        };
        if registry::is_program(name) {
            let settings = values(&layers.table(|fields| &fields.settings));
            return (self.machine.read_program)(name, &settings).map(Arc::new);
        }
        let system = registry::system(name).map_err(|_| {
            origin.error_at("command line", &["system"], registry::unknown("system", name, registry::names()))
        })?;
        let is_black_box = layers.iter().any(|layer| layer.fields.black_box);
        Ok(Arc::new(if is_black_box { System::black_box(&system) } else { system.into() }))
    }

    /// Chooses a value for each setting that a search varies, unless the user has set it.
    fn draw_settings(&self, system: &System, seed: Seed) -> BTreeMap<String, String> {
        let given = self.layers.table(|fields| &fields.settings);
        let explored = system.declared.explored_settings.iter();
        let is_drawn = self.mode == Mode::Search && self.draws_settings;
        let open = explored.filter(|(name, _)| is_drawn && !given.contains_key(name.as_str()));
        let draw = |(name, values): &(String, Vec<String>)| {
            let position = seed.split("settings").split(name).0 % values.len() as u64;
            (name.clone(), secrets::conceal_setting(name, &values[position as usize]))
        };
        open.map(draw).collect()
    }
}

/// Adds the `[defaults]` of a system file, and refuses what a program without requests cannot do.
pub(crate) fn add_defaults(layers: &mut Layers, system: &System) -> Result<(), PlanError> {
    let defaults = &system.declared.defaults;
    if let Some(error) = &defaults.error {
        return Err(error.clone());
    }
    for layer in &defaults.layers {
        mixes::check_defaults(&layer.fields.workload_options)
            .map_err(|reason| layer.origin.error("workload-options", reason))?;
        layers.add(Arc::clone(layer));
    }
    let needs_clients =
        |Layer { fields, .. }: &&Layer| !fields.scenarios.is_empty() || fields.measure.is_some();
    if system.declared.custom_workloads.iter().any(|workload| !workload.has_operations)
        && let Some(Layer { origin, fields, .. }) = layers.iter().find(needs_clients)
    {
        let name = &system.name;
        let reason =
            format!("{name} has only [tests]; scenarios and measurements need the requests of a [client]");
        return Err(match fields.measure {
            Some(_) => origin.error_at("command line", &["measure"], reason),
            None => origin.error_at("--scenario", &["scenarios"], reason),
        });
    }
    Ok(())
}
