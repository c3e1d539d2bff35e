//! The CPU time and the memory that other processes use.

/// The CPU time of all processes that this one has started and waited for, in seconds. It includes that of
/// the processes that they have waited for.
#[expect(unsafe_code, reason = "rustix has no `getrusage`, and `/proc` counts only hundredths of a second")]
pub(crate) fn cpu_time() -> f64 {
    // SAFETY: `rusage` has only integers, so zeros are a valid value.
    let mut usage: libc::rusage = unsafe { std::mem::zeroed() };
    // SAFETY: The pointer is valid for the one `rusage` that the call writes.
    let result = unsafe { libc::getrusage(libc::RUSAGE_CHILDREN, &raw mut usage) };
    assert_eq!(result, 0, "`getrusage` fails only for wrong arguments");
    [usage.ru_utime, usage.ru_stime].iter().map(|time| time.tv_sec as f64 + time.tv_usec as f64 / 1e6).sum()
}

/// Reads a memory field of `/proc/PID/status`, in megabytes. A process that has ended has none.
pub(crate) fn megabytes(process: u32, field: &str) -> Option<f64> {
    let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let rest = status.lines().find_map(|line| line.strip_prefix(field))?;
    Some(rest.split_whitespace().next()?.parse::<f64>().ok()? / 1024.0)
}

/// The running processes that the main thread of a process has started.
pub(crate) fn children(process: u32) -> Vec<u32> {
    let list = std::fs::read_to_string(format!("/proc/{process}/task/{process}/children"));
    list.unwrap_or_default().split_whitespace().filter_map(|id| id.parse().ok()).collect()
}
