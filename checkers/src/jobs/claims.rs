//! Requests in which the client chooses an id, such as that of a job.
//!
//! The first request that takes effect binds the id to its content. Repeating the same content changes
//! nothing; a request with other content must be refused.

use rashomon_core::Kind;
use rashomon_core::history::Pair;

use super::Span;

/// The requests with one id and one content.
#[derive(Debug)]
pub(super) struct Claim<T> {
    pub(super) content: T,
    /// The first request that was not refused, or the first request if all were refused.
    pub(super) sent: Span,
    pub(super) is_refused: bool,
    /// The first request that was acknowledged.
    pub(super) acknowledged: Option<Span>,
    /// Whether `sent` was sent after all faults were healed.
    pub(super) is_closing: bool,
}

impl<T> Claim<T> {
    /// The request to cite in an anomaly: the acknowledged one if there is one, or else `sent`.
    pub(super) fn request(&self) -> Span {
        self.acknowledged.unwrap_or(self.sent)
    }
}

/// The requests with one id.
#[derive(Debug)]
pub(super) struct Claims<T>(Vec<Claim<T>>);

impl<T> Default for Claims<T> {
    fn default() -> Claims<T> {
        Claims(Vec::with_capacity(1))
    }
}

impl<T: PartialEq> Claims<T> {
    /// Adds a request. Requests must arrive in completion order.
    pub(super) fn add(&mut self, content: T, pair: &Pair<'_>) {
        let (sent, outcome) = (Span::of(pair), pair.outcome());
        let (is_refused, acknowledged) = (outcome == Kind::Fail, (outcome == Kind::Ok).then_some(sent));
        let is_closing = super::is_closing(pair.invoke);
        let Some(claim) = self.0.iter_mut().find(|claim| claim.content == content) else {
            return self.0.push(Claim { content, sent, is_refused, acknowledged, is_closing });
        };
        claim.acknowledged = claim.acknowledged.or(acknowledged);
        if (is_refused, sent.invoked) < (claim.is_refused, claim.sent.invoked) {
            (claim.sent, claim.is_refused, claim.is_closing) = (sent, is_refused, is_closing);
        }
    }

    pub(super) fn all(&self) -> &[Claim<T>] {
        &self.0
    }

    /// The requests whose content the id may have: the acknowledged one if there is one, or else all that
    /// were not refused.
    pub(super) fn candidates(&self) -> impl Iterator<Item = &Claim<T>> {
        let bound = self.0.iter().position(|claim| claim.acknowledged.is_some());
        self.0[bound.map_or(0..self.0.len(), |bound| bound..bound + 1)]
            .iter()
            .filter(|claim| !claim.is_refused)
    }

    /// Two requests with different contents that were both acknowledged.
    pub(super) fn conflict(&self) -> Option<[Span; 2]> {
        let mut acknowledged = self.0.iter().filter_map(|claim| claim.acknowledged);
        Some([acknowledged.next()?, acknowledged.next()?])
    }
}
