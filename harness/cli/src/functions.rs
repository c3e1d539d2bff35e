//! Your own functions for `mapreduce`, `spark` and `flink`. `docs/guide/functions.md` has more examples.
//!
//! ```no_run
//! use std::process::ExitCode;
//!
//! use rashomon::functions::{Jobs, MapReduceJob};
//!
//! struct LineLengths;
//!
//! impl MapReduceJob for LineLengths {
//!     const NAME: &str = "line-lengths";
//!     type Key = usize;
//!     type Value = u64;
//!     type Output = u64;
//!
//!     fn map(_number: u64, line: &str) -> Vec<(usize, u64)> {
//!         vec![(line.len(), 1)]
//!     }
//!
//!     fn reduce(_length: &usize, counts: Vec<u64>) -> u64 {
//!         counts.iter().sum()
//!     }
//! }
//!
//! fn main() -> ExitCode {
//!     rashomon::main_with(rashomon::Extensions::default().map_reduce::<LineLengths>())
//! }
//! ```

use rashomon_checkers::jobs::batch::BatchWith;
use rashomon_checkers::jobs::processed::Processed;
use rashomon_systems::functions::{FlinkWith, MapReduceWith, Pipeline, SparkWith, StreamFunctions};
use rashomon_workloads::{Batch, Stream, WorkloadInfo};

use crate::Extensions;
use crate::checkers::ExternalChecker;
pub use rashomon_systems::functions::{Data, FlinkJob, MapReduceJob, Rdd, SparkJob};

const SUMMARY: &str = "the job has the output of a serial run of its functions";

/// Adds jobs to a program. Each becomes a system, a workload and a checker with the name of the job.
pub trait Jobs {
    /// Adds a job that runs on the nodes of `mapreduce`.
    #[must_use]
    fn map_reduce<J: MapReduceJob>(self) -> Self;

    /// Adds a job that runs on the nodes of `spark`.
    #[must_use]
    fn spark<J: SparkJob>(self) -> Self;

    /// Adds a job that runs on the nodes of `flink`.
    #[must_use]
    fn flink<J: FlinkJob>(self) -> Self;
}

/// Registers the workload and the checker of a batch job. This is a macro because both are created through
/// function pointers, which cannot capture variables.
macro_rules! with_batch_job {
    ($extensions:expr, $job:ty, $pipeline:path) => {
        $extensions
            .workload(WorkloadInfo {
                name: <$job>::NAME,
                checkers: const { &[<$job>::NAME, "stats", "availability"] },
                make: || Box::new(Batch::of_lines(|parts| $pipeline().run_serially(parts, false))),
                ..Batch::LINES
            })
            .checker(ExternalChecker {
                name: <$job>::NAME,
                summary: SUMMARY,
                make: || {
                    let run = |parts: &[&str], is_reversed| $pipeline().run_serially(parts, is_reversed);
                    Box::new(BatchWith { name: <$job>::NAME, run })
                },
            })
    };
}

impl Jobs for Extensions {
    fn map_reduce<J: MapReduceJob>(self) -> Extensions {
        with_batch_job!(self.system::<MapReduceWith<J>>(), J, Pipeline::of_map_reduce::<J>)
    }

    fn spark<J: SparkJob>(self) -> Extensions {
        with_batch_job!(self.system::<SparkWith<J>>(), J, Pipeline::of_spark::<J>)
    }

    fn flink<J: FlinkJob>(self) -> Extensions {
        let workload = WorkloadInfo {
            name: J::NAME,
            checkers: const { &[J::NAME, "stream", "stats", "availability"] },
            make: || Box::new(Stream::of_lines(StreamFunctions::of::<J>().flat_map)),
            ..Stream::LINES
        };
        let checker = ExternalChecker {
            name: J::NAME,
            summary: SUMMARY,
            make: || {
                let StreamFunctions { flat_map, process } = StreamFunctions::of::<J>();
                Box::new(Processed { name: J::NAME, flat_map, process })
            },
        };
        self.system::<FlinkWith<J>>().workload(workload).checker(checker)
    }
}
