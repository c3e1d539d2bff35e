//! The timeout of an attempt, which may move while the attempt waits.

use std::pin::pin;
use std::time::Duration;

use tokio::time::timeout;

/// Returns the time that an attempt has left. A stall of the machine does not reduce it.
pub type TimeLeft<'a> = &'a (dyn Fn() -> Duration + Sync);

/// Awaits a future. Returns `None` if no time is left first.
pub async fn within<T>(time_left: TimeLeft<'_>, future: impl Future<Output = T>) -> Option<T> {
    let mut future = pin!(future);
    loop {
        match timeout(time_left(), &mut future).await {
            Ok(result) => return Some(result),
            Err(_) if time_left().is_zero() => return None,
            Err(_) => {}
        }
    }
}
