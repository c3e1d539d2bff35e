//! Files with histories: what is read, what is refused and why, and what is written.

mod conventions;
mod detect;
mod read;
mod saved;
mod sessions;
mod unknown_fields;
mod values;
mod write;

use rashomon_checkers::formats::{Format, Recording, read};
use rashomon_checkers::{Budget, Question, check};
use rashomon_core::Verdict;

/// The verdict on a file whose format is detected, by the checker that fits its operations.
fn check_text(text: &str) -> Result<Verdict, String> {
    let recording = Format::detect(text).and_then(|format| read(format, text));
    check_recording(&recording.map_err(|error| error.to_string())?, &Question::default())
}

/// A history in which one process performs these operations in turn. Each is `F ARGUMENT -> RESULT` in EDN,
/// or `F ARGUMENT` if the completion repeats the argument.
fn in_turn(operations: &[&str]) -> String {
    let events = operations.iter().flat_map(|operation| {
        let (f, values) = operation.split_once(' ').unwrap();
        let (argument, result) = values.split_once(" -> ").unwrap_or((values, values));
        [("invoke", argument), ("ok", result)]
            .map(|(kind, value)| format!("{{:process 0, :type :{kind}, :f :{f}, :value {value}}}\n"))
    });
    events.collect()
}

/// A history in Rashomon's format, and in Jepsen's JSON. Each event is `TYPE F` and its further fields.
fn in_json(events: &[String]) -> [String; 2] {
    let lines = events.iter().zip(0..).map(|(event, index)| {
        let [kind, f, fields] = event.splitn(3, ' ').collect::<Vec<_>>()[..] else { panic!("{event}") };
        format!(r#"{{"index":{index},"time":{index},"type":"{kind}","process":0,"f":"{f}",{fields}}}"#) + "\n"
    });
    let lines: String = lines.collect();
    [format!("{}\n{lines}", rashomon_core::history::HEADER), lines]
}

fn check_recording(recording: &Recording, question: &Question) -> Result<Verdict, String> {
    check(recording, question, &Budget::unlimited()).map_err(|error| error.to_string())
}
