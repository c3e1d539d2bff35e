//! The options of workloads. A set of their values is a *mix*.
//!
//! All workloads take their options from one list, [`MixOption`], so a name means the same everywhere. Each
//! workload says which of them it has, with its own default and the range in which runs vary them.

use std::fmt;
use std::time::Duration;

use humantime_serde::re::humantime;
use rand::RngExt;
use serde::{Deserialize, Serialize};

use crate::{Map, Rng, Value, unknown};

/// Something about the requests that a plan can set, and that a run can vary.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[expect(missing_docs, reason = "`summary` describes each")]
pub enum MixOption {
    Arrivals,
    Reads,
    Keys,
    Skew,
    KeyLifetime,
    KeyLength,
    TransactionLength,
    ReadOnly,
    ReadOnlyLength,
    Deletes,
    Lease,
}

/// When clients send their requests. Each is harder on a system than the one before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Arrivals {
    /// One by one, at random intervals.
    #[default]
    Even,
    /// Several at once. A pause follows, which keeps the mean rate.
    Bursts,
    /// As fast as the system answers.
    Unpaced,
}

impl Arrivals {
    /// All arrivals, by their value in a mix.
    pub const ALL: [Arrivals; 3] = [Arrivals::Even, Arrivals::Bursts, Arrivals::Unpaced];
    const NAMES: [&str; 3] = ["even", "bursts", "unpaced"];
}

impl MixOption {
    /// All options, in the order in which they are shown.
    pub const ALL: [MixOption; 11] = [
        MixOption::Arrivals,
        MixOption::Reads,
        MixOption::Keys,
        MixOption::Skew,
        MixOption::KeyLifetime,
        MixOption::KeyLength,
        MixOption::TransactionLength,
        MixOption::ReadOnly,
        MixOption::ReadOnlyLength,
        MixOption::Deletes,
        MixOption::Lease,
    ];

    /// The name in a plan, and after `--set workload.`.
    pub fn name(self) -> &'static str {
        match self {
            MixOption::Arrivals => "arrivals",
            MixOption::Reads => "reads",
            MixOption::Keys => "keys",
            MixOption::Skew => "skew",
            MixOption::KeyLifetime => "key-lifetime",
            MixOption::KeyLength => "key-length",
            MixOption::TransactionLength => "transaction-length",
            MixOption::ReadOnly => "read-only",
            MixOption::ReadOnlyLength => "read-only-length",
            MixOption::Deletes => "deletes",
            MixOption::Lease => "lease",
        }
    }

    /// What the option sets.
    pub fn summary(self) -> &'static str {
        match self {
            MixOption::Arrivals => "whether requests come one by one, in groups, or regardless of the rate",
            MixOption::Reads => "the share of reads among the requests, or among a transaction's steps",
            MixOption::Keys => "how many keys are in use at a time",
            MixOption::Skew => "the share of requests that go to one hot key instead of a random one",
            MixOption::KeyLifetime => "the number of operations after which a new key replaces an old one",
            MixOption::KeyLength => "the least number of digits in the name of a key",
            MixOption::TransactionLength => "the most steps in a transaction",
            MixOption::ReadOnly => {
                "if above 0, the share of transactions that only read; all others then write"
            }
            MixOption::ReadOnlyLength => "how many keys those transactions read",
            MixOption::Deletes => "the share of deletes among the changes of a register",
            MixOption::Lease => {
                "if above 0, the time after which the system may give a lock to another client"
            }
        }
    }

    /// The lowest and the highest value that a user may set. Some writes must remain, or no read could fail.
    pub fn limits(self) -> (u64, u64) {
        match self {
            MixOption::Arrivals => (0, Arrivals::Unpaced as u64),
            MixOption::Reads => (5, 95),
            MixOption::Keys => (1, 1000),
            MixOption::Skew => (0, 100),
            MixOption::KeyLifetime => (1, 1_000_000),
            MixOption::KeyLength => (0, 1000),
            MixOption::TransactionLength | MixOption::ReadOnlyLength => (1, 100),
            MixOption::ReadOnly => (0, 95),
            MixOption::Deletes => (0, 50),
            // In milliseconds.
            MixOption::Lease => (0, 24 * 60 * 60 * 1000),
        }
    }

    /// The option of a workload, with its default and the range in which runs vary it.
    pub const fn of(self, default: u64, range: (u64, u64)) -> WorkloadOption {
        WorkloadOption { option: self, default, range }
    }

    fn is_share(self) -> bool {
        matches!(self, MixOption::Reads | MixOption::Skew | MixOption::ReadOnly | MixOption::Deletes)
    }

    /// A value as users write it: `5`, `90%`, `2s` or `bursts`.
    pub fn text(self, number: u64) -> String {
        match self {
            MixOption::Arrivals => Arrivals::NAMES[number as usize].to_owned(),
            MixOption::Lease => {
                humantime::format_duration(Duration::from_millis(number)).to_string().replace(' ', "")
            }
            _ if self.is_share() => format!("{number}%"),
            _ => number.to_string(),
        }
    }

    /// The values that a user may set, in words.
    pub fn allowed(self) -> String {
        let (lowest, highest) = self.limits();
        match self {
            MixOption::Arrivals => "even, bursts or unpaced".to_owned(),
            _ => format!("{} to {}", self.text(lowest), self.text(highest)),
        }
    }

    /// Reads a value of a plan. The error names the valid values.
    pub fn parse(self, value: &Value) -> Result<u64, String> {
        let text = value.as_str().map_or_else(|| value.to_string(), str::to_owned);
        let number = match self {
            MixOption::Arrivals => (0..).zip(Arrivals::NAMES).find(|(_, name)| *name == text).map(|(n, _)| n),
            MixOption::Lease => (humantime::parse_duration(&text).ok())
                .filter(|lease| lease.subsec_nanos().is_multiple_of(1_000_000))
                .and_then(|lease| lease.as_millis().try_into().ok()),
            _ if self.is_share() => text.strip_suffix('%').and_then(|digits| digits.parse().ok()),
            _ => text.parse().ok(),
        };
        let (lowest, highest) = self.limits();
        number
            .filter(|number| (lowest..=highest).contains(number))
            .ok_or_else(|| format!("`workload.{}` is {text}; it takes {}", self.name(), self.allowed()))
    }
}

/// An option that a workload has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WorkloadOption {
    /// Which option it is.
    pub option: MixOption,
    /// Its value unless a plan or a mix has another.
    pub default: u64,
    /// The lowest and the highest value that a run chooses by itself. The checkers of the workload must be
    /// sound, and able to fail, with every combination of such values.
    pub range: (u64, u64),
}

impl WorkloadOption {
    /// Arrivals that keep the plan's rate, for a workload whose history must not grow faster.
    pub const PACED: WorkloadOption = MixOption::Arrivals.of(0, (0, Arrivals::Bursts as u64));
    /// Any arrivals.
    pub const ARRIVALS: WorkloadOption = MixOption::Arrivals.of(0, (0, Arrivals::Unpaced as u64));

    /// The default and the range in words: `50% (10% to 90%)`.
    pub fn describe(self) -> String {
        let [default, lowest, highest] =
            [self.default, self.range.0, self.range.1].map(|number| self.option.text(number));
        if lowest == highest { default } else { format!("{default} ({lowest} to {highest})") }
    }

    /// A random value. Bugs gather at the ends of a range, so those are likeliest.
    fn draw(self, rng: &mut Rng) -> u64 {
        let (lowest, highest) = self.range;
        match rng.random_range(0..10_u8) {
            0..4 => lowest,
            4..8 => highest,
            8 => self.default,
            _ => rng.random_range(lowest..=highest),
        }
    }
}

/// Values for some options. In JSON it is an object such as `{"reads": "90%", "keys": 1}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "Map<String, Value>", into = "Map<String, Value>")]
pub struct Mix([Option<u64>; MixOption::ALL.len()]);

impl Mix {
    /// The mix with which a trial deletes every key. Users cannot set it, since it writes nothing.
    pub fn emptying() -> Mix {
        Mix::default().with(MixOption::Deletes, 100)
    }

    /// Whether this mix [deletes every key](Mix::emptying).
    pub fn is_emptying(&self) -> bool {
        self.get(MixOption::Deletes) == Some(100)
    }

    /// The defaults of a workload.
    pub fn defaults(options: &[WorkloadOption]) -> Mix {
        options.iter().fold(Mix::default(), |mix, one| mix.with(one.option, one.default))
    }

    /// Random values for these options. Those that equal their defaults are left out.
    pub fn draw(options: &[WorkloadOption], rng: &mut Rng) -> Mix {
        options.iter().fold(Mix::default(), |mix, one| match one.draw(rng) {
            value if value == one.default => mix,
            value => mix.with(one.option, value),
        })
    }

    /// The value of an option, if this mix has one.
    pub fn get(&self, option: MixOption) -> Option<u64> {
        self.0[option as usize]
    }

    /// This mix with one more value.
    pub fn with(mut self, option: MixOption, value: u64) -> Mix {
        self.0[option as usize] = Some(value);
        self
    }

    /// This mix without a value for one option.
    pub fn without(mut self, option: MixOption) -> Mix {
        self.0[option as usize] = None;
        self
    }

    /// This mix, with the values of `base` for the options that it leaves open.
    pub fn over(self, base: Mix) -> Mix {
        self.values().fold(base, |mix, (option, value)| mix.with(option, value))
    }

    /// The options that have a value.
    pub fn values(self) -> impl Iterator<Item = (MixOption, u64)> {
        MixOption::ALL.into_iter().filter_map(move |option| Some((option, self.get(option)?)))
    }

    /// Whether no option has a value.
    pub fn is_empty(&self) -> bool {
        *self == Mix::default()
    }

    /// The lease of locks in milliseconds, if they have one.
    pub fn lease_ms(&self) -> Option<u64> {
        self.get(MixOption::Lease).filter(|lease| *lease > 0)
    }

    /// When requests are sent.
    pub fn arrivals(&self) -> Arrivals {
        self.get(MixOption::Arrivals).map_or(Arrivals::Even, |number| Arrivals::ALL[number as usize])
    }
}

/// The values as `--set` takes them, without the prefix: `arrivals=bursts reads=90%`.
impl fmt::Display for Mix {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let assignment =
            |(option, value): (MixOption, u64)| format!("{}={}", option.name(), option.text(value));
        formatter.write_str(&self.values().map(assignment).collect::<Vec<_>>().join(" "))
    }
}

impl TryFrom<Map<String, Value>> for Mix {
    type Error = String;

    fn try_from(values: Map<String, Value>) -> Result<Mix, String> {
        if values == Map::from(Mix::emptying()) {
            return Ok(Mix::emptying());
        }
        values.iter().try_fold(Mix::default(), |mix, (name, value)| {
            let option = MixOption::ALL.into_iter().find(|option| option.name() == name);
            let option =
                option.ok_or_else(|| unknown("option", name, MixOption::ALL.map(MixOption::name)))?;
            Ok(mix.with(option, option.parse(value)?))
        })
    }
}

impl From<Mix> for Map<String, Value> {
    fn from(mix: Mix) -> Map<String, Value> {
        let entry = |(option, number): (MixOption, u64)| {
            let is_number = option != MixOption::Arrivals && !option.is_share();
            (option.name().to_owned(), if is_number { number.into() } else { option.text(number).into() })
        };
        mix.values().map(entry).collect()
    }
}

/// Whether the next request reads or writes. The number is uniform from 0 to 99, and so chooses among
/// several kinds of read or write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Choice {
    /// It reads.
    Read(u64),
    /// It writes.
    Write(u64),
}

impl Choice {
    /// A read in `reads` percent of the draws.
    pub fn draw(reads: u64, rng: &mut Rng) -> Choice {
        let point = u64::from(rng.random_range(0..10_000_u32));
        match point.checked_sub(reads * 100) {
            None => Choice::Read(point / reads),
            Some(rest) => Choice::Write(rest / (100 - reads)),
        }
    }

    /// Whether the request reads.
    pub fn is_read(self) -> bool {
        matches!(self, Choice::Read(_))
    }
}
