//! Embeds the pages of the book for `rashomon docs`. A published crate has its own copy of them.
//!
//! Also passes on the optimisation level, which Cargo gives only to build scripts.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rustc-env=OPT_LEVEL={}", env::var("OPT_LEVEL").expect("Cargo sets it"));

    let book = if Path::new("docs").is_dir() { "docs" } else { "../../docs" };
    println!("cargo::rerun-if-changed={book}");
    let read = |page: &str| {
        let path = format!("{book}/{page}.md");
        fs::read_to_string(&path).map_err(|error| io::Error::other(format!("{path}: {error}")))
    };
    let contents = read("SUMMARY")?;
    let mut pages = Vec::new();
    for line in contents.lines().filter_map(|line| line.strip_suffix(".md)")) {
        if let Some((title, page)) = line.split_once('[').and_then(|(_, link)| link.split_once("](")) {
            pages.push((page, title, read(page)?));
        }
    }
    let out = env::var_os("OUT_DIR").expect("Cargo sets it");
    fs::write(Path::new(&out).join("pages.rs"), format!("&{pages:?}"))
}
