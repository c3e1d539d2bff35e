//! Which programs can run in virtual time, as far as their system file says.

use super::definition::Program;
use super::file::launch::{Launch, ProcessSpec, Restart};
use super::file::roles::Role;

impl Program {
    /// Why the program cannot be simulated, or `None` if its file has nothing against that.
    pub fn simulation_obstacle(&self) -> Option<String> {
        if self.client.maelstrom().is_none() {
            let key = self.roles.iter().find_map(|role| process_of(role).err())?;
            return Some(format!("only real time has the {key} of its system file"));
        }
        let own = [
            ("`setup`", !self.setup.is_empty()),
            ("[tests]", self.tests.is_some()),
            ("[workload]", !self.custom_workloads.is_empty()),
            ("[[known]]", !self.known.is_empty()),
        ];
        let key = first_used(&own).or_else(|| self.roles.iter().find_map(key_of_real_time))?;
        Some(format!("only real time has the {key} of its system file"))
    }
}

/// The command of a role, or else the key that says where its nodes come from.
fn process_of(role: &Role) -> Result<&ProcessSpec, &'static str> {
    match &role.launch {
        Launch::Command(process) => Ok(process),
        Launch::Image(..) => Err("`image`"),
        Launch::Hosts(..) => Err("`hosts`"),
        Launch::Pods(_) => Err("`pods`"),
    }
}

/// A key that a program for Maelstrom cannot have in virtual time.
fn key_of_real_time(role: &Role) -> Option<&'static str> {
    let process = match process_of(role) {
        Ok(process) => process,
        Err(key) => return Some(key),
    };
    first_used(&[
        ("`once`", process.runs_once),
        ("`init`", !process.init.is_empty()),
        ("`files`", !process.files.is_empty()),
        ("`user`", process.user.is_some()),
        ("`restart`", process.restart != Restart::Never),
        ("`after`", !role.after.is_empty() || !role.after_start.is_empty()),
        ("`leader`", role.leader.is_some()),
        ("`events`", role.launch.log().is_some_and(|log| !log.events.is_empty())),
    ])
}

fn first_used(keys: &[(&'static str, bool)]) -> Option<&'static str> {
    keys.iter().find(|(_, is_used)| *is_used).map(|(key, _)| *key)
}
