//! The verdicts for one store: behaviour x fault x workload x command. See
//! `contributing/verdict-table.md`.

mod cell;
mod rows;
#[expect(dead_code, reason = "the table uses only a part")]
#[path = "../support/mod.rs"]
mod support;

use std::process::ExitCode;
use std::{env, thread};

use libtest_mimic::{Arguments, Trial};
use rashomon_core::{FaultKind, panic_message};

use cell::{Cell, Column};
use rows::ROWS;
use support::starvation::{may_skip, skip_if_starved};

/// The cells that run without `RASHOMON_WHOLE_TABLE`. They need neither root nor the tun network.
const SHORT: &[&str] = &[
    "correct/kill/read-write/test",
    "correct/kill/custom/explore",
    "correct/pause/custom/test",
    "correct/stop/read-write/explore",
    "correct/kill-child/read-write/test",
    "correct/wipe/read-write/test",
    "correct/truncate/custom/test",
    "correct/fsync-error/read-write/test",
    "correct/drain/custom/test",
    "404-at-start/kill/read-write/test",
    "error-in-200/none/read-write/test",
    "status-on-stop/stop/read-write/test",
    "spared-role/kill/read-write/explore",
    "dead/bit-flip/custom/test",
    "never-ready/none/read-write/test",
    "read-only/none/custom/test",
    "hangs-on-damage/none/read-write/test",
    "segfault-on-stop/none/read-write/test",
    "abort-on-stop/drain/custom/explore",
    "ignores-sigterm/none/read-write/test",
    "segfault-later/none/read-write/test",
    "segfault-supervised/none/custom/test",
    "lost-writes/none/custom/test",
];

/// The pairs of workload and command.
const MODES: [(&str, &str); 4] =
    [("read-write", "test"), ("custom", "explore"), ("custom", "test"), ("read-write", "explore")];

fn main() -> ExitCode {
    let is_whole = env::var_os("RASHOMON_WHOLE_TABLE").is_some();
    let mut arguments = Arguments::from_args();
    // Cells mostly wait, so there are more threads than cores.
    arguments.test_threads.get_or_insert(10);
    let trials = cells(is_whole).into_iter().map(|cell| trial(cell, &arguments));
    libtest_mimic::run(&arguments, trials.collect()).exit_code()
}

/// The first row and the first two columns have all modes. Elsewhere the modes rotate.
fn cells(is_whole: bool) -> Vec<Cell> {
    let kinds = FaultKind::builtin().chain([FaultKind::custom("drain").unwrap()]);
    let columns: Vec<Column> =
        [Column::None, Column::Default].into_iter().chain(kinds.map(Column::Fault)).collect();
    let mut cells = Vec::new();
    for (y, row) in ROWS.iter().enumerate() {
        for (x, &column) in columns.iter().enumerate() {
            for (mode, (workload, command)) in MODES.into_iter().enumerate() {
                // A period of three is independent of the rotation of the four modes.
                let cell = Cell { row, column, workload, command, prefers_cluster: (x + y + mode) % 3 == 0 };
                let has_turn = y == 0 || x < 2 || (x + y) % MODES.len() == mode;
                if cell.is_applicable() && (is_whole && has_turn || SHORT.contains(&cell.name().as_str())) {
                    cells.push(cell);
                }
            }
        }
    }
    assert!(is_whole || cells.len() == SHORT.len(), "the short part names an unknown cell");
    cells
}

fn trial(cell: Cell, arguments: &Arguments) -> Trial {
    let Err(reason) = cell.check_machine() else {
        // A retry or a skip is reported under the name of its thread.
        let thread = thread::Builder::new().name(cell.name());
        return Trial::test(cell.name(), move || {
            let run = move || skip_if_starved(|| cell.run().unwrap_or_else(|error| panic!("{error}")));
            thread.spawn(run)?.join().map_err(|panic| panic_message(panic.as_ref()).into())
        });
    };
    let message = format!("SKIPPED {}: {reason}", cell.name());
    let trial = Trial::test(cell.name(), || Err(reason.into()));
    if !arguments.is_filtered_out(&trial) {
        eprintln!("{message}");
    }
    trial.with_ignored_flag(may_skip())
}
