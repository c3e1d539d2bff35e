//! Collections and sorts that compile to little code.
//!
//! The compiler makes a B-tree again for each pair of a key and a value, and a sort again for each closure.
//! Each copy has about 20 KB without optimisation, and the workspace would have more than a thousand.

mod gather;
mod map;
mod set;
mod sort;

pub use gather::Gather;
pub use map::SmallMap;
pub use set::SmallSet;
pub use sort::OrderBy;
