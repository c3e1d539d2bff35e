//! Makes text harmless for a terminal and for the log of a CI job.
//!
//! Both execute parts of what they are given: a terminal its escape sequences, and a CI runner its logging
//! commands. The escapes here are those of JSON, so a JSON document keeps its meaning.

use std::fmt::Write as _;

/// What follows `##` in a command for GitHub Actions, Azure Pipelines and `TeamCity`. Their runners look for
/// these anywhere in a line.
const RUNNER_COMMANDS: [&str; 3] = ["[", "vso[", "teamcity["];

/// Whether a terminal acts on a character, instead of showing it. Bidirectional controls count too, since
/// they could reorder the text of a verdict.
pub fn is_control(character: char) -> bool {
    character.is_control() || matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Escapes commands for a CI runner, and all control characters but line breaks and tabs. With `has_colour`,
/// the sequences that set a colour stay too.
pub fn inert(text: &str, has_colour: bool) -> String {
    let mut safe = String::with_capacity(text.len());
    for line in text.split_inclusive('\n') {
        let command = command_at_start(line);
        for (position, character) in line.char_indices() {
            let rest = &line[position + character.len_utf8()..];
            let is_active = match character {
                '\n' | '\t' => false,
                '\r' if rest == "\n" => continue,
                '\x1b' => !(has_colour && sets_colour(rest)),
                ':' => command == Some(position),
                '#' => safe.ends_with('#') && RUNNER_COMMANDS.iter().any(|name| rest.starts_with(name)),
                _ => is_control(character),
            };
            if is_active {
                let _ = write!(safe, "\\u{:04x}", u32::from(character));
            } else {
                safe.push(character);
            }
        }
    }
    safe
}

/// Where a line begins with `::name::`, the other form of GitHub's commands. The runner skips indentation.
fn command_at_start(line: &str) -> Option<usize> {
    let text = line.trim_start();
    let rest = text.strip_prefix("::")?;
    (rest.starts_with(char::is_alphabetic) && rest.contains("::")).then_some(line.len() - text.len())
}

/// Whether the text after an escape character is the rest of a sequence such as `ESC [1;31m`.
fn sets_colour(text: &str) -> bool {
    let is_parameter = |character: char| character.is_ascii_digit() || character == ';';
    text.strip_prefix('[').is_some_and(|rest| rest.trim_start_matches(is_parameter).starts_with('m'))
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn no_command_for_a_runner_is_left() {
        let text = "log:\n  ::error::x\r::add-mask::y\nsee ##[error]z, ###vso[task.complete]\r\n";
        assert_eq!(
            inert(text, false),
            "log:\n  \\u003a:error::x\\u000d::add-mask::y\nsee #\\u0023[error]z, ##\\u0023vso[task.complete]\n"
        );
    }

    #[test]
    fn ordinary_text_stays() {
        let text = "## Title\n::1 refused, and so did ::2\n\tstd::io::Error #[test] Müller\n";
        assert_eq!(inert(text, false), text);
    }

    #[test]
    fn only_colours_reach_a_terminal() {
        let text = "\x1b[1;31mred\x1b[0m\x1b[2J\x1b]0;title\x07\u{9b}\u{202e}";
        assert_eq!(inert(text, true), "\x1b[1;31mred\x1b[0m\\u001b[2J\\u001b]0;title\\u0007\\u009b\\u202e");
        assert!(!inert(text, false).contains('\x1b'));
    }

    #[test]
    fn json_keeps_its_meaning() {
        let value = json!({"::a::": ["##[error]\\\u{7f}\u{202e}\x1b\n::error::x"]});
        let shown = inert(&format!("{value:#}"), false);
        assert!(!shown.contains("##["), "{shown}");
        assert_eq!(serde_json::from_str::<Value>(&shown).unwrap(), value);
    }
}
