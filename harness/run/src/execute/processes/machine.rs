//! Answers the questions of plans about this machine.

use std::collections::BTreeMap;

use rashomon_live::container::cache;
use rashomon_plan::{Machine, System, system_files};
use rashomon_system_file::ProgramError;

/// The machine of this process, with the rights of its user.
pub const LOCAL_MACHINE: Machine = Machine {
    read_program: |argument, settings| Ok(read_program(argument, settings)?),
    check_tun: |has_user| rashomon_live::check_tun(has_user).map_err(|error| error.to_string()),
    best_disk: rashomon_live::best_disk,
    check_disk: |kind| rashomon_live::check_disk(kind).map_err(|error| error.to_string()),
    check_slow_disks: || rashomon_live::check_slow_disks().map_err(|error| error.to_string()),
    check_threads: || rashomon_live::check_threads().map_err(|error| error.to_string()),
    check_clocks: || rashomon_live::check_clocks().map_err(|error| error.to_string()),
    holdable_calls: rashomon_live::holdable_calls,
};

/// Reads a system file, with the images and the pods that this machine can reach.
pub fn read_program(argument: &str, settings: &BTreeMap<String, String>) -> Result<System, ProgramError> {
    system_files::read(argument, settings, cache::files, rashomon_live::survey_pods)
}
