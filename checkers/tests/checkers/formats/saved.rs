//! A file as people save it is read like a clean one.

use rashomon_checkers::formats::{Format, Start, preview, read_from};
use rashomon_core::Value;

use super::{in_json, in_turn};

fn samples() -> Vec<String> {
    let events = ["invoke write \"value\":\"Müller\"", "ok write \"value\":\"Müller\""].map(str::to_owned);
    let others = [
        format!("; a comment\n{}", in_turn(&["write \"Müller\""])),
        "0 :invoke :write \"Müller\"\n0 :ok :write \"Müller\"\n".to_owned(),
        "INFO jepsen.util: 0 :invoke :write \"Müller\"\nINFO jepsen.util: 0 :ok :write \"Müller\"\n"
            .to_owned(),
        "w(1,1,0,0)\nr(1,1,0,1)\n".to_owned(),
        "[[{\"events\": [[\"w\", 0, 1]],\n\"committed\": true}]]\n".to_owned(),
    ];
    in_json(&events).into_iter().chain(others).collect()
}

fn error(bytes: &[u8]) -> String {
    read_from(bytes, None).unwrap_err().to_string()
}

#[test]
fn encodings_and_line_ends_make_no_difference() {
    for text in samples() {
        let marked = format!("\u{feff}{text}");
        for bytes in [
            marked.encode_utf16().flat_map(u16::to_le_bytes).collect::<Vec<u8>>(),
            marked.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            marked.into(),
            text.replace('\n', "\r\n").into(),
            text.replace('\n', "\r").into(),
            format!("\n \n{}", text.replace('\n', "\n\n")).into(),
        ] {
            let [saved, clean] =
                [bytes.as_slice(), text.as_bytes()].map(|bytes| read_from(bytes, None).unwrap());
            assert_eq!(saved, clean, "{bytes:?}");
        }
    }
}

#[test]
fn bytes_that_are_not_text_are_refused_with_their_line() {
    for text in samples().into_iter().filter(|text| text.contains('ü')) {
        let line = text.lines().position(|line| line.contains('ü')).unwrap() + 1;
        let latin: Vec<u8> = text.chars().map(|next| u8::try_from(next).unwrap()).collect();
        assert!(error(&latin).starts_with(&format!("line {line}: this is not text")), "{}", error(&latin));
        let unmarked: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        assert!(error(&unmarked).contains("this is not text"), "{}", error(&unmarked));
    }
    assert!(error(b"\xfd7zXZ\0\0\x04").contains("compressed with xz"));
    assert!(error(b"BZh91AY&SY").contains("compressed with bzip2"));
}

#[test]
fn our_format_is_read_in_the_layouts_of_jq() {
    let text = samples().remove(0).replacen('}', ",\"workload\":\"register\"}", 1);
    let clean = read_from(text.as_bytes(), None).unwrap();
    assert_eq!(clean.origin.workload.as_deref(), Some("register"));
    let values: Vec<Value> = text.lines().map(|line| line.parse().unwrap()).collect();
    let pretty = values.iter().map(|value| format!("{value:#}")).collect::<Vec<_>>().join("\n");
    let array = Value::from(values);
    for text in [&pretty, &format!("{array:#}"), &array.to_string()] {
        assert_eq!(read_from(text.as_bytes(), None).unwrap(), clean, "{text}");
        assert_eq!(preview(Format::Jsonl, text, true), Start::NotStreamable);
    }
    let error = error(pretty.replace("\"ok\"", "\"done\"").as_bytes());
    assert!(error.starts_with("line 14: unknown variant `done`"), "{error}");
}
