//! Translates the `volumes`, `tmpfs`, `secrets` and `configs` of a service into mounts.

use std::path::Path;

use rashomon_core::SmallMap;
use rashomon_user_text::secrets;

use super::Service;
use super::config::{
    DeclaredFile, FileMount, Number, ProjectConfig, Scalar, ServiceConfig, Volume, VolumeKind,
};
use super::keys::UNSUPPORTED;
use crate::image::mount::{Mount, Source};

const NEW_VOLUMES: &str = "each run has new volumes";
/// The options of a `tmpfs` entry that are passed on to the kernel.
const TMPFS_OPTIONS: [&str; 4] = ["size=", "mode=", "uid=", "gid="];
/// The options that every `tmpfs` has anyway.
const TMPFS_DEFAULTS: [&str; 4] = ["rw", "exec", "nosuid", "nodev"];

impl Service {
    pub(super) fn read_mounts(&mut self, config: &ServiceConfig, project: &ProjectConfig) {
        self.try_key("configs", |service| {
            service.read_files("configs", &config.configs, &project.configs, "/")
        });
        self.try_key("secrets", |service| {
            service.read_files("secrets", &config.secrets, &project.secrets, "/run/secrets")
        });
        self.try_key("tmpfs", |service| config.tmpfs.iter().try_for_each(|entry| service.read_tmpfs(entry)));
        self.try_key("volumes", |service| {
            config.volumes.iter().try_for_each(|volume| service.read_volume(volume, project))
        });
    }

    /// Reads `secrets` or `configs`. A relative target is placed in `folder`.
    fn read_files(
        &mut self,
        key: &str,
        files: &[FileMount],
        declared: &SmallMap<String, DeclaredFile>,
        folder: &str,
    ) -> Result<(), String> {
        for file in files {
            self.ignore_nested(key, &file.other);
            let source = match declared.get(&file.source) {
                Some(DeclaredFile { file: Some(path), .. }) => {
                    std::fs::metadata(path).map_err(|error| format!("{path}: {error}"))?;
                    Source::Bind(path.into())
                }
                Some(DeclaredFile { content: Some(content), .. }) => {
                    Source::Text(content.clone(), permissions(file))
                }
                Some(DeclaredFile { environment: Some(variable), .. }) => Source::Text(
                    secrets::read(variable).map_err(|error| error.to_string())?,
                    permissions(file),
                ),
                _ => return Err(format!("`{}` is external", file.source)),
            };
            let target = Path::new(folder).join(file.target.as_ref().unwrap_or(&file.source));
            self.options.mounts.push(Mount::new(&target.to_string_lossy(), source, true)?);
        }
        Ok(())
    }

    fn read_tmpfs(&mut self, entry: &str) -> Result<(), String> {
        let (target, options) = entry.split_once(':').unwrap_or((entry, ""));
        let is_supported = |option: &&str| TMPFS_OPTIONS.iter().any(|name| option.starts_with(name));
        let (options, others): (Vec<&str>, Vec<&str>) = options.split_terminator(',').partition(is_supported);
        for option in others.into_iter().filter(|option| !TMPFS_DEFAULTS.contains(option)) {
            let name = option.split_once('=').map_or(option, |(name, _)| name);
            self.ignore(&format!("tmpfs.{name}"), UNSUPPORTED);
        }
        self.options.mounts.push(Mount::new(target, Source::Memory(options.join(",")), false)?);
        Ok(())
    }

    fn read_volume(&mut self, volume: &Volume, project: &ProjectConfig) -> Result<(), String> {
        let name = volume.source.as_deref().unwrap_or_default();
        let source = match volume.kind {
            VolumeKind::Bind => Source::Bind(name.into()),
            VolumeKind::Tmpfs => {
                let size = volume.tmpfs.size.map(|Number(size)| format!("size={size}"));
                let mode = volume.tmpfs.mode.map(|Number(mode)| format!("mode={mode:o}"));
                Source::Memory(size.into_iter().chain(mode).collect::<Vec<_>>().join(","))
            }
            VolumeKind::Volume if volume.options.subpath.is_none() => {
                if let Some(Some(declared)) = project.volumes.get(name) {
                    if declared.external.is_some() {
                        self.ignore("volumes.external", NEW_VOLUMES);
                    }
                    if declared.driver_opts.is_some() {
                        self.ignore("volumes.driver_opts", NEW_VOLUMES);
                    }
                }
                Source::Volume { name: volume.source.clone(), starts_empty: volume.options.nocopy }
            }
            VolumeKind::Volume | VolumeKind::Unsupported => {
                return Err(format!(
                    "{}: only whole volumes, `bind` and `tmpfs` are supported",
                    volume.target
                ));
            }
        };
        self.ignore_nested("volumes", &volume.other);
        self.ignore_nested("volumes.volume", &volume.options.other);
        self.ignore_nested("volumes.tmpfs", &volume.tmpfs.other);
        self.options.mounts.push(Mount::new(&volume.target, source, volume.read_only)?);
        Ok(())
    }
}

/// The permission bits of a secret or config that the harness writes itself.
fn permissions(file: &FileMount) -> u32 {
    const READABLE_BY_ALL: u32 = 0o444;
    // The file always belongs to root. If it is meant for another user, that user must still be able to read.
    if file.uid.is_some() || file.gid.is_some() {
        return READABLE_BY_ALL;
    }
    let mode = match &file.mode {
        Some(Scalar::Number(mode)) => Some(*mode),
        Some(Scalar::Text(octal)) => u64::from_str_radix(octal, 8).ok(),
        None => None,
    };
    mode.map_or(READABLE_BY_ALL, |mode| mode as u32 & 0o777)
}
