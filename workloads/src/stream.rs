//! A stream: clients emit records, and read the counts and windows that a job makes of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rand::RngExt;
use rashomon_core::generator::{Generator, GeneratorContext, Invocation, Next};
use rashomon_core::rpc::Body;
use rashomon_core::{Kind, Op, ParseError, Rng, Time, Value};
use serde_json::json;

use crate::Field;
use crate::lines::{FlatMap, Lines, is_processed};
use crate::rehearsal::{Rehearsal, Step};
use crate::workload::{Request, RequestExample, Workload, WorkloadInfo, expect_type, is_integers, list};

const PARTITIONS: usize = 4;
const KEYS: u64 = 8;
/// The event time from one record to the next.
const STEP: u64 = 10;
/// The time of the last records, which close all other windows.
const END_OF_TIME: u64 = 1 << 40;
/// Clients slow down while this many records have not appeared in the job's counts.
const MAX_BACKLOG: usize = 200;
/// The minimum time between two operations.
const PACE: Duration = Duration::from_millis(15);
/// The minimum time between two operations while clients wait for the job.
const POLL: Duration = Duration::from_millis(50);
/// How long the same partitions get records. The others become idle.
const PHASE: Duration = Duration::from_millis(700);
const JOB_COMMANDS: [&str; 2] = ["savepoint", "rescale"];

const SAVEPOINT: RequestExample<'_> =
    RequestExample { request: r#"{"type":"savepoint"}"#, reply: r#"{"type":"savepoint_ok"}"# };
const RESCALE: RequestExample<'_> =
    RequestExample { request: r#"{"type":"rescale","parallelism":3}"#, reply: r#"{"type":"rescale_ok"}"# };

/// The workload `stream`.
#[derive(Debug, Default)]
pub struct Stream {
    last_id: u64,
    due: Time,
    /// The first partition that gets records, how many do, and until when.
    active: (usize, usize, Time),
    /// The ids of the records that were sent but are not in the output yet. The first set waits for a
    /// record's count, and the second for its window or its report as late.
    awaited: [BTreeSet<u64>; 2],
    /// The records whose `emit` had an unknown outcome and that no read has shown, each with the entries that
    /// it had in `awaited`.
    indeterminate: BTreeMap<u64, [Option<u64>; 2]>,
    /// The cursors of the two passes over the output. The first pass follows the output during the run, and
    /// the second reads it again from the start.
    cursors: [u64; 2],
    /// The thread that is reading the output, and the index of its pass.
    reader: Option<(usize, usize)>,
    /// Whether the output has grown since the job was last rescaled. A job that is restarted all the time
    /// would produce no output to check.
    has_progressed: bool,
    /// Whether each of the [`JOB_COMMANDS`] has succeeded.
    has_succeeded: [bool; 2],
    closing: Option<Closing>,
    /// The input and the output of the user's functions.
    lines: Option<Lines>,
}

/// The state of the closing phase, after all faults are healed. The phase emits a last record to each
/// partition, waits for all output, and then reads the output again.
#[derive(Debug, Default)]
struct Closing {
    timeout: Duration,
    step: usize,
    deadline: Option<Time>,
    /// The ids of the last records that were sent so far, one per partition.
    last: Vec<u64>,
    /// How many partitions have acknowledged their closing record, which is sent at the end of the run to
    /// close all windows.
    acknowledged: usize,
    has_reread: bool,
}

impl Stream {
    /// The name, the requests and the checkers of this workload.
    pub const INFO: WorkloadInfo = WorkloadInfo {
        name: "stream",
        summary: "emit records, read their counts and windows, and rescale the job",
        notes: "`emit` appends a record to one of 4 input partitions. The job must process each record \
                exactly once, and has three outputs:\n\n\
                - `counts` has `[key, id, n]` if the record with this id was the nth of its key, counted \
                from 1.\n\
                - `windows` has `[key, end, ids]` for each tumbling window of 100 units of `time`. The ids \
                are in the order in which they were counted.\n\
                - `late` has the ids of the records that arrived after their window had closed.\n\n\
                `results` returns the committed output from `cursor` on, and the cursor for the next \
                request. Cursors are integers that start at 0. The reply may be empty only at the end of \
                the output. The system may answer `savepoint` and `rescale` before it carries them out.\n\n\
                Clients send at most 67 requests a second. At the end of the run, they send each partition \
                a record with a very high time, which closes the open windows. All output must then appear \
                within the recovery timeout.\n\n\
                The records of one key and partition must be counted in the order of that partition. A \
                window has the times from `end` - 100 up to but not including `end`. It may close only \
                after a record with a time of at least `end`, and must not be output if it is empty. \
                Clients read the output again from cursor 0, so it must be kept. [The \
                checker](checkers.md#stream) has the full specification.",
        ops: &["emit", "results", "savepoint", "rescale"],
        requests: &[
            RequestExample {
                request: r#"{"type":"emit","partition":0,"id":7,"key":3,"time":170}"#,
                reply: r#"{"type":"emit_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"results","cursor":0}"#,
                reply: r#"{"type":"results_ok","cursor":3,"counts":[[3,7,1]],"windows":[[3,200,[7]]],"late":[5]}"#,
            },
            SAVEPOINT,
            RESCALE,
        ],
        checkers: &["stream", "stats", "availability"],
        make: || Box::<Stream>::default(),
        fields: &[
            Field::of_client("id"),
            Field::of_client("cursor"),
            Field::optional("partition", "0").within(0, PARTITIONS as i64 - 1),
            Field::required("parallelism").within(1, 4),
        ],
        ..WorkloadInfo::DEFAULT
    };

    /// The template for workloads that run a user's functions with [`Stream::of_lines`]. Each such workload
    /// sets its own `name`, `checkers` and `make`.
    pub const LINES: WorkloadInfo = WorkloadInfo {
        summary: "emit the lines of a text, and read what the job makes of them",
        notes: "Each record carries a line for the functions of the job. `processed` has their results as `[key, n, id, \
                position, output]`: value n of that key came from this position of this record. Keys and outputs are JSON \
                text. The rest is as in `stream`.",
        requests: &[
            RequestExample {
                request: r#"{"type":"emit","partition":0,"id":7,"key":3,"time":170,"line":"so be so"}"#,
                reply: r#"{"type":"emit_ok"}"#,
            },
            RequestExample {
                request: r#"{"type":"results","cursor":0}"#,
                reply: r#"{"type":"results_ok","cursor":2,"counts":[[3,7,1]],"windows":[],"late":[],"processed":[["\"so\"",1,7,0,"1"]]}"#,
            },
            SAVEPOINT,
            RESCALE,
        ],
        fields: &[
            Field::of_client("id"),
            Field::of_client("cursor"),
            Field::optional("key", "0"),
            Field::optional("time", "0"),
            Field::optional("partition", "0").within(0, PARTITIONS as i64 - 1),
            Field::required("parallelism").within(1, 4),
        ],
        ..Stream::INFO
    };

    /// Creates a stream whose records carry the lines of a text. `flat_map` is the user's function that turns
    /// a line into key-value pairs.
    pub fn of_lines(flat_map: FlatMap) -> Stream {
        Stream { lines: Some(Lines::new(flat_map)), ..Stream::default() }
    }

    fn is_waiting(&self) -> bool {
        self.awaited.iter().any(|ids| !ids.is_empty()) || self.lines.as_ref().is_some_and(Lines::is_waiting)
    }

    fn emit(&mut self, partition: usize, time: u64, rng: &mut Rng) -> Invocation {
        self.last_id += 1;
        self.awaited[0].insert(self.last_id);
        self.awaited[1].extend((time < END_OF_TIME).then_some(self.last_id));
        let mut record = json!({"partition": partition, "id": self.last_id, "key": rng.random_range(0..KEYS), "time": time});
        if let Some(lines) = &mut self.lines {
            record["line"] = lines.take(self.last_id).into();
        }
        operation("emit", record)
    }

    fn results(&self, pass: usize) -> Invocation {
        operation("results", json!({"pass": pass, "cursor": self.cursors[pass]}))
    }

    fn draw(&mut self, now: Time, rng: &mut Rng) -> Option<Invocation> {
        if now >= self.active.2 {
            self.active = (rng.random_range(0..PARTITIONS), rng.random_range(1..=PARTITIONS), now + PHASE);
        }
        // At a low rate, operations that control the job, such as rescaling, get a higher share, so that they
        // still occur.
        let weight = if now.since(self.due) > PHASE { 10 } else { 1 };
        if rng.random_ratio(weight, 150) && std::mem::take(&mut self.has_progressed) {
            Some(job_command("rescale", rng))
        } else if rng.random_ratio(weight, 60) {
            Some(job_command("savepoint", rng))
        } else if self.reader.is_none() && rng.random_ratio(1, 5) {
            Some(self.results(0))
        } else if self.awaited[0].len() < MAX_BACKLOG {
            let partition = (self.active.0 + rng.random_range(0..self.active.1)) % PARTITIONS;
            // The last partition lags, and a few records are far out of order.
            let is_behind = partition == PARTITIONS - 1 || rng.random_ratio(1, 20);
            let lag = rng.random_range(0..3 * STEP) + if is_behind { 30 * STEP } else { 0 };
            Some(self.emit(partition, (self.last_id * STEP).saturating_sub(lag), rng))
        } else {
            None
        }
    }

    /// The next operation of the closing phase. Each step ends when it is done, or at its deadline.
    fn next_closing(&mut self, now: Time, rng: &mut Rng) -> Option<Invocation> {
        let is_waiting = self.is_waiting();
        loop {
            let closing = self.closing.as_mut()?;
            let is_overdue = now >= *closing.deadline.get_or_insert(now + closing.timeout);
            match (closing.step, self.has_succeeded.iter().position(|has| !has)) {
                _ if is_overdue && closing.step < 4 => {}
                (0, _) if closing.acknowledged < PARTITIONS => {
                    let partition = closing.acknowledged;
                    closing.last.truncate(partition);
                    closing.last.push(self.last_id + 1);
                    return Some(self.emit(partition, END_OF_TIME, rng));
                }
                (1, _) if is_waiting => return Some(self.results(0)),
                (2, _) if !closing.has_reread => {
                    return Some(operation(
                        "results",
                        json!({"pass": 1, "cursor": self.cursors[1], "closing": closing.last}),
                    ));
                }
                // Operations that control the job come last, since a restart could repair, and so hide, a
                // stuck job.
                (3, Some(missing)) => return Some(job_command(JOB_COMMANDS[missing], rng)),
                (4.., _) => return None,
                _ => {}
            }
            (closing.step, closing.deadline) = (closing.step + 1, None);
        }
    }

    fn on_results(&mut self, pass: usize, page: &Value) {
        let counted = items(&page["counts"]).map(|count| (0, &count[1]));
        let placed = items(&page["windows"]).flat_map(|window| items(&window[2])).chain(items(&page["late"]));
        for (output, id) in counted.chain(placed.map(|id| (1, id))) {
            let id = id.as_u64().unwrap_or_default();
            // A record that appears in the counts or in the windows exists, so it must appear in both.
            for (ids, id) in self.awaited.iter_mut().zip(self.indeterminate.remove(&id).unwrap_or_default()) {
                ids.extend(id);
            }
            self.awaited[output].remove(&id);
        }
        if let Some(lines) = &mut self.lines {
            items(&page["processed"]).for_each(|row| lines.on_processed(row));
        }
        self.cursors[pass] = page["cursor"].as_u64().unwrap_or_default();
        let is_empty = !has_output(page);
        self.has_progressed |= !is_empty;
        if let Some(closing) = self.closing.as_mut().filter(|_| pass == 1) {
            // A long output takes long to read, so the deadline is for each page.
            (closing.has_reread, closing.deadline, self.due) = (is_empty, None, Time::ZERO);
        }
    }
}

fn operation(f: &'static str, value: Value) -> Invocation {
    Invocation { f: f.into(), key: None, value, node: None }
}

fn job_command(f: &'static str, rng: &mut Rng) -> Invocation {
    operation(f, (f == "rescale").then(|| rng.random_range(1..=4)).into())
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

fn has_output(page: &Value) -> bool {
    ["counts", "windows", "late", "processed"].iter().any(|output| page[output].get(0).is_some())
}

fn pass_of(value: &Value) -> Option<usize> {
    value["pass"].as_u64().filter(|pass| *pass < 2).map(|pass| pass as usize)
}

impl Generator<Invocation> for Stream {
    fn next(&mut self, context: &mut GeneratorContext<'_>) -> Next<Invocation> {
        if context.now < self.due {
            return Next::Wait(Some(self.due));
        }
        if self.closing.is_none() {
            let drawn = self.draw(context.now, context.rng);
            self.due = context.now + PACE;
            return drawn.map_or(Next::Wait(Some(self.due)), |drawn| Next::Do(context.thread(), drawn));
        }
        if context.free.len() < context.threads {
            return Next::Wait(None);
        }
        self.due = context.now + POLL;
        self.next_closing(context.active_now(), context.rng)
            .map_or(Next::Done, |next| Next::Do(context.thread(), next))
    }

    fn update(&mut self, thread: usize, op: &Op) {
        match (op.f.as_str(), op.kind) {
            ("results", Kind::Invoke) => self.reader = pass_of(&op.value).map(|pass| (thread, pass)),
            ("results", kind) => {
                if let (Some((_, pass)), Kind::Ok) =
                    (self.reader.take_if(|(reader, _)| *reader == thread), kind)
                {
                    self.on_results(pass, &op.value);
                }
            }
            ("emit", Kind::Ok) => self.closing.iter_mut().for_each(|closing| closing.acknowledged += 1),
            ("emit", Kind::Fail | Kind::Info) => {
                let id = op.value["id"].as_u64().unwrap_or_default();
                let is_unread = self.awaited[0].contains(&id)
                    && (self.awaited[1].contains(&id) || op.value["time"] == END_OF_TIME);
                if is_unread {
                    let awaited = self.awaited.each_mut().map(|ids| ids.take(&id));
                    self.indeterminate.extend((op.kind == Kind::Info).then_some((id, awaited)));
                }
                self.lines.iter_mut().for_each(|lines| lines.forget(id));
            }
            (command, Kind::Ok) => self.has_succeeded[usize::from(command == JOB_COMMANDS[1])] = true,
            _ => {}
        }
    }
}

impl Workload for Stream {
    fn request(&self, invocation: &Invocation) -> Request {
        let field = |name: &'static str| (name, invocation.value[name].clone());
        match &*invocation.f {
            "emit" if self.lines.is_some() => {
                Request::new("emit", ["partition", "id", "key", "time", "line"].map(field))
            }
            "emit" => Request::new("emit", ["partition", "id", "key", "time"].map(field)),
            "results" => Request::new("results", [field("cursor")]).read_only(),
            "rescale" => Request::new("rescale", [("parallelism", invocation.value.clone())]),
            other => Request::new(other, []),
        }
    }

    fn response(&self, invocation: &Invocation, reply: &Body) -> Result<Value, String> {
        expect_type(reply, &format!("{}_ok", invocation.f))?;
        if invocation.f != "results" {
            return Ok(Value::Null);
        }
        let cursor =
            reply.get("cursor").filter(|cursor| cursor.is_u64()).ok_or("`cursor` is not an integer")?;
        let is_window =
            |row: &Value| row[0].is_u64() && row[1].is_u64() && is_integers(&row[2]) && row.get(3).is_none();
        let mut page = Value::from_iter([
            ("cursor", cursor.clone()),
            (
                "counts",
                list(reply, "counts", "[key, id, n]", |row| is_integers(row) && items(row).count() == 3)?,
            ),
            ("windows", list(reply, "windows", "[key, end, ids]", is_window)?),
            ("late", list(reply, "late", "ids", Value::is_u64)?),
        ]);
        if reply.contains_key("processed") && self.lines.is_some() {
            page["processed"] = list(reply, "processed", "[key, n, id, position, output]", is_processed)?;
        }
        Ok(page)
    }

    fn set_input(&mut self, text: &str) -> Option<Result<(), ParseError>> {
        Some(self.lines.as_mut()?.set_text(text).map_err(ParseError))
    }

    fn result_file(&self) -> Option<(&'static str, String)> {
        Some(("output.txt", self.lines.as_ref()?.format_outputs()))
    }

    fn is_write(&self, invocation: &Invocation) -> bool {
        invocation.f == "emit"
    }

    fn close(&mut self, timeout: Duration) -> bool {
        self.closing = Some(Closing { timeout, ..Closing::default() });
        true
    }

    fn shows_data(&self, result: &Value) -> bool {
        has_output(result)
    }

    fn rehearse(&mut self, rehearsal: &Rehearsal, _rng: &mut Rng) -> Option<Step> {
        match rehearsal.done.len() {
            0 => Some(Step::of_load("emit")),
            1 => Some(Step::of_load("results").shows("some output", has_output).may_lag()),
            _ => None,
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.results(1)]
    }

    /// Adapts a read from another run, so that it continues at this run's cursor. It does not require
    /// complete output, because a replayed schedule does not wait for the job.
    fn repeat(&mut self, _thread: usize, invocation: Invocation) -> Invocation {
        match pass_of(&invocation.value) {
            Some(pass) => Invocation { node: invocation.node, ..self.results(pass) },
            None => invocation,
        }
    }

    fn adopt(&mut self, _thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        match &*invocation.f {
            "emit" => {
                if let Some(lines) = &mut self.lines {
                    lines.adopt(self.last_id + 1, invocation.value["line"].as_str().unwrap_or_default())?;
                }
                self.last_id += 1;
                invocation.value["id"] = self.last_id.into();
                self.awaited.iter_mut().for_each(|ids| ids.extend([self.last_id]));
            }
            "results" => invocation.value = self.results(0).value,
            _ => {}
        }
        Ok(())
    }
}
