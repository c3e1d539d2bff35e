//! The arguments of this process, with `{env.NAME}` in place of the secrets in settings.
//!
//! The secrets are replaced before anything parses the arguments. So no plan, name or message can have them.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::sync::LazyLock;

use rashomon_user_text::secrets;

/// The flags that take `NAME=VALUE`. Only the second takes a list.
const SET: &str = "--set";
const VARY: &str = "--vary";

static WORDS: LazyLock<Vec<OsString>> = LazyLock::new(|| concealed(std::env::args_os().collect()));

/// All arguments, beginning with the name of the program.
pub(crate) fn all() -> &'static [OsString] {
    &WORDS
}

/// The arguments after that name, for results. These also lack the secrets in the arguments of a program.
pub(crate) fn shown() -> impl Iterator<Item = String> {
    WORDS.windows(2).map(|pair| {
        let [flag, word] = with_flag(pair);
        let both = secrets::redact_known(&format!("{flag}{word}"));
        both.strip_prefix(&flag).map_or_else(|| secrets::redact_known(&word), str::to_owned)
    })
}

/// The second of two words, after the first and a space if that is a flag, such as `--password`.
fn with_flag(pair: &[OsString]) -> [String; 2] {
    let [first, second] = [&pair[0], &pair[1]].map(|word| word.to_string_lossy().into_owned());
    [if first.starts_with('-') && !first.contains('=') { first + " " } else { String::new() }, second]
}

/// Replaces the secrets in settings that come from a file.
pub(crate) fn conceal_settings(settings: &mut BTreeMap<String, String>) {
    for (name, value) in settings {
        *value = secrets::conceal_setting(name, value);
    }
}

fn concealed(mut words: Vec<OsString>) -> Vec<OsString> {
    let mut previous = String::new();
    // The words after `--` belong to another program.
    for word in words.iter_mut().take_while(|word| *word != "--") {
        let text = word.to_str().unwrap_or_default().to_owned();
        if [SET, VARY].contains(&previous.as_str()) && !text.is_empty() {
            *word = concealed_value(&previous, &text).into();
        } else if let Some((flag @ (SET | VARY), value)) = text.split_once('=') {
            *word = format!("{flag}={}", concealed_value(flag, value)).into();
        }
        previous = text;
    }
    for pair in words.windows(2) {
        secrets::discover("", &with_flag(pair).concat());
    }
    words
}

fn concealed_value(flag: &str, text: &str) -> String {
    let Some((name, value)) = text.split_once('=') else { return text.to_owned() };
    let values = value.split(|c| flag == VARY && c == ',');
    let values: Vec<String> = values.map(|value| secrets::conceal_setting(name, value)).collect();
    format!("{name}={}", values.join(","))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_secrets_of_settings_are_replaced() {
        let given = "r --set a-token=x,y --vary=b-token=v,w --set tokens=3 -- --set c-token=z";
        let words = concealed(given.split(' ').map(Into::into).collect());
        assert_eq!(
            words.join(" ".as_ref()),
            "r --set a-token={env.RASHOMON_SET_A_TOKEN} \
             --vary=b-token={env.RASHOMON_SET_B_TOKEN},{env.RASHOMON_SET_B_TOKEN_2} \
             --set tokens=3 -- --set c-token=z"
        );
    }
}
