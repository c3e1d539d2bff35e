//! The user's own functions for `mapreduce`, `spark` and `flink`. `docs/guide/functions.md` has examples.
//!
//! A job is a type, so its code is in the binary of every node, as a jar is on every node of Hadoop. Between
//! two functions, keys and values are JSON text. So the systems need not know their types, and keys are equal
//! if their texts are.

mod rdd;
mod stream;

use std::panic::{AssertUnwindSafe, catch_unwind};

use rashomon_core::panic_message;
use serde::Serialize;
use serde::de::DeserializeOwned;

pub(crate) use rdd::Transformation;
pub use rdd::{MapReduceJob, Pipeline, Rdd, SparkJob};
pub use stream::{FlinkJob, StreamFunctions};

pub use crate::flink::FlinkWith;
pub use crate::mapreduce::MapReduceWith;
pub use crate::spark::SparkWith;

/// A key, a value or a state: anything that JSON can carry. Use ordered maps and sets, since the text of a
/// `HashMap` differs from run to run.
pub trait Data: Serialize + DeserializeOwned + 'static {}

impl<T: Serialize + DeserializeOwned + 'static> Data for T {}

/// A key and a value, each as JSON text.
pub type Pair = (String, String);

fn encode(data: &impl Serialize) -> Result<String, String> {
    serde_json::to_string(data).map_err(|error| format!("a result is not valid as JSON: {error}"))
}

fn decode<T: Data>(text: &str) -> Result<T, String> {
    serde_json::from_str(text)
        .map_err(|error| format!("`{text:.60}` is no `{}`: {error}", std::any::type_name::<T>()))
}

fn encode_pairs<K: Data, V: Data>(pairs: impl IntoIterator<Item = (K, V)>) -> Result<Vec<Pair>, String> {
    pairs.into_iter().map(|(key, value)| Ok((encode(&key)?, encode(&value)?))).collect()
}

/// Turns a panic of the user's code into an error, which fails its task and not its node.
fn guarded<T>(call: impl FnOnce() -> Result<T, String>) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(call))
        .unwrap_or_else(|panic| Err(format!("a function panicked: {:.200}", panic_message(panic.as_ref()))))
}
