//! Threads for checker jobs.

use rashomon_checkers::{Job, SingleThread, Workers};

/// A thread pool for checker jobs, sized to the machine's parallelism.
///
/// The threads start with the first jobs and are reused. A thread that waits for its own jobs runs other jobs
/// meanwhile.
#[derive(Clone, Copy, Debug)]
pub struct Threads;

impl Workers for Threads {
    fn run(&self, jobs: Vec<Job<'_>>) {
        if jobs.len() == 1 {
            SingleThread.run(jobs);
            return;
        }
        rayon::scope(|scope| {
            for job in jobs {
                scope.spawn(|_| job());
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_job_is_done_once_and_may_start_more() {
        for count in [0, 1, 2, 40] {
            let mut done = vec![[0; 3]; count];
            let jobs = done.iter_mut().map(|parts| {
                Box::new(move || {
                    let parts = parts.iter_mut().map(|part| Box::new(move || *part += 1) as Job<'_>);
                    Threads.run(parts.collect());
                }) as Job<'_>
            });
            Threads.run(jobs.collect());
            assert_eq!(done, vec![[1; 3]; count]);
        }
    }
}
