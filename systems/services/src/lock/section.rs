//! A critical section, from the client's request to the answer.

use rashomon_core::{NodeId, SmallSet, Ticket};
use rashomon_kit::brief;

use super::protocol::{Action, Message, Owner, Round, Token};

/// The number of writes in a section: more than one, so that a section can be interrupted half-way.
pub(super) const WRITES: u64 = 2;

/// One piece of work under a lock.
#[derive(Debug)]
pub(super) struct Section {
    pub(super) owner: Owner,
    /// The client's request.
    pub(super) ticket: Ticket,
    /// The lock, and the key at the resource that it protects.
    pub(super) key: String,
    pub(super) work: u64,
    pub(super) stage: Stage,
    pub(super) claim: Claim,
}

impl Section {
    /// A message to a lock server, about the latest round.
    pub(super) fn lock_message(&self, action: Action) -> Message {
        Message::Lock { action, lock: self.key.clone(), owner: self.owner, round: self.claim.round }
    }

    /// The lock, the token and the stage: `lock x, token 3: reads`.
    pub(super) fn describe(&self) -> String {
        let token = self.claim.token.map_or_default(|token| format!(", token {token}"));
        let stage = match self.stage {
            Stage::Acquiring => format!("acquires, {} grants", self.claim.granted.len()),
            Stage::Reading => "reads".to_owned(),
            Stage::Working { read, step } => format!("has read {read}, works before write {step}"),
            Stage::Writing { read, step } => format!("writes {}", read + step),
        };
        format!("lock {}{token}: {stage}", brief(&self.key))
    }
}

/// How far a section is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    /// The section has no lease yet and has done nothing.
    Acquiring,
    /// The section waits for the value from the resource.
    Reading,
    /// The section works. Then comes the write of this step.
    Working { read: u64, step: u64 },
    /// The section waits for the resource to accept the write of this step.
    Writing { read: u64, step: u64 },
}

/// What a section knows about its lease.
#[derive(Debug, Default)]
pub(super) struct Claim {
    /// The latest round.
    pub(super) round: Round,
    /// The servers that granted the latest round.
    granted: SmallSet<NodeId>,
    /// The servers that denied the latest round.
    denied: SmallSet<NodeId>,
    /// The last round that a quorum granted.
    confirmed: Round,
    /// The last round whose lease is over.
    over: Round,
    /// The token of the lease.
    pub(super) token: Option<Token>,
    /// Every grant that has arrived, whether it counted or not. Only probes use it.
    pub(super) received: SmallSet<(Round, Option<Token>, NodeId)>,
    /// The last round that was released. Only probes use it.
    pub(super) released: Round,
}

/// What the answers of the servers add up to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Tally {
    /// More answers are needed.
    Undecided,
    /// A quorum has just granted the round.
    Granted,
    /// A quorum can no longer grant the round.
    Denied,
}

impl Claim {
    /// Starts another round.
    pub(super) fn start_round(&mut self) -> Round {
        self.round = self.round.next();
        self.granted.clear();
        self.denied.clear();
        self.round
    }

    /// Whether this server has answered the latest round.
    pub(super) fn has_answer(&self, server: NodeId) -> bool {
        self.granted.contains(&server) || self.denied.contains(&server)
    }

    /// Counts a grant. Ignores grants for earlier rounds. Also ignores a grant from a server that has denied
    /// this round, because the holder may have released the round since.
    pub(super) fn grant(&mut self, server: NodeId, round: Round, quorum: usize) -> Tally {
        if round != self.round
            || round <= self.over
            || self.confirmed == round
            || self.denied.contains(&server)
        {
            return Tally::Undecided;
        }
        self.granted.insert(server);
        if self.granted.len() < quorum {
            return Tally::Undecided;
        }
        self.confirmed = round;
        Tally::Granted
    }

    /// Counts a denial.
    pub(super) fn deny(&mut self, server: NodeId, round: Round, servers: usize, quorum: usize) -> Tally {
        if round != self.round || self.confirmed == round {
            return Tally::Undecided;
        }
        // A server can answer a repeated request differently. Its earlier grant no longer counts, because the
        // holder releases it if this denial ends the round.
        self.granted.remove(&server);
        self.denied.insert(server);
        if self.is_lost(servers, quorum) { Tally::Denied } else { Tally::Undecided }
    }

    /// Whether a quorum can no longer grant the latest round.
    pub(super) fn is_lost(&self, servers: usize, quorum: usize) -> bool {
        servers - self.denied.len() < quorum
    }

    /// Ends the lease of a round. Returns whether the section has no lease from now on.
    pub(super) fn expire(&mut self, round: Round) -> bool {
        self.over = self.over.max(round);
        self.confirmed <= self.over
    }

    /// How many servers have granted the round and the token that the section relies on, unless it has
    /// released them.
    pub(super) fn grants(&self) -> usize {
        let unreleased = self.received.iter().filter(|(round, ..)| *round > self.released);
        unreleased.filter(|(round, token, _)| (*round, *token) == (self.confirmed, self.token)).count()
    }

    /// The rounds whose lease is not over.
    pub(super) fn running(&self) -> impl Iterator<Item = Round> + use<> {
        (self.over.0 + 1..=self.round.0).map(Round)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SERVERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    #[test]
    fn a_majority_decides_a_round() {
        let mut claim = Claim::default();
        let first = claim.start_round();
        assert_eq!(claim.grant(SERVERS[0], first, 2), Tally::Undecided);
        assert_eq!(claim.grant(SERVERS[0], first, 2), Tally::Undecided, "a repeated grant counts once");
        assert_eq!(claim.deny(SERVERS[1], first, 3, 2), Tally::Undecided);
        assert_eq!(claim.deny(SERVERS[2], first, 3, 2), Tally::Denied);
        assert_eq!(claim.grant(SERVERS[2], first, 2), Tally::Undecided, "the answer to a repeated request");
        let second = claim.start_round();
        assert_eq!(claim.grant(SERVERS[2], first, 2), Tally::Undecided, "an answer to the earlier round");
        assert_eq!(claim.grant(SERVERS[0], second, 2), Tally::Undecided);
        assert_eq!(claim.grant(SERVERS[2], second, 2), Tally::Granted);
    }

    #[test]
    fn a_denial_takes_back_the_grant_of_the_same_server() {
        let mut claim = Claim::default();
        let round = claim.start_round();
        assert_eq!(claim.grant(SERVERS[0], round, 2), Tally::Undecided);
        assert_eq!(claim.deny(SERVERS[0], round, 3, 2), Tally::Undecided);
        assert_eq!(claim.deny(SERVERS[1], round, 3, 2), Tally::Denied);
        assert_eq!(claim.grant(SERVERS[2], round, 2), Tally::Undecided, "the round is released");
    }

    #[test]
    fn a_lease_lasts_as_long_as_the_last_confirmed_round() {
        let mut claim = Claim::default();
        let first = claim.start_round();
        assert_eq!(claim.grant(SERVERS[0], first, 1), Tally::Granted);
        let second = claim.start_round();
        assert_eq!(claim.running().collect::<Vec<_>>(), [first, second]);
        assert_eq!(claim.grant(SERVERS[0], second, 1), Tally::Granted);
        assert!(!claim.expire(first), "it was renewed");
        assert!(claim.expire(second));
        assert_eq!(claim.running().count(), 0);
    }

    #[test]
    fn a_grant_after_its_time_does_not_count() {
        let mut claim = Claim::default();
        let first = claim.start_round();
        assert!(claim.expire(first), "nothing was confirmed");
        assert_eq!(claim.grant(SERVERS[0], first, 1), Tally::Undecided);
    }
}
