//! The results of the zoo as a page of the documentation.

use rashomon_search::zoo::{Effort, Examination, Variant, ZooOutcome};

use super::table;
use crate::input::plan;

pub(super) fn page(examinations: &[Examination], effort: &Effort) -> String {
    let count = |wanted: fn(&Examination) -> bool| examinations.iter().filter(|one| wanted(one)).count();
    let bugs = count(|one| matches!(one.variant, Variant::Bug { .. }));
    let found =
        count(|one| matches!(one.variant, Variant::Bug { .. }) && one.outcome == ZooOutcome::Expected);
    let allowed = count(|one| matches!(one.variant, Variant::Allowed { .. }));
    let Effort { seeds, correct_seeds, jobs, live, .. } = effort;
    let command = format!("{} zoo --markdown {}", plan::program(), super::flags(effort));
    let processes = match live {
        0 => String::new(),
        runs => format!(
            "- *live* and the *time* after it: the same against real processes, where a search is at most \
             {runs} runs.\n  A dash means that it was not tried, as for bugs that show in simulation only.\n"
        ),
    };
    format!(
        "# The zoo

The zoo tests Rashomon itself. It must find each seeded bug. It must report no violation in a correct system,
even when it provokes allowed behaviour that looks like a bug.

It finds {found} of the {bugs} bugs in every search, and provokes {allowed} kinds of allowed behaviour.
This command generates the page:

```console
{command}
```

A search in virtual time runs seeds until one is invalid, at most {seeds}. Each search begins with another seed. A correct
system is run with {correct_seeds} seeds.

The table has the bug of each system that needed the most seeds, and every result that was not as expected. Without
`--markdown`, the command lists all results.

- *in simulation*: how many searches found the bug. For allowed behaviour: how many runs showed it.
- *seeds*: the median number of seeds until the bug was found.
- *time*: the median of the real time until then, here with {jobs} seeds at a time. The number of seeds is the same
  on every machine, but the time is not.
{processes}- *found by*: the checkers that reported a violation.

{table}",
        table = table::for_page(&notable(examinations)),
    )
}

/// The bug of each system that needed the most seeds, and every unexpected result.
fn notable(examinations: &[Examination]) -> Vec<Examination> {
    let mut rows = Vec::new();
    for results in examinations.chunk_by(|one, next| one.system == next.system) {
        let is_expected = |one: &&Examination| one.outcome == ZooOutcome::Expected;
        let found = results.iter().filter(is_expected).filter(|one| one.variant.is_faulty());
        rows.extend(found.max_by_key(|one| one.sim.median_seeds).cloned());
        rows.extend(results.iter().filter(|one| !is_expected(one)).cloned());
    }
    rows
}
