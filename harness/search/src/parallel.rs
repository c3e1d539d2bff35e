//! Threads for parallel runs.

use std::ops::ControlFlow;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};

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
    fn items_are_begun_in_order_until_one_ends_it_all() {
        let done = Mutex::new(Vec::new());
        side_by_side(0..100, 1, &AtomicBool::new(false), |item| {
            done.lock().unwrap().push(item);
            if item == 3 { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        });
        assert_eq!(done.into_inner().unwrap(), [0, 1, 2, 3]);
    }
}
