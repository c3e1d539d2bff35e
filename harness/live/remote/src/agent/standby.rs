//! The main process of the ephemeral container in which agents run.
//!
//! Kubernetes cannot remove such a container from a pod. So the runs of a search share one, which ends when
//! it is no longer used.

use std::io;
use std::time::{Duration, Instant};

use super::server::processes_in;

const IDLE_TIME: Duration = Duration::from_mins(1);

/// Waits until the container has had no other process for a while.
pub fn stand_by() -> io::Result<()> {
    // Process 1 ignores SIGTERM by default, which would delay the deletion of the pod.
    ctrlc::set_handler(|| std::process::exit(0)).map_err(io::Error::other)?;
    let own = std::fs::read_to_string("/proc/self/cgroup")?;
    let mut used = Instant::now();
    while used.elapsed() < IDLE_TIME {
        std::thread::sleep(Duration::from_secs(1));
        if processes_in(|cgroups| cgroups == own)?.len() > 1 {
            used = Instant::now();
        }
    }
    Ok(())
}
