//! The build script of each family: lists its systems, so that a new one needs only its `pub mod` line.
//!
//! A macro could declare the modules and the list at once, but would hide the modules from rustfmt.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=src");
    let mut systems = Vec::new();
    for module in between(&fs::read_to_string("src/lib.rs")?, "pub mod ", ';') {
        let read = |file| fs::read_to_string(format!("src/{module}/{file}")).unwrap_or_default();
        let text = read("mod.rs") + &read("system.rs");
        let types = between(&text, "impl System for ", ' ');
        if types.is_empty() {
            println!("cargo::error=src/{module} has no `impl System for` in mod.rs or system.rs");
        }
        systems.extend(types.iter().map(|name| format!("AnySystem::of::<{module}::{name}>()")));
    }
    let out = env::var_os("OUT_DIR").expect("Cargo sets it");
    fs::write(Path::new(&out).join("systems.rs"), format!("vec![{}]", systems.join(", ")))
}

/// What follows `start` at the beginning of lines, up to `end`.
fn between<'a>(text: &'a str, start: &str, end: char) -> Vec<&'a str> {
    text.lines().filter_map(|line| line.strip_prefix(start)?.split(end).next()).collect()
}
