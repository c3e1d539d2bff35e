//! Creates, reads and removes the objects of a Job.

use std::process::Command;

use rashomon_live::kubectl::{self, Error};
use rashomon_results::counted;
use serde_json::{Value, json};

use super::Task;
use super::manifests::{self, CONTAINER, LABEL};
use super::status::text;
use crate::exit::CommandError;
use crate::input::plan::program;

/// The permissions whose lack would show only after the Job has started.
const PERMISSIONS: [&[&str]; 4] =
    [&["delete", "jobs"], &["list", "jobs"], &["list", "pods"], &["create", "pods", "--subresource=exec"]];

pub(super) struct Cluster {
    /// The flags for context and namespace, since the user may switch both during a long search.
    scope: Vec<String>,
}

/// A Job that exists. Dropping it removes the Job and the objects that it owns.
pub(super) struct Job {
    cluster: Cluster,
    name: String,
}

impl Cluster {
    /// The current context, if the user can follow and remove a Job there.
    pub(super) fn current() -> Result<Cluster, CommandError> {
        // In a pod, kubectl has no context.
        let context = kubectl::run(&["config", "current-context"], None);
        let cluster =
            Cluster { scope: context.iter().map(|name| format!("--context={}", name.trim())).collect() };
        for permission in PERMISSIONS {
            cluster.run(&[&["auth", "can-i"], permission].concat(), None).map_err(|error| {
                let permission = permission.join(" ").replace(" --subresource=", "/");
                CommandError::usage(&match error {
                    Error::Failed(answer) if answer.split(' ').next() == Some("no") => {
                        format!("--kubernetes: you lack the permission to {permission} in this namespace")
                    }
                    error => format!("--kubernetes: {error}"),
                })
            })?;
        }
        Ok(cluster)
    }

    pub(super) fn start(mut self, task: &Task<'_>) -> Result<Job, CommandError> {
        let refused = |error| CommandError::usage(&format!("the Job cannot be created: {error}"));
        let created = self.json(&["create", "--filename=-"], Some(&manifests::job(task))).map_err(refused)?;
        let namespace = text(&created["metadata"]["namespace"]);
        self.scope.push(format!("--namespace={namespace}"));
        let job = Job { cluster: self, name: task.name.clone() };
        let account = job.cluster.json(&["get", "serviceaccount", "default"], None).unwrap_or_default();
        let mut objects = manifests::dependents(task, &account["imagePullSecrets"]);
        for object in &mut objects {
            object["metadata"]["ownerReferences"] = json!([
                { "apiVersion": "batch/v1", "kind": "Job", "name": job.name, "uid": created["metadata"]["uid"] }
            ]);
        }
        if !objects.is_empty() {
            job.cluster
                .run(&["create", "--filename=-"], Some(&manifests::list(&objects)))
                .map_err(refused)?;
        }
        let resume = ["patch", "job", &job.name, r#"--patch={"spec": {"suspend": false}}"#];
        job.cluster.run(&resume, None).map_err(refused)?;
        let pods = counted(task.flags.shards.into(), "pod", "pods");
        errln!("job {} in namespace {namespace}: {pods} of {}", job.name, task.image);
        if let Some(explanation) = task.privileges.explanation() {
            errln!("note: {explanation}");
        }
        Ok(job)
    }

    fn scoped<'a>(&'a self, arguments: &[&'a str]) -> Vec<&'a str> {
        self.scope.iter().map(String::as_str).chain(arguments.iter().copied()).collect()
    }

    fn run(&self, arguments: &[&str], input: Option<&Value>) -> Result<String, Error> {
        kubectl::run(&self.scoped(arguments), input.map(Value::to_string).as_deref())
    }

    fn json(&self, arguments: &[&str], input: Option<&Value>) -> Result<Value, Error> {
        let output = self.run(&[arguments, &["--output=json"]].concat(), input)?;
        serde_json::from_str(&output)
            .map_err(|error| Error::Failed(format!("kubectl printed no JSON: {error}")))
    }
}

impl Job {
    /// The list of the Job and its pods.
    pub(super) fn objects(&self) -> Result<Value, Error> {
        self.cluster.json(&["get", "jobs,pods", &format!("--selector={LABEL}={}", self.name)], None)
    }

    /// The list of the events of the namespace. Without the permission to read them, errors are less precise.
    pub(super) fn events(&self) -> Value {
        self.cluster.json(&["get", "events"], None).unwrap_or_default()
    }

    /// The command that makes a pod send its results, and its progress from this byte on.
    pub(super) fn sender(&self, pod: &str, offset: u64) -> Command {
        let exec = ["exec", "--stdin", pod, "--container", CONTAINER, "--"];
        let mut command = kubectl::command(&self.cluster.scoped(&exec));
        command.args([&program(), "shard", "send", &offset.to_string()]);
        command
    }
}

impl Drop for Job {
    fn drop(&mut self) {
        let delete =
            ["delete", "job", &self.name, "--cascade=foreground", "--ignore-not-found", "--timeout=30s"];
        if let Err(error) = self.cluster.run(&delete, None) {
            errln!("warning: the job {} is not removed yet: {error}", self.name);
        }
    }
}
