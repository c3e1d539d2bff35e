//! What the nodes of a world run.

use rashomon_core::erased::{AnySystem, AnyValue};
use rashomon_core::plain_debug;

use crate::Program;

pub(super) enum Code {
    Rust(Box<AnySystem>),
    Program(Box<dyn Program>),
}

impl Code {
    /// The system, for a step that only state machines take.
    pub(super) fn system(&self) -> &AnySystem {
        let Code::Rust(system) = self else { unreachable!("a program has no state machine") };
        system
    }

    /// The program, for a step that only its processes take.
    pub(super) fn program(&mut self) -> &mut dyn Program {
        let Code::Program(program) = self else { unreachable!("a system in Rust has no process") };
        program.as_mut()
    }

    pub(super) fn is_program(&self) -> bool {
        matches!(self, Code::Program(_))
    }

    pub(super) fn kind(&self, message: &AnyValue) -> String {
        match self {
            Code::Rust(system) => (system.message_kind)(message),
            Code::Program(program) => program.kind(message),
        }
    }

    /// The text of a message for the trace, and whether it is known to be a reply.
    pub(super) fn describe(&self, message: &AnyValue) -> (String, bool) {
        match self {
            Code::Rust(_) => (plain_debug(message), false),
            Code::Program(program) => program.describe(message),
        }
    }
}
