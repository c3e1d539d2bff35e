//! The privileges for namespaces and mounts.

use std::io;

use rashomon_linux::privileges::is_privileged;
use rashomon_linux::{Ids, namespace};

/// Where the privileges come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// The process already has the privileges.
    Privileged,
    /// The process gained the privileges by entering a user namespace.
    UserNamespace,
}

/// Gets the privileges for namespaces and mounts, through a user namespace if necessary.
///
/// That works only while this process has a single thread. An error says what is missing and what enables it.
pub fn acquire() -> io::Result<Access> {
    if is_privileged() {
        return Ok(Access::Privileged);
    }
    namespace::enter_user_namespace(Ids::needed()).map(|()| Access::UserNamespace).map_err(|error| {
        let remedy = "run as root, or let users create namespaces: `sysctl user.max_user_namespaces` must not be 0, and \
                      `sysctl kernel.apparmor_restrict_unprivileged_userns`, where it exists, must be 0";
        io::Error::new(error.kind(), format!("a user namespace cannot be created: {error}; {remedy}"))
    })
}
