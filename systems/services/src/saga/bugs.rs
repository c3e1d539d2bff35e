//! The seeded bugs, and allowed behaviour that looks like a bug and that checkers must not report.

use rashomon_core::{AllowedBehaviour, BugInfo, FoundIn};

use super::invariants;

pub(super) const BUGS: &[BugInfo] = &[
    ANSWER_BEFORE_LOG,
    COMPENSATION_OVERTAKES,
    EMPTY_COMPENSATION_FAILS,
    KEY_INHERITED,
    OUTBOX_NOT_RETRIED,
    RETRY_WITHOUT_KEY,
    TIMEOUT_NOT_COMPENSATED,
];

pub(super) const ANSWER_BEFORE_LOG: BugInfo = BugInfo {
    name: "answer-before-log",
    summary: "the orchestrator confirms a saga before it is in the saga log",
    anomaly: "lost: an acknowledged saga is unknown",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/power-failures.json")),
};

pub(super) const COMPENSATION_OVERTAKES: BugInfo = BugInfo {
    name: "compensation-overtakes",
    summary: "a step still runs after its compensation has arrived, as in ServiceComb Pack (servicecomb-pack#346)",
    anomaly: "partial: a step of a compensated saga stays",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-messages.json")),
};

pub(super) const EMPTY_COMPENSATION_FAILS: BugInfo = BugInfo {
    name: "empty-compensation-fails",
    summary: "the compensation of a step that never ran fails each time, as in Seata (incubator-seata-go#685)",
    anomaly: "stuck: a saga never ends",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-messages.json")),
};

pub(super) const KEY_INHERITED: BugInfo = BugInfo {
    name: "key-inherited",
    summary: "after a retry, the next command inherits its idempotency key and is never accepted, as in a library of \
              Stripe (stripe-ruby#598)",
    anomaly: "stuck: a saga never ends",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-messages.json")),
};

pub(super) const OUTBOX_NOT_RETRIED: BugInfo = BugInfo {
    name: "outbox-not-retried",
    summary: "an event is sent once and then stays in the outbox, as in the sample code of eShopOnContainers \
              (eShopOnContainers#279)",
    anomaly: "stuck: a saga never ends",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/lost-messages.json")),
};

pub(super) const RETRY_WITHOUT_KEY: BugInfo = BugInfo {
    name: "retry-without-key",
    summary: "a payment is retried without an idempotency key, as in the console of Akash (akash-network/console#3449)",
    anomaly: "duplicate: a payment is made twice",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-messages.json")),
};

pub(super) const TIMEOUT_NOT_COMPENSATED: BugInfo = BugInfo {
    name: "timeout-not-compensated",
    summary: "a step that timed out counts as not done, as in sample code for Temporal \
              (temporal-compensating-transactions#4)",
    anomaly: "partial: a step of a compensated saga stays",
    found_in: FoundIn::Live,
    plan: Some(include_str!("plans/late-messages.json")),
};

pub(super) const ALLOWED_BEHAVIOURS: &[AllowedBehaviour] = &[
    AllowedBehaviour {
        name: "intermediate-states",
        summary: "a step is visible as soon as it is done, even if it is undone later",
        plan: Some(include_str!("plans/low-stock.json")),
        violates: || invariants::only_final_states().erased(),
    },
    AllowedBehaviour {
        name: "refused-for-released-stock",
        summary: "an order is refused for stock that another saga holds and later releases",
        plan: Some(include_str!("plans/low-stock.json")),
        violates: || invariants::refusals_are_needed().erased(),
    },
];
