//! Trees like ZooKeeper's: hand-written histories, and an oracle that replays all writes.

use std::collections::{BTreeMap, BTreeSet};

use proptest::prelude::*;
use rashomon_checkers::{Budget, by_name};
use rashomon_core::{History, Kind, Op, Process, Validity, Value};
use serde_json::json;

use crate::cases::cases;
use crate::verdicts::{assert_invalid, assert_respects_budget, assert_unknown, assert_valid};

const ZNODES: &str = "znodes";

/// A successful operation of a session, which is also the number of the process.
fn op(session: u64, f: &str, asked: &str, zxid: u64, answer: &str) -> String {
    let events = if answer.contains("events") { "" } else { ",\"events\":[]" };
    format!(
        "{session} invoke {f} {{\"client\":{{\"id\":{session}}}{asked}}}\n\
         {session} ok {f} {{\"zxid\":{zxid}{events}{answer}}}\n"
    )
}

fn create(session: u64, path: &str, value: i64, mode: &str, zxid: u64) -> String {
    let asked = format!(",\"path\":\"{path}\",\"value\":{value},\"mode\":\"{mode}\"");
    op(session, "create", &asked, zxid, &format!(",\"path\":\"{path}\""))
}

fn set(session: u64, path: &str, value: i64, version: u64, zxid: u64) -> String {
    let asked = format!(",\"path\":\"{path}\",\"value\":{value},\"version\":null");
    op(session, "set", &asked, zxid, &format!(",\"version\":{version}"))
}

/// Reads a node: its value, version and last change.
fn get(session: u64, path: &str, zxid: u64, node: Option<(i64, u64, u64)>) -> String {
    let node = node.map_or(
        Value::Null,
        |(value, version, modified)| json!({ "value": value, "version": version, "modified": modified }),
    );
    op(session, "get", &format!(",\"path\":\"{path}\",\"watch\":true"), zxid, &format!(",\"node\":{node}"))
}

fn connect(process: u64, former: u64, zxid: u64) -> String {
    format!(
        "{process} invoke connect {{\"former\":{former}}}\n\
         {process} ok connect {{\"id\":{zxid},\"zxid\":{zxid},\"events\":[]}}\n"
    )
}

#[test]
fn a_read_shows_the_last_change_of_its_state() {
    let writes = create(1, "/a", 7, "persistent", 5) + &set(1, "/a", 8, 1, 6);
    assert_valid(ZNODES, &(writes.clone() + &get(2, "/a", 6, Some((8, 1, 6)))));
    assert_valid(ZNODES, &(writes.clone() + &get(2, "/a", 5, Some((7, 0, 5)))));
    assert_valid(ZNODES, &(writes.clone() + &get(2, "/a", 4, None)));
    assert_invalid(
        ZNODES,
        &(writes.clone() + &get(2, "/a", 6, Some((7, 0, 5)))),
        &[("lost-write", &[2, 3, 4, 5])],
    );
    let verdict =
        assert_invalid(ZNODES, &(writes.clone() + &get(2, "/a", 9, None)), &[("lost-write", &[2, 3, 4, 5])]);
    assert_eq!(
        verdict.anomalies[0].because,
        "op 4 shows /a in state 9 without its change at 6, which op 2 shows"
    );
    // A delete without an answer explains that.
    let delete = "3 invoke delete {\"path\":\"/a\",\"client\":{\"id\":3}}\n3 info delete null\n";
    assert_valid(ZNODES, &(writes.clone() + delete + &get(2, "/a", 9, None)));
    assert_respects_budget(ZNODES, &writes);
}

#[test]
fn a_create_adds_one_sequential_node() {
    let asked = ",\"path\":\"/s\",\"value\":7,\"mode\":\"sequential\"";
    let created = op(1, "create", asked, 5, ",\"path\":\"/s1\"");
    let shows = |path, modified| {
        get(2, path, 6, Some((7, 0, modified))).replace("\"version\"", "\"owner\":1,\"version\"")
    };
    assert_valid(ZNODES, &(created.clone() + &shows("/s1", 5) + &get(2, "/s2", 6, None)));
    // Its session may have ended.
    assert_valid(ZNODES, &(created.clone() + &get(2, "/s1", 6, None)));
    assert_invalid(ZNODES, &(created.clone() + &shows("/s2", 6)), &[("invented-node", &[2, 3])]);
    let perhaps = create(3, "/a", 8, "persistent", 4) + &created.replace("ok create", "info create");
    assert_valid(ZNODES, &(perhaps + &shows("/s2", 6)));
}

#[test]
fn a_read_must_succeed_in_a_session() {
    let failed = get(2, "/a", 6, None).replace("ok get", "fail get");
    let last = get(3, "/b", 6, None).replace("{\"id\":3}", "null");
    let text = create(1, "/a", 7, "persistent", 5) + &failed + &last;
    assert_unknown(ZNODES, &text, "`get` never succeeded in a session");
}

#[test]
fn a_write_must_explain_what_a_read_shows() {
    let writes = create(1, "/a", 7, "persistent", 5);
    assert_invalid(
        ZNODES,
        &(writes.clone() + &get(2, "/a", 6, Some((9, 1, 6)))),
        &[("invented-node", &[2, 3])],
    );
    assert_invalid(
        ZNODES,
        &(writes.clone() + &get(2, "/a", 5, Some((7, 1, 5)))),
        &[("invented-node", &[0, 1, 2, 3])],
    );
    let perhaps = "3 invoke set {\"path\":\"/a\",\"value\":9,\"client\":{\"id\":3}}\n3 info set null\n";
    assert_valid(ZNODES, &(writes.clone() + perhaps + &get(2, "/a", 6, Some((9, 1, 6)))));
    let failed = perhaps.replace("info", "fail");
    assert_invalid(
        ZNODES,
        &(writes + &failed + &get(2, "/a", 6, Some((9, 1, 6)))),
        &[("invented-node", &[4, 5])],
    );
}

#[test]
fn writes_have_one_order() {
    let read = get(2, "/a", 5, Some((7, 0, 5)));
    let text = create(1, "/a", 7, "persistent", 5) + &create(1, "/b", 8, "persistent", 6) + &read;
    assert_valid(ZNODES, &text);
    let text = create(1, "/a", 7, "persistent", 5) + &create(3, "/b", 8, "persistent", 4) + &read;
    assert_invalid(ZNODES, &text, &[("wrong-order", &[0, 1, 2, 3])]);
    let twice = create(1, "/a", 7, "persistent", 5) + &create(3, "/a", 8, "persistent", 6) + &read;
    assert_invalid(ZNODES, &twice, &[("impossible-write", &[0, 1, 2, 3])]);
    let update =
        create(1, "/a", 7, "persistent", 5) + &set(1, "/a", 8, 1, 6) + &set(3, "/a", 9, 1, 7) + &read;
    assert_invalid(ZNODES, &update, &[("impossible-write", &[2, 3, 4, 5])]);
}

#[test]
fn the_view_of_a_client_never_goes_back() {
    let writes = create(1, "/a", 7, "persistent", 5);
    assert_valid(ZNODES, &(writes.clone() + &get(2, "/a", 5, Some((7, 0, 5))) + &get(3, "/a", 4, None)));
    assert_invalid(
        ZNODES,
        &(writes + &get(2, "/a", 5, Some((7, 0, 5))) + &get(2, "/a", 4, None)),
        &[("view-goes-back", &[2, 3, 4, 5])],
    );
}

#[test]
fn ephemeral_nodes_end_with_their_session() {
    let owned =
        |zxid| get(2, "/e", zxid, Some((7, 0, 5))).replace("\"modified\"", "\"owner\":1,\"modified\"");
    let writes = create(1, "/e", 7, "ephemeral", 5);
    assert_valid(ZNODES, &(writes.clone() + &connect(1, 1, 8) + &owned(7) + &get(3, "/e", 8, None)));
    assert_invalid(
        ZNODES,
        &(writes.clone() + &connect(1, 1, 8) + &owned(8)),
        &[("outlived-session", &[2, 3, 4, 5])],
    );
    // It may have expired, but not if the session writes something later.
    let text = writes + &get(3, "/e", 6, None);
    assert_valid(ZNODES, &text);
    assert_valid(ZNODES, &(text.clone() + &create(2, "/e", 8, "ephemeral", 7)));
    let text = text + &create(1, "/a", 8, "persistent", 7);
    assert_invalid(ZNODES, &text, &[("lost-write", &[0, 1, 2, 3])]);
}

#[test]
fn a_watch_is_announced_once_and_in_time() {
    let before =
        create(1, "/a", 7, "persistent", 5) + &get(2, "/a", 5, Some((7, 0, 5))) + &set(1, "/a", 8, 1, 6);
    let sync = |zxid, events: &str| op(2, "sync", "", zxid, &format!(",\"events\":[{events}]"));
    assert_valid(ZNODES, &(before.clone() + &sync(5, "") + &sync(6, "\"/a\"") + &sync(7, "")));
    assert_invalid(ZNODES, &(before.clone() + &sync(6, "")), &[("lost-event", &[2, 3, 4, 5, 6, 7])]);
    assert_invalid(ZNODES, &(before.clone() + &sync(5, "\"/a\"")), &[("invented-event", &[2, 3, 6, 7])]);
    assert_invalid(
        ZNODES,
        &(before + &sync(6, "\"/a\"") + &sync(7, "\"/a\"")),
        &[("invented-event", &[8, 9])],
    );
}

/// An event names only a path. If the path changes twice, an answer between the changes may seem to announce
/// the second change too early. That answer is correct, because the first change has triggered the watch.
#[test]
fn an_event_belongs_to_the_first_change_after_its_watch() {
    let watch = create(1, "/a", 7, "persistent", 5) + &get(2, "/a", 5, Some((7, 0, 5)));
    let changes = watch + &set(1, "/a", 8, 1, 7) + &set(1, "/a", 9, 2, 9);
    let announced_at = |zxid| changes.clone() + &op(2, "sync", "", zxid, ",\"events\":[\"/a\"]");
    assert_invalid(ZNODES, &announced_at(6), &[("invented-event", &[2, 3, 8, 9])]);
    for zxid in [7, 8, 9] {
        assert_valid(ZNODES, &announced_at(zxid));
    }
}

#[test]
fn a_watch_is_announced_when_its_node_ends_with_a_session() {
    let watch = get(2, "/e", 5, Some((7, 0, 5))).replace("\"modified\"", "\"owner\":1,\"modified\"");
    let sync = |zxid, events: &str| op(2, "sync", "", zxid, &format!(",\"events\":[{events}]"));
    for proof in [connect(1, 1, 8), get(3, "/e", 8, None)] {
        let before = create(1, "/e", 7, "ephemeral", 5) + &watch + &proof;
        assert_valid(ZNODES, &(before.clone() + &sync(7, "") + &sync(8, "\"/e\"")));
        assert_invalid(ZNODES, &(before + &sync(8, "")), &[("lost-event", &[2, 3, 4, 5, 6, 7])]);
    }
}

#[test]
fn sequential_names_rise() {
    let named = |value, name: &str, zxid| {
        create(1, "/s", value, "sequential", zxid)
            .replace("events\":[],\"path\":\"/s\"", &format!("events\":[],\"path\":\"{name}\""))
    };
    let read = get(2, "/a", 1, None);
    assert_valid(ZNODES, &(named(7, "/s1", 5) + &named(8, "/s2", 6) + &read));
    assert_valid(ZNODES, &(named(7, "/s1", 5).replace("/s", "/t") + &named(8, "/s2", 6) + &read));
    assert_invalid(
        ZNODES,
        &(named(7, "/s2", 5) + &named(8, "/s1", 6) + &read),
        &[("repeated-name", &[0, 1, 2, 3])],
    );
}

#[test]
fn other_operations_are_unknown() {
    assert_unknown(ZNODES, "0 invoke read\n0 ok read 1", "op 0: a tree of znodes has no operation `read`");
    assert_unknown(ZNODES, "0 invoke get 1\n0 ok get 1", "op 0: this is no operation on znodes");
    assert_unknown(ZNODES, &create(1, "/a", 7, "persistent", 5), "too little tested");
}

const PATHS: [&str; 2] = ["/a", "/b"];

/// The value, version and last change of each node.
type Tree = BTreeMap<&'static str, (i64, u64, u64)>;

/// One step of an execution: the client, the operation, the path, the age of the state that it reads, and
/// whether the answer is lost.
type Step = (u64, u8, usize, u64, bool);

/// An answer: the operation, the path, the state, and the rest.
#[derive(Clone, Debug)]
struct Event {
    session: u64,
    f: &'static str,
    path: &'static str,
    value: i64,
    is_lost: bool,
    zxid: u64,
    /// The version that a write returns, or the node that a read shows.
    version: Option<u64>,
    node: Option<(i64, u64, u64)>,
    announced: BTreeSet<&'static str>,
}

/// Executes the steps on a correct tree without ephemeral nodes. Writes that are impossible there are left
/// out.
fn execute(steps: &[Step]) -> Vec<Event> {
    let mut states = vec![Tree::new()];
    // For each session the state that it has seen, and its watches.
    let mut sessions: BTreeMap<u64, (u64, BTreeMap<&str, u64>)> = BTreeMap::new();
    let mut events = Vec::new();
    for ((session, kind, path, age, is_lost), value) in steps.iter().zip(1..) {
        let path = PATHS[*path];
        let mut tree = states.last().unwrap().clone();
        let mut zxid = states.len() as u64;
        let old = tree.get(path).copied();
        let (f, version) = match (kind, old) {
            (0, None) => ("create", None),
            (1, Some((_, version, _))) => ("set", Some(version + 1)),
            (2, Some(_)) => ("delete", None),
            (3.., _) => ("get", None),
            _ => continue,
        };
        match f {
            "delete" => drop(tree.remove(path)),
            "get" => {}
            _ => drop(tree.insert(path, (value, version.unwrap_or(0), zxid))),
        }
        let (seen, watches) = sessions.entry(*session).or_default();
        if f == "get" {
            zxid = (zxid - 1).saturating_sub(*age).max(*seen);
        } else {
            states.push(tree);
        }
        let is_lost = *is_lost && f != "get";
        let mut announced = BTreeSet::new();
        if !is_lost {
            *seen = zxid;
            let has_changed = |path: &str, since: u64| {
                (since..zxid).any(|at| states[at as usize].get(path) != states[at as usize + 1].get(path))
            };
            announced = watches
                .extract_if(.., |path, since| has_changed(path, *since))
                .map(|(path, _)| path)
                .collect();
            if f == "get" {
                watches.insert(path, zxid);
            }
        }
        let node = if f == "get" { states[zxid as usize].get(path).copied() } else { None };
        events.push(Event { session: *session, f, path, value, is_lost, zxid, version, node, announced });
    }
    events
}

fn history(events: &[Event]) -> History {
    let mut ops = Vec::new();
    for event in events {
        let process = Process::Client(event.session);
        let value = if event.f == "get" || event.f == "delete" { Value::Null } else { event.value.into() };
        let asked = json!({
            "path": event.path, "value": value, "watch": event.f == "get", "client": { "id": event.session },
        });
        ops.push(Op::new(process, Kind::Invoke, event.f, asked));
        if event.is_lost {
            ops.push(Op::new(process, Kind::Info, event.f, Value::Null));
            continue;
        }
        let node = event.node.map(
            |(value, version, modified)| json!({ "value": value, "version": version, "modified": modified }),
        );
        let answer = json!({
            "zxid": event.zxid, "events": event.announced, "version": event.version, "node": node,
        });
        ops.push(Op::new(process, Kind::Ok, event.f, answer));
    }
    History::new(ops).unwrap()
}

/// Whether a correct tree can give these answers, assuming that every write was answered. Replays the writes
/// in zxid order, and compares each answer with the state at its zxid.
fn is_explained(events: &[Event]) -> bool {
    let writes: Vec<&Event> = events.iter().filter(|event| event.f != "get").collect();
    // They do not overlap, so their order is that of time.
    if writes.windows(2).any(|two| two[0].zxid >= two[1].zxid) {
        return false;
    }
    let mut states: BTreeMap<u64, Tree> = BTreeMap::from([(0, Tree::new())]);
    for write in &writes {
        let mut tree = states.last_key_value().unwrap().1.clone();
        let old = tree.remove(write.path);
        let version = match (write.f, old) {
            ("create", None) | ("delete", Some(_)) => None,
            ("set", Some((_, version, _))) => Some(version + 1),
            _ => return false,
        };
        if version != write.version {
            return false;
        }
        if write.f != "delete" {
            tree.insert(write.path, (write.value, version.unwrap_or(0), write.zxid));
        }
        states.insert(write.zxid, tree);
    }
    let state = |zxid: u64| states.range(..=zxid).next_back().unwrap().1;
    let mut sessions: BTreeMap<u64, (u64, BTreeMap<&str, u64>)> = BTreeMap::new();
    events.iter().enumerate().all(|(place, event)| {
        let (seen, watches) = sessions.entry(event.session).or_default();
        let is_shown = event.f != "get" || state(event.zxid).get(event.path) == event.node.as_ref();
        // A read cannot show what is written only later.
        let began = events[..place].iter().filter(|event| event.f != "get").map(|event| event.zxid).max();
        let is_past = event.node.is_none_or(|(_, _, modified)| Some(modified) <= began);
        let is_past =
            is_past && events[place + 1..].iter().all(|later| later.f == "get" || later.zxid > event.zxid);
        let is_forward = event.zxid >= *seen;
        *seen = event.zxid;
        let has_changed = |path: &str, since: u64| {
            states.iter().any(|(zxid, tree)| {
                let is_between = since < *zxid && *zxid <= event.zxid;
                is_between && tree.get(path) != state(*zxid - 1).get(path)
            })
        };
        let changed = watches.extract_if(.., |path, since| has_changed(path, *since));
        let changed: BTreeSet<&str> = changed.map(|(path, _)| path).collect();
        let is_announced = changed == event.announced;
        if event.f == "get" {
            watches.insert(event.path, event.zxid);
        }
        is_shown && is_past && is_forward && is_announced
    })
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    prop::collection::vec((1..4_u64, 0..7_u8, 0..PATHS.len(), 0..3_u64, prop::bool::weighted(0.1)), 2..25)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(cases(300)))]

    #[test]
    fn a_correct_tree_is_never_reported(steps in steps()) {
        let history = history(&execute(&steps));
        let verdict = by_name(ZNODES).unwrap().check(&history, &Budget::unlimited());
        prop_assert_ne!(verdict.valid, Validity::Invalid, "{:?}\n{:?}", verdict, history.ops());
    }

    #[test]
    fn verdicts_agree_with_a_replay_of_all_writes(steps in steps(), place in 0..25_usize, part in 0..5_u8, up: bool) {
        let steps: Vec<Step> = steps.into_iter().map(|step| (step.0, step.1, step.2, step.3, false)).collect();
        let mut events = execute(&steps);
        let count = events.len();
        prop_assume!(events.iter().any(|event| event.f == "get") && events.iter().any(|event| event.f != "get"));
        // Corrupt one answer. The result may still be correct.
        let event = &mut events[place % count];
        let change = |number: &mut u64| *number = if up { *number + 1 } else { number.saturating_sub(1).max(1) };
        match (part, &mut event.node) {
            (0, _) => change(&mut event.zxid),
            (1, Some(node)) => change(&mut node.1),
            (2, Some(node)) => change(&mut node.2),
            (3, node) => *node = None,
            _ => {
                if !event.announced.remove(event.path) {
                    event.announced.insert(event.path);
                }
            }
        }
        let history = history(&events);
        let verdict = by_name(ZNODES).unwrap().check(&history, &Budget::unlimited());
        let expected = if is_explained(&events) { Validity::Valid } else { Validity::Invalid };
        prop_assert_eq!(verdict.valid, expected, "{:?}\n{:?}", verdict, events);
    }
}
