//! The names and numbers of signals.

use std::ops::RangeInclusive;

use rustix::process::Signal;

/// The names of the standard signals without `SIG`, in the order of their numbers from 1.
const NAMES: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE",
    "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ",
    "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
];
/// The real-time signals, as Docker and glibc number them.
const REAL_TIME: RangeInclusive<i32> = 34..=64;

/// The name and the number of each signal, such as `SIGTERM` and 15, or `SIGRTMIN+3` and 37.
pub fn all() -> impl Iterator<Item = (String, i32)> {
    let real_time = REAL_TIME.map(|number| {
        let name = match (number - REAL_TIME.start(), REAL_TIME.end() - number) {
            (0, _) => "SIGRTMIN".to_owned(),
            (_, 0) => "SIGRTMAX".to_owned(),
            (above, below) if above <= below => format!("SIGRTMIN+{above}"),
            (_, below) => format!("SIGRTMAX-{below}"),
        };
        (name, number)
    });
    NAMES.into_iter().map(|name| format!("SIG{name}")).zip(1..).chain(real_time)
}

/// The signal with this number.
#[expect(unsafe_code, reason = "rustix has no safe way to name a real-time signal")]
pub fn of_number(number: i32) -> Option<Signal> {
    // SAFETY: These numbers are signals, and glibc reserves none of them.
    let real_time = || REAL_TIME.contains(&number).then(|| unsafe { Signal::from_raw_unchecked(number) });
    Signal::from_named_raw(number).or_else(real_time)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_have_the_numbers_of_this_machine() {
        let number = |name: &str| all().find(|(known, _)| known == name).unwrap().1;
        let names = ["SIGHUP", "SIGUSR1", "SIGWINCH", "SIGSYS", "SIGRTMIN+3", "SIGRTMIN+15", "SIGRTMAX-14"];
        assert_eq!(
            names.map(number),
            [libc::SIGHUP, libc::SIGUSR1, libc::SIGWINCH, libc::SIGSYS, 37, 49, 50]
        );
        assert!(all().all(|(_, number)| of_number(number).unwrap().as_raw() == number));
        assert!([0, 32, 65].into_iter().all(|number| of_number(number).is_none()));
    }
}
