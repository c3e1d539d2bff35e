//! The shell: operations and faults that a person types, in place of those of the workload and the nemesis.
//!
//! This module has the language and its help. Its parent carries the commands out. Everything
//! before and after them is an ordinary run: the same world, history, final reads, checkers and report.

mod command;
mod faults;
mod help;
mod output;

use std::collections::BTreeSet;

use rashomon_core::{FaultKind, NodeNames};
use rashomon_plan::{Plan, registry};
use rashomon_workloads::Syntax;

pub(crate) use command::{Command, Destination, Request};
pub(crate) use output::{RequestResult, describe};

/// The file with the commands of a run, in its folder.
pub(crate) const SCRIPT_FILE: &str = "script.txt";

/// Where the commands of a shell come from, and where its output goes.
pub trait Console {
    /// Called when the cluster is ready, with the words for tab completion: `commands` for the first word of
    /// a line, and `arguments` for the others.
    fn open(&mut self, commands: Vec<String>, arguments: Vec<String>);

    /// The next line. It must not block, since the cluster is observed meanwhile.
    fn read(&mut self) -> Input;

    /// Prints some lines.
    fn print(&mut self, text: &str);

    /// Whether a person types the lines. Ctrl-C then cancels a command, and not the run.
    fn is_interactive(&self) -> bool;

    /// The width of the output, in characters.
    fn width(&self) -> usize;
}

/// The result of [`Console::read`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Input {
    /// There is no line yet.
    Pending,
    /// A line.
    Line(String),
    /// The next line cannot be read, for this reason. The script ends with it.
    Unreadable(String),
    /// There are no more lines.
    End,
}

/// The language of one run.
pub(crate) struct Language {
    requests: Vec<Syntax>,
    /// The faults that this system can have on this machine.
    faults: Vec<FaultKind>,
    /// The unique numbers that earlier requests have used up.
    used: BTreeSet<i64>,
    pub(super) names: NodeNames,
}

impl Language {
    pub(crate) fn of(plan: &Plan) -> Language {
        let requests = match plan.custom_workload() {
            Some(workload) => workload.syntax.clone(),
            None => {
                Syntax::of(&registry::workload(&plan.workload).expect("a plan names a workload that exists"))
            }
        };
        Language {
            requests,
            faults: plan.possible_kinds(),
            used: BTreeSet::new(),
            names: plan.system.names(),
        }
    }
}
