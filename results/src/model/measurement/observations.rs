//! Computes the measurement of a run from its requests and faults.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use rashomon_core::{Time, Usage};

use super::figures::Windows;
use super::uptime::Service;
use super::{Measurement, Metric, Reading, Recovery, Uptime, Window, min_outage};

/// Maximum number of buckets in a curve, and the granularity of their width.
const MAX_BUCKETS: u64 = 400;
const BUCKET: Duration = Duration::from_millis(100);
/// Maximum number of scheduled but unsent requests that are included in latencies. Without a limit, a rate
/// far beyond what clients can send would exhaust the memory.
const MAX_UNSENT: u32 = 1_000_000;
/// A request that waits longer than this for a free client is in a queue.
const MAX_WAIT: Duration = Duration::from_millis(100);

/// A request that was sent.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// When the request was scheduled, according to the rate of the plan.
    pub due: Time,
    /// When a client was free and sent the request.
    pub sent: Time,
    /// When the request completed; `None` if it is still pending.
    pub ended: Option<Time>,
    /// Whether the request succeeded.
    pub is_ok: bool,
    /// Whether the request failed because its precondition did not hold, as in a compare-and-set. Such a
    /// reply shows neither that writes work nor that they fail.
    pub is_mismatch: bool,
    /// Whether the request can change state.
    pub is_write: bool,
}

/// The raw data collected while clients ran.
#[derive(Debug, Default)]
pub struct Observations {
    /// When the clients started.
    pub start: Time,
    /// When the clients stopped.
    pub end: Time,
    /// Target rate in requests per second; 0 means unlimited.
    pub rate: u32,
    /// The requests.
    pub requests: Vec<Request>,
    /// The positions of the requests that a partition kept from a majority. They show no outage.
    pub cut_off: BTreeSet<usize>,
    /// When the first unsent request was due.
    pub unsent: Option<Time>,
    /// When each fault began, and when it was healed.
    pub faults: Vec<(Time, Option<Time>)>,
    /// The recoveries from these faults.
    pub recoveries: Vec<Recovery>,
    /// When new leaders reported themselves, if the first fault targeted the leader.
    pub leaders: Option<Vec<Time>>,
    /// When the period before the first fault ended, and the resource usage at its start and at its end.
    pub steady: Option<(Time, Usage, Usage)>,
    /// The peak memory at the end.
    pub memory: Option<u64>,
}

/// A run over time, in seconds since its first fault began.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Curve {
    pub buckets: Vec<Bucket>,
    pub faults: Vec<(f64, f64)>,
}

/// What was observed in one interval of a timeline.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Bucket {
    /// The midpoint of the bucket.
    pub at: f64,
    /// Successes per second.
    pub rate: f64,
    /// The highest latency of the requests that were due in the bucket.
    pub due: Option<Reading>,
    /// The highest latency of the successful requests that were sent in the bucket.
    pub sent: Option<Reading>,
}

impl Observations {
    /// The successful requests with their completion times.
    fn successes(&self) -> impl Iterator<Item = (&Request, Time)> {
        self.requests
            .iter()
            .filter(|request| request.is_ok)
            .filter_map(|request| Some((request, request.ended?)))
    }

    /// Finds the outages of reads and of writes.
    pub fn uptime(&self) -> Uptime {
        let services = [false, true].map(|is_write| {
            let requests = (0..).zip(&self.requests).filter(|(position, request)| {
                request.is_write == is_write && !self.cut_off.contains(position)
            });
            Service::new(requests.map(|(_, request)| request), self.end, self.rate)
        });
        Uptime { services }
    }

    /// When each request was due, and its latency since then. A failed write counts until writes are served
    /// again, and a failed read until reads are.
    fn latencies(&self, services: &[Service; 2]) -> Vec<(Time, Reading)> {
        let served = |request: &Request| {
            let service = &services[usize::from(request.is_write)];
            if request.is_ok || request.is_mismatch {
                request.ended
            } else {
                service.next_success(request.ended?)
            }
        };
        let first = self.unsent.unwrap_or(self.end);
        let backlog = self.end.since(first);
        let count = ((backlog.as_secs_f64() * f64::from(self.rate)) as u32).min(MAX_UNSENT);
        let unsent = (0..count).map(|number| (first + backlog * number / count, None));
        let latency = |(due, served): (Time, Option<Time>)| match served {
            Some(served) => Some((due, Reading::time(served.since(due)))),
            // Every run ends with some requests that have only just begun.
            None => (self.end.since(due) > min_outage(self.rate))
                .then(|| (due, Reading::at_least(self.end.since(due)))),
        };
        self.requests
            .iter()
            .map(|request| (request.due, served(request)))
            .chain(unsent)
            .filter_map(latency)
            .collect()
    }

    /// Computes every metric that these observations allow.
    pub fn measure(&self) -> Measurement {
        let uptime = self.uptime();
        let latencies = self.latencies(&uptime.services);
        let windows = self.windows();
        let first_fault = self.faults.first().map_or(self.start, |(from, _)| *from);
        let is_error = |request: &&Request| {
            !request.is_ok && !request.is_mismatch && request.ended.is_some_and(|ended| ended >= first_fault)
        };
        let errors = self.requests.iter().filter(is_error).count();
        let readings = [
            (Metric::Outage, uptime.outage(self.start, self.end)),
            (Metric::WriteOutage, uptime.services[1].outage(self.start, self.end)),
            (Metric::Election, self.election()),
            (Metric::Recovery, Reading::ranked(self.recoveries.iter().map(Recovery::reading)).pop()),
            (Metric::P99, Reading::percentile(latencies.iter().map(|(_, latency)| *latency), 99)),
            (Metric::Errors, Some(Reading::exact(errors as f64))),
        ];
        let during = [Metric::DuringThroughput, Metric::DuringMedian, Metric::DuringP99];
        let after = [Metric::AfterThroughput, Metric::AfterMedian, Metric::AfterP99];
        let readings = readings
            .into_iter()
            .chain(self.steady_state(&latencies).into_iter().flatten())
            .chain(during.into_iter().zip(self.speed(&windows, Window::During, &latencies)))
            .chain(after.into_iter().zip(self.speed(&windows, Window::After, &latencies)));
        Measurement {
            readings: readings.filter_map(|(metric, reading)| Some((metric, reading?))).collect(),
            curve: self.curve(&latencies),
            is_behind: self.is_behind(),
            windows,
            ..Measurement::default()
        }
    }

    /// Whether a request had long been due, and was not sent yet, when the steady state ended.
    fn is_behind(&self) -> bool {
        let Some((until, ..)) = self.steady else { return false };
        let unsent = self.requests.iter().filter(|request| request.sent >= until).map(|request| request.due);
        unsent.chain(self.unsent).any(|due| until.since(due) > MAX_WAIT)
    }

    fn windows(&self) -> Windows {
        Windows {
            steady: self.steady.map(|(until, ..)| self.start..until),
            faults: self.faults.iter().map(|(from, healed)| *from..healed.unwrap_or(Time::MAX)).collect(),
            end: Some(self.end),
        }
    }

    /// The throughput, the median latency and the 99th percentile during or after the faults.
    fn speed(
        &self,
        windows: &Windows,
        window: Window,
        latencies: &[(Time, Reading)],
    ) -> [Option<Reading>; 3] {
        let is_within = |time: Time| time <= self.end && windows.at(time) == Some(window);
        let ok = self.successes().filter(|(_, end)| is_within(*end)).count() as f64;
        let seconds = windows.length(window, self.end).as_secs_f64();
        let latencies = || latencies.iter().filter(|(due, _)| is_within(*due)).map(|(_, latency)| *latency);
        [
            (seconds > 0.0).then(|| Reading::exact(ok / seconds)),
            Reading::percentile(latencies(), 50),
            Reading::percentile(latencies(), 99),
        ]
    }

    fn election(&self) -> Option<Reading> {
        let [(from, healed)] = self.faults[..] else { return None };
        Some(match self.leaders.as_ref()?.first() {
            Some(elected) => Reading::time(elected.since(from)),
            None => Reading::at_least(healed.unwrap_or(self.end).since(from)),
        })
    }

    fn steady_state(&self, latencies: &[(Time, Reading)]) -> Option<[(Metric, Option<Reading>); 8]> {
        let (until, before, after) = self.steady.filter(|(until, ..)| *until > self.start)?;
        let ok = self.successes().filter(|(_, end)| *end <= until).count() as f64;
        // Sampling resource usage may delay pending requests, so omit the last tenth of the steady state.
        let last_due = until - until.since(self.start) / 10;
        let latencies = || latencies.iter().filter(|(due, _)| *due < last_due).map(|(_, latency)| *latency);
        let cost = |used: fn(Usage) -> Option<u64>, unit: f64| {
            let used = used(after)?.checked_sub(used(before)?)?;
            (ok > 0.0).then(|| Reading::exact(used as f64 / unit / ok))
        };
        Some([
            (Metric::Throughput, Some(Reading::exact(ok / until.since(self.start).as_secs_f64()))),
            (Metric::SteadyMedian, Reading::percentile(latencies(), 50)),
            (Metric::SteadyP99, Reading::percentile(latencies(), 99)),
            (Metric::Messages, cost(|usage| usage.messages, 1.0)),
            (Metric::Bytes, cost(|usage| usage.bytes, 1.0)),
            // A program without a call for syncs may briefly open files with `O_SYNC`.
            (
                Metric::Syncs,
                cost(|usage| usage.syncs, 1.0).filter(|syncs| syncs.value > 0.0 || after.cpu.is_none()),
            ),
            (Metric::Cpu, cost(|usage| usage.cpu, 1e6)),
            (Metric::Memory, after.memory.max(self.memory).map(|bytes| Reading::exact(bytes as f64))),
        ])
    }

    fn curve(&self, latencies: &[(Time, Reading)]) -> Curve {
        let origin = self.faults.first().map_or(self.start, |(from, _)| *from);
        let seconds = |time: Time| time.as_secs_f64() - origin.as_secs_f64();
        let steps = self.end.since(self.start).div_duration_f64(BUCKET) as u64 / MAX_BUCKETS + 1;
        let width = BUCKET.as_secs_f64() * steps as f64;
        let number = |time: Time| (seconds(time) / width).floor() as i64;
        // The first and the last bucket are incomplete.
        let mut buckets: BTreeMap<i64, Bucket> = (number(self.start) + 1..number(self.end))
            .map(|number| (number, Bucket { at: (number as f64 + 0.5) * width, ..Bucket::default() }))
            .collect();
        let raise = |highest: &mut Option<Reading>, new: Reading| {
            *highest = highest.filter(|old| old.value > new.value).or(Some(new));
        };
        for (request, end) in self.successes() {
            buckets.entry(number(end)).and_modify(|bucket| bucket.rate += 1.0 / width);
            let latency = Reading::time(end.since(request.sent));
            buckets.entry(number(request.sent)).and_modify(|bucket| raise(&mut bucket.sent, latency));
        }
        for (due, latency) in latencies {
            buckets.entry(number(*due)).and_modify(|bucket| raise(&mut bucket.due, *latency));
        }
        let faults = self.faults.iter().map(|(from, to)| (seconds(*from), seconds(to.unwrap_or(self.end))));
        Curve { buckets: buckets.into_values().collect(), faults: faults.collect() }
    }
}
