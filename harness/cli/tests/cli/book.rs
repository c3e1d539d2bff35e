//! The pages and tables of systems in the documentation, made from the registry and from the essay of each
//! system, and the tables of the keys of system files.
//!
//! `UPDATE_DOCS=1 cargo test --test cli book` writes them.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

use rashomon_core::{FaultKind, SystemInfo, ToleranceRule, ToleranceSpec};
use regex_lite::{Captures, Regex};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

fn systems() -> Vec<SystemInfo> {
    rashomon_systems::systems().iter().map(|system| system.info).collect()
}

fn assert_current(file: &str, wanted: &str) {
    let path = root().join(file);
    if std::env::var_os("UPDATE_DOCS").is_some() {
        fs::write(&path, wanted).unwrap();
    }
    let is_current = fs::read_to_string(path).is_ok_and(|text| text == wanted);
    assert!(is_current, "{file} is stale: run `UPDATE_DOCS=1 cargo test --test cli book`");
}

/// The same for the part of a file between two marks.
fn assert_part_current(file: &str, [start, end]: [&str; 2], wanted: &str) {
    let text = fs::read_to_string(root().join(file)).unwrap();
    let (before, rest) = text.split_once(start).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    assert_current(file, &[before, start, wanted, end, after].concat());
}

/// The comment at the top of a module, as plain Markdown.
fn essay(source: &str) -> String {
    let lines = source.lines().map_while(|line| line.strip_prefix("//!"));
    let text = lines.map(|line| line.strip_prefix(' ').unwrap_or(line)).collect::<Vec<_>>().join("\n");
    // Of the links to Rust items, only those to systems have a target in the book.
    let pattern = Regex::new(r"\[([^\]]+)\]\((?:\w+::)*(\w+)\)").unwrap();
    let text = pattern.replace_all(&text, |link: &Captures<'_>| {
        let is_system = systems().iter().any(|system| system.name == &link[2]);
        if is_system { format!("[{}]({}.md)", &link[1], &link[2]) } else { link[1].to_owned() }
    });
    text.replace("\n#", "\n##")
}

/// The pictures of a system as Markdown, with the normal case first. `.ci/run pictures` draws them.
fn pictures(system: &str) -> Vec<String> {
    let file = format!("systems/pictures/{system}.toml");
    let text = fs::read_to_string(root().join(&file))
        .unwrap_or_else(|_| panic!("{system} has no picture: add {file}; see contributing/systems.md"));
    let mut pictures = Vec::from_iter(toml::from_str::<toml::Table>(&text).unwrap());
    pictures.sort_by_key(|(name, _)| name != "normal");
    assert!(pictures.first().is_some_and(|(name, _)| name == "normal"), "{file} has no picture `normal`");
    let image = |(name, picture): &(String, toml::Value)| {
        let image = format!("pictures/{system}-{name}.svg");
        let is_drawn = root().join("docs/systems").join(&image).exists();
        assert!(is_drawn, "{image} is missing: run `UPDATE_DOCS=1 .ci/run pictures`");
        format!("![{}]({image})", picture["title"].as_str().unwrap())
    };
    pictures.iter().map(image).collect()
}

/// Puts the first picture after the first paragraph of an essay, and the others after its protocol.
fn with_pictures(essay: &str, pictures: &[String]) -> String {
    let (summary, rest) = essay.split_once("\n\n").unwrap();
    let protocol = rest.find("## The protocol");
    let end = protocol.and_then(|start| Some(start + rest[start..].find("\n\n## ")?)).unwrap_or(rest.len());
    let mut parts = vec![summary, &pictures[0], &rest[..end]];
    parts.extend(pictures[1..].iter().map(String::as_str));
    parts.join("\n\n") + &rest[end..]
}

/// The usual names of some systems. They are in the titles of the pages, which the book's search prefers.
const USUAL_NAMES: [(&str, &str); 4] = [
    ("zab", "ZooKeeper"),
    ("lock", "a distributed lock"),
    ("queue", "a message queue"),
    ("mesh", "a service mesh"),
];

fn page(system: &SystemInfo, chapter: &str) -> String {
    let SystemInfo { name, family, summary, paper, nodes, .. } = system;
    let folder = format!("systems/{family}/src/{chapter}");
    let essay = essay(&fs::read_to_string(root().join(&folder).join("mod.rs")).unwrap());
    // An essay ends with a section "Try it" for each system of its chapter.
    let mut sections = essay.split("\n\n## Try it");
    let essay = sections.next().unwrap();
    let script = sections.find(|section| section.contains(&format!("rashomon shell {name} ")));
    let (_, script) = script.unwrap_or_else(|| panic!("{name} has no \"Try it\"")).split_once('\n').unwrap();
    let essay = if *name == chapter {
        essay.to_owned()
    } else {
        format!(
            "This is {summary}. It shares its code with [`{chapter}`]({chapter}.md), whose page explains both.\n\nSource: {paper}."
        )
    };
    let essay = with_pictures(&essay, &pictures(name));
    let usual = USUAL_NAMES.iter().find(|(system, _)| system == name);
    let title = usual.map_or((*name).to_owned(), |(_, usual)| format!("{name}: {usual}"));
    let mut page = format!(
        "<!-- Generated from {folder}; see CONTRIBUTING.md. -->\n\n# {title}\n\n{essay}\n\n\
         ## Try it\n{script}\n\n\
         ## Details\n\n\
         - Code: `{folder}`\n- Nodes by default: {nodes}\n- [Workloads](../reference/workloads.md): `{}`\n",
        system.workloads.join("`, `")
    );
    if let Some(flaw) = system.flaw {
        writeln!(page, "- Known flaw, which tests find: {}", flaw.summary).unwrap();
        writeln!(page, "- Expected anomalies: `{}`", flaw.anomalies.join("`, `")).unwrap();
    }
    if !system.bugs.is_empty() {
        page += "\n| `--bug` | the mistake | what it causes |\n|---|---|---|\n";
    }
    for bug in system.bugs {
        writeln!(page, "| `{}` | {} | {} |", bug.name, bug.summary, bug.anomaly).unwrap();
    }
    page
}

#[test]
fn each_system_has_a_page() {
    let (mut chapter, mut contents) = ("", String::new());
    for system in systems() {
        let SystemInfo { name, family, .. } = system;
        // A system without a folder is a variant of the one that is listed before it.
        if root().join(format!("systems/{family}/src/{name}")).exists() {
            chapter = name;
        }
        assert_current(&format!("docs/systems/{name}.md"), &page(&system, chapter));
        write!(contents, "\n  - [{name}](systems/{name}.md)").unwrap();
    }
    assert_part_current("docs/SUMMARY.md", ["(systems/index.md)", "\n- "], &contents);
}

#[test]
fn the_table_lists_each_system() {
    let (systems, marks) = (systems(), ["<!-- systems -->", "\n<!-- /systems -->"]);
    let mut table = "\n\n| family | system | what it is | seeded bugs |\n|---|---|---|---|\n".to_owned();
    for SystemInfo { name, family, summary, bugs, .. } in &systems {
        writeln!(table, "| {family} | [`{name}`]({name}.md) | {summary} | {} |", bugs.len()).unwrap();
    }
    assert_part_current("docs/systems/index.md", marks, &table);
}

#[test]
fn recipes_show_the_files_of_their_examples() {
    for (recipe, file) in [("rest-api", "rest/items.toml"), ("compose-project", "compose/shop.toml")] {
        let text = fs::read_to_string(root().join("examples").join(file)).unwrap();
        let start = format!("<!-- examples/{file} -->\n\n```toml\n");
        assert_part_current(&format!("docs/recipes/{recipe}.md"), [&start, "```"], &text);
    }
}

#[test]
fn the_first_pages_and_the_recipes_are_short() {
    let text = |page: &Path| fs::read_to_string(root().join(page)).unwrap();
    let words = |page: &Path| text(page).split_whitespace().count();
    let start = ["install", "your-system", "read-a-verdict", "ci"];
    let start: usize = start.map(|page| words(Path::new(&format!("docs/guide/{page}.md")))).iter().sum();
    assert!(start <= 3000, "the part Start has {start} words");
    for recipe in fs::read_dir(root().join("docs/recipes")).unwrap().map(|entry| entry.unwrap().path()) {
        assert!(words(&recipe) <= 300, "{} has {} words", recipe.display(), words(&recipe));
    }
    assert!(text(Path::new("README.md")).lines().count() <= 150);
}

#[test]
fn the_reference_lists_the_layers_of_a_plan() {
    let mut table = "\n\n| order | where a value comes from |\n|---|---|\n".to_owned();
    for (order, (_, source)) in (1..).zip(rashomon_plan::LAYERS) {
        writeln!(table, "| {order} | {source} |").unwrap();
    }
    assert_part_current("docs/reference/plans.md", ["<!-- layers -->", "\n<!-- /layers -->"], &table);
}

#[test]
fn the_reference_lists_every_tolerance() {
    let mut faults =
        BTreeMap::from([(ToleranceRule::RestartPolicy, Vec::new()), (ToleranceRule::Starvation, Vec::new())]);
    faults.extend([(ToleranceRule::LateExit, Vec::new()), (ToleranceRule::HeavyMix, Vec::new())]);
    faults.insert(ToleranceRule::FailedHeal, vec!["those of the system file".to_owned()]);
    for kind in FaultKind::builtin() {
        for tolerance in kind.spec().tolerances {
            faults.entry(*tolerance).or_default().push(format!("`{kind}`"));
        }
    }
    let mut table =
        "\n\n| tolerance | faults | what it covers | when | result |\n|---|---|---|---|---|\n".to_owned();
    for (tolerance, faults) in faults {
        let ToleranceSpec { allows, covers, span, .. } = tolerance.spec();
        let result = if allows { "allowed" } else { "inconclusive" };
        writeln!(table, "| `{tolerance}` | {} | {covers} | {span} | {result} |", faults.join(", ")).unwrap();
    }
    assert_part_current(
        "docs/reference/verdicts.md",
        ["<!-- tolerances -->", "\n<!-- /tolerances -->"],
        &table,
    );
}

/// The keys of these tables, as Markdown. With several tables, each key says which of them have it.
fn key_table(names: &[&str]) -> String {
    let tables = rashomon_system_file::tables();
    let keys = |name: &str| tables.iter().find(|keys| keys.name == name).unwrap().all();
    let mut rows = Vec::new();
    for key in names.iter().flat_map(|name| keys(name)) {
        let has_key = |name: &&&str| keys(name).iter().any(|other| std::ptr::eq(*other, key));
        let owners = names.iter().filter(has_key).map(|name| name.replace("_REQUEST", "").to_lowercase());
        let owners = format!(" of {}", owners.collect::<Vec<_>>().join(", "));
        let owners = if names.len() > 1 { &owners } else { "" };
        let default = key.default.map_or_default(|json| format!(" [`{json}`]"));
        let mut meaning = key.meaning.to_owned();
        for (words, target) in key.links {
            assert!(meaning.contains(words), "the description of `{}` lacks `{words}`", key.name);
            meaning = meaning.replacen(words, &format!("[{words}]({target})"), 1);
        }
        let row = format!("| `{}`{owners} | {meaning}{default} |\n", key.name);
        if !rows.contains(&row) {
            rows.push(row);
        }
    }
    format!("\n| key | meaning |\n|---|---|\n{}\n", rows.concat())
}

#[test]
fn the_reference_has_every_key_of_system_files() {
    let mark = Regex::new(r"(?s)<!-- keys of ([A-Z_ ]+) -->\n.*?<!-- end -->").unwrap();
    let mut missing: Vec<&str> = rashomon_system_file::tables().iter().map(|keys| keys.name).collect();
    for file in ["docs/reference/system-files.md", "docs/reference/known.md"] {
        let text = fs::read_to_string(root().join(file)).unwrap();
        let wanted = mark.replace_all(&text, |found: &Captures<'_>| {
            let names: Vec<&str> = found[1].split(' ').collect();
            missing.retain(|name| !names.contains(name));
            format!("<!-- keys of {} -->\n{}<!-- end -->", &found[1], key_table(&names))
        });
        assert_current(file, &wanted);
    }
    assert!(missing.is_empty(), "no mark in the reference names {missing:?}");
}
