//! Replaces secrets in text that enters the results.

#[cfg(feature = "cli")]
pub use rashomon_user_text::secrets::redact;

/// Only system files define secrets, so this build has none.
#[cfg(not(feature = "cli"))]
pub fn redact(text: &str) -> String {
    text.to_owned()
}
