use std::time::Duration;

use console::{measure_text_width, strip_ansi_codes};
use rashomon_core::switch::LinkRule;
use rashomon_core::{Disruption, FaultId, FaultKind, Kind, Link, NodeId, Op, Process, Time, Value};
use rashomon_results::disruption::resolved;
use rashomon_run::progress::{Event, NodeStates, Phase};

use super::draw::Canvas;
use super::state::{
    Case, Cluster, Detail, Line, MAX_COLUMNS, MAX_UNPRINTED, Node, Run, State, Suite, Unprinted,
};

const TERMINAL: Canvas = Canvas { width: 80, height: 24, colour: false };

/// Plays the interpreter of a run whose columns last 200 ms.
struct Script {
    run: Run,
    printed: Unprinted,
    now: Time,
    running: Vec<NodeId>,
    leader: Option<NodeId>,
    leader_changes: u64,
}

impl Script {
    fn new(nodes: u16, leader: Option<u16>) -> Script {
        let ids = NodeId::first(nodes);
        let node = |id: &NodeId| Node {
            id: *id,
            name: id.to_string(),
            role: None,
            is_running: true,
            is_ready: false,
        };
        let run = Run {
            detail: Detail::Strips,
            limit: Duration::from_secs(6),
            has_clients: true,
            announces_leaders: true,
            nodes: ids.iter().map(node).collect(),
            cluster: Cluster::default(),
        };
        let (printed, leader) = (Unprinted::default(), leader.map(NodeId));
        let mut script = Script { run, printed, now: Time::ZERO, running: ids, leader, leader_changes: 0 };
        script.tick();
        script.send(&Event::Phase(Phase::Main));
        script
    }

    fn send(&mut self, event: &Event<'_>) {
        self.run.update(event, &mut |line| self.printed.push(line));
    }

    fn tick(&mut self) {
        let (running, leader, leader_changes) = (&self.running.clone(), self.leader, self.leader_changes);
        self.send(&Event::Tick(self.now));
        self.send(&Event::Nodes(NodeStates { running, ready: running, leader, leader_changes }));
    }

    /// Lets this many tenths of a second pass, with `ok` successful requests in each.
    fn pass(&mut self, tenths: u32, ok: u32) {
        for _ in 0..tenths {
            let op = Op { time: self.now, ..Op::new(Process::Client(0), Kind::Ok, "read", Value::Null) };
            (0..ok).for_each(|_| self.send(&Event::Op(&op)));
            self.now = self.now + Duration::from_millis(100);
            self.tick();
        }
    }

    fn inject(&mut self, id: u32, disruption: &Disruption) {
        let all = self.run.nodes.iter().map(|node| node.id).collect();
        self.send(&Event::Injected(FaultId(id), disruption, &resolved(disruption, &all)));
    }

    fn heal(&mut self, id: u32) {
        self.send(&Event::Healed(FaultId(id)));
    }

    fn kill(&mut self, id: u32, nodes: &[u16]) {
        self.running.retain(|node| !nodes.contains(&node.0));
        self.inject(id, &Disruption::Kill { nodes: nodes.iter().copied().map(NodeId).collect() });
    }

    fn partition(&mut self, id: u32, is_apart: fn(u16) -> bool) {
        let all: Vec<NodeId> = self.run.nodes.iter().map(|node| node.id).collect();
        let links = Link::all(&all).filter(|link| is_apart(link.from.0) != is_apart(link.to.0)).collect();
        let rule = LinkRule { cut: true, ..LinkRule::default() };
        self.inject(id, &Disruption::Links { kind: FaultKind::Partition, links, rule });
    }

    fn elect(&mut self, node: u16) {
        self.leader = Some(NodeId(node));
        self.leader_changes += 1;
    }

    fn frame(&self, canvas: Canvas) -> Vec<String> {
        let case = Case { name: String::new(), begun: Duration::ZERO, run: Some(self.run.clone()) };
        canvas.frame(&State { cases: [(0, case)].into(), ..State::default() }, Duration::ZERO)
    }

    /// All that a terminal of 80 columns has shown.
    fn screen(&self) -> String {
        [TERMINAL.log(&self.printed), self.frame(TERMINAL)].concat().join("\n")
    }

    #[track_caller]
    fn shows(&self, text: &str) {
        assert!(self.screen().contains(text), "no `{text}` in:\n{}", self.screen());
    }
}

fn two_failovers() -> Script {
    let mut script = Script::new(5, Some(2));
    script.pass(10, 40);
    script.partition(0, |node| node == 2);
    script.pass(2, 0);
    script.elect(1);
    script.pass(8, 20);
    script.heal(0);
    script.pass(20, 40);
    script.kill(1, &[1, 4]);
    script.pass(4, 0);
    script.elect(5);
    script.pass(12, 40);
    script
}

/// Half of the nodes are cut off, and five are down.
fn large_cluster(nodes: u16) -> Script {
    let mut script = Script::new(nodes, Some(1));
    script.pass(10, 5);
    script.partition(0, |node| node % 2 == 0 && node > 2);
    script.kill(1, &[1, 3, 5, 7, 9]);
    script.elect(2);
    script.pass(300, 5);
    script
}

#[test]
fn a_run_shows_its_faults_what_followed_and_its_strips() {
    let expected = "   \
   1.0 s  partition n2 | n1 n3 n4 n5    n1 leads after 0.3 s; healed after 1.0 s
   4.0 s  kill n1 n4                    n5 leads after 0.5 s

  n1  ──────━━━━━━━━━━━━━━╳╳╳╳╳╳╳╳  down
  n2  ━━━━━░░░░░░─────────────────  follower
  n3  ────────────────────────────  follower
  n4  ────────────────────╳╳╳╳╳╳╳╳  down
  n5  ──────────────────────━━━━━━  leader
  ok  █████▁▅▅▅▅██████████▁▁██████  400/s
  ⠋ running, 5 of 6 s   1840 ok, 0 fail, 0 info";
    let script = two_failovers();
    assert_eq!(script.screen(), expected, "\n{}", script.screen());
    assert_eq!(script.printed.lines.len(), 1, "the first fault is final, and is no longer redrawn");
}

#[test]
fn colour_adds_nothing_but_escape_codes() {
    for script in [two_failovers(), large_cluster(128)] {
        let (plain, coloured) = (script.frame(TERMINAL), script.frame(Canvas { colour: true, ..TERMINAL }));
        assert!(!script.screen().contains('\x1b') && coloured.concat().contains('\x1b'));
        let stripped: Vec<_> =
            coloured.iter().map(|line| strip_ansi_codes(line).trim_end().to_owned()).collect();
        assert_eq!(stripped, plain);
    }
}

#[test]
fn each_of_128_nodes_has_a_strip_in_80_columns_and_24_rows() {
    let script = large_cluster(128);
    for node in 1..=128 {
        let strip = match node {
            1 | 3 | 5 | 7 | 9 => "╳╳╳╳",
            2 => "━━━━",
            _ if node % 2 == 0 => "░░░░",
            _ => "────",
        };
        script.shows(&format!(" n{node} {strip}"));
    }
    script.shows("━ n2 leads   ╳ 5 down   ░ 63 partitioned   ─ 59 up");
    script.shows("partition n4 n6 and 61 more | n1 n2 and 63 more");
    script.shows("kill n1 n3 n5 n7 n9           n2 leads after 0.1 s");
}

#[test]
fn a_frame_fits_every_terminal() {
    for nodes in [10, 16, 17, 50, 128] {
        let mut script = large_cluster(nodes);
        (2..30).for_each(|id| script.kill(id, &[1]));
        for (width, height) in [(80, 24), (200, 60), (40, 10), (9, 3), (1, 2)] {
            let frame = script.frame(Canvas { width, height, colour: true });
            assert!(frame.len() < height, "{nodes} nodes in {height} rows: {frame:#?}");
            assert!(frame.iter().all(|line| measure_text_width(line) <= width), "{frame:#?}");
        }
    }
    let small = large_cluster(128).frame(Canvas { width: 40, height: 10, colour: false });
    assert!(small.concat().contains("(120 not shown)"), "{small:#?}");
}

#[test]
fn a_node_is_a_follower_only_beside_a_leader_and_without_another_role() {
    let mut script = Script::new(3, None);
    script.run.nodes[1].role = Some("worker".to_owned());
    script.run.nodes[2].name = "db".to_owned();
    script.pass(2, 1);
    script.shows("  n1  ─  up\n  n2  ─  worker\n  db  ─  up");
    script.elect(3);
    script.pass(2, 1);
    script.shows("  n1  ──  follower\n  n2  ──  worker\n  db  ─━  leader");
}

#[test]
fn a_restarted_leader_leads_only_after_its_election() {
    let mut script = Script::new(1, Some(1));
    script.pass(2, 1);
    // The node is back before the next tick.
    script.inject(0, &Disruption::Restart { nodes: vec![NodeId(1)] });
    script.heal(0);
    script.pass(4, 1);
    script.shows("n1  ━╳─  follower");
    script.elect(1);
    script.pass(2, 1);
    script.shows("restart n1                    n1 leads after 0.5 s\n\n  n1  ━╳─━  leader");
}

#[test]
fn pauses_and_mild_faults_have_their_own_marks() {
    let mut script = Script::new(3, Some(1));
    script.running.pop();
    script.inject(0, &Disruption::Pause { nodes: vec![NodeId(3)] });
    script.inject(1, &Disruption::SlowNode { nodes: NodeId::first(2), factor: 2 });
    script.pass(2, 1);
    script.shows("  n1  ┅  leader, slow-node\n  n2  ┄  follower, slow-node\n  n3  =  follower, paused");
}

#[test]
fn no_rate_is_claimed_after_the_main_phase() {
    let mut script = Script::new(1, None);
    script.pass(4, 1);
    script.send(&Event::Phase(Phase::Scenario("failover")));
    script.pass(4, 0);
    script.shows("  n1  ────  up\n  ok  ██\n  ⠋ scenario failover");
}

#[test]
fn every_fault_is_printed_once() {
    let mut script = Script::new(3, None);
    script.kill(0, &[3]);
    for id in 1..=20 {
        script.partition(id, |node| node == 1);
        script.pass(1, 0);
        script.heal(id);
        assert!(script.run.cluster.faults.len() <= 5, "a lasting fault holds back the others");
    }
    script.send(&Event::Phase(Phase::Stopping));
    let screen = script.screen();
    assert_eq!((screen.matches("kill n3").count(), screen.matches("healed after 0.1 s").count()), (1, 20));
}

#[test]
fn memory_is_bounded_even_if_nothing_is_printed() {
    let mut script = Script::new(3, None);
    for id in 0..2000 {
        script.kill(id, &[1]);
        script.pass(1, 1);
        script.heal(id);
    }
    assert_eq!((script.run.cluster.columns.len(), script.printed.lines.len()), (MAX_COLUMNS, MAX_UNPRINTED));
    script.shows("(996 lines left out");
}

#[test]
fn text_of_a_program_is_wrapped_and_cannot_control_the_terminal() {
    let mut printed = Unprinted::default();
    printed.push(Line::Text(format!("  FAIL  kill db     \x1b[2J{}\n  log", "word ".repeat(30))));
    let lines = TERMINAL.log(&printed);
    assert!(lines[0].starts_with("  FAIL  kill db     \\u{1b}[2Jword"), "{lines:#?}");
    assert!(lines.iter().all(|line| line.len() <= 80), "{lines:#?}");
    assert_eq!((lines.concat().matches("word").count(), lines.last().unwrap().as_str()), (30, "  log"));
}

#[test]
fn a_suite_lists_its_running_cases() {
    let case =
        |name: &str, begun, run| Case { name: name.to_owned(), begun: Duration::from_secs(begun), run };
    let run = Run { detail: Detail::Row, ..two_failovers().run };
    let suite = Suite { unit: "runs", count: Some(9), budget: None, done: 3, failure: None };
    let cases = [(0, case("raft, seed 3", 24, Some(run))), (1, case("zab, seed 4", 29, None))].into();
    let mut state = State { suite: Some(suite), cases, ..State::default() };
    let expected = [
        "  ⠋   6 s  raft, seed 3  running, 5 of 6 s   400 ok/s  kill",
        "  ⠋   1 s  zab, seed 4",
        "  3 of 9 runs done, 2 running, 30s, about 1m left",
    ];
    assert_eq!(TERMINAL.frame(&state, Duration::from_secs(30)), expected);

    state.cases.extend((2..64).map(|id| (id, case("seed", 0, None))));
    let frame = TERMINAL.frame(&state, Duration::from_secs(30));
    assert_eq!((frame.len(), frame[21].trim()), (23, "and 43 more"));
}

#[test]
fn a_run_past_its_limit_says_whether_the_machine_is_busy() {
    let [none, limit, late] = [0, 15, 76].map(Duration::from_secs);
    assert_eq!(super::overdue(limit, limit, none), None);
    assert_eq!(super::overdue(late, limit, none).unwrap(), "running, 76 s (15 s planned)");
    assert_eq!(
        super::overdue(late, limit, limit).unwrap(),
        "running, 76 s (15 s planned; the machine is busy)"
    );
}
