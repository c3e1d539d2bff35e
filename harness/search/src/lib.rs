//! Many runs of one system.
//!
//! A [`sweep`] runs many seeds, and the [`zoo`] searches for seeded bugs. [`shrink`] reduces a failing run to
//! a small one that can be repeated. [`testing`] offers all this to `cargo test`.

mod parallel;
pub mod sweep;
#[cfg(feature = "live")]
pub mod zoo;
pub mod shrink;
pub mod testing;

pub use parallel::{side_by_side, stop_if};

/// Makes the reference systems available to a unit test.
#[cfg(test)]
fn register_systems() {
    use rashomon_plan::registry::{Extensions, extend};
    static ONCE: std::sync::Once = std::sync::Once::new();
    let builtin =
        || Extensions::default().systems(rashomon_systems::systems()).files(rashomon_systems::FILES);
    ONCE.call_once(|| extend(builtin()).unwrap());
}
