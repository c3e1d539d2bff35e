//! Container images: their default configuration, and how a role overrides it.

pub(crate) mod engine;

pub(crate) mod container;
pub(crate) mod mount;
pub(crate) mod user;

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use rashomon_core::SmallMap;
use rashomon_linux::mount::open_inside;
use rustix::fs::OFlags;
use serde::Deserialize;

use engine::{Description, Engine};

/// Exports the files of an image into a folder. Returns the folder, and a lock that prevents its removal.
pub type ExportImage = fn(&Engine, &str, &Description) -> io::Result<(PathBuf, File)>;

/// An [`ExportImage`] that refuses every image.
pub(crate) fn no_images(_: &Engine, _: &str, _: &Description) -> io::Result<(PathBuf, File)> {
    Err(io::ErrorKind::Unsupported.into())
}

/// An image whose files are in the cache.
#[derive(Debug)]
pub struct Image {
    /// The name that the system file or Compose uses.
    pub name: String,
    /// `sha256:` and 64 hexadecimal digits.
    pub id: String,
    /// Its default user, command, environment and so on.
    pub config: ImageConfig,
    /// The folder with its files.
    pub root: PathBuf,
    /// Keeps other processes from removing that folder.
    _lock: File,
}

/// The default configuration of an image, in the format of `docker image inspect`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct ImageConfig {
    user: Option<String>,
    /// Its variables, as `NAME=VALUE`.
    pub env: Option<Vec<String>>,
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    working_dir: Option<String>,
    volumes: Option<BTreeMap<String, serde_json::Value>>,
    exposed_ports: Option<BTreeMap<String, serde_json::Value>>,
    pub(crate) healthcheck: Option<HealthCheck>,
    pub(crate) stop_signal: Option<String>,
}

/// A health check. Times are in nanoseconds, and 0 stands for the default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub struct HealthCheck {
    /// `NONE`, `CMD` with the words of a command, or `CMD-SHELL` with a script. Empty to inherit the check.
    pub(crate) test: Vec<String>,
    pub(crate) interval: u64,
    pub(crate) timeout: u64,
    pub(crate) start_period: u64,
    pub(crate) retries: u32,
}

impl Image {
    /// Looks up an image, and pulls it if necessary. The result is cached for this process, so all runs of a
    /// search test the same image even if its tag moves.
    pub fn named(name: &str, export: ExportImage) -> io::Result<Arc<Image>> {
        static IMAGES: Memo<Arc<Image>> = Memo::new();
        IMAGES.get(name, || Image::load(name, export))
    }

    /// Opens a file of the image. Links are resolved as in its container, and never lead to this machine.
    pub fn open(&self, path: &Path, flags: OFlags) -> io::Result<File> {
        open_inside(&File::open(&self.root)?, path, flags)
    }

    /// Like [`Image::named`], without the cache.
    pub(crate) fn load(name: &str, export: ExportImage) -> io::Result<Arc<Image>> {
        let engine = Engine::find()?;
        let description = engine.inspect_or_pull(name)?;
        let (root, lock) = export(&engine, name, &description)?;
        let (name, id, config) = (name.to_owned(), description.id, description.config);
        Ok(Arc::new(Image { name, id, config, root, _lock: lock }))
    }
}

/// Checks that images can be exported and run on this machine. Returns the version of the engine.
pub fn check_engine() -> io::Result<String> {
    Engine::find()?.version()
}

/// A cache for the results of Docker or Podman. A search reads its system file again for each seed. By then
/// the process may be in a user namespace, in which those programs may not work.
pub(crate) struct Memo<T>(Mutex<SmallMap<String, T>>);

impl<T: Clone> Memo<T> {
    pub(crate) const fn new() -> Memo<T> {
        Memo(Mutex::new(SmallMap::new()))
    }

    pub(crate) fn get(&self, key: &str, compute: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let mut results = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !results.contains_key(key) {
            results.insert(key.to_owned(), compute()?);
        }
        Ok(results[key].clone())
    }
}
