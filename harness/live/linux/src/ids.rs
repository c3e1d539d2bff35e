//! The user and group ids that the files and processes of an image can have.
//!
//! An ordinary user owns one id, and perhaps a range of subordinate ids from `/etc/subuid`. The user
//! namespace of the harness maps these ids to themselves. Each container has a nested user namespace, which
//! numbers the same ids from 0.

use std::io::{self, Write};
use std::process::{Command, Stdio};
use std::sync::OnceLock;

use rustix::process::{getegid, geteuid};
use serde::{Deserialize, Serialize};

use crate::{namespace, privileges, try_in_child};

/// The number of ids that images expect.
const COUNT: u32 = 65_536;

static OF_USER: OnceLock<Ids> = OnceLock::new();

/// The ids that this user can give to a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Ids {
    /// All of them, since the user is root.
    All,
    /// The user's own id becomes root in the container, and subordinate ids become the other users.
    Subordinate {
        /// The host's user id for user 1 in the container.
        user: u32,
        /// The host's group id for group 1 in the container.
        group: u32,
    },
    /// Only the user's own id, which stands for the user of the container.
    One,
}

impl Ids {
    /// Finds out which ids this user has. The first call must be made while this process has a single thread.
    /// A user namespace that the process enters later has these ids.
    pub fn of_user() -> Ids {
        *OF_USER.get_or_init(|| {
            if geteuid().is_root() {
                let map = std::fs::read_to_string("/proc/self/uid_map").unwrap_or_default();
                let counts =
                    map.lines().filter_map(|line| line.split_whitespace().nth(2)?.parse::<u64>().ok());
                let has_all = privileges::is_privileged() && counts.sum::<u64>() >= COUNT.into();
                return if has_all { Ids::All } else { Ids::One };
            }
            let ids = first_subordinate("/etc/subuid").zip(first_subordinate("/etc/subgid"));
            ids.map(|(user, group)| Ids::Subordinate { user, group })
                .filter(|&ids| try_in_child(move || namespace::enter_user_namespace(ids)).is_ok())
                .unwrap_or(Ids::One)
        })
    }

    /// The ids that the harness must map: the result of [`Ids::of_user`] if an image has called it, and
    /// otherwise only the user's own id.
    pub fn needed() -> Ids {
        OF_USER.get().copied().unwrap_or(Ids::One)
    }

    /// Translates a user and a group inside a container to their ids on the host.
    pub fn outside(self, uid: u32, gid: u32) -> (u32, u32) {
        let (own_user, own_group) = (geteuid().as_raw(), getegid().as_raw());
        let map = |id: u32, own, first| if id == 0 { own } else { first + id.min(COUNT - 1) - 1 };
        match self {
            Ids::All => (uid, gid),
            Ids::Subordinate { user, group } => (map(uid, own_user, user), map(gid, own_group, group)),
            Ids::One => (own_user, own_group),
        }
    }

    /// The `uid_map` and `gid_map` of a container that runs as this user; `None` if it needs no namespace.
    pub fn container_maps(self, uid: u32, gid: u32) -> Option<[String; 2]> {
        let (own_user, own_group) = (geteuid().as_raw(), getegid().as_raw());
        let map = |own, first| format!("0 {own} 1\n1 {first} {}", COUNT - 1);
        match self {
            Ids::All => None,
            Ids::Subordinate { user, group } => Some([map(own_user, user), map(own_group, group)]),
            Ids::One => Some([format!("{uid} {own_user} 1"), format!("{gid} {own_group} 1")]),
        }
    }

    /// Calls `unshare`, which must create a user namespace, and maps each id of the user to itself.
    pub(crate) fn map_own(self, unshare: impl FnOnce() -> io::Result<()>) -> io::Result<()> {
        let (own_user, own_group) = (geteuid().as_raw(), getegid().as_raw());
        let Ids::Subordinate { user, group } = self else {
            unshare()?;
            // Without this, the kernel does not let an unprivileged process map its group.
            std::fs::write("/proc/self/setgroups", "deny")?;
            std::fs::write("/proc/self/uid_map", format!("{own_user} {own_user} 1"))?;
            return std::fs::write("/proc/self/gid_map", format!("{own_group} {own_group} 1"));
        };
        // `newuidmap` and `newgidmap` must run outside the new namespace. So a shell starts first, and waits
        // until the namespace exists.
        let ranges =
            |own, first| format!("{} {own} {own} 1 {first} {first} {}", std::process::id(), COUNT - 1);
        let script = format!(
            "read _ && newuidmap {} && newgidmap {}",
            ranges(own_user, user),
            ranges(own_group, group)
        );
        let mut shell =
            Command::new("sh").args(["-c", &script]).stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
        let entered = unshare().and_then(|()| writeln!(shell.stdin.take().expect("it has a pipe")));
        let output = shell.wait_with_output()?;
        entered?;
        if output.status.success() {
            return Ok(());
        }
        Err(io::Error::other(String::from_utf8_lossy(&output.stderr).trim().to_owned()))
    }
}

/// The start of a large enough range that `/etc/subuid` or `/etc/subgid` gives to this user.
fn first_subordinate(file: &str) -> Option<u32> {
    let uid = geteuid().as_raw().to_string();
    let users = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    let name = users
        .lines()
        .find(|line| line.split(':').nth(2) == Some(&uid))
        .and_then(|line| line.split(':').next());
    // A user from a directory service such as LDAP is not in `/etc/passwd`.
    let name = name.map(str::to_owned).or_else(|| std::env::var("USER").ok()).unwrap_or_default();
    std::fs::read_to_string(file).ok()?.lines().find_map(|line| {
        let [owner, first, count] = line.trim().split(':').collect::<Vec<_>>()[..] else { return None };
        let first = first.parse::<u32>().ok().filter(|first| first.checked_add(COUNT).is_some())?;
        ((owner == uid || owner == name) && count.parse::<u32>().ok()? >= COUNT - 1).then_some(first)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn files_and_processes_agree_on_subordinate_ids() {
        let (ids, own) = (Ids::Subordinate { user: 100_000, group: 200_000 }, geteuid().as_raw());
        assert_eq!([ids.outside(0, 1), ids.outside(999, 1 << 30)], [(own, 200_000), (100_998, 265_534)]);
        assert_eq!(ids.container_maps(999, 999).unwrap()[0], format!("0 {own} 1\n1 100000 65535"));
        assert_eq!(Ids::One.container_maps(999, 5).unwrap()[0], format!("999 {own} 1"));
    }
}
