//! Replaces secrets in text that enters the results.

#[cfg(feature = "cli")]
pub use rashomon_user_text::secrets::{conceal_setting, keep_text, redact};

/// Only system files define secrets, so this build has none.
#[cfg(not(feature = "cli"))]
pub fn redact(text: &str) -> String {
    text.to_owned()
}

/// Only system files have settings, so this build has none.
#[cfg(not(feature = "cli"))]
pub fn conceal_setting(_: &str, value: &str) -> String {
    value.to_owned()
}

/// Only the command line hides inherited variables, so this build has nothing to keep.
#[cfg(not(feature = "cli"))]
pub fn keep_text(_: &str) {}
