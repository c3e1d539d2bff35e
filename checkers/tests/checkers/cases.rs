//! How many cases a test tries. The tests of other crates include this file as well.

/// `usual` times `RASHOMON_EFFORT`, which is 1 unless it is set. The slow suite of CI sets it to 10.
pub(crate) fn cases(usual: u32) -> u32 {
    let effort = |text: String| text.parse().expect("RASHOMON_EFFORT is a number");
    usual * std::env::var("RASHOMON_EFFORT").map_or(1, effort)
}
