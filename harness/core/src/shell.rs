//! Quotes words for a POSIX shell.

/// A command that a shell splits into exactly these words.
pub fn join_command<T: AsRef<str>>(words: impl IntoIterator<Item = T>) -> String {
    words.into_iter().map(|word| quoted(word.as_ref())).collect::<Vec<_>>().join(" ")
}

/// Quotes a word for the shell, if necessary.
pub fn quoted(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "+-./:@_,=%".contains(c);
    if !word.is_empty() && word.chars().all(is_plain) {
        word.to_owned()
    } else {
        format!("'{}'", within_quotes(word))
    }
}

/// A text as it appears in a [`quoted`] word. It does not depend on the rest of the word, so that a secret
/// can still be found there.
pub fn within_quotes(text: &str) -> String {
    text.replace('\'', r"'\''")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_words_that_a_shell_would_change_are_quoted() {
        assert_eq!(
            join_command(["a=1,2", "my run", "it's", "$HOME", ""]),
            r"a=1,2 'my run' 'it'\''s' '$HOME' ''"
        );
    }
}
