//! Derive macros that accept the attributes of clap and schemars, and generate nothing.
//!
//! A build without those crates imports these macros instead. So the fields of a plan need no condition
//! around each attribute.

use proc_macro::TokenStream;

/// Replaces `clap::Args`.
#[proc_macro_derive(Args, attributes(arg, command))]
pub fn args(_: TokenStream) -> TokenStream {
    TokenStream::new()
}

/// Replaces `schemars::JsonSchema`.
#[proc_macro_derive(JsonSchema, attributes(schemars))]
pub fn json_schema(_: TokenStream) -> TokenStream {
    TokenStream::new()
}
