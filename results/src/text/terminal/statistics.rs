//! The tables of errors and faults, and the totals.

use rashomon_core::Validity;

use super::page::Page;
use super::table::{Align, Table};
use crate::text::describe;
use crate::{Coverage, ErrorCount, Totals};

impl Page {
    pub(super) fn errors(&mut self, errors: &[ErrorCount]) {
        let mut table = Table::new(&[
            ("count", Align::Right),
            ("ops", Align::Left),
            ("nodes", Align::Left),
            ("commonest errors", Align::Left),
        ]);
        for error in errors {
            table.marked_row(describe::error_cells(error).into(), false);
        }
        self.lines.extend(table.lines(2, self.width, self.paint, str::to_owned));
    }

    pub(super) fn coverage(&mut self, coverage: &[Coverage], is_minimal: bool) {
        let mut table = Table::new(&[
            ("fault", Align::Left),
            ("injected", Align::Right),
            ("took effect", Align::Right),
            ("effect", Align::Left),
        ]);
        for fault in coverage {
            let effect = match (is_minimal && fault.injected > 0, fault.took_effect > 0) {
                (true, true) => format!("needed for the failure; {}", fault.effect()),
                (true, false) => "needed for the failure".to_owned(),
                (false, _) => fault.effect(),
            };
            table.marked_row(
                vec![
                    fault.kind.to_string(),
                    fault.injected.to_string(),
                    fault.took_effect.to_string(),
                    effect,
                ],
                fault.took_effect == 0 && !is_minimal,
            );
        }
        let paint = self.paint;
        self.lines.extend(table.lines(2, self.width, paint, |line| paint.validity(Validity::Unknown, line)));
    }

    pub(super) fn totals(&mut self, totals: &Totals, ended: &str) {
        let took = describe::span(totals.active());
        let rate = if totals.has_times() {
            format!(" in {took} ({:.0} ok/s)", totals.ok_rate())
        } else {
            String::new()
        };
        self.line(format!(
            "  {}{rate}: {} ok, {} fail, {} info",
            describe::counted(totals.ops, "op", "ops"),
            describe::count(totals.ok),
            describe::count(totals.fail),
            describe::count(totals.info),
        ));
        let first_ok = totals
            .first_ok
            .map(|time| format!("first ok after {}", describe::span(time.since(rashomon_core::Time::ZERO))));
        let leaders =
            totals.leader_changes.map(|n| describe::counted(n, "change of leader", "changes of leader"));
        let more: Vec<String> = first_ok.into_iter().chain(leaders).chain([ended.to_owned()]).collect();
        self.line(format!("  {}", more.join("; ")));
    }
}
