//! Suggestions for misspelt names.

/// Common names that are no typos, each with the name that Rashomon uses.
const SYNONYMS: [(&str, &str); 3] =
    [("2pc", "two_phase_commit"), ("crash", "kill"), ("multi-paxos", "paxos")];

/// An error message for an unknown `name`. It suggests the closest known name, or else lists all of them.
pub fn unknown<'a>(kind: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    with_suggestion(&format!("unknown {kind} `{name}`"), name, &Vec::from_iter(known))
}

/// Like [`unknown`], for a name that belongs to an owner: "unknown bug `x` of raft".
pub fn unknown_of<'a>(
    kind: &str,
    name: &str,
    owner: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> String {
    with_suggestion(&format!("unknown {kind} `{name}` of {owner}"), name, &Vec::from_iter(known))
}

/// The known name that is closest to `name`, if the difference is small enough to be a typo.
pub fn closest_name<'a>(name: &str, known: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let (distance, closest) =
        known.into_iter().map(|candidate| (strsim::damerau_levenshtein(candidate, name), candidate)).min()?;
    (distance <= 2.max(closest.len() / 3)).then_some(closest)
}

fn with_suggestion(message: &str, name: &str, known: &[&str]) -> String {
    let synonym =
        SYNONYMS.iter().find(|(other, own)| name.eq_ignore_ascii_case(other) && known.contains(own));
    match synonym.map(|(_, own)| *own).or_else(|| closest_name(name, known.iter().copied())) {
        Some(closest) => format!("{message}; did you mean `{closest}`?"),
        None if known.is_empty() => format!("{message}: there is none"),
        None => format!("{message}; there are: {}", known.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_name_suggests_the_near_one() {
        let names = ["register", "set"];
        assert_eq!(
            unknown("workload", "registr", names),
            "unknown workload `registr`; did you mean `register`?"
        );
        assert_eq!(
            unknown("workload", "banking", names),
            "unknown workload `banking`; there are: register, set"
        );
    }
}
