//! The documents that the program writes, compared with their description in `docs/reference/formats.md`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use macro_rules_attribute::apply;
use serde_json::Value;

use crate::live_test;
use crate::support::run;

/// The fields of a kind of document: name, type, and whether it may be missing.
type Fields = BTreeMap<String, (String, bool)>;

fn page() -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/formats.md"))
        .unwrap()
}

/// The rows of the table below a heading.
fn rows(heading: &str) -> Vec<Vec<String>> {
    let page = page();
    let mut lines = page.lines().skip_while(|line| line.trim_start_matches('#').trim() != heading).skip(1);
    let section: Vec<&str> = lines.by_ref().take_while(|line| !line.starts_with('#')).collect();
    let rows = section.iter().filter(|line| line.starts_with("| `") || line.starts_with("| and "));
    let cells = |line: &&&str| line.trim_matches('|').split('|').map(|cell| cell.trim().to_owned()).collect();
    let rows: Vec<_> = rows.map(|line| cells(&line)).collect();
    assert!(!rows.is_empty(), "no table below `{heading}`");
    rows
}

fn fields(heading: &str) -> Fields {
    let mut all = Fields::new();
    for row in rows(heading) {
        if row[0] == "and" {
            all.extend(fields(&linked(&row[1]).expect("`and` names a table")));
            continue;
        }
        let (kind, is_optional) = match row[1].strip_prefix("optional ") {
            Some(kind) => (kind, true),
            None => (row[1].as_str(), false),
        };
        all.insert(row[0].trim_matches('`').to_owned(), (kind.to_owned(), is_optional));
    }
    all
}

/// The heading that a type such as `[case](#case)` links to.
fn linked(kind: &str) -> Option<String> {
    let name = kind.strip_prefix('[')?.split(']').next()?;
    Some(name[..1].to_uppercase() + &name[1..])
}

fn compare(value: &Value, kind: &str, place: &str) {
    let fits = match kind {
        "string" => value.is_string(),
        "number" => value.is_number(),
        "boolean" => value.is_boolean(),
        "object" => value.is_object(),
        "validity" => ["valid", "unknown", "invalid"].iter().any(|word| value == word),
        _ => {
            if let Some(kind) = kind.strip_suffix(" or null") {
                if !value.is_null() {
                    compare(value, kind, place);
                }
                return;
            }
            if let Some(kind) = kind.strip_prefix("list of ") {
                let items = value.as_array().unwrap_or_else(|| panic!("{place} is not a list: {value}"));
                for item in items {
                    compare(item, kind, place);
                }
                return;
            }
            let heading = linked(kind).unwrap_or_else(|| panic!("{place}: unknown type `{kind}`"));
            document(value, &fields(&heading), place);
            return;
        }
    };
    assert!(fits, "{place} is not a {kind}: {value}");
}

/// Checks that a document has the fields of the page, and no others.
fn document(value: &Value, fields: &Fields, place: &str) {
    let object = value.as_object().unwrap_or_else(|| panic!("{place} is not an object: {value}"));
    for (name, value) in object {
        let (kind, _) = fields.get(name).unwrap_or_else(|| panic!("{place} has a field `{name}`: {value}"));
        compare(value, kind, &format!("{place}.{name}"));
    }
    let missing = fields.iter().find(|(name, (_, is_optional))| !is_optional && !object.contains_key(*name));
    assert!(missing.is_none(), "{place} has no field {missing:?}");
}

fn output(folder: &Path, arguments: &str) -> String {
    let output = run(folder, arguments);
    assert!(matches!(output.code, Some(0..=2 | 254)), "{arguments}: {output:?}");
    output.stdout
}

fn json(folder: &Path, arguments: &str) -> Value {
    serde_json::from_str(&output(folder, arguments)).unwrap_or_else(|error| panic!("{arguments}: {error}"))
}

#[test]
fn verdicts_and_the_files_of_a_run_have_the_documented_fields() {
    let folder = tempfile::tempdir().unwrap();
    let bug =
        "--bug leader-counts-twice --nemesis partition --nemesis-interval 400ms --time-limit 3s --no-shrink";
    let swept = json(folder.path(), &format!("sim raft --seeds 200 {bug} --json"));
    let invalid = swept["cases"].as_array().unwrap().iter().find(|case| case["valid"] == "invalid").unwrap();
    for arguments in [
        format!("sim raft --seed {} {bug} --json", invalid["seed"]),
        "sim primary_backup --behaviour replaced-and-unaware --seed 1 --json".to_owned(),
    ] {
        let verdict = json(folder.path(), &arguments);
        document(&verdict, &fields("Verdict"), "verdict");
        let run = folder.path().join(verdict["run"].as_str().unwrap());
        let read = |name: &str| std::fs::read_to_string(run.join(name)).unwrap();
        assert_eq!(serde_json::from_str::<Value>(&read("verdict.json")).unwrap(), verdict);
        document(&serde_json::from_str(&read("network.json")).unwrap(), &fields("Network"), "network");
        for line in read("schedule.jsonl").lines().skip(1) {
            document(&serde_json::from_str(line).unwrap(), &fields("Schedule"), "schedule");
        }
    }
}

#[apply(live_test!)]
fn suites_have_the_documented_fields() {
    let folder = tempfile::tempdir().unwrap();
    for arguments in [
        "sim raft --seeds 30 --shard 1/2 --json -t 2s --rate 30",
        "sim raft --seeds 200 --bug leader-counts-twice --no-shrink --no-trace --json -t 3s",
        "test echo --times 2 --time-limit 300ms --json",
        "sim raft redlock --seeds 2 -t 2s --rate 50 --baseline runs --json",
        "zoo echo --seeds 2 --json",
        "merge runs --json",
    ] {
        document(&json(folder.path(), arguments), &fields("Suite"), arguments);
    }
}

#[test]
fn checks_and_lists_have_the_documented_fields() {
    let folder = tempfile::tempdir().unwrap();
    let read = "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value 1}\n\
                {:process 1 :type :invoke :f :write :value 2}";
    std::fs::write(folder.path().join("invalid.edn"), read).unwrap();
    std::fs::write(folder.path().join("broken.edn"), "{:process 0 :type :okay :f :read}").unwrap();
    let identity = fields("Identity");
    let mut of_verdict = fields("Verdict");
    for (name, (_, is_optional)) in &mut of_verdict {
        *is_optional |= !identity.contains_key(name);
    }
    of_verdict.extend(fields("Check"));
    for line in output(folder.path(), "check invalid.edn broken.edn --json").lines() {
        document(&serde_json::from_str(line).unwrap(), &of_verdict, "check");
    }
    for row in rows("Lists") {
        let documented: BTreeSet<&str> = row[1].split(", ").map(|field| field.trim_matches('`')).collect();
        let items = json(folder.path(), &format!("{} --json", row[0].trim_matches('`')));
        for item in items.as_array().unwrap() {
            let fields: BTreeSet<&str> = item.as_object().unwrap().keys().map(String::as_str).collect();
            assert_eq!(fields, documented, "{}", row[0]);
        }
    }
}

#[test]
fn junit_files_carry_the_identity_of_each_case() {
    let folder = tempfile::tempdir().unwrap();
    output(folder.path(), "sim raft --seed 5 -t 2s --junit one.xml");
    for file in ["one.xml", "runs/latest/junit.xml"] {
        let xml = std::fs::read_to_string(folder.path().join(file)).unwrap();
        let required = fields("Identity").into_iter().filter(|(_, (_, is_optional))| !is_optional);
        for name in
            required.map(|(name, _)| name).filter(|name| !["bugs", "seconds"].contains(&name.as_str()))
        {
            assert!(
                xml.contains(&format!("<property name=\"{name}\" value=")),
                "{file} has no {name}: {xml}"
            );
        }
        assert!(xml.contains("rashomon sim raft --time-limit 2s --seed 5"), "{xml}");
    }
}

#[test]
fn a_comparison_has_the_documented_fields() {
    let folder = tempfile::tempdir().unwrap();
    let comparison =
        json(folder.path(), "compare raft --sim --nemesis kill --rate 20 --seeds 2 --search 1ms --json");
    document(&comparison, &fields("Comparison"), "comparison");
    let later =
        json(folder.path(), "compare raft --sim --nemesis kill --rate 20 --search 0s --baseline runs --json");
    document(&later, &fields("Comparison"), "comparison");
}
