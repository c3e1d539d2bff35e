//! Formats lines of a log for use in an error message.

/// Lines of a log under a heading, after a line break. Empty if there are none.
pub fn excerpt(heading: &str, lines: &[String]) -> String {
    if lines.is_empty() { String::new() } else { format!("\n{heading}:\n  {}", lines.join("\n  ")) }
}
