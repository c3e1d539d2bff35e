//! The users and groups that an image defines.

use std::io::Read;
use std::path::Path;

use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};

use super::Image;

/// Maximum size of `/etc/passwd` and `/etc/group` in bytes.
const MAX_FILE: u64 = 1 << 20;

/// The user of a process, with the ids that it has inside its container.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ImageUser {
    /// The user id.
    pub uid: u32,
    /// The id of its primary group.
    pub gid: u32,
    /// The ids of all its groups.
    pub groups: Vec<u32>,
    /// Its home folder.
    pub home: String,
}

impl Image {
    /// Looks up `USER` or `USER:GROUP`, and further groups. Each is a name or a number.
    pub(super) fn user(&self, user: &str, groups: &[String]) -> Result<ImageUser, String> {
        let read = |path: &str| {
            let mut bytes = Vec::new();
            let file = self.open(Path::new(path), OFlags::NONBLOCK);
            // An image without these files has only numeric users.
            let _ = file.and_then(|file| file.take(MAX_FILE).read_to_end(&mut bytes));
            String::from_utf8_lossy(&bytes).into_owned()
        };
        look_up(user, groups, &read("/etc/passwd"), &read("/etc/group"))
            .map_err(|reason| format!("{reason} in the image {}", self.name))
    }
}

fn look_up(user: &str, more_groups: &[String], users: &str, groups: &str) -> Result<ImageUser, String> {
    fn rows(text: &str, columns: usize) -> Vec<Vec<&str>> {
        text.lines()
            .map(|line| line.split(':').collect::<Vec<_>>())
            .filter(|row| row.len() >= columns)
            .collect()
    }
    let (users, groups) = (rows(users, 6), rows(groups, 4));
    let number = |text: &str| text.parse::<u32>().ok().filter(|id| *id != u32::MAX);
    let (user, group) = user
        .split_once(':')
        .map_or((user, None), |(user, group)| (user, Some(group).filter(|group| !group.is_empty())));
    let user = if user.is_empty() || user == "root" { "0" } else { user };
    let row = users.iter().find(|row| row[0] == user || row[2] == user);
    let uid = number(row.map_or(user, |row| row[2])).ok_or_else(|| format!("there is no user `{user}`"))?;
    let group_id = |name: &str| {
        number(groups.iter().find(|row| row[0] == name).map_or(name, |row| row[2]))
            .ok_or_else(|| format!("there is no group `{name}`"))
    };
    let gid = group.map_or(Ok(row.and_then(|row| number(row[3])).unwrap_or(0)), group_id)?;
    let is_member = |members: &str| {
        group.is_none() && row.is_some_and(|row| members.split(',').any(|name| name == row[0]))
    };
    let own = groups.iter().filter(|row| is_member(row[3])).filter_map(|row| number(row[2])).map(Ok);
    let groups = [Ok(gid)].into_iter().chain(own).chain(more_groups.iter().map(|name| group_id(name)));
    Ok(ImageUser {
        uid,
        gid,
        groups: groups.collect::<Result<_, _>>()?,
        home: row.map_or("/", |row| row[5]).to_owned(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_and_numbers_are_looked_up() {
        let (users, groups) = ("root:x:0:0::/root:sh\nbroken\ndb:x:70:71::/db:sh", "ssl:x:5:a,db\nmail:x:8:");
        let find = |user, more: &[String]| {
            look_up(user, more, users, groups).map(|user| (user.uid, user.groups, user.home))
        };
        assert_eq!(find("", &[]), Ok((0, vec![0], "/root".into())));
        assert_eq!(find("db", &["mail".into()]), Ok((70, vec![71, 5, 8], "/db".into())));
        assert_eq!(find("70:mail", &[]), Ok((70, vec![8], "/db".into())));
        assert_eq!(find("1234", &[]), Ok((1234, vec![0], "/".into())));
        assert_eq!(find("web", &[]), Err("there is no user `web`".into()));
    }
}
