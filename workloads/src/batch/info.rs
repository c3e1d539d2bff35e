//! The descriptions of the batch workloads, for the list of all workloads.

use super::{Batch, Shape, jobs};
use crate::Field;
use crate::workload::{RequestExample, WorkloadInfo};

const STATUS: RequestExample<'_> = RequestExample {
    request: r#"{"type":"status","job":1}"#,
    reply: r#"{"type":"status_ok","state":"succeeded","counter":3}"#,
};

impl Batch {
    /// Jobs with a map and a reduce phase.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "batch",
        summary: "submit jobs that group numbered rows, poll them, and read their output",
        notes: "A row is a key with a list of ids, and input row i is `[i, [i]]`. A job only regroups the \
                ids, so its output shows every row that was lost or processed twice. The step `[\"key\", \
                m]` replaces each key by its remainder modulo m. The step `[\"group\", n]` concatenates the \
                ids of equal keys, using n partitions.\n\n\
                `submit` must be idempotent. `state` is `running`, `succeeded` or `failed`. After a \
                success, `counter` is the number of ids in the output, as the job's last stage has counted \
                them.\n\n\
                Two jobs run at a time. A job may fail during faults. But once the faults are healed, every \
                job must end within the recovery timeout, and one more job must succeed.\n\n\
                Rows and their ids may come in any order. Once a job has ended, its state must not \
                change, and neither may the output or counter of a success. Until it has succeeded, its \
                output may be any part of the result.",
        ops: &["submit", "status", "output"],
        requests: &[
            RequestExample {
                request: r#"{"type":"submit","job":1,"rows":3,"splits":2,"steps":[["key",2],["group",2]]}"#,
                reply: r#"{"type":"submit_ok"}"#,
            },
            STATUS,
            RequestExample {
                request: r#"{"type":"output","job":1}"#,
                reply: r#"{"type":"output_ok","rows":[[0,[0,2]],[1,[1]]]}"#,
            },
        ],
        checkers: &["batch", "stats", "availability"],
        make: || Box::<Batch>::default(),
        fields: &[
            Field::optional("steps", "key 3, group 2"),
            Field::optional("rows", "20").within(1, 1000),
            Field::optional("splits", "3").within(1, 16),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// Jobs with several stages, which build on each other.
    pub const DAG: WorkloadInfo = WorkloadInfo {
        name: "batch-dag",
        summary: "submit jobs with several stages, which cache rows and join earlier results",
        notes: "This workload adds three steps to `batch`. `[\"repartition\", n]` distributes the \
                rows over n partitions, and `[\"cache\"]` keeps them in memory. Neither changes the rows. \
                `[\"join\", job]` joins the rows with the output of an earlier successful job. The result \
                has one row for each key that both sides have, with the ids of both.",
        make: || Box::new(Batch { shape: Shape::Dag, ..Batch::default() }),
        implies: &["batch-iterative"],
        ..Batch::INFO
    };

    /// Jobs that all read the same cached dataset.
    pub const ITERATIVE: WorkloadInfo = WorkloadInfo {
        name: "batch-iterative",
        summary: "cache a dataset, and read it in one job after the other",
        notes: "The first job caches 12 partitions, and every later job joins a few rows with them. This \
                measures what a cache saves. The steps are those of `batch-dag`.",
        make: || Box::new(Batch { shape: Shape::Iteration, ..Batch::default() }),
        ..Batch::INFO
    };

    /// Jobs that count the words of a text.
    pub const WORD_COUNT: WorkloadInfo = WorkloadInfo {
        name: "word-count",
        summary: "upload a text, and count its words by one job after the other",
        notes: "`--input FILE` names the text, and the result is written to `counts.txt` in the folder of \
                the run. Clients upload the text in parts, and each part is one input split of the job. \
                Another text for an existing part must be refused, with error 21. \
                Words are separated by ASCII white space. The step `[\"sum\", n]` adds up the counts of \
                each word, using n partitions, and `counter` is the total number of words. Jobs otherwise \
                work as in `batch`.",
        ops: &["upload", "submit", "status", "counts"],
        requests: &[
            RequestExample {
                request: r#"{"type":"upload","file":0,"part":0,"text":"so be so"}"#,
                reply: r#"{"type":"upload_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"submit","job":1,"file":0,"splits":1,"steps":[["sum",2]]}"#,
                reply: r#"{"type":"submit_ok"}"#,
            },
            STATUS,
            RequestExample {
                request: r#"{"type":"counts","job":1}"#,
                reply: r#"{"type":"counts_ok","counts":[["be",1],["so",2]]}"#,
            },
        ],
        make: || Box::new(Batch { text: jobs::sample_text(), ..Batch::default() }),
        fields: &[
            Field::optional("steps", "sum 2"),
            Field::of_client("file"),
            Field::of_client("part"),
            Field::of_client("splits"),
        ],
        ..Batch::INFO
    };

    /// The template for workloads that run a user's functions with [`Batch::of_lines`]. Each such workload
    /// sets its own `name`, `checkers` and `make`.
    pub const LINES: WorkloadInfo = WorkloadInfo {
        summary: "upload a text, and run the functions of the job on its lines, one job after the other",
        notes: "Each line of a part begins with its number and a tab. `[\"functions\", n]` runs the job with n partitions \
                after each shuffle. Keys and values are JSON text, and `counter` is the number of pairs. The rest is as in \
                `word-count`.",
        ops: &["upload", "submit", "status", "pairs"],
        requests: &[
            RequestExample {
                request: r#"{"type":"upload","file":0,"part":0,"text":"1\tso be so"}"#,
                reply: r#"{"type":"upload_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"submit","job":1,"file":0,"splits":1,"steps":[["functions",2]]}"#,
                reply: r#"{"type":"submit_ok"}"#,
            },
            STATUS,
            RequestExample {
                request: r#"{"type":"pairs","job":1}"#,
                reply: r#"{"type":"pairs_ok","pairs":[["\"be\"","[1]"],["\"so\"","[1]"]]}"#,
            },
        ],
        fields: &[
            Field::optional("steps", "functions 2"),
            Field::of_client("file"),
            Field::of_client("part"),
            Field::of_client("splits"),
        ],
        ..Batch::WORD_COUNT
    };
}
