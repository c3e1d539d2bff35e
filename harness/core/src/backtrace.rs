//! Distinguishes a program's messages from the other lines of its log: backtraces and notes of the harness.

/// Marks the lines that the harness itself writes into the log of a node.
pub const HARNESS_LOG_PREFIX: &str = "[rashomon] ";

/// Whether a line belongs to a backtrace. Most runtimes indent those lines, but Go does not.
pub fn is_backtrace(line: &str) -> bool {
    line.starts_with(char::is_whitespace)
        || line.starts_with("goroutine ") && line.ends_with("]:")
        || ["[signal SIG", "created by ", "runtime stack:"].iter().any(|start| line.starts_with(start))
        // Node.js begins a second backtrace with this line.
        || line.starts_with("Emitted 'error' event")
        || is_go_call(line)
        || is_register(line)
}

/// Recognises `main.(*Log).Open(0x0?, {0x7f, 0x2})`.
fn is_go_call(line: &str) -> bool {
    let Some((function, arguments)) = line.strip_suffix(')').and_then(|call| call.rsplit_once('(')) else {
        return false;
    };
    let mut values = arguments.split([',', ' ', '{', '}', '.', '_']);
    (function.contains('.') || function == "panic")
        && !function.contains(' ')
        && values.all(|value| value.is_empty() || value.starts_with("0x"))
}

/// Recognises `rax    0x0`.
fn is_register(line: &str) -> bool {
    let Some((name, value)) = line.split_once(" 0x") else { return false };
    name.len() <= "rflags ".len()
        && name.trim_end().chars().all(char::is_alphanumeric)
        && value.chars().all(|digit| digit.is_ascii_hexdigit())
}
