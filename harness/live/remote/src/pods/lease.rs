//! Keeps two runs from using the same pods at once, with a Kubernetes Lease for each owner of these pods.
//!
//! A Lease has expired if it has not changed for its duration. The waiting process measures that itself, so
//! the clocks of the machines need not agree.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError, Weak};
use std::thread::JoinHandle;
use std::time::{Duration, Instant, SystemTime};

use rashomon_system_file::Program;
use serde_json::{Value, json};

use super::pod::text;
use super::requests;

/// Longer than the lease of an agent, so that the faults of a killed run end before the next run begins.
const DURATION: Duration = Duration::from_secs(20);
const RENEWAL_INTERVAL: Duration = Duration::from_secs(4);
const POLL: Duration = Duration::from_secs(2);
/// A Job whose command was killed stops after two minutes, and then ends its run.
const MAX_WAIT: Duration = Duration::from_mins(4);

/// The Leases for the pods of a system. Dropping it deletes them.
#[derive(Debug)]
pub struct PodLease {
    leases: Vec<Lease>,
}

impl PodLease {
    /// Takes the Leases for all roles with `pods`. While another run has one, this waits, and passes a
    /// description to `on_wait`. A run within a run, such as a control run, shares the outer one's Leases.
    ///
    /// # Errors
    ///
    /// If the other run does not end within four minutes, if the cluster refuses a request, or if
    /// `interrupted` is set.
    pub fn acquire(
        program: &Program,
        interrupted: &AtomicBool,
        on_wait: &mut dyn FnMut(&str),
    ) -> Result<Option<Arc<PodLease>>, String> {
        static HELD: Mutex<Weak<PodLease>> = Mutex::new(Weak::new());
        // All runs take their Leases in the same order, so they cannot deadlock.
        let roles = program.roles.iter().filter_map(|role| role.launch.pods());
        let names: BTreeSet<&String> = roles.flat_map(|pods| &pods.permissions.leases).collect();
        if names.is_empty() {
            return Ok(None);
        }
        let mut held = HELD.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(outer) = held.upgrade() {
            return Ok(Some(outer));
        }
        let leases = names.into_iter().map(|name| Lease::acquire(name, interrupted, on_wait));
        let lease = Arc::new(PodLease { leases: leases.collect::<Result<_, _>>()? });
        *held = Arc::downgrade(&lease);
        Ok(Some(lease))
    }

    /// Why another run may be using the pods now, if that is so.
    pub fn loss(&self) -> Option<String> {
        self.leases.iter().find_map(|lease| lease.loss.lock().unwrap_or_else(PoisonError::into_inner).take())
    }
}

/// One Lease, with the thread that renews it.
#[derive(Debug)]
struct Lease {
    loss: Arc<Mutex<Option<String>>>,
    renewal: Option<(Sender<()>, JoinHandle<()>)>,
}

impl Lease {
    fn acquire(name: &str, interrupted: &AtomicBool, on_wait: &mut dyn FnMut(&str)) -> Result<Lease, String> {
        let refused = |error| format!("the Lease {name}, which keeps other runs from the pods: {error}");
        let begun = Instant::now();
        let (mut seen, mut changed) = (Value::Null, begun);
        loop {
            let lease = get(name).map_err(refused)?;
            if lease["metadata"] != seen["metadata"] {
                changed = Instant::now();
            }
            if lease.is_null() || changed.elapsed() > DURATION {
                match take(name, &lease) {
                    Ok(()) => return Lease::renewed(name.to_owned()).map_err(refused),
                    Err(error) if get(name).map_err(refused)? == lease => return Err(refused(error)),
                    // Another run was faster.
                    Err(_) => continue,
                }
            }
            let holder = text(&lease["spec"]["holderIdentity"]);
            let problem = format!("{holder} is testing these pods, and holds the Lease {name}");
            if begun.elapsed() > MAX_WAIT || interrupted.load(Ordering::Relaxed) {
                return Err(problem);
            }
            if holder != text(&seen["spec"]["holderIdentity"]) {
                on_wait(&format!("another run: {problem}"));
            }
            seen = lease;
            std::thread::sleep(POLL);
        }
    }

    fn renewed(name: String) -> Result<Lease, String> {
        let (sender, dropped) = channel();
        let loss = Arc::new(Mutex::new(None));
        let report = Arc::clone(&loss);
        let thread = std::thread::Builder::new().name("lease".to_owned()).spawn(move || {
            if let Err(error) = hold(&name, &dropped) {
                let reason = format!("the Lease {name} is lost, so another run may have begun: {error}");
                *report.lock().unwrap_or_else(PoisonError::into_inner) = Some(reason);
            }
        });
        Ok(Lease { loss, renewal: Some((sender, thread.map_err(|error| error.to_string())?)) })
    }
}

impl Drop for Lease {
    fn drop(&mut self) {
        if let Some((sender, thread)) = self.renewal.take() {
            drop(sender);
            // A Lease that was not deleted expires.
            let _ = thread.join();
        }
    }
}

/// Renews a Lease until it is dropped, and then deletes it.
fn hold(name: &str, dropped: &Receiver<()>) -> Result<(), String> {
    let mut renewed = Instant::now();
    while dropped.recv_timeout(RENEWAL_INTERVAL) == Err(RecvTimeoutError::Timeout) {
        let begun = Instant::now();
        match renew(name) {
            Ok(()) => renewed = begun,
            Err(error) if renewed.elapsed() > DURATION => return Err(error),
            Err(_) => match get(name).as_ref().map(|lease| lease["spec"]["holderIdentity"].as_str()) {
                Ok(None) => return Err("it was deleted".to_owned()),
                Ok(Some(holder)) if holder != identity() => return Err(format!("{holder} holds it now")),
                Ok(Some(_)) | Err(_) => {}
            },
        }
    }
    renew(name)?;
    requests::run(&["delete", "lease", name, "--wait=false"], None).map(drop)
}

/// A Lease, or `null` if it does not exist.
fn get(name: &str) -> Result<Value, String> {
    let json = requests::run(&["get", "lease", name, "--ignore-not-found", "--output=json"], None)?;
    Ok(json.parse().unwrap_or_default())
}

/// Becomes the holder, unless the Lease has changed since it was `former`.
fn take(name: &str, former: &Value) -> Result<(), String> {
    let lease = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": name, "resourceVersion": former["metadata"]["resourceVersion"]},
        "spec": {"holderIdentity": identity(), "leaseDurationSeconds": DURATION.as_secs(), "renewTime": now()},
    });
    let verb = if former.is_null() { "create" } else { "replace" };
    requests::run(&[verb, "--validate=false", "--filename=-"], Some(&lease.to_string())).map(drop)
}

fn renew(name: &str) -> Result<(), String> {
    let patch = json!([
        {"op": "test", "path": "/spec/holderIdentity", "value": identity()},
        {"op": "replace", "path": "/spec/renewTime", "value": now()},
    ]);
    requests::run(&["patch", "lease", name, "--type=json", "--patch", &patch.to_string()], None).map(drop)
}

/// Names this process. The host name of a Job's pod begins with the name of the Job.
fn identity() -> String {
    let host = std::fs::read_to_string("/proc/sys/kernel/hostname").unwrap_or_default();
    format!("{} (process {})", host.trim(), std::process::id())
}

fn now() -> String {
    humantime::format_rfc3339_micros(SystemTime::now()).to_string()
}
