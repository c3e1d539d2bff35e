use rashomon_core::{FabricKind, FaultKind};
use serde_json::json;

use super::*;
use crate::tests::capable_machine;
use crate::{parse, parse_kinds, registry};

/// A correct plan that sets every key whose flag can be wrong.
const CORRECT: &str = r#"version = 1
system = "raft"
nodes = 3
workload = "register"
time-limit = "5s"
concurrency = 4
bugs = ["local-read"]
options.heartbeat = 40
workload-options.reads = "20%"
scenarios = ["liveness"]
nemesis = { kinds = ["kill"], interval = "1s" }
"#;

fn fields(toml: &str) -> PlanFile {
    parse("flags.toml", &format!("version = 1\n{toml}")).unwrap()
}

fn over_correct_file(flags: Request) -> Result<Plan, PlanError> {
    flags.with_file(parse("p.toml", CORRECT).unwrap(), "p.toml", CORRECT).resolve(1)
}

#[test]
fn a_wrong_flag_over_a_correct_file_names_the_flag() {
    assert!(over_correct_file(Request::of_flags(PlanFile::default())).is_ok());
    for (value, flag) in [
        ("system = 'raf'", "command line"),
        ("nodes = 0", "--nodes"),
        ("workload = 'regis'", "--workload"),
        ("input = 'raft'", "--input"),
        ("isolation = 'serializable'", "--isolation"),
        ("time-limit = '0s'", "--time-limit"),
        ("concurrency = 0", "--concurrency"),
        ("bugs = ['local']", "--bug"),
        ("behaviour = 'raft'", "--behaviour"),
        ("options.heartbeat = 'x'", "--set heartbeat"),
        ("workload-options.reads = '100%'", "--set workload.reads"),
        ("scenarios = ['live']", "--scenario"),
    ] {
        let error = over_correct_file(Request::of_flags(fields(value))).unwrap_err();
        assert_eq!((&*error.origin, error.line), (flag, None), "{value}: {error}");
    }
    let with_faults = |kinds, interval| {
        over_correct_file(Request::of_flags(PlanFile::default()).with_faults(kinds, interval))
            .unwrap_err()
            .origin
    };
    assert_eq!(with_faults(parse_kinds("kill,stop", &[]).ok(), None), "--nemesis");
    assert_eq!(with_faults(None, Some(Duration::from_millis(1))), "--nemesis-interval");
}

#[test]
fn a_flag_that_makes_a_line_wrong_names_that_line() {
    let error = over_correct_file(Request::of_flags(fields("system = 'paxos'"))).unwrap_err();
    assert!(error.to_string().starts_with("p.toml:7: unknown bug `local-read` of paxos"), "{error}");
}

#[test]
fn a_stored_plan_resolves_to_itself() {
    for system in registry::systems() {
        let bugs = system.info.bugs.iter().map(|bug| vec![bug.name.to_owned()]);
        for (seed, bugs) in (0..).zip(bugs.chain(std::iter::repeat_n(Vec::new(), 20))) {
            // A sweep drops the plan of a bug, and only its own command does that again.
            let mode = if bugs.is_empty() { Mode::Sweep } else { Mode::Test };
            let flags = PlanFile { system: Some(system.info.name.to_owned()), bugs, ..PlanFile::default() };
            let plan = Request::new(flags).in_mode(mode).resolve(seed).unwrap();
            let stored = parse("plan.json", &json!(plan.to_file()).to_string()).unwrap();
            let again = Request::new(stored).resolve_or(0).unwrap();
            assert_eq!(json!(again.to_file()), json!(plan.to_file()));
        }
    }
}

#[test]
fn a_reference_system_gets_tun_only_if_its_faults_need_it_and_it_works() {
    let resolve = |flags: &str, machine| {
        let request = Request::of_flags(fields(&format!("system = 'raft'\n{flags}")));
        request.on(Environment::Processes, machine).resolve(1).map(|plan| plan.fabric)
    };
    let without_tun = Machine { check_tun: |_| Err("no device".to_owned()), ..capable_machine() };
    let isolate = "nemesis.kinds = ['isolate']";
    assert_eq!(resolve("nemesis.kinds = ['partition']", capable_machine()), Ok(FabricKind::Loopback));
    assert_eq!(resolve(isolate, capable_machine()), Ok(FabricKind::Tun));
    assert!(resolve(isolate, without_tun).unwrap_err().reason.ends_with("does not work here: no device"));
    assert!(resolve(&format!("fabric = 'loopback'\n{isolate}"), capable_machine()).is_err());
}

#[test]
fn a_change_that_makes_a_plan_wrong_is_refused() {
    let plan = Request::new(fields("system = 'raft'\nnemesis.kinds = ['partition']")).resolve(1).unwrap();
    assert!(plan.changed(|plan| plan.nodes = 3).unwrap().kinds().contains(&FaultKind::Partition));
    assert!(plan.changed(|plan| plan.nodes = 1).unwrap_err().reason.contains("at least two nodes"));
    assert!(plan.changed(|plan| plan.time_limit = Duration::ZERO).is_err());
}

#[test]
fn the_script_of_a_seeded_bug_counts_active_time_unless_the_user_sets_a_time() {
    let stretches = |keys: &str| {
        let text = format!("version = 1\nsystem = 'raft'\nbugs = ['local-read']\n{keys}");
        let request = Request::new(parse("plan", &text).unwrap());
        let plan = request.on(Environment::Processes, capable_machine()).resolve(1).unwrap();
        assert!(matches!(plan.nemesis, Nemesis::Script(_)));
        assert_eq!(plan.to_file().stretch, plan.stretches_faults(), "a replay needs the same clock");
        plan.stretches_faults()
    };
    assert!(stretches(""));
    assert!(!stretches("time-limit = '30s'"));
    assert!(!stretches("nemesis.script = [{ at = '1s', do = { fault = 'kill' } }]"));
}
