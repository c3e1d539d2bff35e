//! Nodes that run from a container image.
//!
//! Docker or Podman builds, pulls and exports an image, but never runs it. Their containers descend from a
//! daemon, so they would not inherit a node's network, disk and seccomp filter, and would outlive the
//! harness. Instead, the node's machine mounts the exported files, and an ordinary child of the supervisor
//! enters them. So every fault works as it does for any other program.
//!
//! # Invariants
//!
//! - A node writes only to its own disk and to memory. Folders of the user are mounted read-only, or below a
//!   writable layer on that disk.
//! - No path in an image is followed outside the image, neither when it is unpacked nor when it is mounted.
//! - Other users cannot reach any file that an image or a node has created.
//!
//! These guard against accidents. They are no sandbox for untrusted code.

pub(crate) mod engine;

pub mod cache;
pub mod unpack;

pub(crate) mod container;
pub(crate) mod mount;
mod user;

pub(crate) mod root;
pub mod enter;

use std::collections::BTreeMap;
use std::fmt::Display;
use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, PoisonError};

use serde::Deserialize;

use crate::tun::Ids;
use engine::Engine;

/// An image whose files are in the cache.
#[derive(Debug)]
pub(crate) struct Image {
    pub(crate) name: String,
    /// `sha256:` and 64 hexadecimal digits.
    pub(crate) id: String,
    pub(crate) config: ImageConfig,
    /// The folder with its files.
    root: PathBuf,
    /// Keeps other processes from removing that folder.
    _lock: File,
}

/// How an image asks to be run, in the format of `docker image inspect`.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct ImageConfig {
    user: Option<String>,
    env: Option<Vec<String>>,
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    working_dir: Option<String>,
    volumes: Option<BTreeMap<String, serde_json::Value>>,
    pub(crate) healthcheck: Option<HealthCheck>,
    pub(crate) stop_signal: Option<String>,
}

/// A health check. Times are in nanoseconds, and 0 stands for the default.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(crate) struct HealthCheck {
    /// `NONE`, `CMD` with the words of a command, or `CMD-SHELL` with a script. Empty to inherit the check.
    pub(crate) test: Vec<String>,
    pub(crate) interval: u64,
    pub(crate) start_period: u64,
    pub(crate) retries: u32,
}

impl Image {
    /// The image of this name, which is pulled if the engine lacks it. A name keeps its meaning until this
    /// process ends, so all runs of a search test the same image.
    pub(crate) fn named(name: &str) -> io::Result<Arc<Image>> {
        static IMAGES: Memo<Arc<Image>> = Memo::new();
        IMAGES.get(name, || Image::load(name))
    }

    /// The image that has this name now.
    pub(crate) fn load(name: &str) -> io::Result<Arc<Image>> {
        let (ids, engine) = (Ids::of_user(), Engine::find()?);
        let description = engine.inspect_or_pull(name)?;
        let (root, lock) = cache::files(&engine, name, &description, ids)?;
        let (name, id, config) = (name.to_owned(), description.id, description.config);
        Ok(Arc::new(Image { name, id, config, root, _lock: lock }))
    }
}

/// Checks that images can be exported and run on this machine. Returns the version of the engine.
pub fn check_engine() -> io::Result<String> {
    Engine::find()?.version()
}

/// Results of an engine by key. A search reads its system file again for each seed, in a user namespace in
/// which an engine may not work.
pub(crate) struct Memo<T>(Mutex<BTreeMap<String, T>>);

impl<T: Clone> Memo<T> {
    pub(crate) const fn new() -> Memo<T> {
        Memo(Mutex::new(BTreeMap::new()))
    }

    pub(crate) fn get(&self, key: &str, compute: impl FnOnce() -> io::Result<T>) -> io::Result<T> {
        let mut results = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if !results.contains_key(key) {
            results.insert(key.to_owned(), compute()?);
        }
        Ok(results[key].clone())
    }
}

/// Adds context to the error of a system call.
pub(crate) fn doing<E: Into<io::Error>>(context: impl Display) -> impl FnOnce(E) -> io::Error {
    move |error| {
        let error = error.into();
        io::Error::new(error.kind(), format!("{context}: {error}"))
    }
}
