//! The version of the files that Rashomon stores.
//!
//! All files share one number, which rises whenever one of them changes. The migrations from earlier versions
//! are in `rashomon_results::store::migration`.

/// The version that this program writes. It reads all earlier ones too.
pub const VERSION: u64 = 3;

/// Checks that this program can read a version of the format with the name `format`.
pub fn check_version(format: &str, version: u64) -> Result<(), String> {
    if (1..=VERSION).contains(&version) {
        return Ok(());
    }
    let advice = if version > VERSION { ", so upgrade Rashomon" } else { "" };
    Err(format!(
        "version {version} of the {format} format; this program reads versions 1 to {VERSION}{advice}"
    ))
}

/// The first line of a file of JSON lines, without its line end.
pub fn header(format: &str) -> String {
    format!(r#"{{"rashomon":"{format}","version":{VERSION}}}"#)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_version_up_to_the_own_is_read() {
        assert!((1..=VERSION).all(|version| check_version("plan", version).is_ok()));
        assert!(check_version("plan", 0).is_err());
        assert!(check_version("plan", VERSION + 1).unwrap_err().ends_with("so upgrade Rashomon"));
    }

    #[test]
    fn a_history_has_the_version_of_all_other_files() {
        assert_eq!(crate::history::HEADER, header("history"));
    }
}
