//! Follows the pods of a role. Polling would miss crashes, because Kubernetes remembers only the last one.

use std::io::{self, BufReader};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::time::{Duration, Instant};

use rashomon_core::OrderBy;
use rashomon_sandbox::command::TaskProcess;
use rashomon_system_file::Pods;
use serde_json::Value;

use super::pod::{Pod, elements, text};
use super::requests;

/// How long the API may fail before the watch gives up.
const MAX_OUTAGE: Duration = Duration::from_secs(20);

/// The latest state of the watched pods, for other threads.
#[derive(Clone, Debug, Default)]
pub struct Latest(Arc<Mutex<Vec<Pod>>>);

impl Latest {
    /// The state of a pod now, if the node's containers have kept running.
    pub fn unchanged(&self, pod: &Pod) -> Option<Pod> {
        let pods = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let now = pods.iter().find(|other| other.uid() == pod.uid() && other.is_active())?;
        (now.all_running()? == pod.all_running()?).then(|| now.clone())
    }
}

/// A watch, which ends when it is dropped.
#[derive(Debug)]
pub struct Watch {
    /// All pods after each change, in the order of their names. An error ends the watch.
    pub changes: Receiver<Result<Vec<Pod>, String>>,
    /// The latest state of the pods.
    pub latest: Latest,
    _process: Arc<Mutex<Option<TaskProcess>>>,
}

impl Watch {
    /// Lists the pods of a role, and begins to follow their changes.
    pub fn start(role: &Pods, executable: &Path) -> io::Result<Watch> {
        let pods = requests::list(role).map_err(io::Error::other)?;
        let namespace = pods.first().ok_or_else(|| io::Error::other("no pod has these labels"))?.namespace();
        let selector: String = url::form_urlencoded::byte_serialize(role.selector.as_bytes()).collect();
        let (sender, changes) = channel();
        let (latest, process) = (Latest::default(), Arc::default());
        let watcher = Watcher {
            url: format!("/api/v1/namespaces/{namespace}/pods?labelSelector={selector}"),
            container: role.container.clone(),
            executable: executable.to_owned(),
            sender,
            latest: latest.clone(),
            process: Arc::downgrade(&process),
        };
        std::thread::Builder::new()
            .name("pods".to_owned())
            .spawn(rashomon_process::logging::inherit(move || watcher.run()))?;
        Ok(Watch { changes, latest, _process: process })
    }
}

/// The thread of a watch.
struct Watcher {
    url: String,
    container: Option<String>,
    executable: PathBuf,
    sender: Sender<Result<Vec<Pod>, String>>,
    latest: Latest,
    process: Weak<Mutex<Option<TaskProcess>>>,
}

impl Watcher {
    fn run(&self) {
        let mut failing_since = None;
        while self.process.strong_count() > 0 {
            match self.follow(&mut failing_since) {
                Ok(()) => failing_since = None,
                Err(error) if failing_since.get_or_insert_with(Instant::now).elapsed() > MAX_OUTAGE => {
                    return drop(self.sender.send(Err(format!("the pods cannot be watched: {error}"))));
                }
                Err(error) => tracing::warn!("watching pods: {error}"),
            }
            std::thread::sleep(Duration::from_secs(1));
        }
    }

    /// Lists the pods, and follows their changes until the server closes the connection.
    fn follow(&self, failing_since: &mut Option<Instant>) -> io::Result<()> {
        let parse = |json: &Value| Pod::new(json.clone(), self.container.as_deref());
        let list = requests::run(&["get", "--raw", &self.url], None).map_err(io::Error::other)?;
        let list: Value = serde_json::from_str(&list)?;
        let mut pods: Vec<Pod> = elements(&list["items"]).map(parse).collect();
        self.publish(pods.clone());
        let version = text(&list["metadata"]["resourceVersion"]);
        let url = format!("{}&watch=true&allowWatchBookmarks=true&resourceVersion={version}", self.url);
        let task = requests::task(&["get", "--raw", &url], &self.executable);
        let mut process = task.spawn(Stdio::null(), Stdio::piped())?;
        let output = BufReader::new(process.child.stdout.take().expect("the command has a pipe"));
        self.replace_process(Some(process));
        for event in serde_json::Deserializer::from_reader(output).into_iter::<Value>() {
            let event = event?;
            *failing_since = None;
            if !["ADDED", "MODIFIED", "DELETED"].contains(&text(&event["type"])) {
                continue;
            }
            let pod = parse(&event["object"]);
            pods.retain(|other| other.uid() != pod.uid());
            // The last state of a deleted pod may have its exit status.
            pods.push(pod);
            self.publish(pods.clone());
            if event["type"] == "DELETED" {
                pods.pop();
                self.publish(pods.clone());
            }
        }
        let Some(mut process) = self.replace_process(None) else { return Ok(()) };
        if process.child.wait()?.success() {
            Ok(())
        } else {
            Err(io::Error::other(process.stderr.excerpt("kubectl")))
        }
    }

    fn replace_process(&self, process: Option<TaskProcess>) -> Option<TaskProcess> {
        std::mem::replace(
            &mut self.process.upgrade()?.lock().unwrap_or_else(PoisonError::into_inner),
            process,
        )
    }

    fn publish(&self, mut pods: Vec<Pod>) {
        // `db-10` follows `db-9`.
        pods.order_by_key(|pod| (pod.name().len(), pod.name().to_owned()));
        self.latest.0.lock().unwrap_or_else(PoisonError::into_inner).clone_from(&pods);
        // Sending fails only if the run has ended.
        let _ = self.sender.send(Ok(pods));
    }
}
