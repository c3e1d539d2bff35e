//! Each format of histories: reading it with a check, and writing it.

use rashomon_histories::formats::Format;
use rashomon_histories::generate::HistoryKind;

use super::checkers::{OPERATIONS, generate, input};
use crate::speed::feature::{Feature, Size, Step};

pub(super) fn features(size: Size) -> Vec<Feature> {
    let mut features = Vec::new();
    for format in Format::ALL {
        let read = format!("read {format}");
        if format.can_write() {
            let history = generate(HistoryKind::RwRegister, size);
            let convert = Step::valid(format!("convert history --to {format} --out converted"));
            features.push(Feature::new(format!("write {format}"), [history.clone(), convert.clone()]));
            features.push(Feature::new(read, [history, convert, Step::valid("check converted")]));
        } else {
            let history = input(&format!("format {format}"), OPERATIONS, size);
            features.push(Feature::new(read, [history, Step::valid("check history")]));
        }
    }
    features
}
