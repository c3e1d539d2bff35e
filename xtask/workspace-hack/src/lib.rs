//! Gives each dependency the same features, whichever crate is tested.
//!
//! Cargo enables only the features that the selected crates need. So `cargo test -p NAME` would compile many
//! dependencies a second time. Every crate has this empty one as a dev-dependency, which enables the features
//! of the whole workspace. Published crates are not affected. `.ci/run features` shows what is missing here.
