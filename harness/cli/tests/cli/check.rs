//! The commands `check`, `convert` and `generate`.

use std::io::Write;

use serde_json::Value;
use tempfile::TempDir;

use crate::support::{command, feed, run, wait};

const VALID: &str = "[{:process 0 :type :invoke :f :write :value 1} {:process 0 :type :ok :f :write :value 1}
    {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 1}]";
const INVALID: &str =
    "[{:process 1 :type :invoke :f :write :value 2} {:process 1 :type :ok :f :write :value 2}
    {:process 0 :type :invoke :f :read} {:process 0 :type :ok :f :read :value 1}]";
const BROKEN: &str = "[{:process 0 :type :invoke :f :read}\n{:process 0 :type :okay :f :read :value 1}]";

/// A folder with a history of each kind.
fn folder() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    for (name, content) in [("a-valid.edn", VALID), ("b-invalid.edn", INVALID), ("c-broken.edn", BROKEN)] {
        std::fs::write(folder.path().join(name), content).unwrap();
    }
    folder
}

/// A history in EDN whose ops name no indices, so that others can precede them.
fn without_indices(history: &str) -> String {
    history.split(":index ").map(|part| part.split_once(", ").map_or(part, |(_, rest)| rest)).collect()
}

#[test]
fn a_verdict_that_depends_on_the_meaning_of_nil_is_unknown() {
    let event = |kind: &str, op: &str| format!("{{:process 0 :type :{kind} :f :{op}}}\n");
    let read = |value: &str| event("invoke", "read") + &event("ok", &format!("read :value {value}"));
    let write = event("invoke", "write :value 1") + &event("ok", "write :value 1");
    // The second file is large enough to be checked while it is read.
    for reads in [1, 120_000] {
        let folder = tempfile::tempdir().unwrap();
        let history = [write.clone(), read("1").repeat(reads), read("nil")].concat();
        std::fs::write(folder.path().join("lost.edn"), history).unwrap();
        run(&folder, "check lost.edn").exits(2).prints("--nil");
        if reads == 1 {
            run(&folder, "check lost.edn --nil wildcard").exits(0);
            run(&folder, "check lost.edn --nil value").exits(1);
        }
    }
}

#[test]
fn the_worst_of_several_files_decides_the_exit_code() {
    let folder = folder();
    let check = |arguments: &str| run(&folder, &format!("check {arguments}"));
    let all = check("a-valid.edn c-broken.edn b-invalid.edn nowhere.edn").exits(254);
    let stdout = all.stdout;
    assert!(all.stderr.contains("error: c-broken.edn:2: :type :okay is none of"), "{}", all.stderr);
    assert!(all.stderr.contains("error: nowhere.edn: No such file"), "{}", all.stderr);
    let results = stdout.lines().filter(|line| !line.starts_with(' '));
    let words: Vec<_> = results.filter_map(|line| line.split_whitespace().next()).collect();
    assert!(stdout.contains("         garbage-read, found by "), "{stdout}");
    assert_eq!(words, ["VALID", "REFUSED", "INVALID", "REFUSED", "REFUSED"], "{stdout}");
    assert!(stdout.ends_with("4 histories: 1 valid, 1 invalid, 0 unknown, 2 refused\n"), "{stdout}");
    check("a-valid.edn b-invalid.edn").exits(1);
    check("a-valid.edn a-valid.edn").exits(0);
    // The files of a folder are checked.
    assert!(check(".").stdout.ends_with("3 histories: 1 valid, 1 invalid, 0 unknown, 1 refused\n"));
}

#[test]
fn the_first_value_can_be_given_and_is_suggested() {
    let folder = tempfile::tempdir().unwrap();
    // A large file is checked while it is read, and a small one after that.
    for ops in ["1000", "70000"] {
        let make = format!("generate register --ops {ops} --format jepsen-edn --out h.edn");
        run(&folder, &make).exits(0);
        let history = std::fs::read_to_string(folder.path().join("h.edn")).unwrap();
        let read = "{:process 9999, :type :invoke, :f :read, :value nil}\n{:process 9999, :type :ok, :f :read, :value -7}\n";
        std::fs::write(folder.path().join("h.edn"), read.to_owned() + &without_indices(&history)).unwrap();
        let check = |more: &str| run(&folder, &format!("check h.edn {more}"));
        let from_null = check("").exits(1);
        let summary = check("--json").stdout;
        assert!(summary.contains("no anomaly is found if keys begin with -7: see `--initial`"), "{summary}");
        assert!(from_null.stdout.contains("see `--initial`"), "{}", from_null.stdout);
        check("--initial -7 --nil wildcard").exits(0);
    }
}

#[test]
fn each_file_has_a_json_object_of_its_own() {
    let folder = folder();
    let stdout = run(&folder, "check . --json").stdout;
    let objects: Vec<Value> = stdout.lines().map(|line| serde_json::from_str(line).unwrap()).collect();
    assert_eq!(objects.len(), 3, "{stdout}");
    assert_eq!(objects[0]["valid"], "valid");
    assert_eq!(objects[0]["format"], "jepsen-edn");
    assert_eq!(objects[1]["checkers"][0]["anomalies"][0]["name"], "garbage-read");
    assert_eq!(objects[2]["error"]["line"], 2);
    assert!(objects[2]["file"].as_str().unwrap().ends_with("c-broken.edn"));
}

#[test]
fn standard_input_is_checked() {
    let folder = folder();
    feed(&folder, "check -", INVALID).exits(1);
    feed(&folder, "check -", BROKEN).exits(254).logs("error: -:2: ");
}

#[test]
fn an_unknown_says_which_budget_ran_out_and_how_to_raise_it() {
    let folder = folder();
    // Overlapping writes of equal values, and reads of them: the search has many orders to try.
    let write = |kind: &str| -> String {
        let line =
            |process: u32| format!("{{:process {process} :type :{kind} :f :write :value {}}}\n", process % 7);
        (0..2000).map(line).collect()
    };
    let read = "{:process 9999 :type :invoke :f :read}\n{:process 9999 :type :ok :f :read :value 3}\n";
    let ops = format!("{}{}{}", write("invoke"), read.repeat(2000), write("ok"));
    std::fs::write(folder.path().join("hard.edn"), ops).unwrap();
    run(&folder, "check hard.edn --budget 0s")
        .exits(2)
        .prints("the time budget of 0s ran out")
        .prints("`--budget 10s` gives more");
    std::fs::write(folder.path().join("a-valid.edn"), VALID.replace('}', " :time 9}")).unwrap();
    // There is no time left to draw the whole history.
    for (budget, has_curves) in [("0s", false), ("10m", true)] {
        let arguments = format!("check a-valid.edn --budget {budget} --report page.html");
        run(&folder, &arguments);
        let page = std::fs::read_to_string(folder.path().join("page.html")).unwrap();
        assert_eq!(page.contains("id=\"latency\""), has_curves, "{budget}");
    }
    let object: Value = run(&folder, "check hard.edn --budget-memory 1KB --json").json();
    assert_eq!(object["advice"], "the memory budget of 1 MB ran out; `--budget-memory 4MB` gives more");
}

#[test]
fn several_histories_have_a_report_each() {
    let folder = folder();
    std::fs::create_dir(folder.path().join("pages")).unwrap();
    run(&folder, "check a-valid.edn b-invalid.edn --report pages").exits(1);
    for page in ["a-valid.edn.html", "b-invalid.edn.html"] {
        assert!(folder.path().join("pages").join(page).exists(), "{page}");
    }
    run(&folder, "check a-valid.edn b-invalid.edn --report page.html")
        .exits(254)
        .logs("--report: several histories need an existing folder");
}

#[test]
fn a_cycle_is_written_as_a_graph() {
    let folder = folder();
    let skew = "[{:process 0 :type :invoke :f :txn :value [[:r 8 nil] [:append 9 1]]}
        {:process 1 :type :invoke :f :txn :value [[:r 9 nil] [:append 8 1]]}
        {:process 0 :type :ok :f :txn :value [[:r 8 []] [:append 9 1]]}
        {:process 1 :type :ok :f :txn :value [[:r 9 []] [:append 8 1]]}]";
    let check = |arguments: &str| feed(&folder, &format!("check {arguments}"), skew);
    let read = |name: &str| std::fs::read_to_string(folder.path().join(name)).unwrap();
    check("- --dot skew.dot --report skew.html").exits(1);
    let graph = read("skew.dot");
    assert!(graph.starts_with("// G2-item, found by list-append\ndigraph {"), "{graph}");
    assert!(graph.contains("\"rw 8\"") && graph.contains("\"rw 9\""), "{graph}");
    let page = read("skew.html");
    assert!(page.contains("<svg class=\"ring\"") && page.contains("<section id=\"levels\">"), "{page}");
    check("b-invalid.edn --dot none.dot").exits(1);
    assert_eq!(read("none.dot"), "// No anomaly is a cycle.\n");
    check("a-valid.edn b-invalid.edn --dot one.dot").logs("--dot: several histories need an existing folder");
}

#[test]
fn a_converted_history_has_the_same_verdict_and_notes_name_losses() {
    let folder = folder();
    run(&folder, "convert b-invalid.edn --to jsonl --out b.jsonl").exits(0);
    run(&folder, "check b.jsonl").exits(1);
    let back = run(&folder, "convert b.jsonl --to jepsen-edn");
    assert!(back.stdout.starts_with("{:index 0, :time 0, :type :invoke"), "{}", back.stdout);
    let nil = INVALID.replace(":value 1", ":value nil :wall 7");
    feed(&folder, "convert - --to jsonl", &nil).logs("1 reads that answered nil").logs("wall (1)");
    run(&folder, "convert . --to jsonl").exits(254);
    // Faults are kept in both directions.
    let faulty = INVALID.replace('[', "[{:process :nemesis :type :info :f :start-kill :value \"n1\"} ");
    let ours = feed(&folder, "convert - --to jsonl", &faulty);
    let theirs = feed(&folder, "convert - --to jepsen-edn", &ours.stdout);
    let kept = ":type :info, :process :nemesis, :f :start-kill, :value \"n1\"";
    assert!(theirs.stdout.contains(kept), "{}", theirs.stdout);
}

#[test]
fn a_generated_history_has_the_requested_violation() {
    let folder = folder();
    let generate = |more: &str| run(&folder, &format!("generate {more}"));
    for format in ["jsonl", "jepsen-edn"] {
        let made = generate(&format!("register --violation stale-read --info 1% --format {format}"));
        let object: Value = feed(&folder, "check - --json", &made.stdout).json();
        assert_eq!(object["checkers"][0]["anomalies"][0]["name"], "stale-read", "{object}");
        assert_eq!(object["totals"]["ops"], 1000);
    }
    let same = [generate("bank"), generate("bank"), generate("bank --seed 2")];
    assert_eq!(same[0].stdout, same[1].stdout);
    assert_ne!(same[0].stdout, same[2].stdout);
    for (arguments, expected) in [
        ("register --violation lost-update", "a register cannot show lost-update"),
        ("queue --violation false-empty --info 1%", "it cannot be combined with --info"),
        ("register --ops 20 --violation stale-read", "try more --ops"),
        ("regster", "`regster` is not a kind of history"),
        ("bank --info 0.05%", "is not a share such as 1%"),
    ] {
        generate(arguments).exits(254).logs(expected);
    }
    run(&folder, "list generators").prints("lost-update");
}

#[test]
fn a_large_file_is_checked_while_it_is_read() {
    let folder = tempfile::tempdir().unwrap();
    let large = "generate register --ops 60000 --concurrency 7 --info 1%";
    let violation = "--violation stale-read --out large.jsonl";
    run(&folder, &format!("{large} {violation}"));
    let path = folder.path().join("large.jsonl");
    assert!(std::fs::metadata(&path).unwrap().len() > 9 << 20, "too small to be checked while it is read");
    let verdict = run(&folder, "check large.jsonl").exits(1).stdout;
    assert!(verdict.contains("stale-read") && verdict.contains("<-- impossible"), "{verdict}");
    // Standard input goes to a temporary file first.
    let history = std::fs::read_to_string(&path).unwrap();
    let from_input = feed(&folder, "check -", &history);
    assert_eq!(verdict, from_input.stdout, "{}", from_input.stderr);
    // A late operation changes which checker fits.
    let events = history.lines().count() as u64 - 1;
    let late = |index, kind, value| {
        format!(
            r#"{{"index":{index},"time":{index},"type":"{kind}","process":99999,"f":"append","key":null,"value":{value}}}"#
        )
    };
    let more = [late(events, "invoke", "1"), late(events + 1, "ok", "1")].join("\n");
    std::fs::write(&path, format!("{history}{more}\n")).unwrap();
    run(&folder, "check large.jsonl").exits(2).prints("name a model: no checker fits");
    run(&folder, "check large.jsonl --model register").exits(2).prints("has no operation `append`");
    // An error far from the start.
    std::fs::write(&path, format!("{history}broken\n")).unwrap();
    run(&folder, "check large.jsonl").exits(254).logs(&format!("large.jsonl:{}: ", events + 2));
}

#[test]
fn a_large_history_needs_little_memory_wherever_it_comes_from() {
    let folder = tempfile::tempdir().unwrap();
    let generate = |more: &str| run(&folder, &format!("generate register --format jepsen-edn {more}")).stdout;
    let read = "{:process 999, :type :invoke, :f :read}\n{:process 999, :type :ok, :f :read, :value nil}\n";
    let made = without_indices(&generate("--ops 150000"));
    // The start of the file does not say what is read.
    let history = [read.repeat(3000), made].concat().into_bytes();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    gzip.write_all(&history).unwrap();
    // Two frames, as parallel compressors write them.
    let zstd = history.chunks(history.len() / 2 + 1).flat_map(|part| {
        ruzstd::encoding::compress_to_vec(part, ruzstd::encoding::CompressionLevel::Fastest)
    });
    let files =
        [("h.edn", history.clone()), ("h.edn.gz", gzip.finish().unwrap()), ("h.edn.zst", zstd.collect())];
    for (name, bytes) in &files {
        std::fs::write(folder.path().join(name), bytes).unwrap();
    }
    for name in ["h.edn", "h.edn.gz", "h.edn.zst", "-"] {
        let mut check = crate::support::command(&folder, &format!("check {name} --json --budget 1h"));
        // By default, the allocator keeps freed memory for a while, so the peak would depend on the speed.
        check.env("MIMALLOC_PURGE_DELAY", "0");
        let object: Value =
            crate::support::feed_command(&mut check, str::from_utf8(&history).unwrap()).json();
        assert_eq!(
            (&object["valid"], &object["totals"]["ops"]),
            (&"valid".into(), &153_000.into()),
            "{object}"
        );
        // Read as a whole, the history would need over 200 MB.
        assert!(object["peak_memory"].as_u64().unwrap() < 100 << 20, "{name}: {}", object["peak_memory"]);
    }
    std::fs::write(folder.path().join("cut.gz"), &files[1].1[..1000]).unwrap();
    run(&folder, "check cut.gz").exits(254);
}

#[test]
fn files_beside_the_logs_of_cobra_are_skipped_with_a_note() {
    let folder = tempfile::tempdir().unwrap();
    let record = |letter: u8, numbers: &[i64]| {
        [letter]
            .into_iter()
            .chain(numbers.iter().flat_map(|number| number.to_be_bytes()))
            .collect::<Vec<u8>>()
    };
    let log = [record(b'S', &[1]), record(b'W', &[7, 5, 3]), record(b'R', &[1, 7, 5, 3]), record(b'C', &[1])];
    std::fs::write(folder.path().join("T1.log"), log.concat()).unwrap();
    std::fs::write(folder.path().join("T1.debug"), "connected").unwrap();
    std::fs::write(folder.path().join("T1.error"), "").unwrap();
    let output = run(&folder, "check .");
    let errors = output.stderr;
    assert!(errors.contains("2 files beside the logs were skipped"), "{errors}");
    assert!(output.stdout.contains("1 op: "), "{}", output.stdout);
}

#[test]
fn a_folder_of_runs_means_its_runs() {
    let folder = tempfile::tempdir().unwrap();
    let check = |path: &str| run(&folder, &format!("check {path}")).exits(254).stderr;
    std::fs::create_dir_all(folder.path().join("runs/one")).unwrap();
    assert!(check("runs/one").contains("this folder is empty"), "{}", check("runs/one"));
    assert!(check("runs").contains("only other folders"), "{}", check("runs"));
    std::fs::write(folder.path().join("runs/one/history.edn"), VALID).unwrap();
    run(&folder, "check runs").exits(0);
    run(&folder, "check runs/one").exits(0);
}

#[test]
fn output_that_cannot_be_written_fails_without_a_panic() {
    let folder = folder();
    for arguments in [
        "check b-invalid.edn --report /dev/full",
        "check b-invalid.edn --dot /dev/full",
        "convert a-valid.edn --to jsonl --out /dev/full",
        "generate register --out /dev/full",
    ] {
        let errors = run(&folder, arguments).exits(255).stderr;
        assert!(errors.contains("cannot write ") && !errors.contains("panicked"), "{errors}");
    }
    // The verdict is printed all the same.
    let checked = run(&folder, "check b-invalid.edn --report /dev/full");
    assert!(checked.stdout.starts_with("INVALID"), "{}", checked.stdout);
}

#[test]
fn a_closed_pipe_ends_a_command_quietly() {
    let folder = folder();
    for (arguments, code) in [
        ("generate register --ops 50000", 0),
        ("convert a-valid.edn --to jsonl", 0),
        ("check b-invalid.edn", 1),
    ] {
        let mut child = command(&folder, arguments).spawn().unwrap();
        drop(child.stdout.take());
        let output = wait(child).exits(code);
        let errors = output.stderr;
        assert!(errors.lines().all(|line| line.starts_with("note: ")), "{arguments:?}: {errors}");
    }
}
