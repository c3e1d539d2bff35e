//! The paths that commands get are not split or interpreted, wherever the user works.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use macro_rules_attribute::apply;
use tempfile::TempDir;

use crate::live_test;
use crate::support::{command, example, feed_command, store, wait};

const ODD: &str = "my pröject's $HOME: a,b";
const TEST: &str = "--fabric loopback --time-limit 1s --seed 1";

/// Each command fails unless its paths work without quotes.
const FILE: &str = r#"
base = "correct.toml"
path = ["bin"]
cluster.setup = "sh -c 'test -f {dir}/log && touch {shared}/file set-up'"
workload.custom.check = "sh -c 'test -s {history}'"

[node]
workdir = "{dir}"
env = { DATA = "{dir}", SCRIPT = "../start.sh" }
files."init.sh".text = "test -d {{ dir }} && test -d {{ shared }}"
init = ["sh -c 'sh {dir}/init.sh'", "sh -c 'test -f $SCRIPT'"]
command = "../start.sh correct {node} {ip} {first}"

[faults.drain]
start = "sh -c 'touch {dir}/{node}.drained'"
heal = "sh -c 'rm {dir}/{node}.drained'"
"#;
const START: &str = "#!/bin/sh\ntest -f $0 && test -d $(dirname $ANTITHESIS_SDK_LOCAL_OUTPUT) && exec test-store $1 $2 $3 $DATA $4";

/// A working folder and a folder of the system file with odd names, and a temporary folder for the harness.
struct Project(TempDir);

impl Project {
    fn new() -> Project {
        let project = Project(tempfile::tempdir().unwrap());
        let system = project.work().join(ODD);
        for folder in [system.join("bin"), project.temporary()] {
            fs::create_dir_all(folder).unwrap();
        }
        fs::write(system.join("correct.toml"), include_str!("../programs/store/store.toml")).unwrap();
        fs::write(system.join("store.toml"), FILE).unwrap();
        std::os::unix::fs::symlink(example("test-store"), system.join("bin/test-store")).unwrap();
        // A file that this process has open for writing could not be executed.
        let write = Command::new("sh")
            .args(["-c", "echo \"$0\" >start.sh && chmod +x start.sh", START])
            .current_dir(project.work())
            .status();
        assert!(write.unwrap().success());
        project
    }

    fn work(&self) -> PathBuf {
        self.0.path().join(ODD)
    }

    fn temporary(&self) -> PathBuf {
        self.0.path().join("tmp")
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = command(&self.work(), arguments);
        command.env("TMPDIR", self.temporary());
        command
    }

    /// A command with the system file as its last argument.
    fn with_system(&self, arguments: &str) -> Command {
        let mut command = self.command(arguments);
        command.arg(Path::new(ODD).join("store.toml"));
        command
    }

    fn has_links(&self) -> bool {
        fs::read_dir(self.temporary()).unwrap().next().is_some()
    }
}

fn await_condition(what: &str, mut holds: impl FnMut() -> bool) {
    let start = Instant::now();
    while !holds() {
        assert!(start.elapsed() < Duration::from_mins(1), "{what}");
        std::thread::sleep(Duration::from_millis(20));
    }
}

#[apply(live_test!)]
fn commands_and_templates_need_no_quotes() {
    let project = Project::new();
    let arguments = format!("test {TEST} --workload custom --nemesis drain --nemesis-interval 300ms");
    store::run(&mut project.with_system(&arguments)).ended.exits(0).prints("drain");
    feed_command(&mut project.with_system("check runs/latest --run-commands --system"), "").exits(0);
    assert!(!project.has_links());
}

#[apply(live_test!)]
fn exec_gets_plain_paths_and_a_killed_run_leaves_no_links() {
    let project = Project::new();
    let mut shell = project.with_system("shell --fabric loopback").spawn().unwrap();
    await_condition("the node starts", || project.work().join(ODD).join("set-up").exists());
    feed_command(project.command("exec n1 -- sh -c").arg("test -f {dir}/log -a -d {shared}"), "").exits(0);
    assert!(project.has_links());
    shell.kill().unwrap();
    wait(shell);
    await_condition("the links disappear", || !project.has_links());
}

#[apply(live_test!)]
fn a_fault_on_a_host_is_healed_after_the_links_of_its_run_are_gone() {
    let project = Project::new();
    let node = "hosts = ['127.0.0.1']\nready = { command = 'true' }";
    let fault =
        "start = \"sh -c 'touch {dir}/broken'\"\nheal = \"sh -c 'test -f healable && rm {dir}/broken'\"";
    let client = "command = 'bin/test-store correct lines'";
    let file = format!(
        "name = 'host'\nworkloads = ['read-write']\n[node]\n{node}\n[faults.break]\n{fault}\n[client.command]\n{client}"
    );
    let system = project.work().join(ODD);
    fs::write(system.join("store.toml"), file).unwrap();
    let broken = project.work().join("runs/latest/nodes/n1/data/broken");
    let mut test = project
        .with_system("test --nemesis break --nemesis-interval 300ms --rate 200 --concurrency 1")
        .spawn()
        .unwrap();
    await_condition("the fault begins", || broken.exists());
    test.kill().unwrap();
    wait(test);
    await_condition("the links disappear", || !project.has_links());
    fs::write(system.join("healable"), "").unwrap();
    feed_command(&mut project.command("heal runs/latest"), "").exits(0);
    assert!(!broken.exists() && !project.has_links());
}

#[apply(live_test!)]
fn a_run_is_refused_if_no_link_can_be_made() {
    let project = Project::new();
    fs::remove_dir(project.temporary()).unwrap();
    feed_command(&mut project.with_system(&format!("test {TEST}")), "")
        .exits(254)
        .logs("could misread the path")
        .logs("TMPDIR");
    assert!(!project.work().join("runs/latest/nodes/n1/pid").exists());
}
