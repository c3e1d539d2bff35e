//! `rashomon schema`: prints the JSON Schema of system files.

use crate::exit::Exit;

pub(crate) fn run() -> Exit {
    out!("{}", rashomon_system_file::SCHEMA);
    Exit::Valid
}
