//! Jobs with the user's functions: hand-written histories.

use rashomon_checkers::jobs::batch::BatchWith;
use rashomon_checkers::jobs::processed::Processed;
use rashomon_checkers::notation::history;
use rashomon_checkers::{Budget, Checker, Validity};

/// The name of the worst anomaly, or else the validity.
fn outcome(checker: &dyn Checker, text: &str) -> String {
    let verdict = checker.check(&history(text), &Budget::unlimited());
    let validity = if verdict.valid == Validity::Valid { "valid" } else { "unknown" };
    verdict.anomalies.first().map_or(validity.to_owned(), |anomaly| anomaly.name.clone())
}

#[test]
fn a_batch_job_has_the_pairs_of_its_serial_run() {
    let text = r#"0 invoke upload {"file":0,"part":0,"text":"x"}
                  0 ok upload
                  0 invoke submit {"file":0,"splits":1,"steps":[["functions",2]]} key=1
                  0 ok submit
                  0 invoke status key=1
                  0 ok status {"state":"succeeded","counter":1}
                  0 invoke pairs key=1
                  0 ok pairs [["x","false"]]"#;
    let job = BatchWith { name: "job", run: |parts, _| Ok(vec![(parts[0].to_owned(), "false".to_owned())]) };
    for (from, to, expected) in [
        ("", "", "valid"),
        (r#"[["x","false"]]"#, "[]", "lost"),
        (r#"["x","false"]"#, r#"["x","false"],["x","false"]"#, "duplicate"),
        (r#"["x","false"]"#, r#"["x","false"],["y","false"]"#, "wrong-rows"),
        (r#""counter":1"#, r#""counter":2"#, "wrong-counter"),
    ] {
        assert_eq!(outcome(&job, &text.replace(from, to)), expected);
    }
    let ordered =
        BatchWith { run: |_, is_reversed| Ok(vec![("x".to_owned(), is_reversed.to_string())]), ..job };
    assert_eq!(outcome(&ordered, text), "nondeterministic");
    assert_eq!(outcome(&BatchWith { run: |_, _| Err("panic".to_owned()), ..job }, text), "bad-record");
    assert_eq!(outcome(&rashomon_checkers::jobs::batch::Batch, text), "unknown");
}

#[test]
fn a_stream_has_the_outputs_of_a_serial_run_in_its_own_order() {
    // The key of each character is `k`, and the output is the text so far.
    let job = Processed {
        name: "job",
        flat_map: |line| Ok(line.chars().map(|c| ("k".to_owned(), c.to_string())).collect()),
        process: |_, state, value| {
            let text = state.unwrap_or_default().to_owned() + value;
            Ok((text.clone(), text))
        },
    };
    let text = r#"0 invoke emit {"id":1,"line":"ab"}
                  0 ok emit
                  0 invoke emit {"id":2,"line":"c"}
                  0 info emit
                  1 invoke results {"pass":0,"cursor":0}
                  1 ok results {"cursor":5,"processed":[["k",1,2,0,"c"]]}
                  1 invoke results {"pass":1,"cursor":0}
                  1 ok results {"cursor":9,"processed":[["k",1,2,0,"c"],["k",2,1,0,"ca"],["k",3,1,1,"cab"]]}
                  1 invoke results {"pass":1,"cursor":9,"closing":[]}
                  1 ok results {"cursor":9}"#;
    for (from, to, expected) in [
        ("", "", "valid"),
        (r#""cab""#, r#""ab""#, "wrong-output"),
        (r#""cab"]"#, r#""cab"],["k",4,1,1,"cabb"]"#, "duplicate"),
        (r#",["k",3,1,1,"cab"]"#, "", "lost"),
        (r#"["k",1,2,0,"c"],"#, "", "lost"),
        (r#"["k",3,"#, r#"["k",4,"#, "lost"),
        (r#"["k",3,"#, r#"["j",1,"#, "phantom"),
        ("0 info emit", "0 fail emit", "phantom"),
        (r#"[["k",1,2,0,"c"]]"#, r#"[["k",1,1,0,"a"]]"#, "retracted"),
        (r#","closing":[]"#, "", "unknown"),
    ] {
        assert_eq!(outcome(&job, &text.replace(from, to)), expected, "{from}");
    }
    assert_eq!(outcome(&Processed { process: |_, _, _| Err("panic".to_owned()), ..job }, text), "bad-record");
}
