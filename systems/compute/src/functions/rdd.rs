//! Batch jobs over the lines of a text.

use std::collections::BTreeMap;
use std::marker::PhantomData;
use std::sync::Arc;

use super::{Data, Pair, decode, encode, encode_pairs, guarded};

/// A job for `mapreduce`. Its input is a text.
pub trait MapReduceJob: 'static {
    /// The name of the job on the command line.
    const NAME: &'static str;
    /// What the values are grouped by.
    type Key: Data;
    /// What `map` passes to `reduce`.
    type Value: Data;
    /// The result for a key.
    type Output: Data;

    /// The keys and values of a line. Lines are numbered from 1.
    fn map(number: u64, line: &str) -> Vec<(Self::Key, Self::Value)>;

    /// The result for all values of a key. They come in any order.
    fn reduce(key: &Self::Key, values: Vec<Self::Value>) -> Self::Output;
}

/// A job for `spark`. Its input is a text.
pub trait SparkJob: 'static {
    /// The name of the job on the command line.
    const NAME: &'static str;

    /// Describes the result, from the lines with their numbers. Lines are numbered from 1.
    fn transform(lines: Rdd<u64, String>) -> Rdd<impl Data, impl Data>;
}

/// Turns a key and its values into pairs. There is one value, except after a group.
type Function = Arc<dyn Fn(&str, &[String]) -> Result<Vec<Pair>, String> + Send + Sync>;

#[derive(Clone)]
pub(crate) enum Transformation {
    Call(Function),
    Group,
    Repartition,
    Cache,
}

/// A dataset of keys and values. Its methods only describe a computation, which tasks carry out later.
#[must_use]
pub struct Rdd<K, V> {
    steps: Vec<Transformation>,
    types: PhantomData<fn() -> (K, V)>,
}

impl<K: Data, V: Data> Rdd<K, V> {
    fn lines() -> Self {
        Rdd { steps: Vec::new(), types: PhantomData }
    }

    fn then<L, W>(mut self, step: Transformation) -> Rdd<L, W> {
        self.steps.push(step);
        Rdd { steps: self.steps, types: PhantomData }
    }

    /// Replaces each pair by any number of pairs.
    pub fn flat_map<L: Data, W: Data>(
        self,
        function: impl Fn(K, V) -> Vec<(L, W)> + Send + Sync + 'static,
    ) -> Rdd<L, W> {
        self.then(Transformation::Call(Arc::new(move |key, values| {
            encode_pairs(function(decode(key)?, decode(&values[0])?))
        })))
    }

    /// Replaces each pair by another.
    pub fn map<L: Data, W: Data>(
        self,
        function: impl Fn(K, V) -> (L, W) + Send + Sync + 'static,
    ) -> Rdd<L, W> {
        self.flat_map(move |key, value| vec![function(key, value)])
    }

    /// Keeps the pairs that satisfy the predicate.
    pub fn filter(self, predicate: impl Fn(&K, &V) -> bool + Send + Sync + 'static) -> Self {
        self.flat_map(move |key, value| if predicate(&key, &value) { vec![(key, value)] } else { Vec::new() })
    }

    /// Collects the values of each key, in any order. This is a shuffle.
    pub fn group_by_key(self) -> Rdd<K, Vec<V>> {
        let collect: Function =
            Arc::new(|key, values| Ok(vec![(key.to_owned(), format!("[{}]", values.join(",")))]));
        self.then::<K, V>(Transformation::Group).then(Transformation::Call(collect))
    }

    /// Merges the values of each key, in any order. This is a shuffle.
    pub fn reduce_by_key(self, function: impl Fn(V, V) -> V + Send + Sync + 'static) -> Self {
        self.group_by_key()
            .map(move |key, values| (key, values.into_iter().reduce(&function).expect("a group has a value")))
    }

    /// Distributes the pairs round-robin over new partitions. This is a shuffle.
    pub fn repartition(self) -> Self {
        self.then(Transformation::Repartition)
    }

    /// Keeps the partitions in memory, so that a task that runs again can start here.
    pub fn cache(self) -> Self {
        self.then(Transformation::Cache)
    }
}

/// The steps of a batch job, without their types.
#[derive(Clone)]
pub struct Pipeline(pub(crate) Vec<Transformation>);

impl std::fmt::Debug for Pipeline {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "{} steps", self.0.len())
    }
}

impl Pipeline {
    /// The steps of a job for `mapreduce`.
    pub fn of_map_reduce<J: MapReduceJob>() -> Pipeline {
        let groups = Rdd::lines().flat_map(|number, line: String| J::map(number, &line)).group_by_key();
        let results = groups.map(|key, values| {
            let output = J::reduce(&key, values);
            (key, output)
        });
        Pipeline(results.steps)
    }

    /// The steps of a job for `spark`.
    pub fn of_spark<J: SparkJob>() -> Pipeline {
        Pipeline(J::transform(Rdd::lines()).steps)
    }

    /// Calls the function at this position.
    pub(crate) fn call(&self, position: usize, key: &str, values: &[String]) -> Result<Vec<Pair>, String> {
        let Transformation::Call(function) = &self.0[position] else { panic!("step {position} is no call") };
        guarded(|| function(key, values))
    }

    /// The input in a part of a text. Each line begins with its number and a tab.
    pub(crate) fn read(part: &str) -> Result<Vec<Pair>, String> {
        let read = |line: &str| match line.split_once('\t') {
            Some((number, text)) if decode::<u64>(number).is_ok() => Ok((number.to_owned(), encode(&text)?)),
            _ => Err(format!("the line `{line:.60}` does not begin with its number and a tab")),
        };
        part.lines().map(read).collect()
    }

    /// Computes the result in one thread, without tasks, partitions or files. The values of each group are in
    /// the order of the input, or in the reverse order.
    pub fn run_serially(&self, parts: &[&str], is_reversed: bool) -> Result<Vec<Pair>, String> {
        let mut rows: Vec<(String, Vec<String>)> = Vec::new();
        for part in parts {
            rows.extend(Pipeline::read(part)?.into_iter().map(|(key, value)| (key, vec![value])));
        }
        for (position, step) in self.0.iter().enumerate() {
            match step {
                Transformation::Call(_) => {
                    for (key, values) in std::mem::take(&mut rows) {
                        let pairs = self.call(position, &key, &values)?;
                        rows.extend(pairs.into_iter().map(|(key, value)| (key, vec![value])));
                    }
                }
                Transformation::Group => {
                    if is_reversed {
                        rows.reverse();
                    }
                    let mut groups = BTreeMap::<String, Vec<String>>::new();
                    for (key, values) in rows {
                        groups.entry(key).or_default().extend(values);
                    }
                    rows = groups.into_iter().collect();
                }
                Transformation::Repartition | Transformation::Cache => {}
            }
        }
        Ok(rows.into_iter().map(|(key, values)| (key, values.concat())).collect())
    }
}
