//! The thread that writes the live view to the terminal.
//!
//! Runs only change the shared [`State`]. The thread copies it, and holds no lock while it draws or writes.
//! The mode of the terminal is never changed, and the cursor is not hidden, so a kill leaves nothing to undo.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

use console::Term;
use indicatif::{ProgressBar, ProgressStyle};
use rashomon_run::progress::{Event, Observer};

use super::draw::Canvas;
use super::state::{Case, Line, Run, State, Suite, Unprinted};
use crate::output::terminal;

/// The time between two frames.
const INTERVAL: Duration = Duration::from_millis(120);

/// The thread that draws, and the sender whose drop ends it. A process has one terminal, and so one thread.
static PAINTER: Mutex<Option<(Sender<()>, JoinHandle<()>)>> = Mutex::new(None);

/// Standard error while a run or a suite is under way.
pub(super) struct Screen {
    state: Arc<Mutex<State>>,
    is_drawn: bool,
    begun: Instant,
    next_case: AtomicU64,
}

impl Screen {
    /// Begins to draw, if there is a terminal. Without one, the screen only prints lines.
    pub(super) fn start(suite: Option<Suite>) -> Arc<Screen> {
        let state = Arc::new(Mutex::new(State { suite, ..State::default() }));
        let (begun, is_drawn) = (Instant::now(), super::is_drawn());
        if is_drawn {
            let (state, (sender, ended)) = (Arc::clone(&state), channel());
            *lock(&PAINTER) = Some((sender, thread::spawn(move || paint(&state, begun, &ended))));
        }
        Arc::new(Screen { state, is_drawn, begun, next_case: AtomicU64::new(0) })
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    pub(super) fn print(&self, line: String) {
        if self.is_drawn {
            self.state().unprinted.push(Line::Text(line));
        } else {
            errln!("{line}");
        }
    }

    pub(super) fn begin(self: &Arc<Screen>, name: &str, run: Option<Run>) -> RunningCase {
        let id = self.next_case.fetch_add(1, Ordering::Relaxed);
        self.state().cases.insert(id, Case { name: name.to_owned(), begun: self.begun.elapsed(), run });
        RunningCase { screen: Arc::clone(self), id }
    }

    /// Prints the remaining lines, and clears the rest of the view.
    pub(super) fn finish(&self) {
        if self.is_drawn {
            stop_painter();
        }
    }
}

impl Drop for Screen {
    fn drop(&mut self) {
        self.finish();
    }
}

/// A case that is on the screen until this is dropped.
pub(crate) struct RunningCase {
    screen: Arc<Screen>,
    id: u64,
}

impl RunningCase {
    pub(super) fn print(&self, line: String) {
        self.screen.print(line);
    }
}

impl Observer for RunningCase {
    fn event(&mut self, event: &Event<'_>) {
        self.screen.state().change_run(self.id, |run, print| run.update(event, print));
    }
}

impl Drop for RunningCase {
    fn drop(&mut self) {
        self.screen.state().end_case(self.id);
    }
}

/// Clears the live view before the process ends abruptly. Gives up if the terminal accepts no output.
pub(crate) fn clear_before_exit() {
    let (sender, cleared) = channel();
    let _ = thread::Builder::new().spawn(move || {
        stop_painter();
        sender.send(())
    });
    let _ = cleared.recv_timeout(Duration::from_secs(1));
}

fn stop_painter() {
    // The lock is held to the end, so that a second caller also waits until the view is cleared.
    let mut painter = lock(&PAINTER);
    if let Some((sender, thread)) = painter.take() {
        drop(sender);
        // A failure to draw must not change the result of a command.
        let _ = thread.join();
    }
}

/// Draws frames until the sender of `ended` is dropped.
fn paint(state: &Mutex<State>, begun: Instant, ended: &Receiver<()>) {
    let bar = ProgressBar::with_draw_target(None, super::target());
    bar.set_style(ProgressStyle::with_template("{msg}").expect("the template is well formed"));
    loop {
        let is_last = ended.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout);
        let (unprinted, state): (Unprinted, State) = {
            let mut state = lock(state);
            if is_last {
                // Cases still run if the process is about to exit.
                while let Some((&id, _)) = state.cases.first() {
                    state.end_case(id);
                }
            }
            (std::mem::take(&mut state.unprinted), state.clone())
        };
        let (height, width) = Term::stderr().size();
        let colour = terminal::has_colour(&std::io::stderr());
        let canvas = Canvas { width: width.into(), height: height.into(), colour };
        if is_last {
            bar.finish_and_clear();
        } else {
            bar.set_message(canvas.frame(&state, begun.elapsed()).join("\n"));
        }
        let log = canvas.log(&unprinted);
        if !log.is_empty() {
            bar.suspend(|| terminal::draw(&(log.join("\n") + "\n")));
        }
        if is_last {
            return;
        }
        // A frame leaves the cursor at the right edge. There, the echo of Ctrl-C would begin a new row, and
        // the next frame would fail to erase the first row of this one.
        terminal::draw("\r");
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
