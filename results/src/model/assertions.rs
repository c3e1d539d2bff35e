//! Lists the assertions in a tested program that should have been true at least once, but never were.

use rashomon_core::{Assertion, SmallMap};

use crate::Case;
use crate::text::describe;

/// The name of the verdict on the assertions of a program.
pub const CHECK: &str = "assertions";
/// Maximum number of assertions in a list.
const MAX_LISTED: usize = 20;

/// Combines the assertions of all runs of each system, and returns those that should have held in some run
/// but never did.
pub(crate) fn never_held(cases: &[Case]) -> Vec<Assertion> {
    let mut systems: SmallMap<_, Vec<&Assertion>> = SmallMap::new();
    for case in cases {
        systems.entry(&case.info.system).or_default().extend(&case.assertions);
    }
    systems.into_values().flat_map(Assertion::combine).filter(Assertion::never_held).collect()
}

/// Formats a line for each assertion, up to a limit.
pub fn listed(assertions: &[Assertion]) -> Vec<String> {
    let lines =
        assertions.iter().take(MAX_LISTED).map(|assertion| describe::clean(&assertion.to_string(), 500));
    let more = assertions.len().saturating_sub(MAX_LISTED);
    lines.chain((more > 0).then(|| format!("and {more} more, which the JSON has"))).collect()
}

#[cfg(test)]
mod tests {
    use rashomon_core::AssertionKind;
    use rashomon_core::AssertionStatus::{self, Held, NeverTrue, NotReached};

    use super::*;
    use crate::text::markdown;
    use crate::{Ended, RunInfo, RunVerdict, Suite, Totals};

    fn shard(system: &str, statuses: [AssertionStatus; 2]) -> Suite {
        let mut verdict = RunVerdict::new(vec![], vec![], vec![], Totals::default(), Ended::Complete);
        (verdict.info.system, verdict.info.run) = (Some(system.into()), Some("run".into()));
        for (message, status) in ["a", "<b>"].map(String::from).into_iter().zip(statuses) {
            let location = "kv.py:7".to_owned();
            verdict.assertions.push(Assertion { kind: AssertionKind::Sometimes, message, location, status });
        }
        let suite = Suite::new("test", RunInfo::default(), 1, vec![Case::new("", &verdict)], vec![]);
        serde_json::from_str(&serde_json::to_string(&suite).unwrap()).unwrap()
    }

    #[test]
    fn an_assertion_is_listed_unless_it_held_in_some_shard_of_its_system() {
        let shards =
            vec![shard("kv", [Held, NotReached]), shard("kv", [NeverTrue; 2]), shard("other", [Held; 2])];
        assert_eq!(shards[1].never_held.len(), 2);
        let merged = Suite::merge(shards);
        assert_eq!(listed(&merged.never_held), ["sometimes \"<b>\" at kv.py:7 was never true"]);
        let text = markdown::render(&merged);
        assert!(text.contains("&lt;b") && text.contains("kv.py:7 was never true"), "{text}");
    }
}
