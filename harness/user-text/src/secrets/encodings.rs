//! The forms in which programs print a value.

use base64::Engine;
use base64::engine::general_purpose::{STANDARD, STANDARD_NO_PAD, URL_SAFE_NO_PAD};
use percent_encoding::percent_decode_str;
use rashomon_core::Value;
use rashomon_core::shell::within_quotes;

use crate::template::escaped;

/// Minimum length of a value that is looked for in base64. A shorter one would match by chance.
const MIN_BASE64: usize = 8;

/// A value in JSON, in URLs and in shell commands, and each of its lines.
pub(super) fn escaped_forms(value: &str) -> Vec<String> {
    let in_command = within_quotes(value);
    let decoded = percent_decode_str(value).decode_utf8_lossy().into_owned();
    // A system file has two braces for one.
    let in_template = value.replace("{{", "{").replace("}}", "}");
    let lines: Vec<String> = value.lines().chain(in_command.lines()).map(str::to_owned).collect();
    let with_backslashes = |special: &str| {
        special.chars().fold(value.to_owned(), |text, letter| text.replace(letter, &format!("\\{letter}")))
    };
    // Double quotes of a shell, and single quotes of Python.
    let in_quotes = [r#"\"$`"#, r"\'"].map(with_backslashes);
    url_forms(value)
        .into_iter()
        .chain(json_forms(value))
        .chain([in_command, decoded, in_template])
        .chain(in_quotes)
        .chain(lines)
        .collect()
}

/// A value in base64, alone or as a part of a longer text such as `user:password`.
///
/// Base64 encodes groups of three bytes, so a part has one form for each offset within a group. The first and
/// the last character of a form are left out if they also depend on the neighbouring bytes.
pub(super) fn base64_forms(value: &str) -> Vec<String> {
    if value.len() < MIN_BASE64 {
        return Vec::new();
    }
    let mut forms = vec![STANDARD.encode(value)];
    for offset in 0..3 {
        let bytes = [&[0; 2][..offset], value.as_bytes()].concat();
        let own = (offset * 8).div_ceil(6)..bytes.len() * 8 / 6;
        forms.extend(
            [STANDARD_NO_PAD, URL_SAFE_NO_PAD].map(|code| code.encode(&bytes)[own.clone()].to_owned()),
        );
    }
    forms
}

/// A string as it appears in the JSON of Rust, Python, Go and PHP. Each escapes other characters by default.
fn json_forms(value: &str) -> [String; 4] {
    let quoted = Value::from(value).to_string();
    let json = &quoted[1..quoted.len() - 1];
    let escape = |unit: u16| match u8::try_from(unit) {
        Ok(byte) if byte.is_ascii() => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    };
    let python: String = json.encode_utf16().map(escape).collect();
    let go = json.replace('&', "\\u0026").replace('<', "\\u003c").replace('>', "\\u003e");
    let php = python.replace('/', "\\/");
    [json.to_owned(), python, go, php]
}

/// A string as it appears in a URL, in a form, and in a path that keeps its slashes.
fn url_forms(value: &str) -> [String; 3] {
    let url = escaped(value);
    [url.replace("%20", "+"), url.replace("%2F", "/"), url]
}
