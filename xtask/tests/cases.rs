//! Runs the cases in `.ci/cases` against the binary that `RASHOMON` names. `.ci/run` starts it with nextest.

fn main() -> anyhow::Result<std::process::ExitCode> {
    xtask::cases::main(env!("CARGO_BIN_EXE_xtask").as_ref())
}
