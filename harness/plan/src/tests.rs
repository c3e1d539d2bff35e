use std::time::Duration;

use rashomon_core::{DiskKind, FabricKind, FaultKind, Map, NodeId, Roles, Seed, Value};
use serde_json::json;

use super::*;
use crate::draw::Profile;
use crate::request::resolve::isolation;

fn assemble(text: &str) -> Result<Plan, String> {
    let file = parse("plan.json", text).map_err(|error| error.to_string())?;
    Request::new(PlanFile::default())
        .with_file(file, "plan.json", text)
        .resolve_or(1)
        .map_err(|error| error.to_string())
}

#[test]
fn missing_fields_have_defaults() {
    let flags = PlanFile { system: Some("raft".into()), ..PlanFile::default() };
    let plan = Request::new(flags).resolve_or(77).unwrap();
    assert_eq!((plan.nodes, plan.concurrency, plan.seed, &*plan.workload), (5, 10, Seed(77), "register"));
    assert_eq!(plan.time_limit, Duration::from_secs(15));
    assert!(plan.kinds().contains(&FaultKind::SlowDisk), "slow-disk comes with power-off");
}

#[test]
fn flags_override_the_file() {
    let text = r#"{"version":1,"system":"raft","nodes":3,"rate":9}"#;
    let flags = PlanFile { nodes: Some(7), ..PlanFile::default() };
    let plan = Request::new(flags).with_file(parse("f", text).unwrap(), "f", text).resolve_or(1).unwrap();
    assert_eq!((plan.nodes, plan.rate), (7, 9));
}

#[test]
fn the_plan_of_a_run_is_a_plan_file() {
    let plan =
        assemble(r#"{"version":1,"system":"raft","seed":4,"nemesis":{"kinds":["kill"],"interval":"2s"}}"#)
            .unwrap();
    let text = serde_json::to_string_pretty(&plan.to_file()).unwrap();
    let again = assemble(&text).unwrap();
    assert_eq!(serde_json::to_string_pretty(&again.to_file()).unwrap(), text);
}

#[test]
fn errors_name_file_line_and_reason() {
    let wrong = |text: &str, expected: &str| match assemble(text) {
        Ok(_) => panic!("accepted: {text}"),
        Err(error) => assert!(error.starts_with(expected), "{error}\nis not: {expected}"),
    };
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"simulation\":{\"timing\":{\"sync\":{\"at-least\":\"2ms\",\"at-most\":\"1ms\"}}}}",
        "plan.json:2: a sync takes at least 2ms and at most 1ms",
    );
    wrong(
        "{\"version\":1,\n\"system\":\"raaft\"}",
        "plan.json:2: unknown system `raaft`; did you mean `raft`?",
    );
    wrong("{\"version\":1,\"system\":\"raft\",\n\n\"nods\":3}", "plan.json:3: unknown field `nods`");
    wrong(
        "{\"version\":1,\"system\":\"chord\",\"workload\":\"lookup\",\n\"workload-options\":{\"keys\":9}}",
        "plan.json:2: unknown option `keys` of the workload lookup",
    );
    wrong("{\"version\":7,\"system\":\"raft\"}", "plan.json:1: version 7 of the plan format");
    wrong("{\"version\":1,\"system\":\"raft\",\n\"nodes\":0}", "plan.json:2: 0 nodes");
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"bugs\":[\"nope\"]}",
        "plan.json:2: unknown bug `nope` of raft",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"options\":{\"x\":1}}",
        "plan.json:2: unknown option `x` of raft",
    );
    wrong(
        "{\"version\":1,\"system\":\"echo\",\n\"nemesis\":{\"kinds\":[\"partition\"]}}",
        "plan.json:2: partition needs at least two nodes",
    );
    wrong("not json", "plan.json:1: expected");
    wrong(
        "{\"version\":1,\"system\":\"paxos\",\n\"nemesis\":{\"kinds\":[\"membership\"]}}",
        "plan.json:2: membership needs a system that can change its members while it runs",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\"nodes\":2,\n\"nemesis\":{\"kinds\":[\"membership\"]}}",
        "plan.json:2: membership needs at least three nodes",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{\"script\":[{\"at\":\"1s\",\"do\":{\"fault\":\"membership\",\"change\":{\"members\":[[\"n1\"],[]]}}}]}}",
        "plan.json:2: step 1 of the script: a membership needs at least one node",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{\"script\":[{\"at\":\"1s\",\"do\":{\"fault\":\"membership\",\"change\":{\"members\":[[\"n6\"]]}}}]}}",
        "plan.json:2: step 1 of the script: there is no n6",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\"nodes\":3,\n\"nemesis\":{\"script\":[{\"at\":\"1s\",\"do\":{\"fault\":\"kill\",\"target\":\"n4\"}}]}}",
        "plan.json:2: step 1 of the script: there is no n4",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{\"script\":[{\"at\":\"1s\",\"do\":{\"fault\":\"clock\",\"skew\":{\"fast\":99}}}]}}",
        "plan.json:2: step 1 of the script: 99 percent; a clock can gain or lose 1 to 90",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{\"script\":[{\"at\":\"1s\",\"do\":{\"fault\":\"clock\",\"skew\":{\"late\":\"1s\"}}}]}}",
        "plan.json:2: unknown variant `late`",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\"nodes\":3,\"nemesis\":{\n\"recorded\":[{\"at\":\"1s\",\"fault\":{\"fault\":\"clock\"},\"disruption\":{\"do\":\"clock\",\"nodes\":[\"n1\"],\"skew\":{\"behind\":\"2h\"}}}]}}",
        "plan.json:2: fault 1 of those recorded: a clock jump must",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{\"script\":[{\"at\":\"1s\",\"heal\":[\"x\"]}]}}",
        "plan.json:2: step 1 of the script: unknown earlier step `x`",
    );
    wrong(
        "{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{\"script\":[{\"do\":{\"fault\":\"kill\"}}]}}",
        "plan.json:2: step 1 of the script: it takes one trigger",
    );
}

#[test]
fn all_means_every_kind_that_the_system_supports() {
    let kinds = |system: &str| {
        let flags = PlanFile { system: Some(system.into()), ..PlanFile::default() };
        Request::new(flags).with_faults(parse_kinds("all", &[]).ok(), None).resolve(1).unwrap().kinds()
    };
    assert!(kinds("raft").contains(&FaultKind::Membership));
    assert_eq!(kinds("paxos").len() + 1, kinds("raft").len());
}

#[test]
fn a_fault_that_the_world_cannot_inject_is_refused_with_the_reason() {
    let on_loopback = |nemesis: &str| {
        let text = format!("{{\"version\":1,\"system\":\"raft\",\n\"nemesis\":{nemesis}}}");
        let file = parse("plan.json", &text).unwrap();
        let assemble = |environment| {
            let request = Request::new(PlanFile::default()).with_file(file.clone(), "plan.json", &text);
            request.on(environment, Machine::default()).resolve(1).map_err(|error| error.to_string())
        };
        assemble(Environment::Simulation).expect("a simulation can do everything");
        assemble(Environment::Processes).map(|plan| plan.kinds())
    };
    let refused = |nemesis: &str, start: &str| {
        let error = on_loopback(nemesis).unwrap_err();
        assert!(error.starts_with(start) && error.contains("--fabric tun"), "{error}");
    };
    refused(r#"{"kinds":["isolate"]}"#, "plan.json:2: isolate cannot be injected: on the loopback network");
    refused(r#"{"kinds":["loss"],"clients":true}"#, "plan.json:2: loss on links of clients cannot be");
    refused(
        r#"{"script":[{"at":"1s","do":{"fault":"delay","target":"clients"}}]}"#,
        "plan.json:2: step 1 of the script: delay on links of clients cannot be",
    );
    refused(
        r#"{"script":[{"at":"1s","do":{"fault":"partition","shape":"n1 clients"}}]}"#,
        "plan.json:2: step 1 of the script: partition on links of clients cannot be",
    );
    refused(
        r#"{"recorded":[{"at":"1s","fault":{"fault":"loss"},"disruption":{"do":"links","kind":"loss","links":[{"from":"clients","to":"n1"}],"rule":{"loss":20}}}]}"#,
        "plan.json:2: fault 1 of those recorded: loss on links of clients cannot be",
    );
    let kinds = on_loopback(r#"{"kinds":["loss","partition","bandwidth"]}"#).unwrap();
    assert_eq!(kinds.len(), 3);
    // `all` means the faults that the world supports.
    let flags = PlanFile { system: Some("raft".into()), ..PlanFile::default() };
    let all = |environment| {
        let request = Request::new(flags.clone()).with_faults(parse_kinds("all", &[]).ok(), None);
        request.on(environment, Machine::default()).resolve(1).unwrap().kinds()
    };
    assert!(all(Environment::Simulation).contains(&FaultKind::Isolate));
    assert_eq!(
        all(Environment::Processes).len(),
        FaultKind::general().count() - 3,
        "not isolate, full-disk and wipe"
    );
}

#[test]
fn clients_are_no_node() {
    for (fault, reason) in [
        (r#"{"fault":"kill","target":"clients"}"#, "only for faults of the network, and not for kill"),
        (r#"{"fault":"clock","target":"n1 clients"}"#, "and not for clock"),
        (r#"{"fault":"membership","change":{"members":[["clients"]]}}"#, "`clients` is no node"),
        (r#"{"fault":"bandwidth","bytes-per-second":0}"#, "a bandwidth of 0"),
    ] {
        let text =
            format!(r#"{{"version":1,"system":"raft","nemesis":{{"script":[{{"at":"1s","do":{fault}}}]}}}}"#);
        let error = assemble(&text).unwrap_err();
        assert!(error.contains(reason), "{error}");
    }
    let text = r#"{"version":1,"system":"raft","nemesis":{"script":[{"on":{"probe":"vote","node":"n9"},"do":{"fault":"kill"}}]}}"#;
    assert!(assemble(text).unwrap_err().contains("there is no n9"));
}

#[test]
fn kinds_are_a_list_of_names() {
    let parse_kinds = |text| parse_kinds(text, &[]).map(|list| list.kinds);
    assert_eq!(parse_kinds("kill,partition"), Ok(vec![FaultKind::Partition, FaultKind::Kill]));
    assert_eq!(parse_kinds("none"), Ok(vec![]));
    assert_eq!(parse_kinds("packet,loss").unwrap().len(), 6);
    assert_eq!(
        parse_kinds("partitoin").unwrap_err().to_string(),
        "unknown fault `partitoin`; did you mean `partition`?"
    );
    assert_eq!(parse_kinds("-kill,default,-power-off,-stop,-reset,-stall"), parse_kinds("partition,pause"));
    for wrong in ["none,kill", "-clock", "kill,-kill", "all,-clok", "all,-"] {
        assert!(parse_kinds(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn every_allowed_behaviour_has_a_plan_that_can_be_run() {
    for entry in registry::systems() {
        for behaviour in entry.info.allowed_behaviours {
            let flags = PlanFile {
                system: Some(entry.info.name.into()),
                behaviour: Some(behaviour.name.into()),
                ..PlanFile::default()
            };
            Request::new(flags).resolve_or(1).unwrap_or_else(|error| panic!("{}: {error}", behaviour.name));
        }
    }
}

#[test]
fn every_bug_has_a_plan_that_can_be_run() {
    for entry in registry::systems() {
        for bug in entry.info.bugs {
            let flags = PlanFile {
                system: Some(entry.info.name.into()),
                bugs: vec![bug.name.into()],
                ..PlanFile::default()
            };
            Request::new(flags).resolve_or(1).unwrap_or_else(|error| panic!("{}: {error}", bug.name));
        }
    }
}

#[test]
fn a_promised_isolation_level_is_for_transactions() {
    let workload = |name| registry::workload(name).unwrap().name;
    let system =
        System { isolation: Some("snapshot-isolation".into()), ..registry::system("raft").unwrap().into() };
    let level = |asked, name| {
        isolation(asked, &system, workload(name)).map(|level| level.map(|level| level.to_string()))
    };
    assert_eq!(level(None, "append"), Ok(Some("snapshot-isolation".to_owned())));
    assert_eq!(level(Some("serializable"), "rw-register"), Ok(Some("serializable".to_owned())));
    assert_eq!(level(None, "register"), Ok(None), "the system also serves other workloads");
    assert!(level(Some("serialisable"), "append").unwrap_err().contains("is not an isolation level"));
    assert!(level(Some("serializable"), "register").unwrap_err().contains("register has none"));
    let error = assemble("{\"version\":1,\"system\":\"raft\",\n\"isolation\":\"serializable\"}").unwrap_err();
    assert!(error.starts_with("plan.json:2: an isolation level is for transactions"), "{error}");
}

#[test]
fn the_time_limit_does_not_select_the_nemesis() {
    for limit in ["2s", "10s", "11s"] {
        let text = format!(r#"{{"version":1,"system":"raft","black-box":true,"time-limit":"{limit}"}}"#);
        assert!(assemble(&text).unwrap().nemesis.adaptive().is_some(), "{limit}");
    }
}

#[test]
fn all_and_none_select_groups_of_scenarios() {
    let names = |nodes: u16, group: &str| {
        let text = format!(r#"{{"version":1,"system":"raft","nodes":{nodes},"scenarios":["{group}"]}}"#);
        let seed = Profile::seeds("liveness").next().unwrap();
        crate::draw::plan_of(seed, &parse("plan", &text).unwrap()).unwrap().scenario_names()
    };
    assert!(names(5, "none").is_empty());
    assert!(names(5, "all").contains(&"failover"));
    assert!(names(2, "all").contains(&"liveness") && !names(2, "all").contains(&"failover"));
}

#[test]
fn a_program_gets_the_faults_that_it_promises_to_survive_and_none_is_dropped_silently() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("promises.toml");
    let text = r#"name = "promises"
        workloads = ["read-write"]
        node = { command = "sh", ready = "tcp://{ip}:1" }
        client.command.command = "sh"
        variants.cache.durable = false"#;
    std::fs::write(&path, text).unwrap();
    let plan = |variant: &str, nodes, list| {
        let system = Some(format!("{}{variant}", path.display()));
        let flags = PlanFile { system, nodes: Some(nodes), ..PlanFile::default() };
        let request = Request::new(flags).with_faults(Some(parse_kinds(list, &[]).unwrap()), None);
        request.on(Environment::Processes, capable_machine()).resolve(1).map_err(|error| error.to_string())
    };
    assert!(!plan("", 3, "all").unwrap().kinds().contains(&FaultKind::Wipe));
    assert!(plan("", 3, "all,wipe").unwrap().kinds().contains(&FaultKind::Wipe));
    assert!(plan("", 1, "all,wipe").unwrap_err().contains("survives-wipes"));
    assert!(plan("", 3, "all,rolling-upgrade").unwrap_err().contains("upgrade-to"));
    assert!(plan(":cache", 3, "stop").unwrap_err().contains("durable = false"));
    let cache = plan(":cache", 3, "all").unwrap();
    for name in ["kill", "restart", "stop", "rolling-restart", "fsync-error", "bit-flip"] {
        assert!(!support::suits(name.parse().unwrap(), &cache.system, 3), "{name}");
    }
}

#[test]
fn options_rule_out_faults_workloads_and_scenarios() {
    let plan = |fields: &str| {
        let file = parse("plan", &format!(r#"{{"version": 1, {fields}}}"#)).unwrap();
        Request::new(file).resolve_or(1)
    };
    let one_copy = r#""system": "ceph", "options": {"min-size": 1}"#;
    let repeating = r#""system": "queue", "options": {"idempotence": "off"}"#;
    let slow = r#""system": "flink", "options": {"checkpoint-interval": 30000}"#;
    assert!(plan(r#""system": "ceph""#).unwrap().kinds().contains(&FaultKind::Wipe));
    assert!(!plan(one_copy).unwrap().kinds().contains(&FaultKind::Wipe));
    assert_eq!(plan(repeating).unwrap().workload, "consumer-group");
    let patient = plan(&format!(r#"{slow}, "scenarios": ["all"]"#)).unwrap();
    assert_eq!(
        (patient.system.recovery.timeout.as_secs(), patient.scenario_names()),
        (500, vec!["failover"])
    );
    for (fields, asked, reason) in [
        (one_copy, r#""nemesis": {"kinds": ["wipe"]}"#, "the only copy"),
        (repeating, r#""workload": "kafka""#, "two offsets"),
        (slow, r#""scenarios": ["liveness"]"#, "above the range"),
    ] {
        let error = plan(&format!("{fields}, {asked}")).unwrap_err();
        assert!(error.reason.contains(reason), "{error}");
    }
}

/// A value in TOML, with inline tables.
fn inline(value: &Value) -> String {
    match value {
        Value::Array(values) => format!("[{}]", values.iter().map(inline).collect::<Vec<_>>().join(", ")),
        Value::Object(fields) => format!("{{ {} }}", assignments(fields).join(", ")),
        other => other.to_string(),
    }
}

fn assignments(fields: &Map<String, Value>) -> Vec<String> {
    fields.iter().map(|(key, value)| format!("{key} = {}", inline(value))).collect()
}

/// Plans that together have every kind of fault, each also as recorded, and every option of random faults.
fn plans_with_every_key() -> Vec<Value> {
    let nodes = &NodeId::first(5);
    let roles = &Roles::assign(&[rashomon_core::RoleInfo::PEER], nodes).unwrap();
    let cluster = rashomon_core::Cluster {
        nodes,
        roles,
        running: nodes,
        leader: None,
        group_leaders: &[],
        source: None,
    };
    let mut faults: Vec<Value> = FaultKind::builtin_names().map(|name| json!({"fault": name})).collect();
    faults.extend([
        json!({"fault": "custom", "name": "mine", "target": "n1"}),
        json!({"fault": "isolate", "direction": "incoming"}),
        json!({"fault": "duplicate", "up-to": "1s"}),
        json!({"fault": "reorder", "up-to": "1s"}),
        json!({"fault": "clock", "skew": {"strobe": {"by": "1s", "every": "1s"}}}),
    ]);
    let recorded = faults.iter().filter_map(|fault| {
        let fault: rashomon_core::Fault = serde_json::from_value(fault.clone()).unwrap();
        let disruption = fault.resolve(&cluster, &mut Seed(1).rng())?;
        Some(json!({"id": 1, "at": "1s", "until": "2s", "fault": fault, "disruption": disruption}))
    });
    let point = json!({"operation": "sync", "after": ["write log"], "during": "first-start", "skip": 1});
    let script = faults.iter().map(|fault| {
        json!({"name": "a", "on": {"probe": "vote", "node": "n1", "fields": {"term": [1]}}, "after": "1s",
            "once-after": ["b"], "leader-as": "n1", "point": point, "do": fault, "for": "1s", "repeat": true})
    });
    let random = json!({"kinds": FaultKind::builtin().collect::<Vec<_>>(), "interval": "1s", "clients": true,
        "late": "1s", "triggered": true, "at-once": 1, "delayed-messages": true, "retries": true});
    let closed = json!({"kinds": ["kill"],
        "adaptive": true, "at-least": "1s", "no-slow-disk": true, "crash-points": true,
        "learned": {"reactions": {"power-off": {"not-within": "1s"}},
            "points": {"points": [{"point": point, "power-offs": 1}]}}});
    let plan = |nemesis| {
        json!({"version": 1, "time-limit": "1s", "both-sides": true, "black-box": true, "workload-options": {"keys": 1},
            "max-down": "minority",
            "fabric": "tun", "disk": "ext4", "options": {"snapshot-every": 1}, "nemesis": nemesis,
            "measure": {"max-outage": "1s", "max-recovery": "1s", "max-p99": "1s"},
            "simulation": {"small-limits": true, "stale-duplicates": true, "backoff-at": "1s"}})
    };
    let script: Vec<_> = script.collect();
    let recorded: Vec<_> = recorded.collect();
    [random, closed, json!({"script": script}), json!({"recorded": recorded})].map(plan).into()
}

#[test]
fn keys_and_names_are_kebab_case() {
    fn check(value: &Value) {
        match value {
            Value::Array(values) => values.iter().for_each(check),
            Value::Object(fields) => {
                fields.iter().flat_map(|(key, value)| [json!(key), value.clone()]).for_each(|v| check(&v));
            }
            Value::String(text) => assert!(!text.contains(|c: char| c == '_' || c.is_uppercase()), "{text}"),
            _ => {}
        }
    }
    for plan in plans_with_every_key() {
        check(&json!(parse("plan.json", &plan.to_string()).unwrap()));
    }
}

#[test]
fn a_key_with_an_underscore_is_refused() {
    let plans = plans_with_every_key();
    for key in ["up-to", "bytes-per-second", "at-least", "at-most", "power-offs"] {
        let wrong = key.replace('-', "_");
        for text in plans.iter().map(Value::to_string).filter(|text| text.contains(&format!("\"{key}\""))) {
            let error = parse("plan.json", &text.replace(key, &wrong)).unwrap_err().to_string();
            assert!(error.contains(&format!("unknown field `{wrong}`")) && error.contains(key), "{error}");
        }
    }
}

#[test]
fn toml_and_json_give_the_same_plan() {
    let systems = registry::systems();
    let of_bugs = systems.iter().flat_map(|entry| entry.info.bugs).filter_map(|bug| bug.plan);
    for text in plans_with_every_key().iter().map(Value::to_string).chain(of_bugs.map(str::to_owned)) {
        let plan = json!(parse("the plan of a bug", &text).unwrap());
        let toml = assignments(plan.as_object().unwrap()).join("\n");
        assert_eq!(json!(parse("the plan of a bug", &toml).unwrap()), plan);
    }
}

#[test]
fn errors_in_toml_name_file_line_and_reason() {
    for (rest, expected) in [
        ("nodes =", "plan.toml:4: "),
        ("nods = 3", "plan.toml:4: unknown field `nods`"),
        ("nodes = 'x'", "plan.toml:4: invalid type"),
        ("nodes = 0", "plan.toml:4: 0 nodes"),
        ("bugs = ['nope']", "plan.toml:4: unknown bug `nope` of raft"),
        ("[nemesis]\nkinds = ['kill']\ninterval = '1ms'", "plan.toml:6: the nemesis interval"),
        ("[[nemesis.script]]\ndo = { fault = 'jitter', up_to = '1s' }", "plan.toml:5: unknown field `up_to`"),
        (
            "[[nemesis.script]]\nat = '1s'\ndo.fault = 'kill'\n[[nemesis.script]]\ndo.fault = 'kill'",
            "plan.toml:7: step 2 of the script",
        ),
    ] {
        let text = &*format!("# Some \"nodes\", nope.\nversion = 1\nsystem = 'raft'\n{rest}");
        let plan = parse("plan.toml", text).and_then(|file| {
            Request::new(PlanFile::default()).with_file(file, "plan.toml", text).resolve_or(1)
        });
        let error = plan.unwrap_err().to_string();
        assert!(error.starts_with(expected), "{error}");
    }
}

#[test]
fn a_workload_refuses_an_option_that_it_lacks_and_a_value_out_of_range() {
    let assemble = |options: &str| {
        let text = format!(
            "version = 1\nsystem = 'raft'\nworkload = 'set'\nrate = 9\n[workload-options]\n{options}"
        );
        Request::new(PlanFile::default())
            .with_file(parse("plan.toml", &text).unwrap(), "plan.toml", &text)
            .resolve(1)
    };
    let plan = assemble("reads = '90%'\nkeys = 1").unwrap();
    assert_eq!(json!(plan.to_file())["workload-options"], json!({"keys": 1, "reads": "90%"}));
    for (options, error) in [
        ("reads = '100%'", "plan.toml:6: `workload.reads` is 100%; it takes 5% to 95%"),
        ("arrivals = 'unpaced'", "plan.toml:6: unpaced arrivals cannot keep a rate of 9"),
        ("transaction-length = 2", "plan.toml:6: unknown option `transaction-length` of the workload set"),
    ] {
        let text = assemble(options).unwrap_err().to_string();
        assert!(text.starts_with(error), "{text}");
    }
}

#[test]
fn a_sweep_draws_a_mix_for_some_seeds_but_keeps_what_the_user_has_set() {
    let flags = r#"{"version": 1, "system": "raft", "workload-options": {"reads": "20%"}}"#;
    let flags = parse("flags", flags).unwrap();
    let mixes: Vec<String> =
        (0..40).map(|seed| draw::plan_of(seed, &flags).unwrap().mix.to_string()).collect();
    assert!(mixes.iter().all(|mix| mix.contains("reads=20%") && !mix.contains("unpaced")), "{mixes:?}");
    assert!((10..30).contains(&mixes.iter().filter(|mix| **mix == "reads=20%").count()), "{mixes:?}");
}

#[test]
fn every_mix_of_transactions_has_some_with_several_steps() {
    let flags = parse("flags", r#"{"version": 1, "system": "raft"}"#).unwrap();
    let plan = Request::new(flags).resolve_or(1).unwrap();
    let plan = plan.forged_for_test(|new| new.workload = "append".to_owned());
    let mut rng = Seed(1).rng();
    let mixes = (0..100).map(|_| plan.random_mix(&mut rng).to_string());
    let short: Vec<String> = mixes.filter(|mix| mix.contains("transaction-length=1")).collect();
    assert!(!short.is_empty() && short.iter().all(|mix| mix.contains("read-only=")), "{short:?}");
}

/// A machine on which every check passes.
pub(crate) fn capable_machine() -> Machine {
    Machine {
        read_program: |argument, settings| Ok(system_files::read_alone(argument, settings)?),
        check_tun: |_| Ok(()),
        best_disk: DiskKind::default,
        check_disk: |_| Ok(()),
        check_slow_disks: || Ok(()),
        check_threads: || Ok(()),
        check_clocks: || Ok(()),
        holdable_calls: Vec::new,
    }
}

/// The plan of a program with three nodes, as processes on this machine.
fn program_on(machine: Machine, kinds: Option<&str>) -> Result<Plan, PlanError> {
    let file = tempfile::Builder::new().suffix(".toml").tempfile().unwrap();
    let text = r#"name = "store"
        workloads = ["read-write"]
        node = { command = "sh", ready = "tcp://{ip}:1" }
        client.command.command = "sh""#;
    std::fs::write(&file, text).unwrap();
    let system = Some(file.path().display().to_string());
    let kinds = kinds.map(|list| parse_kinds(list, &[]).unwrap());
    let request = Request::new(PlanFile { system, nodes: Some(3), ..PlanFile::default() });
    request.with_faults(kinds, None).on(Environment::Processes, machine).resolve(1)
}

#[test]
fn without_tun_a_program_runs_on_loopback_and_its_plan_says_why_it_has_no_partition() {
    let plan = program_on(capable_machine(), None).unwrap();
    assert_eq!(plan.fabric, FabricKind::Tun);
    assert!(plan.kinds().contains(&FaultKind::Partition) && plan.impossible_faults.is_empty());

    let machine = Machine { check_tun: |_| Err("no device".to_owned()), ..capable_machine() };
    let plan = program_on(machine, None).unwrap();
    assert_eq!(plan.fabric, FabricKind::Loopback);
    assert!(!plan.kinds().contains(&FaultKind::Partition));
    let partition = plan.impossible_faults.iter().find(|fault| fault.kind == FaultKind::Partition).unwrap();
    assert_eq!(partition.reason, "the tun network does not work here: no device");
}

#[test]
fn without_fuse_a_power_failure_is_left_out_by_default_and_refused_by_name() {
    assert!(program_on(capable_machine(), Some("power-off")).is_ok());

    let machine = Machine { check_disk: |_| Err("no FUSE".to_owned()), ..capable_machine() };
    assert!(!program_on(machine, None).unwrap().kinds().contains(&FaultKind::PowerOff));
    let error = program_on(machine, Some("power-off")).unwrap_err();
    assert!(error.reason.contains("no FUSE"), "{error}");
}

#[test]
fn the_plan_of_a_reference_system_checks_nothing_on_the_machine() {
    let machine = Machine {
        check_tun: |_| panic!("tun was checked"),
        best_disk: || panic!("a disk was chosen"),
        check_disk: |_| panic!("the disk was checked"),
        ..Machine::default()
    };
    let flags = PlanFile { system: Some("raft".into()), ..PlanFile::default() };
    Request::new(flags).on(Environment::Processes, machine).resolve(1).unwrap();
}
