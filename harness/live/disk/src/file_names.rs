//! Removes numbers and generated ids from file names, so that all files of one kind have the same crash
//! points.

/// The layout of a UUID. Each `x` is a hexadecimal digit.
const UUID: &[u8] = b"xxxxxxxx-xxxx-xxxx-xxxx-xxxxxxxxxxxx";
const ULID_LENGTH: usize = 26;
/// So many hexadecimal digits in a row are an id, even inside a longer word.
const LONG_ID: usize = 16;

/// Replaces decimal and hexadecimal numbers, generated ids, and the random part of common temporary names by
/// `#`.
pub(crate) fn fold(path: &str) -> String {
    let mut path = path.as_bytes().to_vec();
    zero_uuids(&mut path);
    zero_long_ids(&mut path);
    let mut folded = Vec::new();
    for word in path.chunk_by(|a, b| a.is_ascii_alphanumeric() == b.is_ascii_alphanumeric()) {
        if is_number(word) || is_ulid(word) {
            folded.push(b'#');
        } else if word.len() >= 9 && word.starts_with(b"tmp") {
            folded.extend(b"tmp#");
        } else if looks_random(word) {
            folded.push(b'#');
        } else {
            folded.extend(word.iter().map(|byte| if byte.is_ascii_digit() { b'#' } else { *byte }));
        }
    }
    folded.dedup_by(|a, b| *a == b'#' && *b == b'#');
    String::from_utf8_lossy(&folded).into_owned()
}

/// Turns the groups of each UUID into zeros. By itself, a group such as `face` would pass for a word.
fn zero_uuids(path: &mut [u8]) {
    for start in 0..path.len() {
        if let Some(text) = path.get_mut(start..start + UUID.len())
            && is_uuid(text)
        {
            text.iter_mut().filter(|byte| byte.is_ascii_hexdigit()).for_each(|digit| *digit = b'0');
        }
    }
}

fn is_uuid(text: &[u8]) -> bool {
    text.iter().zip(UUID).all(|(byte, expected)| match expected {
        b'x' => byte.is_ascii_hexdigit(),
        _ => matches!(byte, b'-' | b'_'),
    })
}

/// Turns long hexadecimal ids into zeros, also if no separator sets them off from a word.
fn zero_long_ids(path: &mut [u8]) {
    for digits in path.chunk_by_mut(|a, b| a.is_ascii_hexdigit() && b.is_ascii_hexdigit()) {
        // Without a letter after a digit, this is the end of a word and a decimal number, as in `file0001`.
        let is_mixed = digits.array_windows().any(|[a, b]| a.is_ascii_digit() && b.is_ascii_alphabetic());
        if digits.len() >= LONG_ID && is_mixed {
            digits.fill(b'0');
        }
    }
}

fn is_number(word: &[u8]) -> bool {
    let is_unlike_a_word = word.len() >= 8 || word.len() >= 4 && word.iter().any(u8::is_ascii_digit);
    is_unlike_a_word && word.iter().all(u8::is_ascii_hexdigit)
}

fn is_ulid(word: &[u8]) -> bool {
    word.len() == ULID_LENGTH
        && word[0].is_ascii_digit()
        && word.iter().all(|byte| byte.is_ascii_digit() || byte.is_ascii_uppercase())
}

/// Whether a word of mixed case has more capitals and digits than a name in camel case would have.
fn looks_random(word: &[u8]) -> bool {
    let lower = word.iter().filter(|byte| byte.is_ascii_lowercase()).count();
    word.len() >= 8 && word.iter().any(u8::is_ascii_uppercase) && (1..=word.len() * 5 / 8).contains(&lower)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A plan may have either name, so folding a folded name must change nothing.
    fn assert_folds(cases: &[(&str, &str)]) {
        for (path, folded) in cases {
            assert_eq!([fold(path), fold(folded)], [*folded; 2]);
        }
    }

    #[test]
    fn numbers_are_folded() {
        assert_folds(&[
            ("wal/0000000000000001-00000000000003af.wal", "wal/#-#.wal"),
            ("db1/feed.31.log", "db#/feed.#.log"),
            (".tmpXk3aBq", ".tmp#"),
            ("S-R3F-powaAWPr/acceptedEpoch/MANIFEST", "S-R#F-#/acceptedEpoch/MANIFEST"),
            ("größe", "größe"),
        ]);
    }

    #[test]
    fn generated_ids_are_folded() {
        assert_folds(&[
            ("tmp/3f2a9c1e-7b40-4d1a-9e55-0c6d8a41b7f2/part.1", "tmp/#-#-#-#-#/part.#"),
            ("tmp/3f2a9c1e-face-4d1a-beef-0c6d8a41b7f2/part.1", "tmp/#-#-#-#-#/part.#"),
            ("3F2A9C1E_FACE_4D1A_BEEF_0C6D8A41B7F2", "#_#_#_#_#"),
            ("datae32a9c1e-face-4d1a-beef-0c6d8a41b7f2old", "data#-#-#-#-#old"),
            ("chunkc3f2a9c1e7b404d1.bin", "chunk#.bin"),
            ("01HZX3NDEKTSV4RRFFQ69G5FAV/index", "#/index"),
        ]);
    }

    #[test]
    fn words_of_hexadecimal_letters_stay() {
        assert_folds(&[
            ("feed-face-cafe", "feed-face-cafe"),
            ("file00000000000000000001.db", "file#.db"),
            ("PREPAREDTRANSACTIONSBACKUP", "PREPAREDTRANSACTIONSBACKUP"),
        ]);
    }
}
