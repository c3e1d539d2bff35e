//! Tests of the features that need the tun network, FUSE or virtual time.
//!
//! They have their own `main`, because `#[test]` cannot ignore a test depending on the machine. The compiler
//! reports a test that is missing from the list as dead code. The longest ones need a `RASHOMON_EFFORT`
//! above 1, as in `.ci/run slow`.

#[path = "../../../../checkers/tests/checkers/cases.rs"]
mod cases;
mod crash_points;
mod images;
mod simulated_servers;
mod suite;
#[expect(dead_code, reason = "these tests use only a part")]
#[path = "../support/mod.rs"]
mod support;
mod virtual_time;

use std::process::ExitCode;
use std::thread;

use libtest_mimic::{Arguments, Trial};

use support::machine::{self, DISKS, TUN, VIRTUAL_TIME};
use support::starvation::{may_skip, skip_if_starved};

macro_rules! needing {
    ($checks:tt: $($test:path,)*) => { [$(trial(stringify!($test), $test, &$checks)),*] };
}

fn main() -> ExitCode {
    let mut trials = Vec::new();
    trials.extend(needing![
        []:
        crash_points::a_reference_system_has_no_crash_points,
        images::mistakes_name_the_service_the_key_and_the_reason,
        images::a_secret_is_not_replaced_in_the_name_of_an_image,
        suite::a_wrong_table_has_an_error_with_its_line,
    ]);
    trials.extend(needing![
        [DISKS]:
        crash_points::a_script_crashes_in_each_phase_and_a_replay_repeats_the_points,
        crash_points::a_failure_after_the_first_start_is_a_violation_only_if_the_crash_caused_it,
        crash_points::a_secret_in_a_file_name_is_in_no_crash_point_and_no_copy,
        crash_points::a_point_that_never_comes_proves_nothing,
    ]);
    trials.extend(needing![
        [TUN]:
        images::a_node_has_names_and_changes_nothing_of_the_machine,
        images::the_test_waits_until_a_service_listens_unless_it_never_does,
        images::an_override_file_has_secrets_and_ordinary_values,
        images::a_project_whose_includes_have_variables_keeps_its_secrets,
        images::a_service_removes_a_variable_of_its_image_and_stops_at_a_real_time_signal,
        images::the_user_decides_whether_a_service_that_succeeds_is_a_job,
        images::a_compose_file_alone_has_the_test_that_new_writes,
        images::compose_files_of_any_name_are_merged_and_a_service_that_cannot_run_is_left_out,
        images::the_ports_of_a_service_are_probed_for_http,
        images::tests_run_in_a_container_of_their_own_and_reach_published_ports,
        suite::a_failed_test_is_a_finding_whose_entry_accepts_no_other,
        suite::a_suite_that_proves_nothing_is_neither_valid_nor_invalid,
        suite::a_command_that_hangs_is_ended_with_its_children,
        suite::an_assertion_of_the_load_is_checked,
    ]);
    trials.extend(needing![
        [TUN, DISKS]:
        images::a_power_failure_loses_only_unsynced_writes_of_a_volume_and_of_the_layer,
        images::the_layer_has_crash_points_and_keeps_what_was_deleted_from_the_image,
        images::a_service_starts_after_its_job_and_its_secrets_stay_out_of_the_results,
        images::what_the_first_start_writes_is_durable_unless_the_role_asks_for_faults,
    ]);
    trials.extend(needing![
        [VIRTUAL_TIME]:
        virtual_time::each_workload_is_valid_and_shows_its_bug,
        virtual_time::a_seed_repeats_its_history_and_its_logs,
        virtual_time::a_search_finds_a_bug_in_virtual_time_and_shrinks_it_there,
        virtual_time::a_shrunk_failure_to_converge_passes_once_it_is_fixed,
        virtual_time::a_program_that_exits_is_invalid_and_one_that_cannot_be_simulated_is_unknown,
        virtual_time::what_only_real_time_has_is_refused_with_its_cause,
        virtual_time::a_search_goes_on_in_real_time_with_the_reason,
        virtual_time::no_process_outlives_a_killed_harness,
    ]);
    trials.extend(needing![
        [VIRTUAL_TIME, TUN]:
        simulated_servers::a_seed_repeats_its_history_and_its_logs_under_each_fault,
        simulated_servers::a_flaw_is_invalid_unless_it_is_known,
        simulated_servers::a_search_finds_a_lost_write_in_virtual_time_and_shrinks_it_there,
        simulated_servers::what_only_real_time_has_is_refused_with_its_cause,
    ]);
    // Searches, and tests with several long runs.
    if cases::cases(1) > 1 {
        trials.extend(needing![
            [DISKS]:
            crash_points::a_search_counts_its_points_and_reports_no_correct_store,
            crash_points::a_search_crashes_the_first_start_only_after_a_complete_run,
            crash_points::a_skip_crashes_between_equal_operations_and_a_replay_keeps_it,
            crash_points::the_verdict_names_data_that_no_power_failure_can_lose,
        ]);
        trials.extend(needing![
            [TUN, DISKS]:
            images::a_volume_is_on_a_disk_unless_two_servers_share_it,
            images::a_kill_after_the_grace_period_is_no_violation,
            images::an_upgrade_keeps_a_volume_by_its_name,
        ]);
    }
    let mut arguments = Arguments::from_args();
    // These tests mostly wait, so there are more threads than cores.
    arguments.test_threads.get_or_insert(5);
    libtest_mimic::run(&arguments, trials).exit_code()
}

/// A test is ignored if one of these checks of `doctor` fails. With `RASHOMON_NO_SKIPS`, it fails instead.
fn trial(name: &str, test: fn(), checks: &[&str]) -> Trial {
    if let Err(reason) = checks.iter().copied().try_for_each(machine::check) {
        eprintln!("SKIPPED {name}: {reason}");
        return Trial::test(name, || Err(reason.into())).with_ignored_flag(may_skip());
    }
    // A retry is recorded under the name of its thread.
    let thread = thread::Builder::new().name(name.to_owned());
    Trial::test(name, move || {
        thread.spawn(move || skip_if_starved(test))?.join().map_err(|_| "it panicked".into())
    })
}
