//! In a class, nothing that one file is or does changes the row of another.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use macro_rules_attribute::apply;

use crate::live_test;
use crate::support::{self, example, feed_command};

const QUICK: &str = "explore --seeds 1 -t 1s --rate 100 --nemesis none";

fn write_program(file: &Path, text: &str) {
    fs::write(file, text).unwrap();
    fs::set_permissions(file, Permissions::from_mode(0o755)).unwrap();
}

fn correct() -> String {
    format!("#!/bin/sh\nexec '{}' lin-kv\n", example("maelstrom").display())
}

#[apply(live_test!)]
fn each_odd_file_gets_its_row_with_the_cause() {
    let folder = tempfile::tempdir().unwrap();
    let (good, long) = (correct(), "n".repeat(250));
    let files: [(&[u8], &str, &str); 9] = [
        (b"plain", &good, "\"valid\""),
        (long.as_bytes(), &good, "\"valid\""),
        (b"del\x7f", &good, "\"valid\""),
        (b"crlf", &good.replace('\n', "\r\n"), "its first line ends with CRLF"),
        (b"syntax", "#!/bin/sh\necho 'SyntaxError: no' >&2\nexit 1", "status 1: SyntaxError: no"),
        (b"raft", "#!/bin/sh\nexit 3", "exited with status 3"),
        (b"M\xfcller", &good, "its name is not UTF-8"),
        (b"meta.yml", "student: 7", "\"unknown\""),
        (b"folder", "", "it is a folder"),
    ];
    let mut command = support::command(&folder, QUICK);
    for (name, text, _) in files {
        let file = folder.path().join(OsStr::from_bytes(name));
        if text.is_empty() {
            fs::create_dir(file).unwrap();
        } else {
            write_program(&file, text);
        }
        command.arg(OsStr::from_bytes(name));
    }
    let screen = feed_command(&mut command, "").exits(2).screen();
    let table = screen.lines().find_map(|line| line.strip_prefix("  table   ")).unwrap();
    let table = fs::read_to_string(folder.path().join(table)).unwrap();
    assert_eq!(table.lines().count(), 1 + files.len(), "{table}");
    for (row, (_, _, expected)) in table.lines().skip(1).zip(files) {
        assert!(row.contains(expected), "{expected}: {table}");
    }
    assert_eq!(screen.matches("Maelstrom's rules").count(), 1, "{screen}");
    let seeds =
        screen.lines().filter_map(|line| line.strip_prefix("exploring ")?.split(" from seed ").nth(1));
    assert_eq!(seeds.collect::<std::collections::BTreeSet<_>>().len(), 1, "{screen}");
}

#[apply(live_test!)]
fn no_output_goes_into_a_program() {
    let folder = tempfile::tempdir().unwrap();
    for (name, text, mode) in [("script", &*correct(), 0o644), ("empty", "", 0o755), ("other", "\0MZ", 0o755)]
    {
        let file = folder.path().join(name);
        fs::write(&file, text).unwrap();
        fs::set_permissions(&file, Permissions::from_mode(mode)).unwrap();
        for command in ["sim echo --summary", "sim echo --junit", "generate register --ops 1 --out"] {
            support::run(&folder, &format!("{command} {name}")).exits(254).logs("another kind of content");
            assert_eq!(fs::read_to_string(&file).unwrap(), text);
        }
    }
}

#[apply(live_test!)]
fn a_summary_without_its_name_spares_a_program_that_cannot_run() {
    let folder = tempfile::tempdir().unwrap();
    for name in ["ada.js", "bob"] {
        fs::write(folder.path().join(name), "print(1)").unwrap();
    }
    for files in ["ada.js bob", "bob ada.js"] {
        support::run(&folder, &format!("explore --summary {files}"))
            .exits(254)
            .logs("another kind of content");
    }
}
