//! The parser of system files and their JSON Schema agree: on every shipped file, and on every key.
//! Shipped plans match their schema too.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use rashomon_plan::system_files::{plan_schema, system_file_schema};
use rashomon_run::read_program;
use serde_json::{Value, json};

use crate::book::root;

/// Returns a function that validates against a schema.
fn validator(schema: Value) -> impl Fn(&Value) -> Result<(), String> {
    let (mut schemas, mut compiler) = (boon::Schemas::new(), boon::Compiler::new());
    compiler.add_resource("urn:file", schema).unwrap();
    let schema = compiler.compile("urn:file", &mut schemas).unwrap();
    move |file| schemas.validate(file, schema).map_err(|error| format!("{error:#}"))
}

fn parse(file: &str) -> Result<(), String> {
    read_program(file, &BTreeMap::new()).map(drop).map_err(|error| error.to_string())
}

fn files_below(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    // The folder `versions` has the files of earlier releases.
    let paths =
        paths.filter(|path| !path.ends_with("target") && !path.ends_with("versions") && !path.is_symlink());
    paths.flat_map(|path| if path.is_dir() { files_below(&path) } else { vec![path] }).collect()
}

#[test]
fn every_shipped_file_is_valid() {
    // Some files name a built-in system file as their `base`.
    crate::parsers::bodies::register_builtin();
    rashomon_user_text::secrets::define("PASSWORD", "planted-password");
    let (validate, mut count) = (validator(system_file_schema()), 0);
    let folders =
        ["systems", "examples", "harness", "docs", ".ci"].map(|name| files_below(&root().join(name)));
    for path in folders.concat().into_iter().chain([root().join("README.md")]) {
        let (name, text) = (path.to_str().unwrap(), fs::read_to_string(&path).unwrap_or_default());
        let is_toml = path.extension().is_some_and(|extension| extension == "toml");
        let blocks = text.split("```toml\n").skip(1).filter_map(|rest| Some(rest.split_once("```")?.0));
        for text in if is_toml { vec![text.as_str()] } else { blocks.collect() } {
            // Plans and the files of Cargo have neither a name nor a base at the top.
            let file: Value = toml::from_str(text).unwrap_or_else(|error| panic!("{name}: {error}"));
            if file["name"].is_null() && file["base"].is_null() {
                continue;
            }
            count += 1;
            validate(&file).unwrap_or_else(|error| panic!("{name}: {error}"));
            // The parser would need the scripts of a page, an engine for images, a cluster for pods, or the
            // model of the test store. The tests that run these files provide those, and so parse the files.
            let needs = ["image = ", "compose = ", "pods = ", "test-store"];
            if is_toml && needs.iter().all(|need| !text.contains(need)) {
                let variants = file["variants"].as_object().into_iter().flatten();
                let variants = variants.map(|(variant, _)| format!("{name}:{variant}"));
                variants.chain([name.to_owned()]).try_for_each(|name| parse(&name)).unwrap();
            }
        }
    }
    assert!(count >= 30, "only {count} system files were found");
}

#[test]
fn a_system_may_have_the_name_of_a_reference_system() {
    crate::parsers::bodies::register_builtin();
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("own.toml");
    fs::write(&file, "base = 'etcd'\nname = 'raft'").unwrap();
    assert_eq!(parse(file.to_str().unwrap()), Ok(()));
}

#[test]
fn every_shipped_plan_is_valid() {
    let (validate, mut count) = (validator(plan_schema()), 0);
    for path in ["systems", "examples"].map(|name| files_below(&root().join(name))).concat() {
        let plan: Value = serde_json::from_slice(&fs::read(&path).unwrap()).unwrap_or_default();
        // Lists of findings have no version, and a shrunk schedule is not a plan.
        if plan["version"].is_number() && plan["shrunk"].is_null() {
            validate(&plan).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
            count += 1;
        }
    }
    assert!(count >= 100, "only {count} plans were found");
    for wrong in [json!({"rate": 5}), json!({"version": 1, "rat": 5}), json!({"version": 1, "rate": "{x}"})] {
        assert!(validate(&wrong).is_err(), "{wrong}");
    }
}

/// A valid file, once it has only one protocol.
const FILE: &str = "name = 'all'
workloads = ['set']
settle = '1s'
known = [{ anomaly = 'lost', reason = 'a test' }]
roles.db = { command = 'sh', ready.log = 'up', files.conf.text = '' }
faults.own.start = 'sh'
tests.verify = 'sh'
workload.own = { operations.look = {}, check = 'sh' }
[client]
http = { base = 'http://{ip}', add.put = '/', read_set = { get = '/', value = '' } }
redis = { address = '{ip}:1', add.command = 'A', read_set = 'R' }
postgres = { address = '{ip}:1', user = 'me', add.sql = 'A', read_set = 'R' }
nats.address = '{ip}:1'
etcd.address = '{ip}:1'
zookeeper.address = '{ip}:1'
command.command = 'sh'
maelstrom = {}
stdio = {}";

/// Writes [`FILE`] with one more value, at a path with dots. Returns its contents and its name.
fn write(folder: &Path, path: &str, value: Value) -> (Value, String) {
    let mut file: Value = toml::from_str(FILE).unwrap();
    let protocol = path.strip_prefix("client.").and_then(|rest| rest.split('.').next());
    let protocol = protocol.filter(|name| file["client"][name].is_object()).unwrap_or("stdio");
    file["client"] = json!({ protocol: file["client"][protocol] });
    let steps = path.split('.').filter(|step| !step.is_empty());
    *steps.fold(&mut file, |value, step| if step == "0" { &mut value[0] } else { &mut value[step] }) = value;
    // JSON with `=` after its keys is TOML.
    let line = |(key, value): (&String, &Value)| format!("{key} = {value}\n").replace("\":", "\"=");
    let name = folder.join("all.toml");
    fs::write(&name, file.as_object().unwrap().iter().map(line).collect::<String>()).unwrap();
    (file, name.display().to_string())
}

#[test]
fn every_defined_key_is_parsed_and_no_other() {
    let (validate, folder) = (validator(system_file_schema()), tempfile::tempdir().unwrap());
    let check = |path: String, value| {
        let (file, name) = write(folder.path(), &path, value);
        (parse(&name).err(), validate(&file).is_err())
    };
    assert_eq!(check("summary".into(), json!("valid")), (None, false));
    for keys in rashomon_system_file::tables() {
        let name = keys.name.to_lowercase();
        let table = match name.as_str() {
            "file" => String::new(),
            "explore" | "cluster" | "client" | "tests" => name,
            "role" => "roles.db".into(),
            "condition" => "roles.db.ready".into(),
            "template" => "roles.db.files.conf".into(),
            "fault" => "faults.own".into(),
            "workload" => "workload.own".into(),
            "known" => "known.0".into(),
            "tls" => "client.etcd.tls".into(),
            protocol => format!("client.{}", protocol.replace("_request", ".add")),
        };
        for key in keys.names() {
            // Only a key that takes any JSON accepts this value.
            let (error, is_invalid) = check(format!("{table}.{key}"), json!([[0.5]]));
            assert_eq!(error.is_some(), is_invalid, "{table}.{key}: {error:?}");
            assert!(!error.is_some_and(|error| error.contains("unknown")), "{table}.{key} is not parsed");
        }
        // The schema cannot tell a misspelt key from a name that the user has chosen, except by its type.
        let value = if keys.others.is_some() { json!(1) } else { json!("1s") };
        let (error, is_invalid) = check(format!("{table}.timeuot"), value);
        assert!(
            is_invalid && error.as_ref().is_some_and(|error| error.contains("`timeuot`")),
            "{table}: {error:?}"
        );
    }
}

#[test]
fn defaults_have_only_the_keys_of_plans() {
    let (validate, folder) = (validator(system_file_schema()), tempfile::tempdir().unwrap());
    for (right, wrong, value) in [
        ("rate", "rat", json!(5)),
        ("workload", "system", json!("set")),
        ("nemesis.interval", "nemesis.intervall", json!("1s")),
        ("measure.max-outage", "measure.max-outgae", json!("1s")),
    ] {
        validate(&write(folder.path(), &format!("defaults.{right}"), value.clone()).0).unwrap();
        let (file, name) = write(folder.path(), &format!("defaults.{wrong}"), value);
        assert!(validate(&file).is_err(), "{wrong}");
        let mut rashomon = Command::new(env!("CARGO_BIN_EXE_rashomon"));
        let output = rashomon.args(["test", &name]).current_dir(folder.path()).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(
            error.contains("all.toml:2: ") && error.contains(wrong.rsplit('.').next().unwrap()),
            "{error}"
        );
    }
}
