//! Replaces secrets in text that enters the results.

#[cfg(feature = "live")]
pub(crate) use rashomon_system_file::secrets::redact;

/// Only system files define secrets, so this build has none.
#[cfg(not(feature = "live"))]
pub(crate) fn redact(text: &str) -> String {
    text.to_owned()
}
