//! Embeds the files below `programs` in the binary, so that adding a file needs no change to Rust code.

use std::path::Path;
use std::{env, fs, io};

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed=programs");
    let mut files = Vec::new();
    for folder in fs::read_dir("programs")? {
        let folder = folder?;
        for file in fs::read_dir(folder.path())? {
            let file = file?;
            let is_hidden = file.file_name().to_string_lossy().starts_with('.');
            if file.path().is_file() && !is_hidden && file.file_name() != "findings.json" {
                files.push((
                    Path::new(&folder.file_name()).join(file.file_name()),
                    fs::read_to_string(file.path())?,
                ));
            }
        }
    }
    // Sort without the extension, so that `etcd.toml` comes before `etcd-lock.toml`.
    files.sort_by_key(|(path, _)| (path.with_extension(""), path.clone()));
    let out = env::var_os("OUT_DIR").expect("Cargo sets it");
    fs::write(Path::new(&out).join("files.rs"), format!("&{files:?}"))
}
