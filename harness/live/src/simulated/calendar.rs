//! What the clocks show when a simulation begins. That must not depend on the day on which it runs.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use rashomon_core::Seed;
use x509_cert::Certificate;
use x509_cert::der::DecodePem;

/// What the monotonic clock shows.
pub(super) const UPTIME: Duration = Duration::from_hours(24);
pub(super) const YEAR: Duration = Duration::from_hours(8760);
/// The start of 2030.
const FIRST_DATE: Duration = Duration::from_hours(525_960);
/// A larger file is a bundle of public authorities, or no certificate.
const MAX_CERTIFICATE: u64 = 64 << 10;

/// A time in 2030. Programs that seed their generator with the time thus draw other numbers for each seed.
pub(super) fn date(seed: Seed) -> Duration {
    FIRST_DATE + within(YEAR, seed)
}

/// A time at which the certificates in a folder or in its subfolders are valid, if there are any: within an
/// hour after the newest was issued.
pub(super) fn date_of_certificates(folder: &Path, seed: Seed) -> Option<Duration> {
    let entries =
        |folder: &Path| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = entries(folder).flat_map(|path| entries(&path).chain([path]));
    let newest = files
        .filter(may_be_certificate)
        .filter_map(|file| valid_from(&fs::read_to_string(file).ok()?))
        .max()?;
    Some(newest.max(UPTIME) + within(Duration::from_hours(1), seed))
}

fn within(span: Duration, seed: Seed) -> Duration {
    Duration::from_secs(seed.split("date").0 % span.as_secs())
}

#[expect(clippy::ptr_arg, reason = "it filters owned paths")]
fn may_be_certificate(path: &PathBuf) -> bool {
    path.extension().is_some_and(|ending| ["pem", "crt", "cer", "cert"].iter().any(|known| ending == *known))
        && path.metadata().is_ok_and(|file| file.is_file() && file.len() <= MAX_CERTIFICATE)
}

/// When the first certificate in a text becomes valid. The text may also have a key or a chain.
fn valid_from(text: &str) -> Option<Duration> {
    const END: &str = "-----END CERTIFICATE-----";
    let rest = &text[text.find("-----BEGIN CERTIFICATE-----")?..];
    let certificate = Certificate::from_pem(&rest[..rest.find(END)? + END.len()]).ok()?;
    Some(certificate.tbs_certificate().validity().not_before.to_unix_duration())
}
