//! The commands and volumes of a container on this machine.

use std::path::{Path, PathBuf};

use rashomon_linux::Ids;
use rashomon_linux::mount::path_of;
use rashomon_system_file::{Container, DEFAULT_CAPABILITIES, DIR, Mount, Source};
use rustix::fs::OFlags;
use rustix::thread::CapabilitySet;

use crate::line::{CommandLine, Entry};

const DEFAULT_PATH: &str = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin";

/// The folder in the image whose contents are copied into a new volume at this mount; `None` if the volume
/// starts empty.
pub fn contents_of(container: &Container, mount: &Mount) -> Option<PathBuf> {
    let Source::Volume { starts_empty: false, .. } = mount.source else { return None };
    let folder = container.image.open(&mount.target, OFlags::DIRECTORY).ok()?;
    std::fs::read_link(path_of(&folder)).ok()
}

/// The user id and group id that own a new, empty volume at this mount, as seen from outside the container.
pub fn owner_of(container: &Container, mount: &Mount) -> (u32, u32) {
    let (uid, gid) =
        if mount.target == Path::new(DIR) { (container.user.uid, container.user.gid) } else { (0, 0) };
    Ids::of_user().outside(uid, gid)
}

/// A command in a container whose root is mounted at `root`. `env` overrides the image's environment.
pub fn command(
    container: &Container,
    words: Vec<String>,
    env: Vec<(String, String)>,
    host_name: &str,
    root: PathBuf,
) -> CommandLine {
    let defaults = [("PATH", DEFAULT_PATH), ("HOSTNAME", host_name), ("HOME", &container.user.home)];
    let of_image = container.image.config.env.iter().flatten().filter_map(|entry| entry.split_once('='));
    let inherited =
        defaults.into_iter().chain(of_image).map(|(name, value)| (name.to_owned(), value.to_owned()));
    let inherited = inherited.filter(|(name, _)| !container.options.unset_variables.contains(name));
    let dropped = container.options.dropped_capabilities.unwrap_or(CapabilitySet::empty());
    let entry = Entry {
        root,
        user: container.user.clone(),
        ids: Ids::of_user(),
        capabilities: (DEFAULT_CAPABILITIES - dropped).bits(),
        limits: container.options.limits.clone(),
    };
    CommandLine {
        env: inherited.chain(env).collect(),
        container: Some(entry),
        ..CommandLine::new(words, container.working_dir())
    }
}
