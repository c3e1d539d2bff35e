//! Jobs over a stream of lines.

use super::{Data, Pair, decode, encode, encode_pairs, guarded};

/// Maximum number of bytes of the pairs of one line, and of one output. They must fit into a message.
const MAX_BYTES: usize = 5000;

/// A job for `flink`. Its input is a stream of lines.
pub trait FlinkJob: 'static {
    /// The name of the job on the command line.
    const NAME: &'static str;
    /// What the stream is partitioned by.
    type Key: Data;
    /// What `flat_map` passes to `process`.
    type Value: Data;
    /// What the job remembers of a key. It is part of each checkpoint.
    type State: Data + Default;
    /// What the sink commits.
    type Output: Data;

    /// The keys and values of a line. It runs in the source.
    fn flat_map(line: &str) -> Vec<(Self::Key, Self::Value)>;

    /// Handles the next value of a key. It runs in the operator that owns the key.
    fn process(key: &Self::Key, state: &mut Self::State, value: Self::Value) -> Self::Output;
}

/// Takes a key, its state unless the key is new, and a value. Returns the next state and the output.
type Process = fn(&str, Option<&str>, &str) -> Result<(String, String), String>;

/// The functions of a [`FlinkJob`], on JSON text.
#[derive(Clone, Copy, Debug)]
pub struct StreamFunctions {
    /// Returns the pairs of a line.
    pub flat_map: fn(&str) -> Result<Vec<Pair>, String>,
    /// Takes a key, its state unless the key is new, and a value. Returns the next state and the output.
    pub process: Process,
}

impl StreamFunctions {
    /// The functions of this job.
    pub const fn of<J: FlinkJob>() -> StreamFunctions {
        StreamFunctions {
            flat_map: |line| {
                let pairs = guarded(|| encode_pairs(J::flat_map(line)))?;
                check_size("the pairs of a line", &pairs.iter().enumerate().collect::<Vec<_>>())?;
                Ok(pairs)
            },
            process: |key, state, value| {
                guarded(|| {
                    let mut state = state.map_or_else(|| Ok(J::State::default()), decode)?;
                    let output = encode(&J::process(&decode(key)?, &mut state, decode(value)?))?;
                    check_size("an output with its key", &(key, &output))?;
                    Ok((encode(&state)?, output))
                })
            },
        }
    }
}

fn check_size(name: &str, data: &impl serde::Serialize) -> Result<(), String> {
    match encode(data)?.len() {
        ..=MAX_BYTES => Ok(()),
        bytes => Err(format!("{name} would take {bytes} bytes of a message; the limit is {MAX_BYTES}")),
    }
}
