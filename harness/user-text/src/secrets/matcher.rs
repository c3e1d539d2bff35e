//! Finds all known secrets in one pass over a text, so the cost does not grow with their number.

use std::collections::BTreeSet;
use std::ops::Range;

use aho_corasick::{AhoCorasick, AhoCorasickKind};

use super::MIN_LENGTH;
use super::detection::{has_only_words, is_credential_name};
use super::revealed::is_in_name;
use super::tokens::{HIDDEN_COOKIE, HIDDEN_TOKEN};

/// Where a text is replaced.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Reach {
    /// The text is public, or a placeholder. A text may be redacted twice, and the secret `password` must not
    /// then garble `{env.URL.password}`.
    Nowhere,
    /// After a name such as `password`, and as the password of a URL.
    AfterName,
    /// In logs and messages, but not in data, commands or the user's files.
    Logs,
    /// In all text that enters the harness.
    Text,
    /// Also in whole files, since it cannot be a part of their syntax or their data.
    Files,
}

/// A secret in one encoding.
#[derive(Clone, Debug)]
pub(super) struct Form {
    pub(super) text: String,
    pub(super) placeholder: String,
    pub(super) reach: Reach,
}

/// An occurrence of a secret or a placeholder.
#[derive(Debug)]
pub(super) struct Span<'a> {
    pub(super) range: Range<usize>,
    pub(super) placeholder: &'a str,
    pub(super) reach: Reach,
}

#[derive(Debug)]
pub(super) struct Matcher {
    forms: Vec<Form>,
    automaton: AhoCorasick,
}

impl Matcher {
    pub(super) fn new(mut forms: Vec<Form>) -> Matcher {
        let others =
            [HIDDEN_TOKEN, HIDDEN_COOKIE].map(str::to_owned).into_iter().filter(|_| !forms.is_empty());
        let placeholders: BTreeSet<String> =
            forms.iter().map(|form| form.placeholder.clone()).chain(others).collect();
        let contains_secret =
            |placeholder: &String| forms.iter().any(|form| placeholder.contains(&form.text));
        let kept: Vec<String> = placeholders.into_iter().filter(contains_secret).collect();
        forms.extend(kept.into_iter().map(|text| Form {
            placeholder: text.clone(),
            text,
            reach: Reach::Nowhere,
        }));
        // A DFA for a private key would take long to build.
        let automaton = AhoCorasick::builder()
            .kind(Some(AhoCorasickKind::ContiguousNFA))
            .build(forms.iter().map(|form| &form.text))
            .expect("secrets are far smaller than the limits of the automaton");
        Matcher { forms, automaton }
    }

    /// The occurrences in a text, which may overlap.
    pub(super) fn find(&self, text: &[u8]) -> Vec<Span<'_>> {
        if self.forms.is_empty() {
            return Vec::new();
        }
        let span = |found: aho_corasick::Match| {
            let Form { placeholder, reach, .. } = &self.forms[found.pattern().as_usize()];
            let counts = *reach != Reach::AfterName || follows_name(text, found.range());
            counts.then(|| Span { range: found.range(), placeholder, reach: *reach })
        };
        self.automaton.find_overlapping_iter(text).filter_map(span).collect()
    }

    /// Where the end of a text begins to look like a secret that is not complete.
    pub(super) fn unfinished(&self, text: &[u8]) -> Option<usize> {
        let start_of = |form: &Form| {
            let secret = form.text.as_bytes();
            let window = text.len().saturating_sub(secret.len() - 1);
            let starts = memchr::memmem::find_iter(&text[window..], secret.get(..MIN_LENGTH)?);
            let start =
                starts.map(|start| window + start).find(|start| secret.starts_with(&text[*start..]))?;
            // An inherited phrase must not hold back a line such as `ready`.
            let is_prose =
                form.reach == Reach::Logs && str::from_utf8(&text[start..]).is_ok_and(has_only_words);
            (!is_prose).then_some(start)
        };
        self.forms.iter().filter(|form| form.reach >= Reach::Logs).filter_map(start_of).min()
    }
}

/// Whether a range is a whole word that follows the name of a credential, or is the password of a URL.
fn follows_name(text: &[u8], Range { start, end }: Range<usize>) -> bool {
    let (before, after) = (&text[..start], text.get(end).copied());
    if after.is_some_and(is_in_name) {
        return false;
    }
    let separator = before.iter().rev().take_while(|byte| b" \t:=>\"'\\[".contains(byte)).count();
    let before_separator = &before[..start - separator];
    let length = before_separator.iter().rev().take_while(|byte| is_in_name(**byte)).count();
    let name = String::from_utf8_lossy(&before_separator[before_separator.len() - length..]);
    let is_named = is_credential_name(&name) || ["auth", "bearer"].contains(&name.to_lowercase().as_str());
    separator > 0 && is_named || before.ends_with(b":") && after == Some(b'@')
}

/// Sorts spans, and joins those that overlap. Of two with the same range, the earlier one stays.
pub(super) fn joined(mut spans: Vec<Span<'_>>) -> Vec<Span<'_>> {
    spans.sort_by_key(|span| (span.range.start, std::cmp::Reverse(span.range.end)));
    spans.dedup_by(|next, kept| {
        let overlaps = next.range.start < kept.range.end;
        if overlaps && next.range.end > kept.range.end {
            (kept.range.end, kept.reach) = (next.range.end, kept.reach.max(next.reach));
        }
        overlaps
    });
    spans.retain(|span| span.reach != Reach::Nowhere);
    spans
}
