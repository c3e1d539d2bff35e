//! Generates histories, with or without a violation, for tests and benchmarks.
//!
//! Each operation takes effect at a random moment between its call and its return. So a history is
//! linearizable, except for the [`Violation`] that it is to contain. [`HistoryKind`] names the objects that
//! clients can use. [`Outages`] makes harder histories, in which many operations time out together.

mod config;
mod generator;

mod collections;
mod registers;
mod sums;
mod transactions;

mod kinds;

mod outages;
mod sequential;

use rashomon_core::{History, Value};

pub use config::{HistoryConfig, Violation};
pub use generator::HistoryGenerator;
pub use kinds::HistoryKind;
pub use outages::Outages;
pub use sequential::Model;

use collections::ElementSet;
use generator::Object;
use registers::FewValuesRegister;

impl HistoryConfig {
    /// A history of this kind, with or without a violation: see [`HistoryKind::generate`].
    pub fn history(self, kind: HistoryKind, violation: Option<Violation>) -> History {
        kind.generate(self, violation).history()
    }

    /// A register with reads, writes and cas of only `values` different values.
    pub fn cas_register(self, values: u64) -> History {
        self.history_of(FewValuesRegister { value: Value::Null, values })
    }

    /// A set of at most `elements` elements, with adds, removes and lookups in equal shares.
    pub fn element_set(self, elements: u64) -> History {
        self.history_of(ElementSet::new(elements))
    }

    fn history_of(self, object: impl Object + 'static) -> History {
        HistoryGenerator::new(self, None, Box::new(object)).history()
    }
}
