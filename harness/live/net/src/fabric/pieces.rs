//! Splits TCP segments that a fault holds back, so that a message arrives in several pieces.
//!
//! The packets of the `tun` network are large, so a program that takes one read for a whole message would
//! never be wrong on it. On Ethernet it is.

use std::time::Duration;

use rand::RngExt;
use rashomon_core::switch::{Delivery, Fate};
use rashomon_core::{Seed, Time};

use crate::packet::Segment;

/// How long before the rest the first piece arrives at most. Its receiver has time to read it alone.
const LEAD: Duration = Duration::from_millis(5);

/// The two pieces of every other delayed segment, with their arrivals. The last byte arrives when the whole
/// segment would have, so a delay keeps its length.
pub(super) fn split(now: Time, fate: &Fate, packet: &[u8]) -> Option<[(Delivery, Vec<u8>); 2]> {
    let [last @ Delivery { at, flip: None }] = fate.deliveries[..] else { return None };
    if !fate.applied.delayed && !fate.applied.reordered {
        return None;
    }
    let segment = Segment::of(packet).filter(|segment| segment.data.len() > 1)?;
    let rng = &mut Seed(fate.sequence).rng();
    let [head, tail] =
        rng.random_bool(0.5).then(|| segment.split(rng.random_range(1..segment.data.len())))??;
    let first = Delivery { at: at - LEAD.min(at.since(now) / 2), flip: None };
    Some([(first, head.to_packet()), (last, tail.to_packet())])
}

#[cfg(test)]
mod tests {
    use rashomon_core::switch::{LinkRule, Switch};
    use rashomon_core::{FaultId, Link, NodeId};

    use super::*;
    use crate::packet::Control;

    #[test]
    fn delayed_data_arrives_in_pieces_whose_last_is_on_time() {
        let link = Link { from: NodeId(1), to: NodeId(2) };
        let [from, to] = ["10.0.0.1:1", "10.0.0.2:2"].map(|address| address.parse().unwrap());
        let whole = Segment {
            from,
            to,
            control: Control::Fin,
            sequence: u32::MAX,
            ack: Some(1),
            window: 9,
            data: b"value",
        };
        let mut switch = Switch::new(Seed(1));
        let pieces = |switch: &mut Switch| -> Vec<_> {
            let fates = (0..40).map(|_| switch.route(Time::ZERO, link, 50));
            fates.filter_map(|fate| split(Time::ZERO, &fate, &whole.to_packet())).collect()
        };
        assert!(pieces(&mut switch).is_empty());
        let delay = Duration::from_millis(50);
        switch.install(FaultId(0), &[link], LinkRule { delay, ..LinkRule::default() });
        let all = pieces(&mut switch);
        assert!((10..30).contains(&all.len()), "{} of 40", all.len());
        for [(first, head), (last, tail)] in &all {
            let [head, tail] = [head, tail].map(|packet| Segment::of(packet).unwrap());
            assert_eq!([head.data, tail.data].concat(), whole.data);
            assert_eq!((head.end(), tail.end()), (tail.sequence, whole.end()));
            assert_eq!((first.at + LEAD, last.at), (last.at, delay.into()));
        }
    }
}
