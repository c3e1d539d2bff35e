//! Which programs can run in virtual time, as far as their system file says.

use super::definition::Program;
use super::file::launch::{Launch, Restart};
use super::file::roles::Role;

impl Program {
    /// Why the program cannot be simulated, or `None` if its file has nothing against that.
    pub fn simulation_obstacle(&self) -> Option<String> {
        if self.client.maelstrom().is_none() {
            return Some("it does not speak Maelstrom's protocol".to_owned());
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

fn key_of_real_time(role: &Role) -> Option<&'static str> {
    let process = match &role.launch {
        Launch::Command(process) => process,
        Launch::Image(..) => return Some("`image`"),
        Launch::Hosts(..) => return Some("`hosts`"),
        Launch::Pods(_) => return Some("`pods`"),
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
