//! Your own checks of a history: a sequential [`Model`] for linearizability, or a [`Checker`] for any rule.
//!
//! ```
//! use rashomon::checkers::{Anomaly, Budget, Checker, ExternalChecker, History, Kind, Verdict};
//!
//! struct Stock;
//!
//! impl Checker for Stock {
//!     fn name(&self) -> &'static str {
//!         "stock"
//!     }
//!
//!     fn check(&self, history: &History, _: &Budget) -> Verdict {
//!         let sales = history.ops().iter().filter(|op| op.f == "buy" && op.kind == Kind::Ok);
//!         let events: Vec<u64> = sales.map(|op| op.index).collect();
//!         let summary = format!("{} of 10 items were sold", events.len());
//!         match events.len() {
//!             0 => Verdict::vacuous("stock", &summary),
//!             1..=10 => Verdict::valid("stock", summary),
//!             _ => {
//!                 let anomaly = Anomaly::new("oversold", &summary, events);
//!                 Verdict::invalid("stock", summary, vec![anomaly])
//!             }
//!         }
//!     }
//! }
//!
//! // Pass this to `with_checker`, and list "stock" in the `checkers` of a workload.
//! const STOCK: ExternalChecker =
//!     ExternalChecker { name: "stock", summary: "at most 10 items are sold", make: || Box::new(Stock) };
//! ```

pub use rashomon_checkers::registry::ExternalChecker;
pub use rashomon_checkers::{Budget, Call, Checker, Model, Operation, Operations, Report};
pub use rashomon_core::history::Pair;
pub use rashomon_core::{Anomaly, Class, History, HistoryError, Kind, Op, Process, Verdict};

/// Finds a built-in checker. Here it reports a read that misses an earlier write:
///
/// ```
/// use rashomon::checkers::{Budget, History, by_name};
/// use rashomon::core::Validity;
///
/// let lines = r#"{"rashomon":"history","version":1}
/// {"index":0,"time":0,"type":"invoke","process":0,"f":"write","key":"x","value":1}
/// {"index":1,"time":1,"type":"ok","process":0,"f":"write","key":"x","value":1}
/// {"index":2,"time":2,"type":"invoke","process":1,"f":"read","key":"x","value":null}
/// {"index":3,"time":3,"type":"ok","process":1,"f":"read","key":"x","value":null}"#;
/// let history = History::read(lines.as_bytes()).unwrap();
///
/// let checker = by_name("linearizable-register").unwrap();
/// assert_eq!(checker.check(&history, &Budget::unlimited()).valid, Validity::Invalid);
/// ```
///
pub use rashomon_checkers::by_name;
