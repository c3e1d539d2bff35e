//! Decides which of the variables of this process are hidden. All its children inherit them.
//!
//! No list of secret names is complete. So every value is hidden, unless it cannot be a secret.

use std::path::Path;

use super::detection::{is_ordinary, is_path, is_secret, looks_generated, parts, unnamed_keys};
use super::named::add_named;
use super::registry::{Origin, add, keep_path, keep_text};

/// Maximum length of a value that is too short to be a secret without a secret name.
const MAX_SHORT: usize = 7;
/// Maximum length of a value of ordinary words. A longer one may be a passphrase.
const MAX_ORDINARY: usize = 15;

/// The standard variables whose values are not always paths, numbers or words. No prefix such as `GITHUB_`
/// counts, since users give their own secrets such names.
const STANDARD: [&str; 5] = [
    // The system.
    "DBUS_SESSION_BUS_ADDRESS DEBIAN_FRONTEND HOSTNAME LANG LANGUAGE LC_ALL LC_CTYPE LOGNAME LS_COLORS \
     NO_PROXY no_proxy PATH SUDO_COMMAND SUDO_USER TERM TZ USER",
    // GitHub Actions.
    "GITHUB_ACTION GITHUB_ACTION_REF GITHUB_ACTION_REPOSITORY GITHUB_ACTOR GITHUB_API_URL GITHUB_BASE_REF \
     GITHUB_EVENT_NAME GITHUB_GRAPHQL_URL GITHUB_HEAD_REF GITHUB_JOB GITHUB_REF GITHUB_REF_NAME \
     GITHUB_REPOSITORY GITHUB_REPOSITORY_OWNER GITHUB_SERVER_URL GITHUB_SHA GITHUB_TRIGGERING_ACTOR \
     GITHUB_WORKFLOW GITHUB_WORKFLOW_REF GITHUB_WORKFLOW_SHA RUNNER_NAME",
    // GitLab CI.
    "CI_COMMIT_BRANCH CI_COMMIT_REF_NAME CI_COMMIT_REF_SLUG CI_COMMIT_SHA CI_COMMIT_SHORT_SHA CI_COMMIT_TAG \
     CI_COMMIT_TITLE CI_JOB_IMAGE CI_JOB_NAME CI_JOB_URL CI_PIPELINE_URL CI_PROJECT_NAME CI_PROJECT_PATH \
     CI_PROJECT_URL CI_REGISTRY CI_REGISTRY_IMAGE CI_SERVER_HOST CI_SERVER_URL",
    // Rashomon's action.
    "FLAGS OUT SYSTEM",
    // Rashomon.
    "RASHOMON_AGENT_IMAGE RASHOMON_JOB RASHOMON_POD RASHOMON_REPEAT_WITH RASHOMON_SYSTEMS",
];

/// Registers the values of the variables of this process.
pub fn inherit() {
    for (name, value) in std::env::vars_os() {
        inherit_variable(&name.to_string_lossy(), &value.to_string_lossy());
    }
    for argument in std::env::args_os() {
        keep_text(&argument.to_string_lossy());
    }
    keep_path(".".as_ref());
}

pub(super) fn inherit_variable(name: &str, value: &str) {
    // A name can have any character, and its placeholder must not break the syntax of a file.
    let name = &name.replace(|c: char| !c.is_ascii_alphanumeric(), "_");
    if is_secret(name, value) {
        return add_named(Origin::Inherited, name, value);
    }
    if cannot_be_secret(name, value) {
        return;
    }
    add(Origin::Unnamed, name, value);
    for (part, text) in parts(name, value) {
        if is_secret(&part, text) {
            add(Origin::Inherited, &format!("{name}.{part}"), text);
        } else if looks_generated(text) {
            add(Origin::Unnamed, &format!("{name}.{part}"), text);
        }
    }
    for (part, key) in unnamed_keys(value) {
        add(Origin::Unnamed, &format!("{name}.{part}"), key);
    }
}

/// Whether the value of a variable without a secret name is public.
fn cannot_be_secret(name: &str, value: &str) -> bool {
    // Dates and times count as numbers, since results have them too.
    let is_number = value.chars().all(|c| c.is_ascii_digit() || "+-.,:/ TZ".contains(c));
    // A command line may begin with a path too.
    let is_only_path = is_path(value) && !value.contains(char::is_whitespace) || Path::new(value).exists();
    is_number
        || is_only_path
        || value.len() <= MAX_SHORT
        || value.len() <= MAX_ORDINARY && is_ordinary(value)
        || STANDARD.iter().flat_map(|names| names.split(' ')).any(|standard| standard == name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_paths_numbers_words_and_standard_variables_cannot_be_secrets() {
        for (variable, expected) in [
            ("BUILD=/tmp/build-4eC39HqLyj", true),
            ("MANIFEST=src/secrets/inherited.rs", true),
            ("RUN=1099511627776", true),
            ("BEGUN=2027-01-09T02:26:53Z", true),
            ("ARCH=x86_64", true),
            ("STAGE=production", true),
            ("GITHUB_SHA=9a700f5e4eC39HqLyj", true),
            ("GITHUB_PAT=ghp_4eC39HqLyj", false),
            ("HOOK=https://example.test/red-wombat", false),
            ("LOGIN=Sunshine12", false),
            ("WIFI=correct horse battery", false),
            ("SEND=/usr/bin/curl -u ada:apple", false),
        ] {
            let (name, value) = variable.split_once('=').unwrap();
            assert_eq!(cannot_be_secret(name, value), expected, "{variable}");
        }
    }
}
