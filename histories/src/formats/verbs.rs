//! What the name of an operation says about its values.

/// The operations that take a value, and only report success.
const UPDATES: [&str; 10] =
    ["write", "put", "append", "add", "remove", "enqueue", "push", "insert", "broadcast", "transfer"];

/// Whether the invocation of this operation must have a value.
pub(super) fn needs_argument(f: &str) -> bool {
    UPDATES.contains(&f) || ["cas", "contains", "txn"].contains(&f)
}

/// Whether a success of this operation must have a value, for all that is known.
pub(super) fn needs_result(f: &str) -> bool {
    observes(f) && f != "acquire"
}

/// Whether a success of this operation may show something of the state.
pub(super) fn observes(f: &str) -> bool {
    !UPDATES.contains(&f) && !["release", "delete"].contains(&f)
}
