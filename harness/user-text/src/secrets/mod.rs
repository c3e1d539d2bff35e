//! Keeps secrets out of logs and results.
//!
//! A value becomes a known secret in one of four ways. The environment has it (`inherited`), a system file or
//! a Compose project takes it from a variable (`variables`), its name reveals it (`named`), or a login
//! returns it (`tokens`). Results show a placeholder such as `{env.NAME}` instead. Logs also lose the
//! credentials that their own text reveals, such as the value of a header `Authorization` (`revealed`).
//!
//! Secrets are replaced at two points. [`redact`] and [`Stream`] handle text from a program or a user as it
//! enters the harness. [`redact_file`] handles every result file as it is written, and the terminal. A text
//! is redacted before it is cut, since a part of a secret would no longer match.
//!
//! Replacing a secret must not change a verdict or damage a file. So each secret has a *reach* (`registry`):
//! the more it looks like other text, the fewer of its occurrences are replaced.

mod detection;
mod revealed;
mod urls;

mod inherited;
mod named;
mod registry;
mod tokens;
mod variables;

mod encodings;
mod matcher;
mod replace;
mod stream;

#[cfg(test)]
mod tests;

pub use detection::{credentials, generated_keys, is_flag, is_ordinary, is_secret_name, may_be_secret};
pub use inherited::inherit;
pub(crate) use named::is_generated_variable;
pub use named::{
    conceal_setting, declare, declare_within, discover, discover_in_script, with_template_variables,
};
pub use registry::{are_used, exist, export, import, keep_path, keep_text, keep_words, publish};
pub use replace::{
    contains_secret, first_secret, mask, redact, redact_copy, redact_file, redact_json, redact_known,
    redact_part,
};
pub use stream::Stream;
pub use tokens::has_tokens;
pub use tokens::{HIDDEN_COOKIE, HIDDEN_TOKEN, expect_tokens, hide_token};
pub use variables::{define, hide, hide_unless, read, reveal, variables};

/// Minimum length of a secret that is replaced wherever it occurs. Shorter ones would garble every log.
const MIN_LENGTH: usize = 4;
