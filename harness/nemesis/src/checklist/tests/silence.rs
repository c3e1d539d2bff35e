//! The trials that are left out because they would show nothing.

use super::*;

/// A run in which these nodes have exchanged no message.
fn silent(plan: &Random, system: System, nodes: &[u16]) -> Run {
    let mut run = Run::new(plan, system);
    run.checklist.silence.nodes = nodes.iter().copied().map(NodeId).collect();
    run
}

/// The names of the trials with a partition, each once.
fn partitions(run: &mut Run) -> String {
    let names: BTreeSet<String> =
        run.take(100).into_iter().filter(|name| name.starts_with("partition")).collect();
    Vec::from_iter(names).join(", ")
}

#[test]
fn a_role_is_not_cut_off_while_all_its_nodes_are_silent_and_the_report_says_so() {
    for (nodes, expected, left_out) in [
        (&[3][..], "partition app, partition worker, partition worker | app", &[][..]),
        (&[1], "partition worker", &["partition app"]),
        (&[3, 4], "partition app", &["partition worker"]),
    ] {
        let mut run = silent(&test(&[Kill, Partition]), System::services(), nodes);
        assert_eq!(partitions(&mut run), expected);
        assert_eq!(run.checklist.silence.left_out(), left_out);
    }
}

#[test]
fn an_unobserved_role_is_not_cut_off_and_is_not_reported_as_silent() {
    for (unobserved, expected) in [("app", "partition worker"), ("worker", "partition app")] {
        let mut run = Run::new(&test(&[Kill, Partition]), System::services());
        run.checklist.silence.unobserved.insert(unobserved.into());
        assert_eq!(partitions(&mut run), expected);
        assert_eq!(run.checklist.silence.left_out(), [""; 0]);
    }
}

#[test]
fn a_silent_cluster_has_no_partition_during_an_action() {
    let mut run = silent(&search(&[Kill, Partition, compact()]), System::peers(3), &[1, 2, 3]);
    assert_eq!(partitions(&mut run), "");
    assert_eq!(run.checklist.silence.left_out(), ["partition leader during compact", "partition"]);
}

#[test]
fn silent_nodes_get_the_partition_that_the_user_has_asked_for() {
    let plan = test(&[Kill, Partition]);
    let named = Random { named: vec![Partition], ..plan.clone() };
    for plan in [named, only(&["partition"], plan), test(&[Partition])] {
        assert_eq!(partitions(&mut silent(&plan, System::peers(3), &[1, 2, 3])), "partition");
    }
}

#[test]
fn no_time_is_reserved_for_a_partition_that_is_postponed_or_over() {
    let mut run = silent(&test(&[Kill, Partition]), System::peers(3), &[1, 2, 3]);
    assert_eq!((run.next(0).as_str(), run.checklist.deadlines().hurry_at), ("kill", None));
    run.checklist.silence.nodes.clear();
    assert_eq!((run.next(0).as_str(), run.checklist.deadlines().hurry_at), ("partition", None));
}
