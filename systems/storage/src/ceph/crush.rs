//! CRUSH: from a placement group to its OSDs, by hashes alone. OSDs are numbered from 0.

use rashomon_core::Seed;

/// The number of racks, which are the failure domains. OSDs are assigned to them round-robin.
pub(super) const RACKS: usize = 4;
/// Maximum number of attempts to find a suitable OSD for one replica.
const TRIES: u64 = 100;

/// The binary logarithm with 16 bits after the point. Integers give the same result on every machine.
fn log2(number: u32) -> u64 {
    let (mut result, mut rest) = (u64::from(number.ilog2()), u64::from(number << number.leading_zeros()));
    for _ in 0..16 {
        rest = (rest * rest) >> 31;
        let bit = rest >> 32;
        (result, rest) = (result << 1 | bit, rest >> bit);
    }
    result
}

/// Chooses one of the items of a bucket, each with a probability in proportion to its weight.
///
/// A hash gives each item an exponentially distributed waiting time with its weight as the rate, and the
/// shortest wins. An item's time does not depend on the other items, so adding or removing an item moves
/// nothing between the others (CRUSH 3.3, 3.4.4).
pub(super) fn straw2(input: Seed, items: impl Iterator<Item = (usize, usize)>) -> Option<usize> {
    let straw = |&(item, weight): &(usize, usize)| {
        ((32 << 16) - log2(input.split_number(item as u64).0 as u32 | 1)) / weight as u64
    };
    items.filter(|(_, weight)| *weight > 0).min_by_key(straw).map(|(item, _)| item)
}

/// Up to `size` OSDs in different racks (CRUSH 3.2).
///
/// An OSD that is out stays in the hierarchy, and the choice is repeated if it falls on that OSD. So only the
/// groups of that OSD move (CRUSH 3.2.1).
pub(super) fn select(group: usize, size: usize, is_in: &[bool]) -> Vec<usize> {
    let members = |rack| (rack..is_in.len()).step_by(RACKS);
    let draw = |attempt| {
        let input = Seed(group as u64).split("crush").split_number(attempt);
        let rack = straw2(input.split("rack"), (0..RACKS).map(|rack| (rack, members(rack).len())))?;
        straw2(input, members(rack).map(|osd| (osd, 1)))
    };
    let mut chosen: Vec<usize> = Vec::new();
    let racks = (0..RACKS).filter(|rack| members(*rack).any(|osd| is_in[osd])).count();
    for replica in 0..size.min(racks) as u64 {
        let fits = |osd: &usize| is_in[*osd] && chosen.iter().all(|other| other % RACKS != osd % RACKS);
        let Some(osd) = (replica..replica + TRIES).filter_map(draw).find(fits) else { break };
        chosen.push(osd);
    }
    chosen
}
