//! The features that have a Rust API.

use rashomon_histories::generate::HistoryKind;

use super::checkers::generate;
use super::tools::plan_to_shrink;
use crate::speed::feature::{Feature, Size, Step};

pub(super) fn features(size: Size) -> Vec<Feature> {
    let Size { seed, scale } = size;
    let call = |arguments: String| Step::Xtask(format!("api {arguments}"));
    let of_kind = |kind| {
        Feature::new(format!("api check {kind}"), [generate(kind, size), call(format!("check {kind}"))])
    };
    let mut features = vec![
        Feature::new("api simulate", [call(format!("simulate {seed} {}", 2 * scale))]),
        Feature::new("api shrink", [plan_to_shrink(scale), call(format!("shrink {seed}"))]),
        Feature::new("api drive", [call(format!("drive {seed} {scale}"))]),
        Feature::new("api read", [generate(HistoryKind::RwRegister, size), call("read".to_owned())]),
    ];
    features.extend(HistoryKind::ALL.map(of_kind));
    features
}
