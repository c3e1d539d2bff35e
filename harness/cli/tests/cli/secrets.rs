//! No secret reaches the terminal or a file of the results, and hiding one changes no verdict.

use std::fs;
use std::path::Path;
use std::process::Command;

use macro_rules_attribute::apply;
use tempfile::TempDir;

use crate::live_test;
use crate::support::arguments::words;
use crate::support::{Ended, command, example, feed_command, store};

const PLAN: &str = r#"{"version": 1, "time-limit": "300ms", "rate": 100, "concurrency": 1, "seed": 1,
    "fabric": "loopback", "nemesis": {"kinds": []}}"#;
const TEST: &str = "test store.toml --plan plan.json";
const PASSWORD: &str = "Fake/Pass+w0rd@7Qz";
const TOKEN: &str = "fake-token-5d8b1c9e7a";

/// A store whose node first runs `script`, with the setting `password` as its argument.
fn folder(script: &str, overrides: &str) -> TempDir {
    let command = "node.command = 'sh start.sh {password} {behaviour} {node} {ip} {dir} {first}'";
    let folder = store::folder(&format!("{command}\n{overrides}"), PLAN);
    fs::write(folder.path().join("start.sh"), format!("{script}\nshift\nexec test-store \"$@\"")).unwrap();
    folder
}

/// Runs a command, and asserts that neither its output nor the results have one of the secrets.
#[track_caller]
fn run_without(secrets: &[&str], command: &mut Command) -> Ended {
    let ended = store::run(command).ended;
    assert_hidden(secrets, &ended, command.get_current_dir().unwrap());
    ended
}

#[track_caller]
fn assert_hidden(secrets: &[&str], ended: &Ended, folder: &Path) {
    let mut folders = Vec::from_iter(Some(folder.join("runs")).filter(|runs| runs.exists()));
    let mut texts = vec![("the output".to_owned(), ended.screen())];
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            let content = fs::read(&path).unwrap_or_default();
            let name = path.display().to_string();
            texts.push((name.clone(), name + &String::from_utf8_lossy(&content)));
            folders.extend(Some(path).filter(|path| path.is_dir() && !path.is_symlink()));
        }
    }
    for (place, text) in texts {
        assert!(secrets.iter().all(|secret| !text.contains(secret)), "{place} has a secret: {text:.3000}");
    }
}

fn stored(folder: &TempDir, name: &str) -> String {
    fs::read_to_string(folder.path().join("runs/latest").join(name)).unwrap()
}

#[apply(live_test!)]
fn a_password_in_a_command_ends_with_its_word() {
    let words =
        "--password=Hq7&Amp92kLmZ --password=Hq8(Zx81,QwTT --password -Zx82QwTT9k --db-pass $Dl7kq29ZxWm";
    let command_line =
        format!("node.command = 'sh start.sh {words} {{behaviour}} {{node}} {{ip}} {{dir}} {{first}}'");
    let folder = store::folder(&command_line, PLAN);
    fs::write(folder.path().join("start.sh"), "echo \"$@\"\nshift 6\nexec test-store \"$@\"").unwrap();
    run_without(&["Amp92kLmZ", "Zx81", "Zx82QwTT9k", "Dl7kq29ZxWm"], &mut command(&folder, TEST)).exits(0);
}

#[apply(live_test!)]
fn the_password_of_a_url_is_hidden_with_its_raw_delimiters() {
    let url = |word: &str| format!("postgres://ada:Hq7#{word}/Zx?8@1@db/shop");
    let file = format!("settings = {{ password = 'test', a = '', b = '{}' }}", url("InFile"));
    let file = file + "\nnode.env = { A = '{a}', B = '{b}' }";
    let folder = folder("echo \"$A $B $C\"; echo \"$A $B $C\" | sed 's,postgres://,,g'", &file);
    let mut test = command(&folder, TEST);
    test.args(["--set", &format!("a={}", url("InFlag"))]).env("C", url("Inherited"));
    run_without(&["Hq7", "Zx?8"], &mut test).exits(0);
    assert!(stored(&folder, "nodes/n1/stderr.log").contains("ada:{env.C.password}@db/shop"));
}

#[apply(live_test!)]
fn a_password_in_the_file_is_hidden_and_the_copy_replays_with_its_variable() {
    let file = format!("settings.password = '{PASSWORD}'\nnode.files.conf.text = 'requirepass {PASSWORD}'");
    let folder = folder("echo \"using $1\"; grep -qF \"requirepass $1\" \"$5/conf\" || exit 3", &file);
    run_without(&[PASSWORD], &mut command(&folder, TEST)).exits(0);
    assert!(stored(&folder, "nodes/n1/stderr.log").contains("using {env.RASHOMON_PASSWORD}"));

    fs::remove_file(folder.path().join("store.toml")).unwrap();
    let mut replay = command(&folder, "test --replay runs/latest");
    feed_command(&mut replay, "").exits(254).logs("RASHOMON_PASSWORD is not set").logs("stands for a secret");
    run_without(&[PASSWORD], replay.env("RASHOMON_PASSWORD", PASSWORD)).exits(0);
}

#[apply(live_test!)]
fn a_setting_is_stored_as_a_variable_that_a_replay_asks_for() {
    let folder = folder("echo \"using $1\"; test \"$1\" != unused", "settings.password = 'unused'");
    let outputs = "--junit runs/junit.xml --summary runs/summary.md";
    run_without(&[PASSWORD], &mut command(&folder, &format!("{TEST} {outputs} --set password={PASSWORD}")))
        .exits(0);
    assert!(stored(&folder, "plan.json").contains(r#""password": "{env.RASHOMON_SET_PASSWORD}""#));

    let mut replay = command(&folder, "test --replay runs/latest");
    feed_command(&mut replay, "")
        .exits(254)
        .logs("the setting `password`: the variable RASHOMON_SET_PASSWORD");
    run_without(&[PASSWORD], replay.env("RASHOMON_SET_PASSWORD", PASSWORD)).exits(0);
}

#[apply(live_test!)]
fn a_crash_shows_no_variable_no_encoding_of_one_and_no_header() {
    let script = r#"(sleep 0.1
        echo "panic: $1 $DEPLOY_TOKEN $(printf "app:$1" | base64) ${CACHE#*//}"
        echo "Authorization: Bearer $(cat bearer.txt), $MAX_TOKENS $SSH_AUTH_SOCK"
    ) >&2"#;
    let folder = folder(script, "settings.password = '{env.DB_PASSWORD}'\nnode.fatal-log = '^panic'");
    fs::write(folder.path().join("bearer.txt"), "unknown-to-the-harness").unwrap();
    let mut test = command(&folder, &format!("{TEST} --junit runs/junit.xml"));
    test.env("DB_PASSWORD", PASSWORD).env("DEPLOY_TOKEN", TOKEN).env("CACHE", "redis://ada:s3same@cache");
    test.env("MAX_TOKENS", "4096").env("SSH_AUTH_SOCK", "/tmp/ssh-4eC39HqLyj/agent");
    let in_base64 = "a2UvUGFzcyt3MHJkQDdRe";
    run_without(&[PASSWORD, TOKEN, in_base64, "s3same", "unknown-to-the-harness"], &mut test).exits(1);
    let log = stored(&folder, "nodes/n1/stderr.log");
    assert!(log.contains("{env.DB_PASSWORD} {env.DEPLOY_TOKEN} YXBwOk{env.DB_PASSWORD.base64}"), "{log}");
    assert!(log.contains("Bearer REDACTED, 4096 /tmp/ssh-4eC39HqLyj/agent"), "{log}");
}

#[apply(live_test!)]
fn a_secret_that_is_also_a_name_a_key_or_a_value_changes_no_verdict() {
    let folder = folder("echo \"a $1 for store\"", "settings.password = 'test'\nnode.env.TOKEN = 'store'");
    let mut test = command(&folder, TEST);
    test.env("A_PASSWORD", "read-write")
        .env("B_PASSWORD", "concurrency")
        .env("C_TOKEN", "1")
        .env("D_SECRET", "value");
    store::run(&mut test).ended.exits(0);
    assert!(stored(&folder, "nodes/n1/stderr.log").contains("a test for store"));
    assert!(stored(&folder, "system/start.sh").contains("test-store"));
    assert!(stored(&folder, "system/store.toml").contains("settings.password = '{env.RASHOMON_PASSWORD}'"));
    store::run(&mut command(&folder, "test --replay runs/latest")).ended.exits(0);
}

#[apply(live_test!)]
fn an_inherited_value_is_hidden_without_a_secret_name_unless_the_file_has_it() {
    let script = "echo \"$GH_PAT $HOOK $CLUSTER $STAGE\"";
    let folder = folder(script, "settings.password = 'test'\nnode.env.ID = 'cluster-8y3m1r5t0w'");
    let mut test = command(&folder, TEST);
    test.env("GH_PAT", TOKEN).env("HOOK", "https://example.test/T01/4eC39HqLyj");
    test.env("CLUSTER", "cluster-8y3m1r5t0w").env("STAGE", "production");
    // Results and their checks need these words.
    test.env("A", "linearizable-register")
        .env("B", r#""type":"invoke""#)
        .env("C", "n1")
        .env("D", "read-write");
    run_without(&[TOKEN, "4eC39HqLyj"], &mut test).exits(0);
    let log = stored(&folder, "nodes/n1/stderr.log");
    assert!(log.contains("{env.GH_PAT} {env.HOOK} cluster-8y3m1r5t0w production"), "{log}");
    assert!(stored(&folder, "verdict.json").contains("linearizable-register"));
    feed_command(&mut command(&folder, "check runs/latest"), "").exits(0);
}

#[apply(live_test!)]
fn a_node_is_ready_by_a_line_that_has_a_secret_or_no_end() {
    for (line, pattern) in [("echo \"open /?token=$(cat own)\"", "token=[0-9a-f]{12}"), ("printf up", "^up")]
    {
        let file = format!("settings.password = 'test'\nnode.ready = {{ log = '{pattern}' }}");
        let folder = folder(&format!("{line}\nexec >/dev/null 2>&1"), &file);
        fs::write(folder.path().join("own"), "5d8b1c9e7a3f").unwrap();
        run_without(&["5d8b1c9e7a3f"], command(&folder, TEST).env("DEPLOY_TOKEN", TOKEN)).exits(0);
    }
}

#[apply(live_test!)]
fn a_script_with_a_key_is_not_copied() {
    let folder = folder(&format!("API_KEY={TOKEN}\necho \"using $API_KEY\""), "settings.password = 'test'");
    run_without(&[TOKEN], &mut command(&folder, TEST)).exits(0);
    assert!(stored(&folder, "system.json").contains(r#""start.sh": "contains a secret""#));
}

#[apply(live_test!)]
fn a_comparison_a_shell_and_a_program_for_maelstrom_show_no_secret() {
    let folder = folder("echo \"using $1\"", "settings.password = 'test'");
    let flags = "--fabric loopback --nemesis none --steady-time 300ms --rate 50";
    let compare = format!("compare store.toml {flags} --search 0s --vary password={PASSWORD},{TOKEN}");
    run_without(&[PASSWORD, TOKEN], &mut command(&folder, &compare)).prints("{env.RASHOMON_SET_PASSWORD_2}");

    let mut shell =
        command(&folder, &format!("shell store.toml --fabric loopback --set password={PASSWORD}"));
    let ended = feed_command(&mut shell, "write x 1\n").prints("password={env.RASHOMON_SET_PASSWORD}");
    assert_hidden(&[PASSWORD], &ended, folder.path());

    let script = format!("echo \"$@\" >&2; exec '{}' correct lines", example("test-store").display());
    let node = folder.path().join("node.sh");
    fs::write(&node, script).unwrap();
    let maelstrom =
        words("maelstrom test -w echo --time-limit 1 --bin").path("/bin/sh").words("--").path(node);
    let ended = feed_command(command(&folder, maelstrom).args(["--token", TOKEN]), "");
    assert_hidden(&[TOKEN], &ended, folder.path());
    assert!(stored(&folder, "nodes/n1/stderr.log").contains("--token {env.RASHOMON_"));
}

#[apply(live_test!)]
fn a_usage_error_quotes_no_secret() {
    let folder = folder("", "settings.password = 'test'");
    for flags in
        ["--set pasword_token=hunter", "--nodes password=hunter", "password=hunter", "-w password=hunter"]
    {
        run_without(&["hunter"], &mut command(&folder, &format!("test store.toml {flags}"))).exits(254);
    }
}
