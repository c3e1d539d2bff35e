use std::collections::BTreeMap;

use rashomon_core::Time;
use rashomon_core::figure::{Figure, Figures, Period, Statistic, Unit};
use rashomon_results::comparison::{Baseline, Condition, Size};
use rashomon_results::{Ended, RunVerdict, Totals};

use super::*;

/// Five seeds of each system, with its number of hops. The system `busy` is starved.
fn comparison(systems: &[(&str, f64)]) -> Comparison {
    const HOPS: Figure = Figure::new("hops", Unit::Number, Statistic::Mean).over(Period::WholeRun);
    let mut runs = Vec::new();
    for &(system, hops) in systems {
        let mut figures = Figures::default();
        figures.add(&HOPS, Time::ZERO, hops);
        let mut verdict =
            RunVerdict::new(Vec::new(), Vec::new(), Vec::new(), Totals::default(), Ended::TimeLimit);
        verdict.valid = Validity::Valid;
        let measurement = verdict.measurement.get_or_insert_default();
        measurement.starved = system == "busy";
        measurement.add(&figures);
        let condition = Condition {
            settings: BTreeMap::new(),
            system: system.to_owned(),
            workload: "set".to_owned(),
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
    Comparison {
        version: 1,
        command: String::new(),
        setup: String::new(),
        simulated: true,
        varied: None,
        planned: runs.len() as u64,
        runs,
        searches: Vec::new(),
        limits: Vec::new(),
        baseline: None,
    }
}

#[test]
fn a_figure_is_on_the_page_and_in_the_plot_that_the_json_names() {
    let out = tempfile::tempdir().unwrap();
    let comparison = comparison(&[("base", 1.0), ("a<b", 2.0), ("busy", 3.0)]);
    comparison.write(out.path()).unwrap();
    write(&comparison, out.path()).unwrap();
    let read = |name: &str| std::fs::read_to_string(out.path().join(name)).unwrap();
    let row = &serde_json::from_str::<serde_json::Value>(&read("comparison.json")).unwrap()["rows"][0];
    let plot = read(row["plot"].as_str().unwrap());
    assert!(plot.starts_with("<svg xmlns") && plot.contains("a&lt;b") && plot.contains(">3 *<"), "{plot}");
    assert!(read("comparison.html").contains(r#"<span class="worse">2 ↑"#));
}

#[test]
fn long_headings_are_not_cut() {
    let name = "a-system-with-a-name-that-takes-most-of-a-line";
    let mut comparison = comparison(&[("base", 1.0), (name, 2.0)]);
    comparison.varied = Some("election-min/election-max/heartbeat/snapshot-every".to_owned());
    let rows = comparison.rows();
    for picture in [render(&comparison), standalone(&comparison, &rows[0])] {
        assert!(picture.contains(&format!(">{name}</text>")) && !picture.contains('…'), "{picture}");
    }
}

#[test]
fn the_texts_of_a_baseline_are_harmless() {
    let mut earlier = comparison(&[("base", 1.0)]);
    let hostile = "\u{1b}[2J<script>[a](b)`<i>`";
    for run in &mut earlier.runs {
        run.system_version = hostile.to_owned();
        run.findings.insert(hostile.to_owned());
    }
    let folder = tempfile::tempdir().unwrap();
    earlier.write(folder.path()).unwrap();
    let mut now = comparison(&[("base", 1.0)]);
    now.baseline = Some(Baseline::read(folder.path(), &[&now.runs[0].condition], None, true).unwrap());
    let page = render(&now);
    assert!(page.contains("&lt;script&gt;[a]") && !page.contains("<script>[a]"));
}
