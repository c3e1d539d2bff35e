//! Suggestions for misspelt names.

/// An error message for an unknown `name`, with the closest known name. `what` may name an owner: "bug of
/// raft".
pub fn unknown<'a>(what: &str, name: &str, known: impl IntoIterator<Item = &'a str>) -> String {
    let known: Vec<&str> = known.into_iter().collect();
    let nearest = known
        .iter()
        .map(|candidate| (strsim::damerau_levenshtein(candidate, name), *candidate))
        .min()
        .filter(|(distance, candidate)| *distance <= 2.max(candidate.len() / 3));
    let unknown = match what.split_once(" of ") {
        Some((kind, owner)) => format!("unknown {kind} `{name}` of {owner}"),
        None => format!("unknown {what} `{name}`"),
    };
    match nearest {
        Some((_, candidate)) => format!("{unknown}; did you mean `{candidate}`?"),
        None if known.is_empty() => format!("{unknown}: there is none"),
        None => format!("{unknown}; there are: {}", known.join(", ")),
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
