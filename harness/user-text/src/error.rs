//! The errors of templates and secrets.

/// A string has invalid placeholders or quotes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct TemplateError(pub(crate) String);

/// A secret is missing from the environment.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the variable {0} is not set in the environment{advice}", advice = self.advice())]
pub struct MissingSecret(pub(crate) String);

impl MissingSecret {
    fn advice(&self) -> &'static str {
        if crate::secrets::is_generated_variable(&self.0) {
            ". It stands for a secret that the results of a run leave out; set it to the value of that secret"
        } else {
            ""
        }
    }
}
