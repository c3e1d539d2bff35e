//! Finds the innermost stack frame of a program's own code in the output of a crashed process.
//!
//! An exception from a library, such as a JSON parser, does not identify a bug: two bugs may differ only in
//! the call that led to it. Line numbers are left out, since they change with every edit.

/// Parts of the paths of Python's own modules, and of installed packages.
const PYTHON_LIBRARIES: [&str; 2] = ["/lib/python", "<frozen "];
const PYTHON_PACKAGES: &str = "-packages/";
/// Parts of the frames that belong to a runtime, a logger or an installed package.
const JAVA_LIBRARIES: [&str; 6] = ["java.", "javax.", "jdk.", "sun.", "scala.", "kotlin."];
const NODE_LIBRARIES: [&str; 4] = ["node:", "node_modules/", "<anonymous>)", "(native)"];
const GO_LIBRARIES: [&str; 7] =
    ["panic(", "internal/", "syscall.", "runtime.", "runtime/", "log.", "go.uber.org/zap"];

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    /// The exception of a Python traceback, or the message of a Go panic. It need not be the last line of the
    /// log: a server's own message or a dump of all threads may follow.
    pub(super) error: Option<String>,
    pub(super) frame: String,
}

pub(super) fn find(lines: &[String]) -> Option<Origin> {
    let other = || rust(lines).or_else(|| go(lines)).or_else(|| jvm(lines)).or_else(|| java_or_node(lines));
    let is_panic = |line: &&String| ["panic: ", "fatal error: "].iter().any(|start| line.starts_with(start));
    let error = || lines.iter().find(is_panic).cloned();
    python(lines, |path| !path.contains(PYTHON_PACKAGES) && !is_python_library(path))
        .or_else(|| python(lines, |path| path.contains(PYTHON_PACKAGES)))
        .or_else(|| Some(Origin { error: error(), frame: other()?.to_owned() }))
}

fn is_python_library(path: &str) -> bool {
    PYTHON_LIBRARIES.iter().any(|part| path.contains(part))
}

fn file_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

/// The innermost frame of a Python traceback whose file satisfies `is_own`. Python prints that frame last.
fn python(lines: &[String], is_own: fn(&str) -> bool) -> Option<Origin> {
    (1..lines.len()).rev().find_map(|at| {
        let path = lines[at - 1].strip_prefix("  File \"")?.split('"').next().filter(|path| is_own(path))?;
        let statement = lines[at].strip_prefix("    ")?;
        let error = lines[at..].iter().find(|line| !line.starts_with(' ')).cloned();
        Some(Origin { error, frame: format!("{}: {}", file_name(path), statement.trim()) })
    })
}

fn rust(lines: &[String]) -> Option<&str> {
    let place = lines.iter().rev().find_map(|line| line.split_once(" panicked at "))?.1;
    place.split(':').next().map(file_name)
}

fn go(lines: &[String]) -> Option<&str> {
    let start =
        lines.iter().position(|line| line.starts_with("goroutine ") && line.ends_with("[running]:"))?;
    let mut calls = lines[start + 1..].iter().take_while(|line| !line.is_empty());
    let is_own =
        |call: &&String| !call.starts_with('\t') && !GO_LIBRARIES.iter().any(|own| call.starts_with(own));
    Some(file_name(calls.find(is_own)?.rsplit_once('(')?.0))
}

/// The function, or else the library, in which the JVM itself has crashed: `# C  [libkv.so+0x4f]  open+0x12`.
fn jvm(lines: &[String]) -> Option<&str> {
    let heading = lines.iter().rposition(|line| line == "# Problematic frame:")?;
    let mut words = lines.get(heading + 1)?.split([' ', '[']);
    // A method of Java has its signature in parentheses.
    let place =
        words.clone().find(|word| word.contains('(')).or_else(|| words.rfind(|word| word.contains('+')))?;
    place.split(['(', '+']).next()
}

/// The first frame outside of libraries, in the last stack trace that has one. In Java, the last trace is the
/// root cause.
fn java_or_node(lines: &[String]) -> Option<&str> {
    let is_own = |frame: &&str| {
        !JAVA_LIBRARIES.iter().any(|own| frame.starts_with(own))
            && !NODE_LIBRARIES.iter().any(|own| frame.contains(own))
    };
    let mut traces = lines.split(|line| !line.starts_with(char::is_whitespace)).rev();
    let frame = traces.find_map(|trace| {
        trace.iter().filter_map(|line| line.trim_start().strip_prefix("at ")).find(is_own)
    })?;
    frame.split(['(', ':']).next().map(|name| file_name(name).trim())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_of_libraries_are_skipped() {
        let file = |path: &str, code: &str| format!("  File \"{path}\", line 3, in f\n    {code}\n");
        let json = "/usr/lib/python3/json/a.py";
        let server = "/usr/lib/python3/dist-packages/server.py";
        for (log, frame) in [
            (file("/a/kv.py", "load(log)") + &file(json, "raise") + "Bad", "kv.py: load(log)"),
            (file("kv.py", "boot()") + "Bad\n" + &file(server, "raise") + "Halt", "kv.py: boot()"),
            (file(server, "parse(x)") + &file(json, "raise") + "Bad", "server.py: parse(x)"),
            ("thread 'main' panicked at src/wal.rs:1:2:\nbad".into(), "wal.rs"),
            (
                "goroutine 1 [running]:\npanic({0x1})\n\tp.go:1\na.io/kv.(*Log).Open(0x2)".into(),
                "kv.(*Log).Open",
            ),
            (
                "A\n\tat kv.Main.run(M.java:1)\nB\n\tat java.io.F.read(F)\n\tat kv.Log.open(L)".into(),
                "kv.Log.open",
            ),
            ("Bad\n    at JSON.parse (<anonymous>)\n    at load (/a/kv.js:1:2)".into(), "load"),
            ("goroutine 7 [sleep]:\nmain.idle()\n\ngoroutine 1 [running]:\nmain.run()".into(), "main.run"),
            ("#\n# Problematic frame:\n# C  [libkv.so+0x4f]  open+0x12\n#".into(), "open"),
            ("#\n# Problematic frame:\n# J 7 c2 kv.Log.read(J)I (9 bytes) [0x1+0x2]".into(), "kv.Log.read"),
        ] {
            let lines: Vec<String> = log.lines().map(str::to_owned).collect();
            assert_eq!(find(&lines).map(|origin| origin.frame).as_deref(), Some(frame));
        }
    }
}
