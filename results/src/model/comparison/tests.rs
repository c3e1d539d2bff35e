use rashomon_core::Time;
use rashomon_core::figure::{Figure, Figures, Period, Statistic, Unit};

use super::*;
use crate::Ended;
use crate::Totals;

/// Five seeds of each system, with its workload and its number of hops. The system `busy` is starved.
fn comparison(systems: &[(&str, &str, f64)]) -> Comparison {
    const HOPS: Figure = Figure::new("hops", Unit::Number, Statistic::Mean).over(Period::WholeRun);
    comparison_of(&HOPS, systems)
}

/// Like [`comparison`], with another figure.
fn comparison_of(figure: &Figure, systems: &[(&str, &str, f64)]) -> Comparison {
    let mut runs = Vec::new();
    for &(system, workload, value) in systems {
        let mut figures =
            Figures { labels: [("level".into(), "strict".into())].into(), ..Figures::default() };
        figures.add(figure, Time::ZERO, value);
        let mut verdict =
            RunVerdict::new(Vec::new(), Vec::new(), Vec::new(), Totals::default(), Ended::TimeLimit);
        let measurement = verdict.measurement.get_or_insert_default();
        measurement.starved = system == "busy";
        measurement.targets = vec![if system == "other-role" { "follower" } else { "leader" }.to_owned()];
        measurement.add(&figures);
        if system == "busy" {
            let text = "`kill n1` lasted 3 s instead of 1 s".to_owned();
            verdict.notes.push(crate::Note::new(crate::NoteKind::Deviation, text));
        }
        let (system, workload) = (system.to_owned(), workload.to_owned());
        let condition = Condition {
            settings: [("workload".to_owned(), workload.clone())].into(),
            system,
            workload,
            value: None,
            varied: Vec::new(),
            fault: "kill one".to_owned(),
            rate: 10,
            options: BTreeMap::new(),
            size: Size::default(),
            has_fixed_target: false,
        };
        runs.extend(
            (0..5).map(|seed| MeasuredRun::new(condition.clone(), String::new(), seed, verdict.clone())),
        );
    }
    let planned = runs.len() as u64;
    Comparison {
        version: 1,
        command: String::new(),
        setup: String::new(),
        simulated: true,
        varied: None,
        planned,
        runs,
        searches: Vec::new(),
        limits: Vec::new(),
        baseline: None,
    }
}

const SYSTEMS: [(&str, &str, f64); 6] = [
    ("base", "set", 1.0),
    ("a<b", "set", 2.0),
    ("busy", "set", 3.0),
    ("own", "bank", 4.0),
    ("none", "set", f64::NAN),
    ("other-role", "set", 5.0),
];

#[test]
fn text_from_a_program_is_no_markup_and_no_formula() {
    let mut comparison = comparison(&[("=a<b", "set", 1.0)]);
    for run in &mut comparison.runs {
        run.system_version = "@1 <img src=x> [link](page)\x1b".to_owned();
        run.labels.insert("level".into(), "<i>|".into());
        run.condition.value = Some("-1".to_owned());
    }
    let (markdown, csv) = (comparison.markdown(), comparison.csv());
    for markup in ["<b", "<img", "<i>", " [link]", "\x1b"] {
        assert!(!markdown.replace("<br>", "").contains(markup), "{markup}: {markdown}");
    }
    assert!(csv.contains(r#""'=a<b","'@1 <img src=x> [link](page)\u{1b}","set",-1,"#), "{csv}");
}

#[test]
fn another_setup_is_named_and_hides_no_difference() {
    let text = comparison(&SYSTEMS).markdown();
    for part in [
        "| hops | 1 | 2 ↑ | 3 \\* | 4 ↑ | - | 5 ↑ |",
        "| level | strict |",
        "too busy in 5 of 30",
        "busy did not keep the planned times in 5 of 5 runs",
        "lasted 3 s instead of 1 s",
        "bank for own",
        "different roles",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
}

#[test]
fn tables_fit_the_terminal_and_lose_no_column() {
    for width in [30, 50, 80] {
        let text = comparison(&SYSTEMS).for_terminal(width);
        assert!(text.lines().all(|line| line.chars().count() <= width), "{text}");
        assert_eq!(text.matches("strict").count(), SYSTEMS.len(), "{text}");
    }
}

#[test]
fn a_figure_is_in_every_file() {
    let out = tempfile::tempdir().unwrap();
    comparison(&SYSTEMS).write(out.path()).unwrap();
    let read = |name: &str| std::fs::read_to_string(out.path().join(name)).unwrap();
    let row = &serde_json::from_str::<serde_json::Value>(&read("comparison.json")).unwrap()["rows"][0];
    assert_eq!(
        (row["cells"].as_array().unwrap().len(), &row["cells"][1]["median"]["value"]),
        (5, &2.0.into())
    );
    let csv = read("comparison.csv");
    assert!(csv.contains(",hops,level,lower_bounds\n") && csv.contains(r#",2,"strict","""#), "{csv}");
    assert!(csv.contains(r#","","strict","""#), "{csv}");
}

#[test]
fn long_headings_are_not_cut() {
    let name = "a-system-with-a-name-that-takes-most-of-a-line";
    let varied = "election-min/election-max/heartbeat/snapshot-every";
    let mut comparison = comparison(&[("base", "set", 1.0), (name, "set", 2.0)]);
    comparison.varied = Some(varied.to_owned());
    let text = comparison.for_terminal(80);
    let table = text.split("\n\n").find(|part| part.contains("5/5 valid")).unwrap();
    assert!(table.contains(name) && table.contains(varied), "{text}");
}

/// One system with a run for each of these numbers of hops, and with `others` more figures that never change.
fn night(hops: &[f64], others: usize) -> Comparison {
    let mut night = comparison(&[("base", "set", 1.0)]);
    let condition = night.runs[0].condition.clone();
    let run = |(seed, hops): (u64, &f64)| {
        let mut verdict =
            RunVerdict::new(Vec::new(), Vec::new(), Vec::new(), Totals::default(), Ended::TimeLimit);
        verdict.valid = Validity::Valid;
        let mut figures = Figures::default();
        let figure = Figure::new("hops", Unit::Number, Statistic::Mean).over(Period::WholeRun);
        figures.add(&figure, Time::ZERO, *hops);
        for number in 0..others {
            let other = Figure { name: format!("other {number}").into(), ..figure.clone() };
            figures.add(&other, Time::ZERO, 1.0);
        }
        verdict.measurement.get_or_insert_default().add(&figures);
        MeasuredRun::new(condition.clone(), String::new(), seed, verdict)
    };
    night.runs = (0..).zip(hops).map(run).collect();
    night.planned = hops.len() as u64;
    night
}

fn with_baseline(mut now: Comparison, earlier: &Comparison) -> Comparison {
    let folder = tempfile::tempdir().unwrap();
    document::write(&folder.path().join(DOCUMENT), &earlier.document()).unwrap();
    now.baseline = Some(Baseline::read(folder.path(), &[&now.runs[0].condition], None, true).unwrap());
    now
}

#[test]
fn a_change_must_exceed_the_spread_and_what_chance_gives_among_all_figures() {
    let usual = [10.0, 11.0, 12.0, 13.0, 14.0];
    for (earlier, now, others, expected) in [
        (&usual[..], &usual[..], 0, "are exactly the same"),
        (&usual, &[9.0, 12.0, 13.0, 15.0, 16.0], 0, "No figure has changed"),
        (&usual, &[15.0, 16.0, 17.0, 18.0, 19.0], 0, "hops has grown from 12 to 17 (+42%)"),
        (&usual, &[19.0, 18.0, 17.0, 16.0, 15.0], 100, "No figure has changed"),
        // The same numbers, but each seed has grown by as much.
        (&usual, &[15.0, 16.0, 17.0, 18.0, 19.0], 100, "hops has grown"),
        (&usual, &[40.0, 21.0, 20.0, 19.0, 15.0], 100, "from 12 to 20 (+67%), which may be chance"),
        (&usual, &[30.0, 32.0, 34.0, 36.0, 38.0], 100, "hops has grown"),
        (&usual, &[0.0; 5], 100, "hops has fallen from 12 to 0"),
        (&[100.0; 5], &[102.0; 5], 0, "No figure has changed"),
        (&usual, &[50.0], 100, "from 12 to 50 (+317%), which may be noise"),
    ] {
        let answer = with_baseline(night(now, others), &night(earlier, others)).answer();
        assert!(answer[0].contains(expected), "{now:?} among {others}: {answer:?}");
    }
}

#[test]
fn lost_writes_are_no_noise_on_a_busy_machine() {
    const LOST: Figure = Figure::new("lost writes", Unit::Number, Statistic::Sum).over(Period::WholeRun);
    let answer = comparison_of(&LOST, &[("base", "set", 0.0), ("busy", "set", 88.0)]).answer();
    assert!(answer.iter().any(|line| line.contains("shows a loss, but not its usual size")), "{answer:?}");
}

#[test]
fn a_starved_baseline_shows_no_change_and_claims_no_equality() {
    let mut earlier = night(&[10.0, 11.0, 12.0, 13.0, 14.0], 0);
    earlier.runs[2].starved = true;
    let answer = with_baseline(night(&[30.0; 5], 0), &earlier).answer();
    assert!(answer[0].ends_with("which may be noise: the machine was too busy."), "{answer:?}");
}

#[test]
fn the_texts_of_a_baseline_are_harmless() {
    let mut earlier = night(&[1.0], 0);
    let hostile = "\u{1b}[2J<script>[a](b)`<i>`";
    earlier.runs[0].system_version = hostile.to_owned();
    earlier.runs[0].findings.insert(hostile.to_owned());
    let now = with_baseline(night(&[1.0], 0), &earlier);
    let terminal = now.for_terminal(200);
    assert!(terminal.matches("<script>").count() == 2 && !terminal.contains('\u{1b}'), "{terminal}");
    let markdown = now.markdown();
    assert!(["<script>", "[a](b)", "<i>"].iter().all(|part| !markdown.contains(part)), "{markdown}");
}

#[test]
fn only_figures_that_are_shown_to_be_close_look_equal() {
    let wide = [10.0, 20.0, 30.0, 40.0, 50.0];
    for (other, expected) in [
        ([10.5, 19.0, 31.0, 40.0, 49.0], "31 ≈"),
        ([50.0, 40.0, 31.0, 20.0, 10.0], "31 ?"),
        ([13.0, 26.0, 39.0, 52.0, 65.0], "39 ↑"),
    ] {
        let mut comparison = night(&wide, 0);
        for mut run in night(&other, 0).runs {
            run.condition.system = "other".to_owned();
            comparison.runs.push(run);
        }
        assert_eq!(comparison.summary().sections[0].1[0].1[1].median, expected);
    }
}
