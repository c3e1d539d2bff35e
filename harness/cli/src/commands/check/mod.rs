//! `rashomon check`: checks runs and recorded histories.

pub(crate) mod flags;
mod files;
mod origin;
mod output;
mod stored;

use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use indicatif::ProgressBar;
use rashomon_checkers::formats::{EventCounts, Format, Reading, Recording, reads_null};
use rashomon_checkers::isolation::Level;
use rashomon_checkers::{
    Budget, Question, StreamedVerdict, assumptions, doubt_about_nil, excerpt, isolation, out_of_memory,
    proofs, suggest_initial,
};
use rashomon_core::shell::quoted;
use rashomon_core::{Cause, History, Origin, Time, Validity, Verdict};
use rashomon_live::command::Task;
use rashomon_results::{RunFolder, RunInfo, RunVerdict, Totals};
use rashomon_run::custom;
use rashomon_verdict::{Threads, judge_history};

use self::flags::{CheckArguments, EventOrder, Nil};
use crate::exit::{CommandError, Exit, fail};
use crate::input::history::{self, Content, InputFailure, Source, Streaming};
use crate::input::plan::program;
use crate::input::stores;
use crate::output::{destination, ending, progress};
use output::Output;

/// A history with its verdict.
struct Checked {
    /// The history; for a large file, only the operations that the verdict describes.
    history: History,
    /// The folder, if a whole run was judged.
    folder: Option<RunFolder>,
    /// How many operations of the file are not in `history`.
    left_out: u64,
    format: Format,
    /// How the file was interpreted. The last note says what the verdict assumes.
    notes: Vec<String>,
    verdict: RunVerdict,
    /// The table of isolation levels, if it was requested and there is one.
    levels: Option<String>,
    /// The budget that ran out, if that is why the answer is unknown.
    exhausted: Option<Exhausted>,
    reading: Duration,
    checking: Duration,
}

/// A budget that ran out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Exhausted {
    Time,
    Memory,
}

/// The total size of the history files. [`run`] reports those that cannot be read.
pub(crate) fn input_bytes(arguments: &CheckArguments) -> u64 {
    let sources = arguments.files.iter().flat_map(|path| stores::find(path).unwrap_or_default());
    let size = |source| match source {
        Source::File(path) => path.metadata().map_or(0, |file| file.len()),
        Source::StandardInput | Source::CobraLogs(_) | Source::Run(_) => 0,
    };
    sources.map(size).sum()
}

pub(crate) fn run(arguments: &CheckArguments) -> Result<Exit, CommandError> {
    let question = question(arguments).map_err(|reason| CommandError::usage(&reason))?;
    let mut exit = Exit::Valid;
    let mut sources = Vec::new();
    for path in &arguments.files {
        match stores::find(path) {
            Ok(found) => sources.extend(found),
            Err(failure) => {
                exit = exit.max(fail(failure.exit, &failure.message(&Source::File(path.clone()))));
            }
        }
    }
    let many = arguments.files.len() > 1 || sources.len() > 1;
    for (flag, path) in [("--report", &arguments.report), ("--dot", &arguments.dot)] {
        if many && path.as_ref().is_some_and(|path| !path.is_dir()) {
            let reason = format!("{flag}: several histories need an existing folder for their files");
            return Err(CommandError::usage(&reason));
        }
    }
    let reports = files::destinations(arguments.report.as_deref(), destination::Output::Report, &sources)?;
    let graphs = files::destinations(arguments.dot.as_deref(), destination::Output::Graphs, &sources)?;
    let started = Instant::now();
    let mut output = Output::new(&sources, many, arguments);
    for (position, source) in sources.iter().enumerate() {
        let place = if many { format!("{}/{} ", position + 1, sources.len()) } else { String::new() };
        let result = check(source, &question, arguments, &place);
        let mut report = None;
        match &result {
            Ok(checked) => {
                exit = exit.max(checked.verdict.status.into());
                if let Some(file) = graphs.get(position)
                    && let Err(error) = file.write(&files::graphs(&checked.verdict))
                {
                    exit = exit.max(error.report());
                }
                if let Some(file) = reports.get(position) {
                    match file.write(&files::report(source, checked)) {
                        Ok(()) => report = Some(file.name()),
                        Err(error) => exit = exit.max(error.report()),
                    }
                }
            }
            Err(failure) => exit = exit.max(failure.exit),
        }
        output.add(source, &result, report);
    }
    ending::report_suite(output.conclude(exit, started.elapsed()));
    Ok(exit)
}

/// The metadata of a history. For a run folder, it includes the run's system, workload and seed.
fn info(source: &Source, arguments: &CheckArguments) -> RunInfo {
    let verdict = origin::folder(source).and_then(|folder| folder.verdict().ok()?);
    let known = verdict.map_or_default(|verdict| verdict.info);
    let mut command = format!("{} check {}", program(), quoted(&source.to_string()));
    let flags = [
        ("--model", arguments.model.clone()),
        ("--model-command", arguments.model_command.clone()),
        ("--initial", arguments.initial.clone()),
        ("--nil", arguments.nil.map(|nil| if nil == Nil::Value { "value" } else { "wildcard" }.to_owned())),
        ("--isolation", arguments.isolation.map(|level| level.to_string())),
        (
            "--order",
            arguments
                .order
                .map(|order| if order == EventOrder::Lines { "lines" } else { "times" }.to_owned()),
        ),
        ("--format", arguments.format.map(|format| format.to_string())),
    ];
    for (flag, value) in flags {
        command.extend(value.map(|value| format!(" {flag} {}", quoted(&value))));
    }
    command.push_str(if arguments.by_search { " --by-search" } else { "" });
    RunInfo { run: Some(source.to_string()), command: Some(command), ..known }
}

fn question(arguments: &CheckArguments) -> Result<Question, String> {
    let parse = |text: &String| {
        rashomon_core::json::parse(text)
            .map_err(|error| format!("--initial: `{text}` is not JSON; a string needs quotes: {error}"))
    };
    let initial = arguments.initial.as_ref().map(parse).transpose()?;
    Ok(Question {
        checker: arguments.model.clone(),
        initial,
        isolation: arguments.isolation,
        lease: None,
        nil_reads_anything: arguments.nil.map(|nil| nil == Nil::Wildcard),
        by_search: arguments.by_search,
    })
}

/// Completes `question` with the options of the Jepsen test that recorded the history, if its log is there.
/// Also returns a note for the user if these options change the isolation level.
fn with_test_options(mut question: Question, source: &Source) -> (Question, Option<String>) {
    let options = stores::test_options(source).unwrap_or_default();
    let levels: Option<Vec<Level>> =
        options.consistency_models.iter().map(|name| name.parse().ok()).collect();
    let levels = levels.filter(|_| question.isolation.is_none()).unwrap_or_default();
    let strongest = levels.iter().copied().find(|level| levels.iter().all(|other| level.implies(*other)));
    let weaker = strongest.filter(|level| *level != Level::STRICT_SERIALIZABLE);
    question.checker = question.checker.or(options.checker);
    question.isolation = question.isolation.or(weaker);
    (question, weaker.map(|level| format!("jepsen.log names the isolation level {level}")))
}

/// Reads and checks one history. `place` is its position among several, for the progress line.
fn check(
    source: &Source,
    question: &Question,
    arguments: &CheckArguments,
    place: &str,
) -> Result<Checked, InputFailure> {
    if let Source::Run(path) = source {
        if !arguments.is_about_history() {
            return stored::check(path, arguments);
        }
        let folder = RunFolder::open(path).map_err(InputFailure::input)?;
        if folder.facts::<serde::de::IgnoredAny>().map_err(InputFailure::input)?.is_none() {
            return stored::check(path, arguments);
        }
        errln!("note: with these flags, only the history of the run is checked");
        return check(&Source::File(folder.history_file()), question, arguments, place);
    }
    if arguments.system.is_some() {
        return Err(InputFailure::input("--system applies to a whole run, not to a history alone"));
    }
    let bar = progress::spinner("{spinner} {wide_msg} {bytes} {elapsed}");
    progress::describe(&bar, &format!("{place}{source}: reading"));
    let started = Instant::now();
    let worst = Content::open(source, &bar).and_then(|content| {
        let input = Input { source, content, opening: started.elapsed(), place, bar: &bar };
        let questions = match arguments.model_command {
            Some(_) => vec![question.clone()],
            None => origin::questions(source, &input.content, question)?,
        };
        let mut worst: Option<Checked> = None;
        for question in questions {
            let checked = check_history(&input, question, arguments)?;
            worst = worst.filter(|worst| worst.verdict.status >= checked.verdict.status).or(Some(checked));
        }
        Ok(worst.expect("there is at least one question"))
    });
    bar.finish_and_clear();
    worst
}

/// A history that was opened.
struct Input<'a> {
    source: &'a Source,
    content: Content,
    /// How long it took to open it.
    opening: Duration,
    /// Its position among several, for the progress line.
    place: &'a str,
    bar: &'a ProgressBar,
}

/// Reads a history, and checks it with one checker.
fn check_history(
    input: &Input<'_>,
    question: Question,
    arguments: &CheckArguments,
) -> Result<Checked, InputFailure> {
    let Input { source, content, opening, place, bar } = input;
    let (question, note) = with_test_options(question, source);
    let started = Instant::now();
    let stream = |streaming| -> Result<Option<Checked>, InputFailure> {
        if arguments.model_command.is_some() {
            return Ok(None);
        }
        let timer = Timer::start(arguments.budget);
        let large = timer.with_budget(arguments.budget_memory, |budget| {
            history::check_large(source, content, arguments.format, &question, streaming, budget, bar)
        })?;
        let large = large.and_then(|(streamed, reading)| Some((in_order(streamed, arguments)?, reading)));
        Ok(large.map(|(streamed, reading)| {
            checked_stream(arguments, &question, &timer, streamed, *opening, reading)
        }))
    };
    let streaming = if arguments.report.is_some() { Streaming::IfLargeForReport } else { Streaming::IfLarge };
    let mut checked = match stream(streaming)? {
        Some(checked) => checked,
        None => match history::read(content, arguments.format, arguments.budget_memory, bar)? {
            Reading::Whole(recording, bytes) => {
                progress::describe(bar, &format!("{place}{source}: checking"));
                checked_recording(arguments, &question, *recording, bytes, *opening + started.elapsed())?
            }
            Reading::TooLarge(format) => stream(Streaming::Needed)?
                .unwrap_or_else(|| too_large(&question, format, *opening + started.elapsed())),
        },
    };
    let assumed = assumptions(checked.format, &checked.verdict.checkers[0], &question);
    checked.notes.extend(note.into_iter().chain(unit_of_times(&checked.verdict.totals)));
    checked.notes.push(format!("read as {assumed}"));
    checked.verdict.info = info(source, arguments).timed(checked.reading + checked.checking);
    Ok(checked)
}

/// The memory that an operation needs if its history is checked in two orders, in bytes.
const BYTES_PER_SORTED_OP: u64 = 2000;

/// The verdict on a large file, which was checked in the order of its lines. Returns `None` if the order of
/// its times matters too, since only a history in memory can be sorted.
fn in_order(mut streamed: StreamedVerdict, arguments: &CheckArguments) -> Option<StreamedVerdict> {
    let StreamedVerdict { counts, verdict, .. } = &mut streamed;
    let has_times = counts.has_times && !counts.lacks_times;
    match arguments.order {
        Some(EventOrder::Times) if counts.times_go_back || !has_times => return None,
        None if counts.times_go_back && has_times && verdict.valid != Validity::Unknown => {
            if counts.ops * BYTES_PER_SORTED_OP <= arguments.budget_memory as u64 {
                return None;
            }
            let reason = format!(
                "the history is {} in the order of its lines, but its times have another order, and sorting it \
                 needs more than `--budget-memory`; choose with `--order lines` or `--order times`",
                verdict.valid
            );
            *verdict = Verdict::unknown(&verdict.checker, reason);
        }
        _ => {}
    }
    Some(streamed)
}

/// A note if the times seem to count from 1970, since nearly all of the duration precedes the first result.
fn unit_of_times(totals: &Totals) -> Option<String> {
    let first = totals.first_ok?.since(Time::ZERO);
    let rest = totals.duration.since(Time::ZERO).saturating_sub(first);
    (first > Duration::from_secs(1) && first / 1000 > rest).then(|| {
        let seconds = first.as_secs();
        format!("times were read as nanoseconds since the start, so the first result came after {seconds} s")
    })
}

/// The result for a history that cannot be checked while it is read, and does not fit into memory.
fn too_large(question: &Question, format: Format, reading: Duration) -> Checked {
    let mut verdict =
        judge_history(out_of_memory(question.checker.as_deref().unwrap_or("none")), Totals::default());
    // The history was not counted, so it only seems empty.
    verdict.problems.clear();
    Checked {
        history: History::default(),
        folder: None,
        left_out: 0,
        format,
        notes: Vec::new(),
        verdict,
        levels: None,
        exhausted: Some(Exhausted::Memory),
        reading,
        checking: Duration::ZERO,
    }
}

/// Checks a history in memory, with the `bytes` that it has left of the budget.
fn checked_recording(
    arguments: &CheckArguments,
    question: &Question,
    mut recording: Recording,
    bytes: usize,
    reading: Duration,
) -> Result<Checked, InputFailure> {
    let timer = Timer::start(arguments.budget);
    let mut verdict =
        timer.with_budget(bytes, |budget| check_in_order(&mut recording, arguments, question, budget))?;
    let checking = timer.started.elapsed();
    let Recording { mut history, format, mut notes, left_out, has_times, .. } = recording;
    notes.extend(explain(&mut verdict, format, question, &history));
    // The other formats leave out the same of every file, and have a note on that.
    notes.extend(left_out.iter().filter(|_| format.is_timed()).map(|what| format!("left out: {what}")));
    let totals = Totals::of(&history);
    let totals = if has_times { totals } else { totals.without_times() };
    let mut errors = rashomon_results::ErrorTally::default();
    history.ops().iter().for_each(|op| errors.add(op));
    // Drawing a whole history takes about as long as reading it.
    if arguments.report.is_some() && timer.limit.saturating_sub(checking) < reading {
        history = excerpt(&verdict, &history)?.with_labels(history.labels().clone());
    }
    let left_out = totals.ops - history.pairs().count() as u64;
    let (exhausted, levels) = (timer.exhausted(&verdict), levels(arguments, &verdict));
    let verdict = judge_history(verdict, totals);
    let verdict = RunVerdict { errors: errors.commonest(), ..verdict };
    Ok(Checked {
        history,
        folder: None,
        left_out,
        format,
        notes,
        verdict,
        levels,
        exhausted,
        reading,
        checking,
    })
}

/// Prepares a verdict for a reader who has the file at hand. Returns a note for that reader, if there is one.
fn explain(verdict: &mut Verdict, format: Format, question: &Question, history: &History) -> Option<String> {
    rashomon_checkers::complete_proofs(verdict, format, question, history);
    proofs::cite_labels(verdict, history.labels());
    proofs::doubt_old_values(verdict, history)
}

/// Checks the history in the chosen event order. By default, line order and time order must give the same
/// verdict, and so must both meanings of `nil`.
fn check_in_order(
    recording: &mut Recording,
    arguments: &CheckArguments,
    question: &Question,
    budget: &Budget<'_>,
) -> Result<Verdict, InputFailure> {
    let order = arguments.order;
    let model = arguments
        .model_command
        .as_ref()
        .map(|text| Task::of_flag("--model-command", text, Path::new("/proc/self/exe")));
    let model = model.transpose().map_err(InputFailure::input)?;
    let check = |recording: &Recording| match &model {
        Some(_) if let Some(doubt) = &recording.doubt => Ok(Verdict::unknown("none", doubt)),
        Some(model) => Ok(custom::check_model(
            model,
            custom::ANSWER_TIMEOUT.min(arguments.budget),
            &[],
            &recording.history,
            budget,
        )),
        None => rashomon_checkers::check(recording, question, budget),
    };
    if order == Some(EventOrder::Times)
        && let Some(sorted) = recording
            .in_time_order()
            .map_err(|reason| InputFailure::input(format!("--order times: {reason}")))?
    {
        recording.history = sorted;
    }
    let doubt = |recording: &Recording, verdict: &Verdict| {
        let has_null_reads = || recording.history.ops().iter().any(reads_null);
        let again = |question: &Question| rashomon_checkers::check(recording, question, budget).ok();
        doubt_about_nil(verdict, question, recording.format, has_null_reads, again)
    };
    let verdict = check(recording)?;
    if let Some(doubt) = doubt(recording, &verdict) {
        return Ok(doubt);
    }
    if order.is_none()
        && verdict.valid != Validity::Unknown
        && let Ok(Some(history)) = recording.in_time_order()
    {
        let sorted = Recording {
            history,
            notes: Vec::new(),
            left_out: Vec::new(),
            origin: Origin::default(),
            doubt: None,
            ..*recording
        };
        let sorted_verdict = check(&sorted)?;
        let (by_lines, by_times) = (verdict.valid, sorted_verdict.valid);
        let both = format!(
            "the history is {by_lines} in the order of its lines, and {by_times} in that of its times"
        );
        if by_times != by_lines && by_times != Validity::Unknown {
            return Ok(Verdict::unknown(
                verdict.checker,
                format!("{both}; choose with `--order lines` or `--order times`"),
            ));
        }
        if by_times == Validity::Valid
            && let Some(doubt) = doubt(&sorted, &sorted_verdict)
        {
            let reason = format!("in the order of its times, {}", doubt.summary);
            return Ok(Verdict::unknown(doubt.checker, reason));
        }
        recording.notes.push(both);
    }
    if model.is_some() {
        return Ok(verdict);
    }
    let again = |question: &Question| rashomon_checkers::check(recording, question, budget).ok();
    Ok(suggest_initial(verdict, question, &recording.history, again))
}

/// Builds the result of a streaming check.
fn checked_stream(
    arguments: &CheckArguments,
    question: &Question,
    timer: &Timer,
    streamed: StreamedVerdict,
    opening: Duration,
    reading: Duration,
) -> Checked {
    let StreamedVerdict { mut verdict, format, counts, excerpt } = streamed;
    let EventCounts { ops, ok, fail, last, first_ok, mut notes, has_times, errors, .. } = counts;
    notes.extend(explain(&mut verdict, format, question, &excerpt));
    let checking = timer.started.elapsed().saturating_sub(reading);
    let totals =
        Totals { ops, ok, fail, info: ops - ok - fail, duration: last, first_ok, ..Totals::default() };
    let totals = if has_times { totals } else { totals.without_times() };
    Checked {
        left_out: ops - excerpt.pairs().count() as u64,
        history: excerpt,
        folder: None,
        format,
        notes,
        levels: levels(arguments, &verdict),
        exhausted: timer.exhausted(&verdict),
        verdict: RunVerdict { errors: errors.commonest(), ..judge_history(verdict, totals) },
        reading: opening + reading,
        checking,
    }
}

fn levels(arguments: &CheckArguments, verdict: &Verdict) -> Option<String> {
    if arguments.levels && !verdict.stats.contains_key("levels") {
        errln!("note: {} does not check isolation levels, so there is no table of them", verdict.checker);
    }
    if arguments.levels { isolation::table(verdict) } else { None }
}

/// Measures the time of a check against its limit.
struct Timer {
    started: Instant,
    limit: Duration,
    has_expired: AtomicBool,
}

impl Timer {
    fn start(limit: Duration) -> Timer {
        Timer { started: Instant::now(), limit, has_expired: AtomicBool::new(false) }
    }

    /// Calls `work` with a budget of the remaining time, `bytes` of memory, and all cores.
    fn with_budget<T>(&self, bytes: usize, work: impl FnOnce(&Budget<'_>) -> T) -> T {
        let expired = || {
            let is_late = self.started.elapsed() >= self.limit;
            self.has_expired.fetch_or(is_late, Ordering::Relaxed);
            is_late
        };
        work(&Budget::new(bytes, &expired).with_workers(&Threads))
    }

    /// The exhausted budget that made this verdict unknown.
    fn exhausted(&self, verdict: &Verdict) -> Option<Exhausted> {
        match verdict.valid {
            Validity::Unknown if self.has_expired.load(Ordering::Relaxed) => Some(Exhausted::Time),
            Validity::Unknown if verdict.cause == Some(Cause::Budget) => Some(Exhausted::Memory),
            Validity::Valid | Validity::Unknown | Validity::Invalid => None,
        }
    }
}
