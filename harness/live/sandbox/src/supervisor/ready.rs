//! When a program is ready to serve clients.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use rashomon_process::clock::Clock;
use rashomon_process::logging::OrLog;
use rashomon_process::output::{SUPERVISOR_PREFIX, append_note, without_time};
use rashomon_process::stalls::StallMonitor;
use rashomon_user_text::secrets;
use regex_lite::Regex;

use crate::messages::Ready;
use crate::probe::check_url;

/// The pause between two attempts is this share of the time so far, within the bounds below. So a start is
/// timed to a few percent, and the checks are no load for a program that takes long.
const PAUSE_SHARE: f64 = 0.05;
const MIN_PAUSE: Duration = Duration::from_millis(10);
const MAX_PAUSE: Duration = Duration::from_millis(200);
/// The prefix of log lines that say why the program is not ready.
const WAITING: &str = "not ready yet: ";
/// The note in a log that stands for a matching line.
const MATCHED: &str = "a line with a hidden secret matches `ready`";
/// Maximum number of bytes kept from a reply or from new output.
const MAX_KEPT: usize = 1024 * 1024;

impl Ready {
    /// Returns a function that the harness calls with each original line of the program. The supervisor reads
    /// only the `log`, where a line may no longer match without its secrets. The function then adds a note.
    pub(crate) fn witness(&self, log: PathBuf, clock: Clock) -> Option<impl Fn(&str) + Send + use<>> {
        let Ready::Log(pattern) = self else { return None };
        let regex = Regex::new(pattern).ok()?;
        Some(move |line: &str| {
            let redacted = secrets::redact(line);
            if redacted != line && !line.starts_with(SUPERVISOR_PREFIX) && regex.is_match(line) {
                append_note(&log, clock, MATCHED).or_log(log.display());
            }
        })
    }

    /// Waits until the program is ready, without a limit. `output` is the file to which the harness writes
    /// what the program prints; the part before the last line that equals `start` belongs to earlier
    /// processes.
    ///
    /// Writes the reason for waiting to standard error whenever the reason changes, so the log shows why a
    /// program never became ready.
    pub(super) fn wait(&self, output: &Path, start: &str) {
        let mut reported = String::new();
        // The supervisor is a process of its own. If it cannot measure stalls, attempts count wall time.
        let _stalls = matches!(self, Ready::Http(_)).then(|| StallMonitor::start(Clock::starting_now()));
        let begun = Instant::now();
        loop {
            match self.check(output, start) {
                Ok(()) => return,
                Err(missing) if missing != reported => {
                    log!("{WAITING}{missing}");
                    reported = missing;
                }
                Err(_) => {}
            }
            std::thread::sleep(begun.elapsed().mul_f64(PAUSE_SHARE).clamp(MIN_PAUSE, MAX_PAUSE));
        }
    }

    /// Checks readiness once. The error says why the program is not ready.
    fn check(&self, output: &Path, start: &str) -> Result<(), String> {
        match self {
            Ready::Http(url) | Ready::Tcp(url) => check_url(url, None).map_err(|reason| reason.text),
            Ready::Log(pattern) => {
                let regex = Regex::new(pattern).map_err(|error| error.to_string())?;
                let text = end_of(output).map_err(|error| format!("{}: {error}", output.display()))?;
                // If the `start` line is missing, it has not been written yet, and all text is from earlier
                // processes. The exception is a log so long that the line is before the part that was read.
                let (_, new) =
                    text.rsplit_once(start).unwrap_or(("", if text.len() < MAX_KEPT { "" } else { &text }));
                // Lines of the supervisor itself do not count.
                let mut lines =
                    new.lines().map(without_time).filter(|line| !line.starts_with(SUPERVISOR_PREFIX));
                if new.contains(MATCHED) || lines.any(|line| regex.is_match(line)) {
                    return Ok(());
                }
                Err(format!("no line of its output matches `{pattern}`"))
            }
        }
    }
}

/// The last bytes of a file.
fn end_of(path: &Path) -> io::Result<String> {
    let mut file = File::open(path)?;
    let length = file.metadata()?.len();
    file.seek(SeekFrom::Start(length.saturating_sub(MAX_KEPT as u64)))?;
    let mut text = Vec::new();
    file.take(MAX_KEPT as u64).read_to_end(&mut text)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

#[cfg(test)]
mod tests {
    use std::io::Write;
    use std::net::TcpListener;

    use super::*;

    /// Answers the next connection with this text, and returns the address.
    fn answer(text: &'static str) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap().to_string();
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            let mut request = [0; 512];
            assert!(stream.read(&mut request).unwrap() > 0);
            stream.write_all(text.as_bytes()).unwrap();
        });
        address
    }

    #[test]
    fn an_http_status_decides() {
        let check = |text| Ready::Http(format!("http://{}/health", answer(text))).check(Path::new("/"), "");
        assert_eq!(check("HTTP/1.1 204 No Content\r\n\r\n"), Ok(()));
        assert!(check("HTTP/1.0 503 Service Unavailable\r\n\r\n").unwrap_err().contains("status 503"));
        assert_eq!(check("HTTP/1.1 200 OK\n"), Ok(()));
        assert!(check("HTTP/1.1 503 Starting\n").unwrap_err().contains("status 503"));
        assert!(check("+PONG\r\n").unwrap_err().contains("`+PONG` is not an HTTP reply"));
    }

    #[test]
    fn only_output_of_the_current_process_counts() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let ready = Ready::Log("^listening on .*:80".to_owned());
        let check = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            ready.check(file.path(), "n1 starts, incarnation 2\n")
        };
        assert_eq!(check("n1 starts, incarnation 2\n[   0.100000] listening on :80\n"), Ok(()));
        let old =
            "listening on :80\nn1 starts, incarnation 2\n[rashomon] not ready yet: no listening on x:80\n";
        assert!(check(old).unwrap_err().contains("no line"));
    }
}
