//! From a failed run to a bug report, on a machine that has only the run's folder.

use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{Ended, command, store, wait};

const SECRET: &str = "correct-horse";
const PLAN: &str = r#"{"version": 1, "time-limit": "300ms", "rate": 200, "concurrency": 1,
    "fabric": "loopback", "nemesis": {"script": [{"at": "100ms", "do": {"fault": "kill"}, "for": "50ms"}]}}"#;
const SYSTEM: &str = "
settings.script = 'start.sh'
[node]
command = './{script} {node} {ip} {dir} {first}'
env = { LIB = 'lib', TOKEN = '{env.STORE_TOKEN}', FILES = 'tls.pem password.txt login.conf' }
files.conf = '../conf.j2'";

fn run(folder: &Path, arguments: &str) -> Ended {
    wait(command(folder, arguments).env("STORE_TOKEN", SECRET).spawn().unwrap())
}

/// A store that cannot restart, whose files are in several folders.
fn project() -> tempfile::TempDir {
    let project = store::folder("", PLAN);
    let tests = project.path().join("tests");
    fs::create_dir_all(tests.join("lib")).unwrap();
    fs::rename(project.path().join("correct.toml"), tests.join("correct.toml")).unwrap();
    for (name, text) in [
        ("kv.toml", &*format!("base = '{}/store.toml' # {SECRET}{SYSTEM}", project.path().display())),
        ("start.sh", "#!/bin/sh\n. $LIB/flaw.sh\necho \"<img> $TOKEN\"\nexec test-store $flaw \"$@\""),
        ("lib/flaw.sh", "flaw=then-cannot-start"),
        ("../conf.j2", "name {{ node }} {{ env.STORE_TOKEN }}"),
        ("tls.pem", "-----BEGIN PRIVATE KEY-----\nconfidential"),
        ("password.txt", "confidential"),
        ("login.conf", SECRET),
    ] {
        fs::write(tests.join(name), text).unwrap();
    }
    fs::set_permissions(tests.join("start.sh"), Permissions::from_mode(0o755)).unwrap();
    project
}

#[apply(live_test!)]
fn a_system_file_in_utf16_is_copied_without_its_secrets() {
    let plan = r#"{"version": 1, "time-limit": "300ms", "rate": 100, "concurrency": 1,
        "fabric": "loopback", "nemesis": {"kinds": []}}"#;
    let project = store::folder(&format!("settings.password = '{SECRET}'"), plan);
    let file = project.path().join("store.toml");
    let text = fs::read_to_string(&file).unwrap();
    let bytes: Vec<u8> = format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    fs::write(&file, bytes).unwrap();
    store::run(&mut command(&project, "test store.toml --plan plan.json")).ended.exits(0);
    let copy = fs::read_to_string(project.path().join("runs/latest/system/store.toml")).unwrap();
    assert_eq!(copy, text.replace(SECRET, "{env.RASHOMON_PASSWORD}"));
}

#[apply(live_test!)]
fn a_copied_run_replays_and_shrinks_without_the_original_files() {
    let (project, elsewhere) = (project(), tempfile::tempdir().unwrap());
    let (there, here) = (project.path(), elsewhere.path());
    let headline = "n1 exited with status 101 while it restarted: corrupt log";
    run(there, "test tests/kv.toml --plan plan.json").exits(1).prints(headline);
    fs::rename(there.join("runs/latest").canonicalize().unwrap(), here.join("copy")).unwrap();
    let page = fs::read_to_string(here.join("copy/report.html")).unwrap();
    let position = |text: &str| page[page.find("id=\"logs\"").unwrap()..].find(text).expect(text);
    assert!(["&lt;img&gt;", "kill n1", "incarnation 2", "data-is=\"anomaly\""].map(position).is_sorted());

    // The originals take precedence while they exist.
    fs::write(there.join("tests/lib/flaw.sh"), "echo edited; exit 9").unwrap();
    run(here, "test --replay copy").exits(254).logs("edited").logs("those of the run: lib/flaw.sh");

    project.close().unwrap();
    // Another system has the path of the original.
    fs::create_dir(here.join("tests")).unwrap();
    fs::write(here.join("tests/kv.toml"), "base = 'redis'").unwrap();
    fs::set_permissions(here.join("copy/system/tests/start.sh"), Permissions::from_mode(0o644)).unwrap();
    run(here, "test --replay copy").exits(1).prints(headline).logs("(contains a private key): tls.pem");
    run(here, "shrink copy --jobs 2 --times 2").exits(0).prints("submit  copy/shrunk/bug-report.md");
    let report = fs::read_to_string(here.join("copy/shrunk/bug-report.md")).unwrap();
    for text in [
        "# store: crash after kill",
        headline,
        "./start.sh n1",
        "name n1 {env.STORE_TOKEN}",
        "s: kill n1",
        "<img>",
        "2 of 2",
    ] {
        assert!(report.contains(text), "no `{text}` in {report}");
    }
    assert!(!report.contains(here.to_str().unwrap()), "{report}");

    fs::rename(here.join("copy"), here.join("moved")).unwrap();
    run(here, "test --plan moved/shrunk/shrunk-plan.json").exits(1).prints(headline);
    let leaks =
        Command::new("grep").args(["-rl", "-e", SECRET, "-e", "confidential"]).arg(here).output().unwrap();
    assert_eq!(leaks.status.code(), Some(1), "{leaks:?}");
}

#[apply(live_test!)]
fn only_the_copy_has_the_users_files_and_an_upload_replays_with_a_checkout() {
    let (project, elsewhere) = (project(), tempfile::tempdir().unwrap());
    let (there, here) = (project.path(), elsewhere.path());
    fs::write(there.join("tests/lib/keys.sh"), "OPENAI_KEY=sk-4eC39HqLyj").unwrap();
    run(there, "test tests/kv.toml --plan plan.json").exits(1);
    // An upload has the folder of the run without the copy.
    let upload = here.join("upload");
    fs::rename(there.join("runs/latest").canonicalize().unwrap(), &upload).unwrap();
    fs::remove_dir_all(upload.join("system")).unwrap();
    let sources =
        ["-rl", "--exclude-dir=system", "-e", "4eC39HqLyj", "-e", "exec test-store", "-e", "settings.script"];
    let leaks = Command::new("grep").args(sources).arg(&upload).output().unwrap();
    assert_eq!(leaks.status.code(), Some(1), "{leaks:?}");

    let checkout = here.join("checkout");
    fs::create_dir(&checkout).unwrap();
    for name in ["tests", "conf.j2"] {
        fs::rename(there.join(name), checkout.join(name)).unwrap();
    }
    // The base of the system file keeps its absolute path, and has a base of its own.
    fs::copy(checkout.join("tests/correct.toml"), there.join("correct.toml")).unwrap();
    run(here, "test --replay upload").exits(254).logs("has no copy of it");
    fs::write(checkout.join("tests/lib/keys.sh"), "").unwrap();
    run(&checkout, "test --replay ../upload").exits(1).logs("lib/keys.sh");
    run(here, "test checkout/tests/kv.toml --replay upload").exits(1).logs("lib/keys.sh");
}
