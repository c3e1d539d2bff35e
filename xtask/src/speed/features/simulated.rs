//! Each reference system in virtual time: one run, and a sweep.

use crate::speed::catalogue::{Catalogue, System};
use crate::speed::feature::{Feature, Size, Step};

pub(super) fn features(catalogue: &Catalogue, Size { seed, scale }: Size) -> Vec<Feature> {
    let of_system = |System { name, .. }: &System| {
        let run = format!("sim {name} --plan plan.toml --seed {seed} --time-limit {}s", 12 * scale);
        let sweep = format!("sim {name} --seed {seed} --seeds {} --jobs 1", 2 * scale);
        [
            Feature::new(format!("sim {name}"), [Step::plan(""), Step::valid(run)]),
            Feature::new(format!("sweep {name}"), [Step::valid(sweep)]),
        ]
    };
    catalogue.reference_systems().flat_map(of_system).collect()
}
