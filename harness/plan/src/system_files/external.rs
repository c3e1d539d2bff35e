//! A parsed system file as an [`ExternalProgram`].

use rashomon_core::rpc::Body;
use rashomon_results::{Note, NoteKind};
use rashomon_system_file::{Program, ValueSize};

use super::values;
use crate::{ExternalProgram, PlanError, ValueCodec};

impl ExternalProgram for Program {
    fn installed(&self) -> Result<Option<&str>, PlanError> {
        Ok(Program::installed(self)?)
    }

    fn check_upgrade(&self) -> Result<(), PlanError> {
        Ok(self.upgrade.iter().try_for_each(|next| Program::installed(next).map(drop))?)
    }

    fn first_start_obstacle(&self, nodes: u16) -> Option<&'static str> {
        Program::first_start_obstacle(self, nodes)
    }

    fn value_codec(&self, workload: &str) -> Option<&dyn ValueCodec> {
        Some(values::value_size(self, workload)?)
    }

    fn describe(&self, kind: &str) -> Option<String> {
        Program::describe(self, kind)
    }

    fn has_selectors(&self, kind: &str) -> bool {
        Program::has_selectors(self, kind)
    }

    fn describe_at(&self, kind: &str, host: &str, port: &str) -> String {
        Program::describe_at(self, kind, host, port)
    }

    fn is_guess(&self, kind: &str) -> bool {
        Program::is_guess(self, kind)
    }

    fn with_advice(&self, reason: &str) -> String {
        Program::with_advice(self, reason)
    }

    fn unused_keys(&self, workload: &str) -> Vec<Note> {
        let ignored = self.notes.iter().map(|line| Note::new(NoteKind::IgnoredKeys, line.clone()));
        values::unused_value_size(self, workload).into_iter().chain(ignored).collect()
    }
}

impl ValueCodec for ValueSize {
    fn max_per_reply(&self) -> u64 {
        ValueSize::max_per_reply(*self)
    }

    fn encode(&self, request: &mut Body) {
        ValueSize::encode(*self, request);
    }

    fn decode(&self, reply: &mut Body) -> Result<(), String> {
        ValueSize::decode(*self, reply).map_err(|damage| damage.to_string())
    }
}
