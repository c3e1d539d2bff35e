//! Roles with images, and Compose projects. A script stands in for Docker; `.ci/run images` uses the real
//! one.

use std::collections::BTreeSet;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::support::store::{self, Outcome};
use crate::support::{command, example, wait};

const ENGINE: &str = r#"#!/bin/sh
cd "$(dirname "$0")"
echo "$*" >>calls
case "$*" in
    "image inspect store") cat image.json ;;
    create* | rm*) echo container ;;
    export*) cat image.tar ;;
    "compose version"*) echo 2.0.0 ;;
    "compose --file - "*) echo '{"services": {"all": {"environment": {"TOKEN": "top-secret"}}}}' ;;
    compose*--no-interpolate) [ ! -e has-variable-include ] && cat project.json ;;
    compose*config*) cat project.json ;;
    *) echo "no such image" >&2 && exit 1 ;;
esac"#;

const CLIENT: &str = r#"
name = "store"
workloads = ["read-write"]
defaults.rate = 100
client.http.base = "http://{ip}:8000"
client.http.read = { get = "/{key}", value = "/value" }
client.http.write = { put = "/{key}/{value}", expect = { "/done" = true } }
"#;

/// The programs in the image: the store and a few tools.
fn programs() -> impl Iterator<Item = PathBuf> {
    let tools = ["sh", "cat", "mv", "rm", "mkdir", "sleep"].map(|name| Path::new("/bin").join(name));
    tools.into_iter().chain([example("test-store")])
}

/// The paths of the shared libraries that the programs need.
static LIBRARIES: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let mut libraries = BTreeSet::new();
    for program in programs() {
        let output = String::from_utf8(Command::new("ldd").arg(program).output().unwrap().stdout).unwrap();
        libraries.extend(output.split_whitespace().filter(|word| word.starts_with('/')).map(str::to_owned));
    }
    libraries
});

/// A folder with the engine, an image of the store and a few tools, and a system file with these lines.
fn folder(lines: &str) -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let mut archive = tar::Builder::new(File::create(folder.path().join("image.tar")).unwrap());
    for library in LIBRARIES.iter() {
        archive.append_path_with_name(library, &library[1..]).unwrap();
    }
    for program in programs() {
        archive.append_path_with_name(&program, Path::new("bin").join(program.file_name().unwrap())).unwrap();
    }
    for (path, text) in [
        ("volume/seed", "from the image"),
        ("layer/old", "old"),
        ("layer/gone/file", ""),
        ("opt/antithesis/test/v1/main/finally_check", ""),
    ] {
        let mut header = tar::Header::new_gnu();
        header.set_size(text.len() as u64);
        header.set_mode(0o644);
        header.set_uid(0);
        header.set_gid(0);
        archive.append_data(&mut header, path, text.as_bytes()).unwrap();
    }
    archive.finish().unwrap();
    let config = json!({
        "Entrypoint": ["sh", "-c", "exec test-store $BEHAVIOUR n1 0.0.0.0 $0 0.0.0.0"], "Cmd": ["/volume"],
        "Env": ["BEHAVIOUR=correct"], "Volumes": {"/volume": {}}, "WorkingDir": "/layer",
        "Healthcheck": {"Test": ["CMD-SHELL", "[ -e /volume/log ] || [ -e log ]"]},
    });
    let image = json!([{"Id": "ab".repeat(32), "Config": config}]).to_string();
    let system = format!("{CLIENT}{lines}");
    for (name, text) in
        [("engine", ENGINE), ("image.json", &image), ("store.toml", &system), ("own/file", "mine")]
    {
        fs::create_dir_all(folder.path().join(name).parent().unwrap()).unwrap();
        fs::write(folder.path().join(name), text).unwrap();
    }
    fs::set_permissions(folder.path().join("engine"), Permissions::from_mode(0o755)).unwrap();
    folder
}

fn with_engine(folder: &TempDir, arguments: &str) -> Command {
    let mut command = command(folder, arguments);
    command.env("RASHOMON_ENGINE", folder.path().join("engine")).env("XDG_CACHE_HOME", folder.path());
    command
}

/// Tests the system with these faults, each a time, a kind and perhaps a point.
fn test(folder: &TempDir, script: &[Value]) -> Outcome {
    test_file(folder, "store.toml", script)
}

fn test_file(folder: &TempDir, file: &str, script: &[Value]) -> Outcome {
    let plan = json!({"version": 1, "time-limit": "2s", "seed": 1, "disk": "default", "nemesis": {"script": script}});
    fs::write(folder.path().join("plan.json"), plan.to_string()).unwrap();
    store::run(&mut with_engine(folder, &format!("test {file} --plan plan.json")))
}

fn power_failures() -> [Value; 3] {
    ["500ms", "1s", "1500ms"].map(|at| json!({"at": at, "do": {"fault": "power-off"}, "for": "50ms"}))
}

fn log(folder: &TempDir, node: &str) -> String {
    fs::read_to_string(folder.path().join(format!("runs/latest/nodes/{node}/stderr.log"))).unwrap()
}

pub(crate) fn a_power_failure_loses_only_unsynced_writes_of_a_volume_and_of_the_layer() {
    for data in ["/volume", "/layer"] {
        for (behaviour, code) in [("correct", 0), ("no-fsync", 1)] {
            let role = format!("image = 'store'\ncommand = '{data}'\nenv.BEHAVIOUR = '{behaviour}'");
            let folder = folder(&format!("nodes = 1\n[node]\n{role}"));
            let Outcome { ended, verdicts } = test(&folder, &power_failures());
            ended.exits(code);
            assert_eq!(verdicts[0]["images"][0]["id"], format!("sha256:{}", "ab".repeat(32)));
        }
    }
}

pub(crate) fn the_layer_has_crash_points_and_keeps_what_was_deleted_from_the_image() {
    let script =
        "[ -e moved ] && [ ! -e old ] && [ ! -e gone/file ] && exec test-store correct n1 0.0.0.0 . 0.0.0.0";
    let init = "sh -c 'mv old moved && rm -r gone && mkdir gone'";
    let folder = folder(&format!(
        "nodes = 1\n[node]\nimage = 'store'\ninit = \"{init}\"\nentrypoint = \"sh -c '{script}'\""
    ));
    let point = json!({"at": "500ms", "point": {"operation": "fsync layers/root/layer/log"}, "do": {"fault": "power-off"}, "for": "50ms"});
    let outcome = test(&folder, &[point]);
    outcome.ended.exits(0);
    assert!(log(&folder, "n1").contains("incarnation 2"));
}

pub(crate) fn a_node_has_names_and_changes_nothing_of_the_machine() {
    let folder = folder(
        r#"[node]
image = "store"
count = 1
hostname = "host{index}"
aliases = ["other"]
volumes = ["./own:/rw", "./own:/ro:ro", "./own/file:/single"]
init = '''sh -c 'cat /etc/hosts /proc/sys/kernel/hostname /volume/seed /proc/self/status /proc/net/if_inet6
    echo new >/rw/file && echo new >/rw/more && echo new >/single && [ "$(cat /rw/file)" = new ] &&
    ! (echo new >/ro/file) && ! (echo 1 >/proc/sys/vm/drop_caches) && ! cat /proc/1/root/etc/hosts' '''"#,
    );
    let outcome = test(&folder, &[]);
    outcome.ended.exits(0);
    for text in [
        "10.77.0.1 host1 other node n1 node-1\n",
        "] host1\n",
        "from the image",
        "CapBnd:\t00000000a00425fb",
        "NoNewPrivs:\t1",
    ] {
        assert!(log(&folder, "n1").contains(text), "no `{text}` in {}", log(&folder, "n1"));
    }
    let has_ipv6_loopback = log(&folder, "n1").contains("00000000000000000000000000000001 01 80");
    assert_eq!(has_ipv6_loopback, Path::new("/proc/net/if_inet6").exists());
    let own = folder.path().join("own");
    assert_eq!(
        (fs::read_to_string(own.join("file")).unwrap().as_str(), own.read_dir().unwrap().count()),
        ("mine", 1)
    );

    test(&folder, &[]).ended.exits(0);
    assert_eq!(fs::read_to_string(folder.path().join("calls")).unwrap().matches("export").count(), 1);
    wait(with_engine(&folder, "doctor --json").spawn().unwrap()).exits(0).prints("abababababab");
    wait(with_engine(&folder, "doctor --json --clear-images").spawn().unwrap())
        .exits(0)
        .prints("has no images");
}

fn project(folder: &TempDir, services: &Value) {
    fs::write(folder.path().join("project.json"), json!({"name": "shop", "services": services}).to_string())
        .unwrap();
    for name in ["compose.yaml", ".env"] {
        fs::write(folder.path().join(name), "TOKEN=top-secret").unwrap();
    }
}

pub(crate) fn a_service_starts_after_its_job_and_its_secrets_stay_out_of_the_results() {
    let folder = folder("compose = 'compose.yaml'");
    let shared = json!([{"type": "volume", "source": "notes", "target": "/notes"}]);
    project(
        &folder,
        &json!({
            "app": {
                "image": "store", "volumes": shared, "tty": true,
                "entrypoint": ["sh", "-c", "cat /notes/token && exec test-store correct n1 0.0.0.0 /volume 0.0.0.0"],
                "depends_on": {"job": {"condition": "service_completed_successfully"}},
            },
            "job": {
                "image": "store", "volumes": shared, "environment": {"TOKEN": "top-secret"},
                "entrypoint": ["sh", "-c", "echo \"it is $$TOKEN\" >/notes/token"],
            },
        }),
    );
    let outcome = test(&folder, &power_failures()[..1]);
    outcome.ended.exits(0).prints("`tty` of app");
    assert!(log(&folder, "n1").contains("it is {env.TOKEN}"));
    let found =
        Command::new("grep").args(["-r", "top-secret", "runs"]).current_dir(&folder).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
}

pub(crate) fn the_test_waits_until_a_service_listens_unless_it_never_does() {
    let folder = folder("compose = 'compose.yaml'\nroles.app.clients = true\nroles.idle.timeout = '2s'");
    let volumes = json!([{"type": "volume", "source": "data", "target": "/volume"}]);
    let service = |script| {
        let entrypoint = ["sh", "-c", script];
        json!({"image": "store", "expose": ["8000"], "volumes": volumes, "entrypoint": entrypoint})
    };
    // It fails if a client writes to the app meanwhile.
    let mut db = service(
        r#"before=$(cat /volume/log); sleep 3
        [ "$before" = "$(cat /volume/log)" ] && exec test-store correct n1 0.0.0.0 . 0.0.0.0"#,
    );
    db["depends_on"] = json!({"app": {"condition": "service_healthy"}});
    let app = json!({"image": "store", "volumes": volumes});
    project(&folder, &json!({"app": app, "db": db, "idle": service("sleep 1000")}));
    let outcome = test(&folder, &[]);
    outcome.ended.exits(0).prints("note: idle opened no expected port");
    assert!(log(&folder, "n2").contains("listening as"));
}

pub(crate) fn an_override_file_has_secrets_and_ordinary_values() {
    let folder = folder("compose = 'compose.yaml'");
    let script =
        "echo $$LOG_LEVEL $$PAYMENT_KEY $${URL#*//}; exec test-store correct n1 0.0.0.0 /volume 0.0.0.0";
    let environment = json!({"LOG_LEVEL": "error", "PAYMENT_KEY": "banana", "URL": "pg://ada:cherry@db"});
    project(
        &folder,
        &json!({"app": {"image": "store", "environment": environment, "entrypoint": ["sh", "-c", script]}}),
    );
    fs::write(folder.path().join("compose.override.yaml"), environment.to_string()).unwrap();
    let outcome = test(&folder, &[]);
    outcome.ended.exits(0);
    let log = log(&folder, "n1");
    assert!(log.contains("error {env.PAYMENT_KEY} ada:{env.URL.password}@db"), "{log}");
}

pub(crate) fn a_project_whose_includes_have_variables_keeps_its_secrets() {
    let folder = folder("compose = 'compose.yaml'");
    let script = "echo top-secret; exec test-store correct n1 0.0.0.0 /volume 0.0.0.0";
    project(&folder, &json!({"app": {"image": "store", "entrypoint": ["sh", "-c", script]}}));
    for name in ["has-variable-include", ".env"] {
        fs::write(folder.path().join(name), "").unwrap();
    }
    let mut test = with_engine(&folder, "test store.toml --nemesis none --time-limit 1s");
    store::run(test.env("TOKEN", "top-secret")).ended.exits(0);
    let log = log(&folder, "n1");
    assert!(log.contains("{env.TOKEN}") && !log.contains("top-secret"), "{log}");
}

pub(crate) fn a_service_removes_a_variable_of_its_image_and_stops_at_a_real_time_signal() {
    let folder = folder("compose = 'compose.yaml'\nroles.app.stop-timeout = '10s'");
    let script = "echo it is $${BEHAVIOUR-unset}; exec test-store correct n1 0.0.0.0 /volume 0.0.0.0";
    let app = json!({
        "image": "store", "environment": {"BEHAVIOUR": null}, "stop_signal": "SIGRTMIN+3",
        "entrypoint": ["sh", "-c", script],
    });
    project(&folder, &json!({"app": app}));
    test(&folder, &[json!({"at": "500ms", "do": {"fault": "stop"}, "for": "500ms"})]).ended.exits(0);
    let log = log(&folder, "n1");
    assert!(log.contains("it is unset") && log.contains("ended by signal 37"), "{log}");
}

pub(crate) fn a_volume_is_on_a_disk_unless_two_servers_share_it() {
    let volumes = json!([{"type": "volume", "source": "data", "target": "/volume"}]);
    for (is_job, code, text) in [(true, 1, "lost-write"), (false, 2, "shares /volume")] {
        let folder =
            folder(&format!("compose = 'compose.yaml'\nroles.app.clients = true\nroles.n1.once = {is_job}"));
        let other = if is_job { "rm /volume/seed" } else { "exec test-store correct n1 0.0.0.0 . 0.0.0.0" };
        project(
            &folder,
            &json!({
                "app": {"image": "store", "volumes": volumes, "environment": {"BEHAVIOUR": "no-fsync"}},
                "n1": {"image": "store", "volumes": volumes, "entrypoint": ["sh", "-c", format!("cat /etc/hosts; {other}")]},
            }),
        );
        let faults = power_failures().map(|mut step| {
            step["do"]["target"] = json!("n1");
            step
        });
        let outcome = test(&folder, &faults);
        outcome.ended.exits(code).prints(text);
        assert!(log(&folder, "n2").contains("10.77.0.1 host-n1 app "), "a service has the name n1");
    }
}

pub(crate) fn the_user_decides_whether_a_service_that_succeeds_is_a_job() {
    let folder = folder("compose = 'compose.yaml'\nroles.app.clients = true");
    project(
        &folder,
        &json!({"app": {"image": "store"}, "seed": {"image": "store", "entrypoint": ["sh", "-c", ":"]}}),
    );
    let outcome = test(&folder, &[]);
    outcome.ended.exits(254).logs("set `roles.seed.once = true`");
}

pub(crate) fn a_kill_after_the_grace_period_is_no_violation() {
    for (line, code) in [("", 0), ("roles.app.stop-timeout = '200ms'", 1)] {
        let folder = folder(&format!("compose = 'compose.yaml'\n{line}"));
        let environment = json!({"BEHAVIOUR": "ignores-sigterm"});
        let app = json!({"image": "store", "stop_grace_period": "200ms", "environment": environment});
        project(&folder, &json!({"app": app}));
        let stop = json!({"at": "500ms", "do": {"fault": "stop"}, "for": "500ms"});
        let outcome = test(&folder, &[stop]);
        outcome.ended.exits(code);
        assert!(outcome.verdicts[0].to_string().contains("did not stop within 200ms"));
    }
}

pub(crate) fn an_upgrade_keeps_a_volume_by_its_name() {
    for (volume, code) in [("data", 0), ("other", 1)] {
        let folder = folder(&format!(
            "nodes = 1\nupgrade-to = 'next'\nnode = {{ image = 'store', command = '/old', volumes = ['data:/old'], ready = 'tcp://{{ip}}:8000' }}\n\
             variants.next.node = {{ command = '/new', volumes = ['{volume}:/new'] }}"
        ));
        let outcome = test(&folder, &[json!({"at": "1s", "do": {"fault": "rolling-upgrade"}})]);
        outcome.ended.exits(code);
    }
}

pub(crate) fn mistakes_name_the_service_the_key_and_the_reason() {
    for (lines, error) in [
        ("compose = 'compose.yaml'", "service agent: `network_mode`: each node has its own network"),
        ("compose = 'compose.yaml'\nroles.ap.clients = true", "unknown service `ap`; did you mean `app`?"),
        ("compose = 'compose.yaml'\nroles.agent = false\nroles.app.user = 'web'", "there is no user `web`"),
        ("node.image = 'other'", "no such image"),
    ] {
        let folder = folder(lines);
        project(
            &folder,
            &json!({"app": {"image": "store"}, "agent": {"image": "store", "network_mode": "host"}}),
        );
        wait(with_engine(&folder, "test store.toml").spawn().unwrap()).exits(254).logs(error);
    }
}

pub(crate) fn what_the_first_start_writes_is_durable_unless_the_role_asks_for_faults() {
    // The store syncs its own files, but not this one.
    let script = "[ -e log ] || cat /bin/sh >copy; [ \"$(cat copy)\" = \"$(cat /bin/sh)\" ] && exec test-store correct n1 0.0.0.0 . 0.0.0.0";
    let role = format!("nodes = 1\n[node]\nimage = 'store'\nentrypoint = ''' sh -c '{script}' '''\n");
    for (line, code) in [("", 0), ("first-start-faults = true", 1)] {
        let outcome = test(&folder(&format!("{role}{line}")), &power_failures()[..1]);
        outcome.ended.exits(code);
    }
    let crash = json!({"point": {"operation": "write x", "during": "first-start"}, "do": {"fault": "kill"}});
    test(&folder(&role), &[crash]).ended.exits(254).logs("first-start-faults");
}

pub(crate) fn a_secret_is_not_replaced_in_the_name_of_an_image() {
    let folder = folder("nodes = 1\n[node]\nenv.PASSWORD = '{env.PASSWORD}'\nimage = 'redis:7.2'");
    let child = with_engine(&folder, "test store.toml").env("PASSWORD", "redis").spawn().unwrap();
    wait(child).exits(254).logs("pulling redis:7.2");
}

pub(crate) fn a_compose_file_alone_has_the_test_that_new_writes() {
    let folder = folder("");
    project(&folder, &json!({"worker": {"image": "store"}}));
    wait(with_engine(&folder, "test compose.yaml").spawn().unwrap()).exits(254).logs("[client.http]");
    let server = json!({"image": "store", "ports": [{"target": 8000}]});
    project(&folder, &json!({"adminer": server, "app": server}));
    wait(with_engine(&folder, "new new.toml").spawn().unwrap()).exits(0);
    for file in ["compose.yaml", "new.toml"] {
        let outcome = test_file(&folder, file, &[]);
        let ended = outcome.ended.exits(0).prints("`GET http://app:8000/`");
        assert_eq!(outcome.verdicts[0]["services"]["observed"]["app"], "by-others");
        ended.prints("checked recovery, and no data").prints("Antithesis test templates");
    }
}

pub(crate) fn compose_files_of_any_name_are_merged_and_a_service_that_cannot_run_is_left_out() {
    let folder = folder("");
    let socket = json!([{"type": "bind", "source": "/var/run/docker.sock", "target": "/socket"}]);
    project(&folder, &json!({"app": {"image": "store"}, "updater": {"image": "store", "volumes": socket}}));
    fs::remove_file(folder.path().join("compose.yaml")).unwrap();
    for name in ["stack.yml", "own/ci.yml", ".gitlab-ci.yml"] {
        fs::write(folder.path().join(name), "services:").unwrap();
    }
    for (file, flags, value) in [
        ("new.toml", "", r#""stack.yml""#),
        ("own/new.toml", " --compose stack.yml,own/ci.yml", r#"["../stack.yml","ci.yml"]"#),
    ] {
        wait(with_engine(&folder, &format!("new {file}{flags}")).spawn().unwrap()).exits(0);
        let text = fs::read_to_string(folder.path().join(file)).unwrap();
        assert!(text.contains(&format!("compose = {value}\n")), "{text}");
    }
    fs::remove_file(folder.path().join("calls")).unwrap();
    let outcome = test_file(&folder, "stack.yml,own/ci.yml", &[]);
    outcome.ended.exits(0).prints("left out: updater (`volumes`").prints("--compose");
    let calls = fs::read_to_string(folder.path().join("calls")).unwrap();
    assert!(calls.contains("/stack.yml --file ") && calls.contains("/own/ci.yml config"), "{calls}");
}

pub(crate) fn the_ports_of_a_service_are_probed_for_http() {
    let folder = folder("");
    let file = r#"name = "store"
        compose = "compose.yaml"
        workloads = ["recovery"]
        roles.app.timeout = "3s"
        client.http = { base = "http://{ip}:{http-port}", home.get = "/a", any-status = true }
    "#;
    fs::write(folder.path().join("store.toml"), file).unwrap();
    project(&folder, &json!({"app": {"image": "store", "expose": ["80", "8000"]}}));
    let outcome = test(&folder, &[]);
    outcome.ended.exits(0).prints("`GET http://app:8000/a`");
    project(&folder, &json!({"app": {"image": "store", "environment": {"BEHAVIOUR": "tls"}}}));
    test(&folder, &[]).ended.exits(254).logs("port 8000: ").logs("`timeout`");
}

pub(crate) fn tests_run_in_a_container_of_their_own_and_reach_published_ports() {
    let folder = folder("");
    let ports = json!([{"target": 8000, "published": "81"}]);
    project(&folder, &json!({"app": {"image": "store", "ports": ports, "environment": {"KEY": "a"}}}));
    let file = r#"name = "store"
        compose = "compose.yaml"
        recovery-timeout = "5s"
        tests.in = "app"
        tests.load = "sh -c 'test-store get app:8000 /$KEY/1 >{dir}/$KEY'"
        tests.verify = "sh -c 'cat {dir}/a /volume/seed && [ ! -e /volume/log ] && test-store get 127.0.0.1:81 /a'"
    "#;
    fs::write(folder.path().join("store.toml"), file).unwrap();
    let outcome = test(&folder, &[]);
    outcome.ended.exits(0).prints("`verify` passed");
}
