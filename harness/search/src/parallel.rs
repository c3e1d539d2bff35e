//! Threads for parallel runs.

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

/// Does `work` for each item, `jobs` at a time, in order of the items. `collect` gets one result at a time.
///
/// No item begins after `interrupted` is set, or after `collect` breaks. Items in progress are still
/// collected.
pub fn side_by_side<T, R>(
    items: impl Iterator<Item = T> + Send,
    jobs: usize,
    interrupted: &AtomicBool,
    work: impl Fn(T) -> R + Sync,
    collect: impl FnMut(R) -> ControlFlow<()> + Send,
) {
    let collect = Mutex::new(collect);
    let items = Mutex::new(items);
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..jobs.max(1) {
            // With a name like that of a test, a panic here does not count for other tests that use `drive`.
            let thread = std::thread::Builder::new().name("rashomon::worker".to_owned());
            let spawned = thread.spawn_scoped(scope, || {
                while !interrupted.load(Ordering::Relaxed) && !is_over.load(Ordering::Relaxed) {
                    let next = items.lock().expect("taking the next item does not panic").next();
                    let Some(item) = next else { break };
                    let result = work(item);
                    if collect.lock().expect("collecting a result does not panic")(result).is_break() {
                        is_over.store(true, Ordering::Relaxed);
                    }
                }
            });
            spawned.expect("the machine has room for a thread");
        }
    });
}

/// For the `collect` callback of [`side_by_side`]: begins no further item if `condition` holds.
pub fn stop_if(condition: bool) -> ControlFlow<()> {
    if condition { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn items_are_begun_in_order_until_one_ends_it_all() {
        let mut done = Vec::new();
        side_by_side(0..100, 1, &AtomicBool::new(false), std::convert::identity, |item| {
            done.push(item);
            stop_if(item == 3)
        });
        assert_eq!(done, [0, 1, 2, 3]);
    }
}
