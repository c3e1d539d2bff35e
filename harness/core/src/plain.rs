//! Human-readable formatting of a system's values.
//!
//! Messages, timers and states only derive `Debug`. That output is full of Rust's wrappers, which say nothing
//! about the protocol.

/// Types that only wrap a value.
const WRAPPERS: [&str; 6] = ["Some", "String", "Number", "Bool", "Array", "Object"];

/// Removes Rust's notation from the values in a text: `Vote { term: Term(3), for: Some(n2) }` becomes
/// `Vote (term: 3, for: n2)`. Other words and quoted strings stay as they are.
pub fn plain(mut rest: &str) -> String {
    let mut text = String::new();
    // The closing text for each open bracket.
    let mut open: Vec<&str> = Vec::new();
    let mut previous = "";
    while !rest.is_empty() {
        let word;
        (word, rest) = rest.split_at(token_length(rest));
        let is_type = word.starts_with(char::is_uppercase);
        let repeats_field = text.ends_with(": ") && word.eq_ignore_ascii_case(previous);
        let is_wrapper = WRAPPERS.contains(&word);
        if is_type && let Some(inside) = rest.strip_prefix('(').or_else(|| rest.strip_prefix(" { ")) {
            let is_left_out = rest.starts_with('(') && (is_wrapper || repeats_field);
            if !is_left_out {
                text.extend([word, " ("]);
            }
            open.push(if is_left_out { "" } else { ")" });
            rest = inside;
            continue;
        }
        match word {
            "(" | "{" => {
                open.push(if word == "(" { ")" } else { "}" });
                text += word;
            }
            ")" | "}" => text += open.pop().unwrap_or(word),
            " " if rest.starts_with('}') => {}
            "None" => text += "none",
            "Null" => text += "null",
            _ if is_wrapper && (rest.starts_with(" [") || rest.starts_with(" {")) => rest = &rest[1..],
            _ => text += word,
        }
        if word.starts_with(char::is_alphabetic) {
            previous = word;
        }
    }
    text
}

/// The length in bytes of the first word, quoted string or other character.
fn token_length(text: &str) -> usize {
    if let Some(quoted) = text.strip_prefix('"') {
        let mut is_escaped = false;
        let end = quoted.find(|c| {
            let ends = c == '"' && !is_escaped;
            is_escaped = c == '\\' && !is_escaped;
            ends
        });
        return end.map_or(text.len(), |end| end + 2);
    }
    text.find(|c: char| !c.is_alphanumeric() && c != '_')
        .unwrap_or(text.len())
        .max(text.ceil_char_boundary(1))
}

#[cfg(test)]
mod tests {
    use super::plain;

    #[test]
    fn wrappers_go_and_all_else_stays() {
        assert_eq!(
            plain("Vote { term: Term(3), for: Some(n2), op: Add(1) }"),
            "Vote (term: 3, for: n2, op: Add (1))"
        );
        let value = serde_json::json!({"a": [1, null, true, "Some(\"x\\"]});
        assert_eq!(
            plain(&format!("{:?}", [Some(value), None])),
            r#"[{"a": [1, null, true, "Some(\"x\\"]}, none]"#
        );
        for text in ["n1 has {n2, n3} (5.4) after 3 µs → ", ")} \"cut", "Some nodes"] {
            assert_eq!(plain(text), text);
        }
    }
}
