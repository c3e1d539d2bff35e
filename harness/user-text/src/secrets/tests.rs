//! The registry belongs to the process, so each test has values of its own.

use super::inherited::inherit_variable;
use super::*;

#[test]
fn the_password_of_a_url_is_a_secret_by_itself() {
    define("SHOP_URL", "postgres://shop:gir%40ffe@db/shop");
    read("SHOP_URL").unwrap();
    let redacted = redact("postgresql://shop:gir%40ffe@db");
    assert_eq!(redacted, "postgresql://shop:{env.SHOP_URL.password}@db");
    assert_eq!(reveal(&redacted).unwrap(), "postgresql://shop:gir%40ffe@db");
    assert_eq!(redact("gir@ffe"), "{env.SHOP_URL.password}");
}

#[test]
fn the_parts_of_a_url_are_secrets_by_themselves() {
    define("HOOK", "https://en7x2k9q4.example.test/services/T01/9Zq4Lm2Xw8?sv=2024&sig=Hk3%2FPz81Qa#r5Tn0");
    read("HOOK").unwrap();
    for (text, expected) in [
        ("/services/T01/9Zq4Lm2Xw8?sv=2024&sig=Hk3%2FPz81Qa", "{env.HOOK.path}?{env.HOOK.query}"),
        ("services 9Zq4Lm2Xw8", "services {env.HOOK.part1}"),
        ("sig=Hk3%2FPz81Qa&amp;sv=2024", "sig={env.HOOK.part2}&amp;sv=2024"),
        ("en7x2k9q4.example.test r5Tn0", "{env.HOOK.part3}.example.test {env.HOOK.fragment}"),
    ] {
        assert_eq!(redact(text), expected);
        assert_eq!(reveal(expected).unwrap(), text);
    }
    assert_eq!(redact("Hk3/Pz81Qa"), "{env.HOOK.part2}");
}

#[test]
fn the_words_in_a_url_are_secrets_by_their_length_or_the_name_of_its_variable() {
    hide("SEARCH", "http://elasticsearch:9200/api/v2/doc?pretty=true");
    let ordinary = "elasticsearch /api/v2/doc pretty=true";
    assert_eq!(redact(ordinary), ordinary);
    hide("TOPIC", "https://example.test/correct-horse");
    assert_eq!(redact("/correct-horse"), "{env.TOPIC.path}");
    hide("SECRET_TOPIC", "https://example.test/red-wombat");
    assert_eq!(redact("/red-wombat"), "{env.SECRET_TOPIC.path}");
}

#[test]
fn each_key_of_a_list_is_a_secret_by_itself() {
    define("SHOP_KEYS", "Bearer 4eC39HqLyj,7fD21KpMzw");
    read("SHOP_KEYS").unwrap();
    assert_eq!(redact("Bearer 7fD21KpMzw"), "Bearer {env.SHOP_KEYS.key2}");
    assert_eq!(reveal("{env.SHOP_KEYS.key2}").unwrap(), "7fD21KpMzw");
}

#[test]
fn a_file_keeps_its_syntax_and_its_paths() {
    for secret in ["slow-disk", "918273645", "\"lemur\": 1,", "/home/lemur7", "Tapir\"4711"] {
        hide("ANIMAL", secret);
    }
    keep_path("/home/lemur7/runs".as_ref());
    let own = r#"{"lemur": 1, "fault": "slow-disk", "time": 918273645, "run": "/home/lemur7/runs/1"}"#;
    assert_eq!(redact_file(own), own);
    assert_eq!(redact_file(r#"["Tapir\"4711"]"#), r#"["{env.ANIMAL}"]"#);
}

#[test]
fn a_setting_is_no_secret() {
    define("SHOP_LOG_LEVEL", "chatty");
    assert_eq!(redact(&read("SHOP_LOG_LEVEL").unwrap()), "chatty");
}

#[test]
fn a_placeholder_is_not_redacted_again() {
    hide("OKAPI", "OKAPI");
    assert_eq!(redact(&redact("an OKAPI")), "an {env.OKAPI}");
}

#[test]
fn a_secret_is_replaced_in_urls_and_forms() {
    hide("ENCODED", "okapi 7/+");
    for text in ["okapi%207%2F%2B", "okapi+7%2F%2B", "okapi%207/%2B"] {
        assert_eq!(redact(text), "{env.ENCODED}");
    }
}

#[test]
fn a_secret_is_replaced_in_the_json_of_other_languages() {
    hide("ESCAPED", "zebrä/&");
    for json in ["zebr\\u00e4/&", "zebrä/\\u0026", "zebr\\u00e4\\/&"] {
        assert_eq!(redact(json), "{env.ESCAPED}");
    }
}
#[test]
fn a_secret_is_replaced_in_base64_wherever_it_begins() {
    use base64::Engine;
    hide("ENCODED_64", "Heron/Pass+7Qz");
    for text in ["Heron/Pass+7Qz", "a:Heron/Pass+7Qz", "ab:Heron/Pass+7Qz!", "abc:Heron/Pass+7Qz"] {
        let redacted = redact(&base64::engine::general_purpose::STANDARD.encode(text));
        assert!(redacted.replace("{env.ENCODED_64.base64}", "").len() <= 8, "{redacted}");
    }
}

#[test]
fn overlapping_secrets_leave_no_rest() {
    hide("FIRST", "Ibis-4471-ab");
    hide("SECOND", "71-ab-Stork9");
    assert_eq!(redact("<Ibis-4471-ab-Stork9>"), "<{env.FIRST}>");
}

#[test]
fn a_log_loses_the_credentials_that_it_reveals_but_data_keeps_them() {
    let text = "Authorization: Basic a2l3aTpraXdp to pg://kiwi:k1w1@db";
    assert_eq!(redact(text), "Authorization: Basic REDACTED to pg://kiwi:REDACTED@db");
    assert_eq!(redact(&redact(text)), redact(text));
    assert_eq!((redact_known(text).as_str(), &*redact_file(text)), (text, text));
}

#[test]
fn a_common_password_is_replaced_only_after_a_name() {
    declare("gecko-password", "gecko");
    keep_words("my-salamander");
    declare("salamander-password", "salamander");
    for (text, expected) in [
        ("gecko --requirepass gecko", "gecko --requirepass {env.RASHOMON_GECKO_PASSWORD}"),
        ("pg://gecko:gecko@db/gecko", "pg://gecko:{env.RASHOMON_GECKO_PASSWORD}@db/gecko"),
        ("salamander AUTH salamander", "salamander AUTH {env.RASHOMON_SALAMANDER_PASSWORD}"),
        ("password = 'geckos'", "password = 'geckos'"),
    ] {
        assert_eq!(redact_known(text), expected);
    }
    assert!(!contains_secret("connect(password='gecko')"));
}

#[test]
fn words_that_only_a_name_makes_secret_stay_in_whole_files() {
    declare("word-password", "steady_share_of_newts_percent");
    let json = r#"{"steady_share_of_newts_percent": 1}"#;
    assert_eq!(redact_file(json), json);
    assert_eq!(redact("sent steady_share_of_newts_percent"), "sent {env.RASHOMON_WORD_PASSWORD}");
}

#[test]
fn a_concealed_setting_keeps_its_meaning() {
    for (name, value, expected) in [
        ("app.toml.otter-token", "ott", "{env.RASHOMON_SET_OTTER_TOKEN}"),
        ("otter-token", "Otter-7x2k9", "{env.RASHOMON_SET_OTTER_TOKEN_2}"),
        ("otter-token", "ott", "{env.RASHOMON_SET_OTTER_TOKEN}"),
        ("mink-secret", "Bearer {node}-m1nk7x2k9", "Bearer {node}{env.RASHOMON_SET_MINK_SECRET}"),
        ("url", "pg://{db.ip}/?vole_pwd=v0le&a=1", "pg://{db.ip}/?vole_pwd={env.RASHOMON_SET_VOLE_PWD}&a=1"),
        ("url", "postgres://u:st#o/a?t@db/shop", "postgres://u:{env.RASHOMON_SET_PASSWORD}@db/shop"),
        ("max-tokens", "4096", "4096"),
    ] {
        assert_eq!(conceal_setting(name, value), expected);
        assert_eq!(reveal(expected).unwrap(), value);
    }
    assert_eq!(conceal_setting("password", "{env.OTHER}"), "{env.OTHER}");
}

#[test]
fn a_script_reveals_its_strings_but_not_its_expressions() {
    discover_in_script("API_TOKEN = 'Lynx7x2k9q'\npassword=lynx2Password\nsecret = 'LYNX_SECRET'", true);
    assert!(contains_secret("Lynx7x2k9q") && !contains_secret("lynx2Password LYNX_SECRET"));
}

#[test]
fn a_stream_has_no_secret_wherever_it_is_cut() {
    hide("STREAMED", "Puffin-7x2k9q");
    let text = b"\xff\n\na Puffin-7x2k9q Authorization: Bearer 8y3m1r5t pg://ada:6z#?z4n2s@db Puff";
    for size in 1..text.len() {
        let mut stream = Stream::default();
        let mut log: Vec<u8> = text.chunks(size).flat_map(|chunk| stream.push(chunk)).collect();
        log.extend(stream.end());
        assert!(log.starts_with(b"\xff\n\na ") && log.ends_with(b"@db Puff"));
        let log = String::from_utf8_lossy(&log);
        assert!(["fin", "7x2", "8y3", "r5t", "z4n"].iter().all(|part| !log.contains(part)), "{size}: {log}");
    }
}

#[test]
fn a_stream_passes_an_unfinished_line_on() {
    for line in ["ready", "listening on http://127.0.0.1:8000", "Enter the password: "] {
        assert_eq!(Stream::default().push(line.as_bytes()), line.as_bytes());
    }
}

#[test]
fn an_inherited_value_is_hidden_whatever_its_name() {
    for (name, value, printed, expected) in [
        ("GH_PAT", "ghp_Marten7x2k9q", "ghp_Marten7x2k9q", "{env.GH_PAT}"),
        ("CHAT", "https://example.test/a/Bison7x2k9q", "POST /a/Bison7x2k9q", "POST {env.CHAT.path}"),
        ("CURL", "-u ada:Dingo7x2k9q", "wrong: Dingo7x2k9q", "wrong: {env.CURL.word1}"),
        ("CACHE", "redis://ada:quokka4@cache", "AUTH ada quokka4", "AUTH ada {env.CACHE.password}"),
        ("WIFI", "correct moose battery", "correct moose battery", "{env.WIFI}"),
        ("A\"B", "Eland7x2k9q", "Eland7x2k9q", "{env.A_B}"),
    ] {
        inherit_variable(name, value);
        assert_eq!(redact(printed), expected);
    }
    assert_eq!(redact_file(r#"["ghp_Marten7x2k9q"]"#), r#"["{env.GH_PAT}"]"#);
}

#[test]
fn an_inherited_value_that_may_be_data_or_a_word_of_the_results_stays_in_them() {
    for value in
        ["G1c-realtime", "linearizable-register", "latency_p999", "2027-01-09T02:26:53Z", "[100, 200]"]
    {
        inherit_variable("CHOICE", value);
        assert_eq!((redact_known(value).as_str(), &*redact_file(value)), (value, value));
        assert!(!contains_secret(value));
    }
    inherit_variable("GREETING", "ready for the next release");
    assert_eq!(Stream::default().push(b"ready"), b"ready");
}

#[test]
fn an_inherited_value_that_the_user_has_written_is_hidden_only_under_a_secret_name() {
    inherit_variable("CLUSTER", "Koala7x2k9q");
    inherit_variable("KOALA_TOKEN", "Koala8y3m1r");
    keep_text("--cluster Koala7x2k9q --as Koala8y3m1r");
    assert_eq!(redact("Koala7x2k9q Koala8y3m1r"), "Koala7x2k9q {env.KOALA_TOKEN}");
}

#[test]
fn a_key_in_a_command_leaves_logs_but_stays_in_the_command() {
    let command = "deps/seed-0a1b2c3d4e5f -XX:+HeapDumpOnError -u ada:Raven7x2k9q -pRaven8y3m1r";
    declare_within(command);
    assert_eq!(redact(command), "deps/seed-0a1b2c3d4e5f -XX:+HeapDumpOnError -u ada:REDACTED -REDACTED");
    assert_eq!(redact_known(command), command);
}

#[test]
fn a_part_of_a_text_has_no_piece_of_a_secret() {
    hide("CUT", "Walrus-7x2k9q");
    assert_eq!(redact_part(b"a Walrus-7x2k9q b", 9..17), b"{env.CUT} b");
    assert_eq!(redact_part(b"a Walrus-7x2k9q b", 0..9), b"a {env.CUT}");
}
