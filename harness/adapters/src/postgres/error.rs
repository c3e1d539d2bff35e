//! The errors and notices of a server, and what they mean for the outcome of a request.

use fallible_iterator::FallibleIterator;
use postgres_protocol::message::backend::{ErrorFields, ErrorResponseBody, NoticeResponseBody};
use rashomon_core::client::{Attempt, ReasonKind};
use rashomon_core::rpc::{ErrorCode, RpcError};

/// Classes of errors that reject a statement or roll its transaction back. A pooler or a distributed server
/// may report others after a commit, such as 08 (connection), 57 (cancelled), 58 (system) and XX (internal).
const ROLLED_BACK: [&str; 19] = [
    "0A", "20", "21", "22", "23", "24", "25", "26", "27", "28", "3D", "3F", "40", "42", "44", "53", "54",
    "55", "P0",
];
/// `statement_completion_unknown`: the only error in those classes after which the outcome is unknown.
const COMPLETION_UNKNOWN: &str = "40003";
/// A standby refuses to write: `read_only_sql_transaction`.
const READ_ONLY: &str = "25006";
/// The function of PostgreSQL in which a commit waits for its synchronous standbys.
const STANDBY_WAIT: &str = "SyncRepWaitForLSN";

/// An error that the server reported.
#[derive(Debug, PartialEq)]
pub(super) struct ServerError {
    /// `ERROR` if the session continues. Any other severity ends the session.
    pub(super) severity: String,
    /// The `SQLSTATE`.
    pub(super) code: String,
    pub(super) text: String,
}

impl ServerError {
    pub(super) fn parse(body: &ErrorResponseBody) -> ServerError {
        let field = |letter| field(body.fields(), letter);
        let code = field(b'C').unwrap_or_default();
        // Unlike `S`, the field `V` is never localized. Servers other than PostgreSQL may not send it.
        let severity = field(b'V').or_else(|| field(b'S')).unwrap_or_default();
        ServerError { severity, text: format!("{} ({code})", field(b'M').unwrap_or_default()), code }
    }

    /// Classifies the error for a request that might have taken effect. Returns `Err` if the outcome is
    /// unknown.
    ///
    /// Only an error in one of the classes of [`ROLLED_BACK`] is a definite failure. An error that ends the
    /// session says nothing about the outcome.
    pub(super) fn attempt(self) -> Result<Attempt, String> {
        let is_rolled_back = ROLLED_BACK.iter().any(|class| self.code.starts_with(class));
        if self.severity != "ERROR" || !is_rolled_back || self.code == COMPLETION_UNKNOWN {
            return Err(self.text);
        }
        Ok(self.without_effect())
    }

    /// Classifies the error for a request that has had no effect.
    pub(super) fn without_effect(self) -> Attempt {
        let code = match self.code.as_str() {
            READ_ONLY => ErrorCode::TemporarilyUnavailable,
            // The class of serialization failures and deadlocks.
            code if code.starts_with("40") => ErrorCode::TxnConflict,
            _ => ErrorCode::Abort,
        };
        let error = Attempt::Error(RpcError::new(code, self.text));
        // The class of insufficient resources, such as a full disk.
        if self.code.starts_with("53") { error.classified(ReasonKind::Unavailable) } else { error }
    }
}

/// The text of a notice which says that a commit has stopped waiting for its standbys. The server reports a
/// success after it, but no longer promises that the commit survives a failover.
pub(super) fn unreplicated_commit(notice: &NoticeResponseBody) -> Option<String> {
    // The message may be localized, but the name of the function in `R` is not.
    field(notice.fields(), b'R').filter(|function| function == STANDBY_WAIT)?;
    let text = |letter| field(notice.fields(), letter).unwrap_or_default();
    Some(format!("{}: {}", text(b'M'), text(b'D')))
}

fn field(mut fields: ErrorFields<'_>, letter: u8) -> Option<String> {
    let field = fields.find(|field| Ok(field.type_() == letter)).ok()??;
    Some(String::from_utf8_lossy(field.value_bytes()).into_owned())
}
