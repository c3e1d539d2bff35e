//! The volumes and other mounts of a container.

use std::path::{Component, Path, PathBuf};

/// A volume, a bind mount, a generated file or a tmpfs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mount {
    /// The absolute path in the container.
    pub target: PathBuf,
    /// Where its files come from.
    pub source: Source,
    /// Whether the container cannot change the files.
    pub is_read_only: bool,
}

/// Where the files of a mount come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Source {
    /// A folder that starts with the image's files at its target, unless it `starts_empty`. Nodes share it
    /// if they use the same name.
    Volume {
        /// `None` for a volume that only one node has.
        name: Option<String>,
        /// Whether the volume starts without the image's files.
        starts_empty: bool,
    },
    /// A folder or file of this machine. Changes go to a copy.
    Bind(PathBuf),
    /// A file with this text and these permissions.
    Text(String, u32),
    /// An empty file system in memory, with these mount options.
    Memory(String),
}

impl Mount {
    pub(crate) fn new(target: &str, mut source: Source, is_read_only: bool) -> Result<Mount, String> {
        let parts = Path::new(target)
            .components()
            .filter(|part| matches!(part, Component::Normal(_) | Component::ParentDir));
        let path = Path::new("/").join(parts.collect::<PathBuf>());
        if path == Path::new("/") || path.components().any(|part| part == Component::ParentDir) {
            return Err(format!("nothing can be mounted at `{target}`"));
        }
        if let Source::Bind(source) = &mut source {
            *source = resolve_bind(source)?;
        }
        Ok(Mount { target: path, source, is_read_only })
    }

    pub(crate) fn anonymous(target: &str) -> Result<Mount, String> {
        Mount::new(target, Source::Volume { name: None, starts_empty: false }, false)
    }

    /// Parses `TARGET`, `NAME:TARGET` or `PATH:TARGET`, with an optional `:ro`. A path is relative to
    /// `folder`.
    pub(crate) fn parse(text: &str, folder: &Path) -> Result<Mount, String> {
        let (rest, is_read_only) = text.strip_suffix(":ro").map_or((text, false), |rest| (rest, true));
        match rest.split(':').collect::<Vec<_>>()[..] {
            [target] if target.starts_with('/') && !is_read_only => Mount::anonymous(target),
            [path, target] if path.starts_with(['.', '/']) && target.starts_with('/') => {
                let path = folder.join(path).canonicalize().map_err(|error| format!("{path}: {error}"))?;
                Mount::new(target, Source::Bind(path), is_read_only)
            }
            [name, target] if !name.is_empty() && !name.contains(['/', '@']) && target.starts_with('/') => {
                Mount::new(
                    target,
                    Source::Volume { name: Some(name.to_owned()), starts_empty: false },
                    is_read_only,
                )
            }
            _ => Err(format!(
                "`{text}` is not of the form `/data`, `NAME:/data` or `./PATH:/data`, with an optional `:ro`"
            )),
        }
    }

    /// The name or path by which other nodes can mount the same files.
    pub fn origin(&self) -> Option<&str> {
        match &self.source {
            Source::Volume { name, .. } => name.as_deref(),
            Source::Bind(path) => path.to_str(),
            Source::Text(..) | Source::Memory(_) => None,
        }
    }
}

/// Resolves the links in a path. Refuses a path through which a node could reach the engine, a device or the
/// kernel of this machine.
fn resolve_bind(path: &Path) -> Result<PathBuf, String> {
    let real = path.canonicalize().unwrap_or_else(|_| path.to_owned());
    let is_special = real.metadata().is_ok_and(|file| !file.is_dir() && !file.is_file());
    let reason = if is_special || real.extension().is_some_and(|extension| extension == "sock") {
        "is a socket or a device of this machine"
    } else if ["/run", "/var/run"].iter().any(|sockets| Path::new(sockets).starts_with(&real))
        || ["docker.sock", "podman.sock"].iter().any(|name| real.join(name).exists())
    {
        "contains the sockets of this machine"
    } else if ["/proc", "/sys", "/dev"].iter().any(|system| real.starts_with(system))
        && !real.starts_with("/dev/shm")
    {
        "belongs to the kernel of this machine"
    } else {
        return Ok(real);
    };
    Err(format!("{} {reason}, which nodes must not reach", path.display()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_short_syntax_is_parsed_and_the_machine_stays_out_of_reach() {
        let folder = tempfile::tempdir().unwrap();
        let folder = folder.path().canonicalize().unwrap();
        let _socket = std::os::unix::net::UnixListener::bind(folder.join("engine")).unwrap();
        let parse = |text| Mount::parse(text, &folder);
        assert_eq!(parse("/data/./db/").unwrap().target, Path::new("/data/db"));
        assert_eq!(parse("logs:/logs").unwrap().origin(), Some("logs"));
        assert_eq!(parse(".:/app:ro"), Mount::new("/app", Source::Bind(folder.clone()), true));
        for wrong in [
            "data",
            "/",
            "/a/../..",
            "a:b",
            "./missing:/a",
            "./engine:/a",
            "/:/host:ro",
            "/dev/null:/a",
            "/proc:/a",
        ] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
