//! Threads for checker jobs and for parallel runs.

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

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

/// Does `work` for each item, `jobs` at a time, in order of the items.
///
/// No new item is begun once `interrupted` is set, or once some `work` returned [`ControlFlow::Break`].
pub fn side_by_side<T>(
    items: impl Iterator<Item = T> + Send,
    jobs: usize,
    interrupted: &AtomicBool,
    work: impl Fn(T) -> ControlFlow<()> + Sync,
) {
    let items = Mutex::new(items);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            scope.spawn(|| {
                while !interrupted.load(Ordering::Relaxed) && !is_over.load(Ordering::Relaxed) {
                    let next = items.lock().expect("taking the next item does not panic").next();
                    let Some(item) = next else { break };
                    if work(item).is_break() {
                        is_over.store(true, Ordering::Relaxed);
                    }
                }
            });
        }
    });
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

    #[test]
    fn items_are_begun_in_order_until_one_ends_it_all() {
        let done = Mutex::new(Vec::new());
        side_by_side(0..100, 1, &AtomicBool::new(false), |item| {
            done.lock().unwrap().push(item);
            if item == 3 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        assert_eq!(done.into_inner().unwrap(), [0, 1, 2, 3]);
    }
}
