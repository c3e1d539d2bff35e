//! The container of a role: its image, with the settings of the Compose service and of the system file.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use rashomon_core::{NodeId, OrderBy};
use rashomon_linux::privileges::Limit;
use rashomon_user_text::Template;
use rashomon_user_text::fields::{Field, ProgramError, Table};
use rustix::fs::OFlags;
use rustix::thread::CapabilitySet;

use super::mount::Mount;
use super::user::ImageUser;
use super::{ExportImage, HealthCheck, Image};
use crate::file::commands::CommandTemplate;

/// The value of `{dir}` in a container. It is a volume.
pub const DIR: &str = "/rashomon/dir";
/// The value of `{shared}` in a container.
pub const SHARED: &str = "/rashomon/shared";
/// How long a node may take to get ready, unless its health check allows more.
const TIMEOUT: Duration = Duration::from_mins(1);

/// Docker's default capabilities, except `MKNOD`. Without Docker's device cgroup, a node could use `MKNOD` to
/// reach the host's devices.
pub const DEFAULT_CAPABILITIES: CapabilitySet = CapabilitySet::CHOWN
    .union(CapabilitySet::DAC_OVERRIDE)
    .union(CapabilitySet::FSETID)
    .union(CapabilitySet::FOWNER)
    .union(CapabilitySet::NET_RAW)
    .union(CapabilitySet::SETGID)
    .union(CapabilitySet::SETUID)
    .union(CapabilitySet::SETFCAP)
    .union(CapabilitySet::SETPCAP)
    .union(CapabilitySet::NET_BIND_SERVICE)
    .union(CapabilitySet::SYS_CHROOT)
    .union(CapabilitySet::KILL)
    .union(CapabilitySet::AUDIT_WRITE);

/// The settings that only a Compose service can have.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the fields are keys of a service")]
pub struct Options {
    /// The image, if Compose has built it.
    pub(crate) built: Option<Arc<Image>>,
    /// True if it is unknown whether the service runs to completion or keeps running.
    pub may_be_job: bool,
    pub mounts: Vec<Mount>,
    /// The variables of the image that the service removes.
    pub unset_variables: Vec<String>,
    pub working_dir: Option<String>,
    pub(crate) groups: Vec<String>,
    pub(crate) health: HealthCheck,
    /// How long a service may take to stop before it is killed. Unlike with `stop-timeout`, exceeding this
    /// time is not a violation.
    pub stop_grace_period: Option<Duration>,
    pub is_read_only: bool,
    /// The size of `/dev/shm` in bytes.
    pub shared_memory: Option<u64>,
    pub limits: Vec<Limit>,
    pub dropped_capabilities: Option<CapabilitySet>,
    /// More lines for `/etc/hosts`.
    pub hosts: String,
    /// The TCP ports in the container that the service publishes or exposes.
    pub ports: Vec<u16>,
    /// The published TCP ports, each with the port in the container.
    pub(crate) published: Vec<(u16, u16)>,
}

/// Everything that is needed to run a command of a role in its image.
#[derive(Clone, Debug)]
pub struct Container {
    /// Its image.
    pub image: Arc<Image>,
    /// The settings of the container. Their mounts also include the image's volumes and `{dir}`, and are
    /// sorted with parents first.
    pub options: Options,
    /// The user of its commands.
    pub user: ImageUser,
    /// Replaces the entrypoint and the command of the image.
    entrypoint: Option<Vec<Template>>,
    /// Whether the role replaces the image's command. The image's ports and health check may then not apply.
    pub has_own_command: bool,
}

/// A node that mounts a volume or a path.
pub struct MountUser<'a> {
    /// The node.
    pub node: NodeId,
    /// Whether the node keeps running, unlike a job such as a migration.
    pub stays: bool,
    /// The node's container.
    pub container: &'a Container,
    /// The mount in that container.
    pub mount: &'a Mount,
}

impl Container {
    /// Takes the keys of a container, and `user`, from the table of a role. Exports the image if necessary.
    pub(crate) fn read(
        image: &Field,
        table: &mut Table,
        mut options: Options,
        export: ExportImage,
    ) -> Result<Container, ProgramError> {
        let entrypoint = table.read("entrypoint", |field| {
            if field.raw()?.is_empty() { Ok(Vec::new()) } else { field.command(&[]) }
        })?;
        let mut mounts = Vec::new();
        for volume in table.read("volumes", Field::list)?.unwrap_or_default() {
            mounts.push(
                Mount::parse(&volume.checked_text()?, &table.scope.folder)
                    .map_err(|reason| volume.error(reason))?,
            );
        }
        let (field, name) = (image, image.checked_text()?);
        let image = options
            .built
            .take()
            .map_or_else(|| Image::named(&name, export), Ok)
            .map_err(|error| field.error(error))?;
        mounts.append(&mut options.mounts);
        options.may_be_job &= !table.has("once");
        for target in image.config.volumes.iter().flatten().map(|(target, _)| target.as_str()).chain([DIR]) {
            mounts.push(Mount::anonymous(target).map_err(|reason| field.error(reason))?);
        }
        // Of several mounts with the same target, the first one stays.
        mounts.order_by(|one, other| one.target.cmp(&other.target));
        mounts.dedup_by(|later, first| later.target == first.target);
        let own = table.take("user");
        let user = own.as_ref().map(Field::checked_text).transpose()?.or(image.config.user.clone());
        let user = image.user(&user.unwrap_or_default(), &options.groups);
        let user = user.map_err(|reason| own.as_ref().unwrap_or(field).error(reason))?;
        let has_own_command = entrypoint.is_some() || table.has("command");
        Ok(Container { image, options: Options { mounts, ..options }, user, entrypoint, has_own_command })
    }

    /// Whether the role replaces the image's command but not its health check, which may then not fit.
    pub fn has_foreign_check(&self) -> bool {
        self.has_own_command && self.options.health.test.is_empty()
    }

    /// Whether its image exposes a TCP port.
    pub fn image_has_port(&self) -> bool {
        self.image.config.exposed_ports.iter().flatten().any(|(port, _)| !port.ends_with("/udp"))
    }

    pub(crate) fn entrypoint(&self) -> Vec<Template> {
        self.entrypoint.clone().unwrap_or_else(|| literal(self.image.config.entrypoint.as_deref()))
    }

    /// The entrypoint, if it is a wrapper that prepares and runs another program, as `docker-entrypoint.sh`
    /// does. It counts as a wrapper if its first argument in `start` is a program of the image. Otherwise the
    /// entrypoint is the server itself, and the result is empty.
    pub(crate) fn wrapper(&self, start: &CommandTemplate) -> Vec<Template> {
        let entrypoint = self.entrypoint();
        let Some(next) = start.words.get(entrypoint.len()).map(|word| word.expand(|_| "")) else {
            return Vec::new();
        };
        let path = self.image.config.env.iter().flatten().find_map(|entry| entry.strip_prefix("PATH="));
        let mut folders: Vec<PathBuf> =
            std::env::split_paths(path.unwrap_or("/usr/local/bin:/usr/bin:/bin")).collect();
        folders.extend(next.contains('/').then(|| self.working_dir()));
        let has_program = |folder: &PathBuf| {
            let file = self.image.open(&folder.join(&next), OFlags::PATH | OFlags::NOFOLLOW);
            file.and_then(|file| file.metadata()).is_ok_and(|file| !file.is_dir() && file.mode() & 0o111 != 0)
        };
        if folders.iter().any(has_program) { entrypoint } else { Vec::new() }
    }

    /// The command that starts a node: the entrypoint, followed by `command` or else the image's command.
    pub(crate) fn start_command(
        &self,
        image: &Field,
        command: Option<&Field>,
    ) -> Result<CommandTemplate, ProgramError> {
        let mut words = self.entrypoint();
        match command {
            Some(command) if command.raw()?.is_empty() => {}
            Some(command) => words.extend(command.command(&[])?),
            None if self.entrypoint.is_some() => {}
            None => words.extend(literal(self.image.config.cmd.as_deref())),
        }
        if words.is_empty() {
            return Err(
                image.error("it has neither an entrypoint nor a command, so the role needs `command`")
            );
        }
        Ok(CommandTemplate::new(command.unwrap_or(image), words))
    }

    /// The service's health check. Unset fields come from the image, or else from Docker's defaults.
    fn health(&self) -> HealthCheck {
        let (own, image) = (&self.options.health, self.image.config.healthcheck.clone().unwrap_or_default());
        let or = |own: u64, image: u64, default: u64| {
            [own, image].into_iter().find(|value| *value > 0).unwrap_or(default)
        };
        HealthCheck {
            test: if own.test.is_empty() { image.test } else { own.test.clone() },
            interval: or(own.interval, image.interval, 30_000_000_000),
            timeout: or(own.timeout, image.timeout, 30_000_000_000),
            start_period: or(own.start_period, image.start_period, 0),
            retries: or(own.retries.into(), image.retries.into(), 3) as u32,
        }
    }

    /// The command of the health check, if there is one.
    pub fn health_command(&self) -> Option<CommandTemplate> {
        let words: Vec<String> = match self.health().test.split_first()? {
            (kind, words) if kind == "CMD" && !words.is_empty() => words.to_vec(),
            (kind, script) if kind == "CMD-SHELL" => vec!["/bin/sh".into(), "-c".into(), script.join(" ")],
            _ => return None,
        };
        Some(CommandTemplate::literal("the health check, which `ready` can replace,", &words))
    }

    /// How long Docker lets one health check run.
    pub fn health_timeout(&self) -> Duration {
        Duration::from_nanos(self.health().timeout)
    }

    /// The default for how long a node may take to get ready: at least as long as Docker would wait.
    pub(crate) fn timeout(&self) -> Duration {
        let HealthCheck { interval, start_period, retries, .. } = self.health();
        // The next interval begins when a check ends. A check is likely to be slow only if it has a timeout.
        let period = interval.saturating_add(self.options.health.timeout);
        let allowed =
            Duration::from_nanos(period.saturating_mul(retries.into()).saturating_add(start_period));
        self.health_command().map_or(TIMEOUT, |_| allowed.clamp(TIMEOUT, Duration::from_hours(1)))
    }

    /// The same container with another user.
    pub fn as_user(&self, user: &str) -> Result<Container, String> {
        Ok(Container { user: self.image.user(user, &self.options.groups)?, ..self.clone() })
    }

    /// The working directory of its commands.
    pub fn working_dir(&self) -> PathBuf {
        let own = self.options.working_dir.as_ref().or(self.image.config.working_dir.as_ref());
        Path::new("/").join(own.map_or("", String::as_str))
    }
}

fn literal(words: Option<&[String]>) -> Vec<Template> {
    words.unwrap_or_default().iter().map(|word| Template::literal(word)).collect()
}
