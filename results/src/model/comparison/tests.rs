use rashomon_core::Time;
use rashomon_core::figure::{Figure, Figures, Period, Statistic, Unit};

use super::*;
use crate::Ended;
use crate::Totals;

/// Five seeds of each system, with its workload and its number of hops. The system `busy` is starved.
fn comparison(systems: &[(&str, &str, f64)]) -> Comparison {
    const HOPS: Figure = Figure::new("hops", Unit::Number, Statistic::Mean).over(Period::WholeRun);
    let mut runs = Vec::new();
    for &(system, workload, hops) in systems {
        let mut figures =
            Figures { labels: [("level".into(), "strict".into())].into(), ..Figures::default() };
        figures.add(&HOPS, Time::ZERO, hops);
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
fn only_comparable_cells_mark_a_difference() {
    let text = comparison(&SYSTEMS).markdown();
    for part in [
        "| hops | 1 | 2 ↑ | 3 * | 4 | - | 5 |",
        "| level | strict |",
        "starved in 5 of 30",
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
    let plot = read(row["plot"].as_str().unwrap());
    assert!(plot.starts_with("<svg xmlns") && plot.contains("a&lt;b") && plot.contains(">3 *<"), "{plot}");
    assert!(read("comparison.html").contains(r#"<span class="worse">2 ↑"#));
    let csv = read("comparison.csv");
    assert!(csv.contains(",hops,level,lower_bounds\n") && csv.contains(",2,\"strict\",\n"), "{csv}");
    assert!(csv.contains(",,\"strict\",\n"), "{csv}");
}
