//! What follows the exit of a program, and its folders in a run without disks.

use std::fs;

use rashomon_core::ActiveClock;
use rashomon_process::machine::Isolation;
use rashomon_system_file::Program;

use super::*;
use crate::testing::{COMMAND, N1, N2, create, exit, program};

/// What follows the exit of a node's first process, after `arrange` has changed the node and its state.
fn after_exit(policy: &str, exit: Exit, arrange: impl FnOnce(&mut Node, &mut ProgramState)) -> String {
    let (mut nodes, ..) = create(Some(program(&format!("a = {{ {COMMAND}, restart = '{policy}' }}"))));
    let (node, mut state) = (&mut nodes[N1], ProgramState::default());
    node.startup.next_incarnation();
    state.begin(node);
    arrange(node, &mut state);
    match exits::judge(node, &mut state, exit).0 {
        ProcessState::Exited(_) => "restarts".to_owned(),
        ProcessState::Crashed(report) => report,
        other => format!("{other:?}"),
    }
}

#[test]
fn the_policy_decides_which_exits_lead_to_a_restart() {
    let restarts = |policy| [0, 1].map(|code| after_exit(policy, exit(code), |_, _| ()) == "restarts");
    assert_eq!(["never", "on-failure", "always"].map(restarts), [[false; 2], [false, true], [true; 2]]);
}

#[test]
fn no_policy_restarts_a_program_after_a_failed_init_or_after_leave() {
    assert_eq!(after_exit("always", exit(1), |_, state| state.is_prepared = false), "exited");
    assert_eq!(after_exit("always", exit(1), |node, _| node.membership.leave()), "Killed");
}

#[test]
fn a_crash_loop_ends_in_the_last_quarter_of_the_timeout_unless_a_fault_is_active() {
    let with_time_left = |seconds, has_faults| {
        let mut exit = exit(1);
        exit.situation.has_faults = has_faults;
        let deadline = ActiveClock::default().deadline(exit.at, Duration::from_secs(seconds));
        after_exit("always", exit, |node, _| node.lifecycle.set_deadline(deadline))
    };
    assert_eq!(with_time_left(11, false), "restarts");
    assert_eq!(with_time_left(9, false), "exited again and again, without getting ready");
    assert_eq!(with_time_left(9, true), "restarts");
}

#[test]
fn the_users_of_the_shared_folder_share_process_ids_and_a_wipe_spares_its_files() {
    let roles = format!("a = {{ {COMMAND}, env.DIR = '{{shared}}' }}\nb = {{ {COMMAND} }}");
    let (mut nodes, mut backends, _, dir) = create(Some(program(&roles)));
    nodes.iter_mut().for_each(|node| node.machine.isolation = Isolation::PidNamespace);
    backends.programs.disks.create_shared(&mut nodes).unwrap();
    assert_eq!(
        [N1, N2].map(|node| nodes[node].machine.isolation),
        [Isolation::None, Isolation::PidNamespace]
    );

    let files = [nodes[N1].dir.join("data/file"), Program::shared_folder(dir.path()).join("file")];
    let exist = || files.each_ref().map(|file| file.exists());
    for file in &files {
        fs::write(file, "").unwrap();
    }
    backends.programs.wipe(&nodes[N1]).unwrap();
    assert_eq!(exist(), [false, true]);
    backends.programs.disks.empty_shared().unwrap();
    assert_eq!(exist(), [false, false]);
}
