//! `rashomon schema`: prints the JSON Schema of system files or of plans.

use rashomon_plan::system_files::{plan_schema, system_file_schema};

use crate::exit::Exit;

pub(crate) fn run(plans: bool) -> Exit {
    let schema = if plans { plan_schema() } else { system_file_schema() };
    out!("{schema:#}\n");
    Exit::Valid
}
