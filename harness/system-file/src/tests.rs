//! System files: what they mean, and how a mistake in one is reported.

use std::path::Path;

use super::testing::{KNOWN, KV, SHOP, parse};
use super::*;

/// The error of [`KV`] with one text replaced by another.
fn error(from: &str, to: &str) -> String {
    assert!(KV.contains(from), "{from}");
    parse(&KV.replace(from, to)).unwrap_err().to_string()
}

#[test]
fn a_mistake_names_its_line() {
    for (from, to, expected) in [
        ("{index}", "{indx}", "kv.toml:6: `command`: unknown placeholder `indx`; did you mean `index`?"),
        ("{ip}:8000 ", "{ip:8000 ", "kv.toml:6: `command`: `{ip:8000` does not begin with a placeholder"),
        ("sh kv", "no-such-program kv", "kv.toml:6: `command`: no program `no-such-program` is installed"),
        ("sh kv", "./no-such kv", "kv.toml:6: `command`: there is no program /no-such"),
        ("'{peers}'", "'{peers}", "kv.toml:6: `command`: a quote is not closed"),
        ("peer =", "peers =", "kv.toml:6: `command`: `{peers}` needs a line `peer`"),
        ("ready =", "redy =", "kv.toml:5: [node] needs `ready`"),
        ("nodes = 3", "nodes = 0", "kv.toml:2: `nodes`: 0 is not between 1 and 100"),
        ("nodes = 3", "nodes = \"3\"", "kv.toml:2: `nodes`: a number is needed, not a TOML string"),
        ("nodes = 3", "node-count = 3", "kv.toml:2: unknown field `node-count` of the file"),
        ("nodes = 3", "nodes = = 3", "kv.toml:2: "),
        ("\"http://{ip}:8000/health\"", "\"{ip}:8000\"", "kv.toml:8: `ready`: it must be"),
        ("\"http://{ip}:8000/health\"", "{ log = \"(\" }", "kv.toml:8: `log`: "),
        ("client.http", "client.htpp", "kv.toml:10: unknown client protocol `htpp`; did you mean `http`?"),
        ("write =", "wriet =", "kv.toml:13: unknown setting or request `wriet`; did you mean `write`?"),
        ("{value}", "{val}", "kv.toml:13: `json`: unknown placeholder `val`"),
        ("value = \"/value\"", "value = \"value\"", "kv.toml:12: `value`: `value` is not a JSON pointer"),
        ("value = \"/value\"", "vlue = \"/value\"", "kv.toml:12: unknown field `vlue` of `read`"),
        ("\"/value\"", "'$.a['", "kv.toml:12: `value`: `$.a[` is not a JSONPath"),
        ("get =", "eventually.'/a' = 1, get =", "kv.toml:12: `read`: only `fetch`"),
        ("json =", "form.a = 1, json =", "kv.toml:13: `write`: a request has only one of"),
        ("{value}", "{login.token}", "kv.toml:13: `json`: unknown placeholder `login.token`"),
        ("get =", "got =", "kv.toml:12: `read` needs a method"),
        ("421", "42", "kv.toml:14: `fail`: 42 is not between 300 and 599"),
        ("read-write", "read-wrote", "kv.toml:3: `workloads`: unknown workload `read-wrote`"),
        ("read-write", "register", "kv.toml:3: `workloads`: `register`: it needs `cas`"),
        ("[\"read-write\"]", "[]", "kv.toml:3: `workloads`: it is empty"),
        ("my-kv", "my/kv", "kv.toml:1: `name`: `my/kv` is not a name"),
    ] {
        let error = error(from, to);
        assert!(error.starts_with(expected), "{to}: {error}");
    }
    let two = format!("{KV}[client.command]\ncommand = \"sh\"\n");
    assert!(
        parse(&two).unwrap_err().to_string().starts_with("kv.toml:15: `command`: there is a [client.http]")
    );
}

#[test]
fn every_request_of_a_workload_must_have_what_its_template_names() {
    let counter = KV.replace("read-write", "counter").replace("write =", "add =");
    let error = |text: String| parse(&text).unwrap_err().to_string();
    assert!(error(counter.clone()).starts_with("kv.toml:13: `json`: unknown placeholder `value`"));
    assert!(parse(&counter.replace("{value}", "{delta}")).is_ok());
    // `set` has requests of the same type with another field.
    assert!(error(counter.replace("{value}", "{element}")).contains("`add` have no `{element}`"));
    let silent = KV.replace(", value = \"/value\"", "");
    assert!(error(silent).contains("`read` must say where `value` is in the reply"));
}

#[test]
fn every_micro_op_has_a_statement() {
    let start = KV.split("[client.http]").next().unwrap().replace("read-write", "append");
    let parse = |txn: &str| {
        let client = "[client.postgres]\naddress = \"{ip}:5432\"\nuser = \"me\"\n";
        parse(&format!("{start}{client}txn = {{ {txn} }}\n"))
    };
    assert!(parse("r = 'read {key}', append = 'write {key} {value}'").is_ok());
    let error = |txn| parse(txn).unwrap_err().to_string();
    assert!(error("r = 'read {key}'").contains("`txn` has no statement for `append`"));
    assert!(error("r = 'read {ky}'").contains("unknown placeholder `ky`; did you mean `key`?"));
}

#[test]
fn the_version_is_the_first_line_and_a_missing_program_says_how_to_install_it() {
    let with = |lines: &str| parse(&KV.replace("nodes = 3", lines));
    let program = with("version = \"sh -c 'echo; echo no'\"").unwrap_err().to_string();
    assert_eq!(program, "kv.toml:2: `version`: `sh -c 'echo; echo no'` prints no version");
    let program = with("version = \"sh -c 'echo kv 1.2; echo more; sleep 100'\"").unwrap();
    assert_eq!(program.installed(), Ok(Some("kv 1.2")));
    assert_eq!(parse(KV).unwrap().installed(), Ok(None));
    let missing = KV.replace("sh kv", "no-such kv").replace("nodes = 3", "install = \"apt install kv\"");
    let error = parse(&missing).unwrap_err().to_string();
    assert_eq!(error, "kv.toml:6: `command`: no program `no-such` is installed; install it: apt install kv");
}

#[test]
fn a_file_that_cannot_be_read_is_an_error() {
    let error = Program::read(Path::new("/no/such.toml"), KNOWN).unwrap_err().to_string();
    assert!(error.starts_with("/no/such.toml: "), "{error}");
}

#[test]
fn a_role_can_serve_some_requests_and_be_spared_by_faults() {
    let shop = parse(&SHOP.replace("clients = false", "serves = ['buy']\nfaults = false")).unwrap();
    let roles = shop.role_infos();
    assert_eq!(
        (roles[0].serves.clone(), roles[0].faults),
        (rashomon_core::Serves::Only(vec!["buy".to_owned()]), false)
    );
    assert_eq!((roles[1].serves.clone(), roles[1].faults), (rashomon_core::Serves::Everything, true));
}

#[test]
fn a_mistake_in_a_deployment_names_its_file_and_line() {
    for (from, to, expected) in [
        (
            "clients = false",
            "after = ['app']",
            "kv.toml:5: `after`: the roles wait in a cycle: db after app after db",
        ),
        ("[\"db\"]", "['bd']", "kv.toml:13: `after`: unknown role `bd`"),
        ("clients = false", "user = 'no-such'", "kv.toml:5: `user`: unknown user `no-such`"),
        ("clients = false", "files.other = 'broken.j2'", "broken.j2:2: undefined value"),
        (
            "clients = false",
            "files.'../other' = 'broken.j2'",
            "kv.toml:5: `../other`: it must be a relative path",
        ),
        ("clients = false", "pods = 'app=a'", "kv.toml:6: `command`: a role with `pods`"),
        ("clients = false", "hosts = ['a']", "kv.toml:6: `command`: a role with `hosts`"),
        ("clients = false", "serves = ['by']", "kv.toml:5: `serves`: unknown request `by`"),
        ("init =", "serves = ['buy']\ninit =", "kv.toml:4: `db`: it has both `serves` and"),
        ("count =", "serves = []\ncount =", "kv.toml:4: `db`: no role serves the request `buy`"),
        ("ready =", "faults = false\nready =", "kv.toml:4: `db`: `faults = false` leaves no node"),
        ("clients = false", "base = 'no-such'", "kv.toml:5: `base`: `no-such` is not a built-in program"),
        ("clients = false", "base = 'base:no'", "kv.toml:5: `base`: unknown variant `no`"),
        ("clients = false", "base = 'kv'", "kv.toml:5: `base`: that program has several roles"),
        ("endfor", "end", "kv.toml:8: `conf`: syntax error"),
        ("db://", "{url}", "kv.toml:14: `command`: the setting `url` contains itself"),
        ("{node}", "{env.NO_SUCH}", "kv.toml:23: `Via`: the variable NO_SUCH is not set"),
        ("1..20", "20..1", "kv.toml:19: `seat`: `20..1` is not a range"),
        ("{history}", "{ip}", "kv.toml:20: `check`: it belongs to no node"),
        ("check =", "# ", "kv.toml:18: `seats`: it needs a `check` or a `model`"),
        ("name =", "base = 'base.toml:no'\nname =", "kv.toml:1: `base`: base.toml: unknown variant `no`"),
        ("name =", "base = 'kv.toml'\nname =", "kv.toml:1: `base`: the bases form a cycle"),
    ] {
        let error = parse(&SHOP.replace(from, to)).unwrap_err().to_string();
        assert!(error.starts_with(expected), "{to}: {error}");
    }
    let error = parse("base = 'base.toml'\nnode.peer = false").unwrap_err().to_string();
    assert!(error.starts_with("base.toml:6: `command`"), "{error}");
}

#[test]
fn a_role_inherits_the_keys_and_scripts_of_a_built_in_program() {
    let folder = tempfile::tempdir().unwrap();
    let text =
        format!("{SHOP}[roles.cache]\nbase = 'kv'\nclients = false\npeer = false\ncommand = 'sh kv.sh'");
    let program = testing::read_from_disk(folder.path(), &[("own.toml", &text)]);
    let cache = &program.roles[2];
    assert_eq!((cache.name.as_str(), cache.count), ("cache", 1));
    assert!(matches!(cache.ready, Some(NodeCondition::Http(..))) && cache.peer.is_none());
    assert_eq!(program.words_in(Path::new("/run"), vec!["kv.sh".into()]), ["/run/program/kv.sh"]);
}

#[test]
fn a_role_uses_the_shared_folder_if_a_key_a_setting_or_a_template_names_it() {
    for (from, to, expected) in [
        ("sh init", "sh init {{shared", [false, false]),
        ("sh init", "sh init {shared}", [true, false]),
        ("db://", "{shared}/", [false, true]),
        ("{{ sync }}", "{{ shared }}", [true, false]),
    ] {
        let roles = parse(&SHOP.replace(from, to)).unwrap().roles;
        assert_eq!([roles[0].uses_shared, roles[1].uses_shared], expected, "{to}");
    }
}
