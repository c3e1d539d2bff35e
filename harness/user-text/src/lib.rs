//! Text that users write: the fields of a TOML file, placeholders, and secrets.
//!
//! System files and client protocols read their tables with [`fields`]. Whatever shows or stores the text of
//! a user or a program passes it through [`secrets`].

pub mod fields;
pub mod secrets;
mod template;

mod error;
mod excerpt;

pub use error::{MissingSecret, TemplateError};
pub use excerpt::beginning;
pub use template::{JsonTemplate, Template, escaped, plain, split_command};
