//! Violations that no checker finds in a history: malformed replies, crashes, and a system that does not
//! serve its clients.

use std::time::Duration;

use rashomon_core::recovery::Timeline;
use rashomon_core::{Anomaly, Class, Map, Op};

use crate::{DeadlineKind, OtherCause};

/// The name of the check in the verdict that says whether the system has recovered.
pub const RECOVERY_CHECK: &str = "recovery";

/// Something that the system did wrong.
pub struct Failure {
    /// The class of the violation, if the failure is one.
    pub class: Class,
    /// The description and the evidence.
    pub anomaly: Anomaly,
    /// The deadline that the system has missed, and for how much active time it was observed.
    pub missed: Option<(DeadlineKind, Duration)>,
    /// The samples that show the missed deadline, if the check has taken any.
    pub samples: Option<Box<Timeline>>,
    /// Another failure that may have caused the missed deadline.
    pub other_cause: Option<OtherCause>,
}

impl Failure {
    /// The first line of `text` is the reason. The others are evidence, such as the end of a log.
    pub fn new(class: Class, name: &str, text: &str) -> Failure {
        let mut lines = text.lines().map(rashomon_plan::secrets::redact);
        let name = name.to_owned();
        let because = lines.next().unwrap_or_default();
        let evidence = lines.collect();
        let anomaly = Anomaly { name, key: None, events: Vec::new(), evidence, because, details: Map::new() };
        Failure { class, anomaly, missed: None, samples: None, other_cause: None }
    }

    /// A liveness failure: the expected event did not occur within `waited`.
    pub fn liveness(name: &str, waited: Duration, text: &str) -> Failure {
        Failure::late(name, DeadlineKind::Timeout(waited), waited, text)
    }

    /// The system has missed a deadline during the last `period`.
    pub fn late(name: &str, deadline: DeadlineKind, period: Duration, text: &str) -> Failure {
        Failure { missed: Some((deadline, period)), ..Failure::new(Class::Liveness, name, text) }
    }

    /// Attaches the samples that show the failure.
    pub fn with_samples(self, samples: Timeline) -> Failure {
        Failure { samples: Some(Box::new(samples)), ..self }
    }

    /// Attaches the operation that shows the failure.
    pub fn shown_by(mut self, op: &Op) -> Failure {
        self.anomaly.key.clone_from(&op.key);
        self.anomaly.events.push(op.index);
        self
    }
}
