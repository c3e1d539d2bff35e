//! Finds keys and values in text of any format, such as JSON, a command or a log line.
//!
//! Most keys and values are small numbers, and so are terms, indexes and counts. A small number therefore
//! counts only with the right *label*, which is the word before it. `key: 3`, `"key":"3"` and `job_id=3`
//! mention a key. So does `SET 3 17` if 17 was written to key 3. `term 3` and `key 31` do not.

use rashomon_core::SmallMap;

use super::TrailSet;

/// A number with this many digits needs no label.
const DISTINCTIVE_DIGITS: usize = 6;

/// The label of a segment of a path, as in `GET /kv/3`.
const PATH: &str = "/";
/// The label of a string that is an item of a list or a key of a map, as in `["3"]` or `{"3": 17}`.
const ITEM: &str = "\"";

const KEY_LABELS: [&str; 4] = ["key", "k", "get", "r"];
const VALUE_LABELS: [&str; 6] = ["value", "val", "v", "to", "element", "message"];

/// The words that trails look for.
#[derive(Debug, Default)]
pub(super) struct Mentions(SmallMap<String, Vec<Rule>>);

#[derive(Debug, PartialEq)]
struct Rule {
    /// `None` if the word counts wherever it is.
    label: Option<String>,
    trails: TrailSet,
}

impl Mentions {
    /// `noun` is the workload's word for a key.
    pub(super) fn add_key(&mut self, key: &str, noun: &str, trails: TrailSet) {
        // A job has keys of its own, in its data.
        let general = if noun == "job" { &[][..] } else { &KEY_LABELS };
        self.add(key, &[&[noun, PATH, ITEM], general].concat(), trails);
    }

    /// A value that directly follows the key to which it was written.
    pub(super) fn add_write(&mut self, key: &str, value: &str, trails: TrailSet) {
        self.add(value, &[key], trails);
    }

    pub(super) fn add_value(&mut self, value: &str, trails: TrailSet) {
        self.add(value, &VALUE_LABELS, trails);
    }

    /// The id of an operation whose name is `f`.
    pub(super) fn add_id(&mut self, id: &str, f: &str, trails: TrailSet) {
        self.add(id, &["id", f], trails);
    }

    fn add(&mut self, name: &str, labels: &[&str], trails: TrailSet) {
        let words: Vec<&str> = words(name).map(|(_, word)| word).collect();
        let (word, labels) = match words[..] {
            [] => return,
            [word] if word.len() < DISTINCTIVE_DIGITS && word.parse::<u64>().is_ok() => {
                (word, labels.iter().copied().map(Some).collect())
            }
            [word] => (word, vec![None]),
            [.., label, word] => (word, vec![Some(label)]),
        };
        let rules = self.0.entry(word.to_owned()).or_default();
        for label in labels {
            let rule = Rule { label: label.map(normal_label), trails };
            if !rules.contains(&rule) {
                rules.push(rule);
            }
        }
    }

    /// The trails that a text mentions.
    pub(super) fn find(&self, text: &str) -> TrailSet {
        let (mut found, mut previous) = (TrailSet::default(), "");
        for (start, word) in words(text) {
            if let Some(rules) = self.0.get(word) {
                let label = normal_label(previous);
                let place = place(&text[..start], &text[start + word.len()..]);
                let applies =
                    |rule: &&Rule| rule.label.as_deref().is_none_or(|own| own == label || Some(own) == place);
                found = rules.iter().filter(applies).fold(found, |all, rule| all.union(rule.trails));
            }
            previous = word;
        }
        found
    }
}

/// `job` for `Job`, `JobId` and `job_id`.
fn normal_label(word: &str) -> String {
    let word = word.to_ascii_lowercase();
    let stem = word.strip_suffix("id").map(|stem| stem.trim_end_matches('_'));
    stem.filter(|stem| !stem.is_empty()).unwrap_or(&word).to_owned()
}

/// The label that a word has because of the punctuation around it.
fn place(before: &str, after: &str) -> Option<&'static str> {
    // `16/3` is no path.
    if before.strip_suffix('/').is_some_and(|rest| !rest.ends_with(|c: char| c.is_ascii_digit())) {
        return Some(PATH);
    }
    let outside = before.strip_suffix('"').filter(|_| after.starts_with('"'))?;
    outside.trim_end().ends_with(['[', '{', '(', ',']).then_some(ITEM)
}

/// The words of a text, with their offsets. A decimal number, an address or a time of day is one word.
fn words(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let bytes = text.as_bytes();
    let is_digit = |at: usize| matches!(bytes.get(at), Some(b'0'..=b'9'));
    let is_in_word = move |at: usize| match bytes[at] {
        b'0'..=b'9' | b'a'..=b'z' | b'A'..=b'Z' | b'_' | 0x80.. => true,
        b'.' | b':' => at > 0 && is_digit(at - 1) && is_digit(at + 1),
        _ => false,
    };
    let mut end = 0;
    std::iter::from_fn(move || {
        let mut start = end;
        while start < bytes.len() && !is_in_word(start) {
            start += 1;
        }
        end = start;
        while end < bytes.len() && is_in_word(end) {
            end += 1;
        }
        (start < end).then(|| (start, &text[start..end]))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn assert_finds(mentions: &Mentions, wanted: &[&str], unwanted: &[&str]) {
        for text in wanted {
            assert!(!mentions.find(text).is_empty(), "missed: {text}");
        }
        for text in unwanted {
            assert!(mentions.find(text).is_empty(), "found: {text}");
        }
    }

    #[test]
    fn a_small_key_needs_a_label_or_a_value_that_was_written_to_it() {
        let mut mentions = Mentions::default();
        mentions.add_key("1", "key", TrailSet::of(0));
        mentions.add_write("1", "17", TrailSet::of(0));
        mentions.add_write("1", "100000000", TrailSet::of(0));
        let wanted = [
            r#"Write (key: "1", value: 5)"#,
            r#"{"term":4,"Key":1}"#,
            r#"{"command":"{\"key\":\"1\"}"}"#,
            r#"{"0": 4, "1": 5}"#,
            r#"[["r",1,null]]"#,
            "POST /kv/1 HTTP",
            "applied SET 1 17.",
            "größe → 100000000",
        ];
        let unwanted = [
            "term 1",
            "key 12, key 21, key 1.5",
            r#"{"term":"1","index":17}"#,
            r#"["1 of term 1"]"#,
            "session 16/1 over HTTP/1.1",
            "SET 1 170, SET 2 17",
            "from 10.0.0.1:17 at 12:1:17",
            "",
        ];
        assert_finds(&mentions, &wanted, &unwanted);
    }

    #[test]
    fn a_job_is_labelled_by_its_noun() {
        let mut mentions = Mentions::default();
        mentions.add_key("3", "job", TrailSet::of(0));
        assert_finds(&mentions, &["job 3", "JobId(3)", "job_id=3", "job-3"], &["job 4: [Key(3)]", "id 3"]);
    }

    #[test]
    fn a_name_needs_no_label() {
        let mut mentions = Mentions::default();
        mentions.add_key("cart", "key", TrailSet::of(0));
        mentions.add_key("user-7", "key", TrailSet::of(0));
        assert_finds(&mentions, &["drops cart", "drops user-7"], &["carts", "user-70", "term 7"]);
    }
}
