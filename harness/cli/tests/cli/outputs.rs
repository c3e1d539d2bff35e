//! The files that commands write: none of the user's is lost, and no ending leaves a green result.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use macro_rules_attribute::apply;
use tempfile::TempDir;

use crate::live_test;
use crate::support::{command, run, wait};

const SIM: &str = "sim echo --time-limit 300ms --rate 20 --nemesis none --seed 1";
const HISTORY: &str = "{:process 0 :type :invoke :f :write :value 1}\n{:process 0 :type :ok :f :write :value 1}\n\
                       {:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 1}\n";
const GREEN: &str = "failures=\"0\" errors=\"0\"";

fn folder_with(files: &[(&str, &str)]) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let file = folder.path().join(name);
        fs::create_dir_all(file.parent().unwrap()).unwrap();
        fs::write(file, text).unwrap();
    }
    folder
}

fn read(folder: impl AsRef<Path>, file: &str) -> String {
    fs::read_to_string(folder.as_ref().join(file)).unwrap_or_else(|error| panic!("{file}: {error}"))
}

#[test]
fn a_file_of_the_user_in_the_folder_of_results_is_refused_before_the_run() {
    let compare = "compare echo --sim --search 0s --nemesis none";
    for (arguments, file) in [
        (SIM, "index.html"),
        (SIM, "latest"),
        ("zoo echo", "index.html"),
        (compare, "latest"),
        ("merge runs", "index.html"),
        ("merge runs", "junit.xml"),
        ("merge runs", "summary.md"),
        ("merge runs", "suite.csv"),
    ] {
        let name = format!("site/{file}");
        let folder = folder_with(&[(&name, "mine")]);
        if arguments.starts_with("merge") {
            run(&folder, SIM).exits(0);
        }
        run(&folder, &format!("{arguments} --out site"))
            .exits(254)
            .logs(&format!("{name}: Rashomon has not"));
        assert_eq!(read(&folder, &name), "mine");
        assert_eq!(fs::read_dir(folder.path().join("site")).unwrap().count(), 1, "{arguments}");
    }
}

#[apply(live_test!)]
fn no_output_replaces_an_input_or_another_kind_of_file() {
    let folder = folder_with(&[("a.edn", HISTORY), ("b.edn", HISTORY), ("page.html", "<p>mine")]);
    std::os::unix::fs::symlink("a.edn", folder.path().join("link.xml")).unwrap();
    for arguments in [
        "check --report a.edn b.edn",
        "check --dot a.edn b.edn",
        "check --junit a.edn b.edn",
        "check --summary a.edn b.edn",
        "check --junit a.edn",
        "check --summary a.edn",
        "check . --summary a.edn",
        "test --summary a.edn",
        "check a.edn --junit=link.xml",
        "check a.edn --report page.html",
        "check a.edn --junit both --summary both",
        "convert a.edn --to jsonl --out ./a.edn",
        "convert b.edn --to plume --out a.edn",
        "generate register --ops 1 --violation stale-read --out a.edn",
    ] {
        run(&folder, arguments).exits(254);
        assert_eq!(
            (&*read(&folder, "a.edn"), &*read(&folder, "page.html")),
            (HISTORY, "<p>mine"),
            "{arguments}"
        );
    }
    let input = fs::File::open(folder.path().join("a.edn")).unwrap();
    wait(command(&folder, "convert - --to jsonl --out a.edn").stdin(input).spawn().unwrap()).exits(254);
    assert_eq!(fs::read_dir(&folder).unwrap().count(), 5, "no temporary file is left");
}

#[test]
fn outputs_replace_their_own_kind_and_keep_links() {
    let folder = folder_with(&[("a.edn", HISTORY), ("real.xml", "old"), ("log.txt", "notes\n")]);
    std::os::unix::fs::symlink("real.xml", folder.path().join("link.xml")).unwrap();
    for _ in 0..2 {
        run(&folder, "check a.edn --report new/a.html --dot new/a --junit link.xml --summary log.txt")
            .exits(0);
        run(&folder, "convert a.edn --to jsonl --out a.jsonl").exits(0);
    }
    assert!(read(&folder, "real.xml").contains(GREEN));
    assert!(read(&folder, "log.txt").starts_with("notes\n## VALID"));
    let stdout = run(&folder, "check a.edn --junit /dev/stdout").exits(0).stdout;
    assert_eq!(stdout.matches("<?xml").count(), 1, "{stdout}");
}

#[test]
fn histories_with_similar_or_long_paths_get_a_report_each() {
    let long = format!("{0}/{0}.edn", "long".repeat(50));
    let folder = folder_with(&[("a/b-c.edn", HISTORY), ("a-b/c.edn", HISTORY), (&long, HISTORY)]);
    fs::create_dir(folder.path().join("pages")).unwrap();
    run(&folder, &format!("check a/b-c.edn a-b/c.edn {long} --report pages")).exits(0);
    assert_eq!(fs::read_dir(folder.path().join("pages")).unwrap().count(), 3);
}

#[apply(live_test!)]
fn every_failure_replaces_the_green_results_of_an_earlier_command() {
    let no_start = "name = 'x'\nnodes = 1\nworkloads = ['read-write']\n\
                    node = { command = 'cat log', ready = 'tcp://{ip}:8000' }\n\
                    client.redis = { address = '{ip}:8000', read = 'GET {key}', write = 'SET {key} {value}' }";
    let log = "\x1b]0;title\x07no licence\n::error::from the node ##[error]";
    let folder = folder_with(&[
        ("a.edn", HISTORY),
        ("typo.toml", "name = \"x"),
        ("no-start.toml", no_start),
        ("log", log),
    ]);
    for (arguments, reason) in [
        ("sim echo --no-such-flag", "unexpected argument"),
        ("test typo.toml", "typo.toml:1"),
        ("compare echo --sim --vary nothing", "nothing"),
        ("merge nowhere", "nowhere"),
        ("check a.edn empty", "this folder is empty"),
        ("test no-start.toml --fabric loopback", "no licence"),
    ] {
        fs::create_dir_all(folder.path().join("empty")).unwrap();
        run(&folder, "check a.edn --junit junit.xml").exits(0);
        let ended = run(&folder, &format!("{arguments} --junit junit.xml --summary summary.md")).exits(254);
        let (junit, summary) = (read(&folder, "junit.xml"), read(&folder, "summary.md"));
        assert!(!junit.contains(GREEN) && junit.contains(reason), "{arguments}: {junit}");
        assert!(summary.starts_with("## UNKNOWN") && summary.contains(reason), "{arguments}: {summary}");
        fs::remove_file(folder.path().join("summary.md")).unwrap();
        let is_command = |line: &str| line.trim_start().starts_with("::") || line.contains("##[");
        assert!(!ended.stderr.lines().any(is_command), "{}", ended.stderr);
    }
    run(&folder, SIM).exits(0);
    assert!(read(&folder, "runs/index.html").contains("no verdict: the system did not start"));
    run(&folder, "merge runs").exits(2).prints("did not start");
}

#[test]
fn a_misspelled_flag_shows_in_the_index_that_its_command_would_have_written() {
    let folder = folder_with(&[]);
    for (flag, index) in [("", "runs/index.html"), ("--out mine", "mine/index.html")] {
        run(&folder, &format!("sim echo --sede 1 {flag}")).exits(254);
        assert!(!folder.path().join(index).parent().unwrap().exists());
        run(&folder, &format!("{SIM} {flag}")).exits(0);
        run(&folder, &format!("convert --sede 1 {flag}")).exits(254);
        assert!(!read(&folder, index).contains("unexpected argument"));
        run(&folder, &format!("sim echo --sede 1 {flag}")).exits(254);
        assert!(read(&folder, index).contains("unexpected argument"));
        run(&folder, &format!("{SIM} {flag}")).exits(0);
        assert!(!read(&folder, index).contains("unexpected argument"));
    }
}

#[apply(live_test!)]
fn a_killed_command_leaves_no_green_file() {
    let folder = folder_with(&[]);
    run(&folder, &format!("{SIM} --junit junit.xml")).exits(0);
    let mut child = command(&folder, "test echo --nodes 1 --time-limit 1h --rate 5 --junit junit.xml");
    let mut child = child.stderr(Stdio::null()).spawn().unwrap();
    while !fs::read_to_string(folder.path().join("runs/latest/plan.json"))
        .is_ok_and(|plan| plan.contains("1h"))
    {
        assert!(child.try_wait().unwrap().is_none());
        std::thread::sleep(Duration::from_millis(10));
    }
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(!read(&folder, "junit.xml").contains(GREEN));
    assert!(read(&folder, "runs/index.html").contains("`test echo` has not finished"));
}

#[apply(live_test!)]
fn a_run_counts_once_however_it_is_named_or_copied() {
    let folder = folder_with(&[]);
    run(&folder, "test echo --nodes 1 --time-limit 200ms --nemesis none --seeds 2").exits(0);
    run(&folder, SIM).exits(0);
    assert!(
        Command::new("cp").args(["-rL", "runs", "copy"]).current_dir(&folder).status().unwrap().success()
    );
    run(&folder, "merge runs ./runs runs/latest copy").exits(0).prints("3 cases: 3 valid");
    run(&folder, "merge merged runs --out again").exits(0).prints("3 cases: 3 valid");
    let folders =
        || fs::read_dir(folder.path().join("runs")).unwrap().flatten().filter(|entry| entry.path().is_dir());
    let before = folders().count();
    run(&folder, "merge runs --out runs").exits(0).prints("3 cases: 3 valid");
    assert_eq!(folders().count(), before);
    assert!(read(&folder, "runs/index.html").contains("3 cases: 3 valid"));

    // The copy has a folder in place of the link `latest`.
    run(&folder, &format!("{SIM} --out copy")).exits(0);
    run(&folder, "merge copy --out of-copy").exits(0).prints("4 cases: 4 valid");
}

#[test]
fn a_command_may_name_many_systems() {
    let folder = folder_with(&[]);
    let systems = "echo ".repeat(60);
    run(&folder, &format!("sim {systems} raft --time-limit 1s --rate 20 --nemesis none --seed 1")).exits(0);
}
