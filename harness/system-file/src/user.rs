//! The user of a role or of a fault.

use rashomon_user_text::fields::{Field, ProgramError};

/// The key `user`. An unknown user is reported only after the program was found to be installed, since the
/// program's package usually creates the user.
#[derive(Clone, Debug)]
pub struct User {
    /// A name or a number.
    pub name: String,
    ids: Result<(u32, u32), ProgramError>,
}

impl User {
    pub(super) fn read(field: &Field) -> Result<User, ProgramError> {
        let name = field.checked_text()?;
        let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
        let ids = users.lines().find_map(|line| {
            let mut words = line.strip_prefix(&name)?.strip_prefix(':')?.split(':').skip(1);
            Some((words.next()?.parse().ok()?, words.next()?.parse().ok()?))
        });
        let ids = ids.or_else(|| name.parse().ok().filter(|id| *id != u32::MAX).map(|id| (id, id)));
        let ids = ids.ok_or_else(|| field.error(format!("unknown user `{name}`")));
        Ok(User { name, ids })
    }

    /// Its user id and group id on this machine.
    pub fn ids(&self) -> Result<(u32, u32), ProgramError> {
        self.ids.clone()
    }
}
