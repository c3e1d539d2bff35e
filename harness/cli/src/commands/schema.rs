//! `rashomon schema`: prints the JSON Schema of system files.

use crate::exit::Exit;

pub(crate) fn run() -> Exit {
    out!("{:#}\n", rashomon_run::plan::system_file_schema());
    Exit::Valid
}
