//! Formats the events of `tracing` and the records of `log` as lines.
//!
//! `tracing-subscriber` is not used: it creates hash maps, which changes the order of the hash maps that
//! nodes create later. A run with logs could then differ from the same run without them.

use std::fmt::Debug;
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use rashomon_core::SmallMap;
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::span::{Attributes, Id, Record};
use tracing::subscriber::NoSubscriber;
use tracing::{Dispatch, Event, Level, Metadata, Subscriber, dispatcher};

/// Runs `node`, and passes what it logs on this thread to `write`, from the level `DEBUG` up.
///
/// A line looks like `INFO election{term=3}: my_raft::vote: granted to=2`. It has no time and no line break
/// at its end. The records of `log` are missing if the program has installed a logger of its own.
pub fn with_node_log<T>(write: fn(String), node: impl FnOnce() -> T) -> T {
    dispatcher::with_default(&dispatch(write), node)
}

pub(super) fn dispatch(write: impl Fn(String) + Send + Sync + 'static) -> Dispatch {
    // Register a second, unused subscriber. With only one subscriber, `tracing` disables a log statement if a
    // thread without a subscriber reaches it first.
    static SECOND: OnceLock<Dispatch> = OnceLock::new();
    SECOND.get_or_init(|| {
        if log::set_logger(&LogBridge).is_ok() {
            log::set_max_level(log::LevelFilter::Debug);
        }
        Dispatch::new(NoSubscriber::new())
    });
    Dispatch::new(LineSubscriber { write: Box::new(write), spans: Mutex::default() })
}

struct LineSubscriber {
    write: Box<dyn Fn(String) + Send + Sync>,
    spans: Mutex<Spans>,
}

#[derive(Default)]
struct Spans {
    open: SmallMap<u64, Span>,
    /// The ids of the entered spans, the innermost last.
    entered: Vec<u64>,
    last_id: u64,
}

struct Span {
    name: &'static str,
    fields: Fields,
    handles: usize,
}

#[derive(Default)]
struct Fields(Vec<String>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.0.push(match field.name() {
            "message" => format!("{value:?}"),
            name => format!("{name}={value:?}"),
        });
    }
}

impl LineSubscriber {
    fn spans(&self) -> MutexGuard<'_, Spans> {
        self.spans.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn write_line(&self, level: &str, target: &str, text: &str) {
        let spans = self.spans();
        let entered = spans.entered.iter().filter_map(|id| spans.open.get(id));
        let context: Vec<String> =
            entered.map(|span| format!("{}{{{}}}: ", span.name, span.fields.0.join(" "))).collect();
        (self.write)(format!("{level} {}{target}: {text}", context.concat()));
    }
}

impl Subscriber for LineSubscriber {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        *metadata.level() <= Level::DEBUG
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(LevelFilter::DEBUG)
    }

    fn event(&self, event: &Event<'_>) {
        let mut fields = Fields::default();
        event.record(&mut fields);
        self.write_line(event.metadata().level().as_str(), event.metadata().target(), &fields.0.join(" "));
    }

    fn new_span(&self, attributes: &Attributes<'_>) -> Id {
        let mut fields = Fields::default();
        attributes.record(&mut fields);
        let mut spans = self.spans();
        spans.last_id += 1;
        let id = spans.last_id;
        spans.open.insert(id, Span { name: attributes.metadata().name(), fields, handles: 1 });
        Id::from_u64(id)
    }

    fn record(&self, id: &Id, values: &Record<'_>) {
        let mut fields = Fields::default();
        values.record(&mut fields);
        if let Some(span) = self.spans().open.get_mut(&id.into_u64()) {
            span.fields.0.extend(fields.0);
        }
    }

    fn record_follows_from(&self, _: &Id, _: &Id) {}

    fn enter(&self, id: &Id) {
        self.spans().entered.push(id.into_u64());
    }

    fn exit(&self, id: &Id) {
        let entered = &mut self.spans().entered;
        if let Some(position) = entered.iter().rposition(|other| *other == id.into_u64()) {
            entered.remove(position);
        }
    }

    fn clone_span(&self, id: &Id) -> Id {
        if let Some(span) = self.spans().open.get_mut(&id.into_u64()) {
            span.handles += 1;
        }
        id.clone()
    }

    fn try_close(&self, id: Id) -> bool {
        let open = &mut self.spans().open;
        let Some(span) = open.get_mut(&id.into_u64()) else { return false };
        span.handles -= 1;
        let is_closed = span.handles == 0;
        if is_closed {
            open.remove(&id.into_u64());
        }
        is_closed
    }
}

/// Passes the records of `log` to the [`LineSubscriber`] of the current thread, if it has one.
struct LogBridge;

impl log::Log for LogBridge {
    fn enabled(&self, metadata: &log::Metadata<'_>) -> bool {
        metadata.level() <= log::Level::Debug && dispatcher::get_default(Dispatch::is::<LineSubscriber>)
    }

    fn log(&self, record: &log::Record<'_>) {
        dispatcher::get_default(|current| {
            if let Some(subscriber) = current.downcast_ref::<LineSubscriber>() {
                subscriber.write_line(record.level().as_str(), record.target(), &record.args().to_string());
            }
        });
    }

    fn flush(&self) {}
}
