//! A parsed system file as an [`ExternalProgram`].

use std::collections::BTreeMap;
use std::time::Duration;

use rashomon_core::recovery::Share;
use rashomon_core::rpc::Body;
use rashomon_core::{FaultKind, TestCommand, Value};
use rashomon_results::{Note, NoteKind, UsedImage};
use rashomon_system_file::{
    ClientProtocol, CustomOperation, CustomWorkload, Domain, Durable, KnownTable, Program, ValueSize,
};
use rashomon_workloads::{Field, Syntax};
use serde_json::json;

use super::{defaults, values};
use crate::{
    CustomWorkloadInfo, ExternalProgram, Faults, KnownEntry, PlanError, PlanFile, System, ValueCodec,
};

impl ExternalProgram for Program {
    fn complete_plan(
        &self,
        asked: PlanFile,
        system: &System,
        faults: &mut Faults,
    ) -> Result<PlanFile, PlanError> {
        defaults::complete(self, asked, system, faults)
    }

    fn locate_error(&self, cause: PlanError, token: &str, asked: &PlanFile) -> PlanError {
        defaults::locate(self, cause, token, asked)
    }

    fn installed(&self) -> Result<Option<&str>, PlanError> {
        Ok(Program::installed(self)?)
    }

    fn images(&self) -> Vec<UsedImage> {
        Program::images(self).into_iter().map(|(role, name, id)| UsedImage { role, name, id }).collect()
    }

    fn upgrade(&self) -> Option<&dyn ExternalProgram> {
        Some(self.upgrade.as_deref()?)
    }

    fn has_user(&self) -> bool {
        Program::has_user(self)
    }

    fn supports_tun(&self) -> bool {
        self.capabilities().tun
    }

    fn has_hosts(&self) -> bool {
        self.roles.iter().any(|role| !role.launch.addresses().is_empty())
    }

    fn has_pods(&self) -> bool {
        Program::has_pods(self)
    }

    fn refusals(&self) -> Option<BTreeMap<FaultKind, String>> {
        let refusal = |kind| Some((kind, self.refusal(kind)?.to_owned()));
        self.has_agents().then(|| FaultKind::builtin().filter_map(refusal).collect())
    }

    fn is_exclusive(&self) -> bool {
        self.capabilities().exclusive
    }

    fn explored_settings(&self) -> &[(String, Vec<String>)] {
        &self.explored_settings
    }

    fn services(&self) -> Vec<&str> {
        let lasting =
            self.roles.iter().filter(|role| role.launch.process().is_none_or(|process| !process.runs_once));
        lasting.map(|role| role.name.as_str()).collect()
    }

    fn has_client_program(&self) -> bool {
        matches!(self.client, ClientProtocol::Command(_))
    }

    fn sharing_services(&self) -> Vec<&str> {
        let mut services = ExternalProgram::services(self);
        services.retain(|name| self.roles.iter().any(|role| role.uses_shared && role.name == *name));
        services
    }

    fn has_jobs(&self) -> bool {
        Self::has_jobs(self)
    }

    fn workers(&self) -> BTreeMap<&str, bool> {
        if !self.has_jobs() && self.settle.is_zero() {
            return BTreeMap::new();
        }
        let services = ExternalProgram::services(self);
        let dependencies = self.dependencies();
        let workers = self.roles.iter().filter(|role| {
            !role.clients
                && services.contains(&role.name.as_str())
                && dependencies.iter().all(|(_, needed)| **needed != role.name)
        });
        workers.map(|role| (role.name.as_str(), role.ready.is_some())).collect()
    }

    fn dependencies(&self) -> Vec<(&String, &String)> {
        let pairs = self.roles.iter().flat_map(|role| {
            role.after.iter().chain(&role.after_start).map(|earlier| (&role.name, &self.roles[*earlier].name))
        });
        pairs.collect()
    }

    fn start_timeout(&self) -> Duration {
        self.start_timeout
    }

    fn expected_errors(&self) -> Option<Share> {
        self.expected_errors
    }

    fn first_start_obstacle(&self, nodes: u16) -> Option<&'static str> {
        Program::first_start_obstacle(self, nodes)
    }

    fn can_crash_all_first_starts(&self) -> bool {
        !self.has_start_order() && self.roles.iter().all(|role| role.first_start_faults)
    }

    fn event_fields(&self, event: &str) -> Option<Vec<&str>> {
        Program::event_fields(self, event)
    }

    fn known_entries(&self) -> Vec<KnownEntry> {
        let entry = |table| {
            let KnownTable { anomalies, fault, target, role, during, log, reason, place } = table;
            KnownEntry { anomalies, fault, target, role, during, log, reason, place }
        };
        self.known.iter().cloned().map(entry).collect()
    }

    fn custom_faults(&self) -> Vec<FaultKind> {
        Program::custom_faults(self)
    }

    fn allows_lost_writes(&self) -> bool {
        matches!(self.durable, Durable::ProcessCrash(_))
    }

    fn locks_end_with_node(&self) -> bool {
        self.locks_end_with_node
    }

    fn test_command(&self, command: TestCommand) -> Option<&str> {
        Some(&self.tests.as_ref()?.command(command)?.place)
    }

    fn test_timeout(&self) -> Option<Duration> {
        Some(self.tests.as_ref()?.timeout)
    }

    fn custom_workload(&self, name: &str) -> Option<&dyn CustomWorkloadInfo> {
        Some(self.custom_workloads.iter().find(|workload| workload.name == name)?)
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

    fn new_command(&self) -> Option<&str> {
        self.new_command.as_deref()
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

impl CustomWorkloadInfo for CustomWorkload {
    fn has_rules(&self) -> bool {
        CustomWorkload::has_rules(self)
    }

    fn has_operations(&self) -> bool {
        !self.operations.is_empty()
    }

    fn syntax(&self) -> Vec<Syntax> {
        syntax(self)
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

/// How the operations are typed in a shell.
fn syntax(workload: &CustomWorkload) -> Vec<Syntax> {
    let syntax = |operation: &CustomOperation| {
        let fields = operation.fields.iter().map(|(name, domain)| match domain {
            Domain::Range(range) => {
                (name.clone(), json!(0), Field::required("").within(*range.start(), *range.end()))
            }
            Domain::Unique if workload.reads.contains(&operation.name) => {
                (name.clone(), json!(0), Field::required(""))
            }
            Domain::Unique => (name.clone(), json!(0), Field::unique("")),
            Domain::Choice(_) => (name.clone(), Value::Null, Field::required("")),
        });
        Syntax::object(&operation.name, fields)
    };
    workload.operations.iter().map(syntax).collect()
}
