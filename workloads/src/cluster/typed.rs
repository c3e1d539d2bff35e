//! Apps that a user enters in `rashomon shell`. They replace the apps that the workload would generate.

use rashomon_core::generator::Invocation;

use super::{App, Cluster, Subject, TENANTS};
use crate::Field;

/// The fields of a request in the shell. Sizes are limited so that a replica fits on every worker. By
/// default, a new app is a service of tenant 0, with 1 CPU and 1 GB.
pub(super) const FIELDS: &[Field] = &[
    Field::required("app").within(0, 4),
    Field::required("replicas").within(0, 64),
    Field::of_client("generation"),
    Field::of_client("from"),
    Field::required("list.tenant").within(0, TENANTS as i64 - 1),
    Field::optional("tenant", "").within(0, TENANTS as i64 - 1),
    Field::optional("kind", ""),
    Field::optional("cpu", "").within(1, 2),
    Field::optional("mem", "").within(1, 3),
    Field::optional("priority", "").within(0, 9),
    Field::optional("version", "").within(1, 1000),
];

impl Cluster {
    pub(super) fn adopt_typed(&mut self, thread: usize, invocation: &mut Invocation) -> Result<(), String> {
        let number = |field: &str| invocation.value[field].as_u64();
        let worker = self.knowledge.workers.iter().position(|(node, _)| Some(*node) == invocation.node);
        let subject = match (&*invocation.f, number("app"), worker) {
            ("apply", Some(app), _) => {
                let app = app as usize;
                let is_new = !self.typed.contains(&app);
                let old = self.knowledge.apps[app];
                let old = if is_new { super::app(0, "service", [1, 1], 1, old.most) } else { old };
                let kind = invocation.value["kind"].as_str().unwrap_or(old.kind);
                let kind = ["service", "stateful", "task"].into_iter().find(|known| *known == kind);
                let new = App {
                    tenant: number("tenant").unwrap_or(old.tenant),
                    kind: kind.ok_or("the kind is service, stateful or task")?,
                    size: [number("cpu").unwrap_or(old.size[0]), number("mem").unwrap_or(old.size[1])],
                    priority: number("priority").unwrap_or(old.priority),
                    replicas: number("replicas").unwrap_or_default(),
                    version: number("version").unwrap_or(old.version),
                    ..old
                };
                let fixed = |app: App| (app.tenant, app.kind, app.size, app.priority);
                if !is_new && fixed(new) != fixed(old) {
                    return Err("only the replicas and the version of an app can change".to_owned());
                }
                self.typed.insert(app);
                self.knowledge.apps[app] = new;
                self.knowledge.generation += 1;
                Subject::App(app)
            }
            ("inspect", _, Some(worker)) => Subject::Worker(worker),
            _ => return Ok(()),
        };
        invocation.value = self.knowledge.invocation(subject).value;
        self.turns
            .iter_mut()
            .filter(|turn| turn.subject == subject)
            .for_each(|turn| turn.thread = Some(thread));
        Ok(())
    }
}
