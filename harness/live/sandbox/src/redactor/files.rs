//! The files of a node that may contain secrets.

use std::fs::{self, Permissions};
use std::io::{self, Read};
use std::os::unix::fs::{FileExt, PermissionsExt};
use std::path::{Path, PathBuf};

use rashomon_linux::below::{open_below, open_folder};
use rashomon_process::logging::OrLog;
use rashomon_system_file::NodeContext;
use rashomon_user_text::secrets;
use rustix::fs::OFlags;
use serde::{Deserialize, Serialize};

use crate::context::NodeCommands;

/// The folder beside a node's data in which a copy of that data stays until its secrets are masked.
pub const UNMASKED_COPY: &str = "data.copy";

/// The generated configuration files in the data folder of a node.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct NodeFiles {
    pub(super) dir: PathBuf,
    paths: Vec<PathBuf>,
}

impl NodeFiles {
    pub(super) fn of(context: NodeContext<'_>) -> NodeFiles {
        // The files of a container need no redaction, because they disappear with its mounts.
        let files = if context.container().is_none() { context.role().files() } else { &[] };
        let paths = files.iter().map(|file| context.expand(&file.path).into());
        NodeFiles { dir: context.dir(), paths: paths.collect() }
    }

    /// Masks login tokens in the node's logs. The harness learns a token only when a client receives it, and
    /// the node may have logged the token before that.
    fn mask_logs(&self) -> io::Result<()> {
        for entry in fs::read_dir(self.dir.with_file_name(""))? {
            let path = entry?.path();
            if path.extension().is_some_and(|end| end == "log") {
                let mut bytes = fs::read(&path)?;
                if secrets::mask(&mut bytes) {
                    fs::File::options().write(true).open(path)?.write_all_at(&bytes, 0)?;
                }
            }
        }
        Ok(())
    }

    pub(super) fn redact(&self) {
        if secrets::has_tokens() {
            self.mask_logs().or_log("masking tokens in logs");
        }
        // The folder exists only if the harness was killed during a copy.
        let _ = fs::remove_dir_all(self.dir.with_file_name(UNMASKED_COPY));
        // A file may never have been written.
        self.paths
            .iter()
            .for_each(|path| self.redact_file(path).or_log(format_args!("redacting {}", path.display())));
    }

    fn redact_file(&self, path: &Path) -> io::Result<()> {
        let dir = open_folder(&self.dir)?;
        let mut bytes = Vec::new();
        let mut file = open_below(&dir, path, OFlags::RDONLY)?;
        file.read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let redacted = secrets::redact_known(&text);
        if redacted == text {
            return Ok(());
        }
        // The file's mode may forbid writing.
        file.set_permissions(Permissions::from_mode(file.metadata()?.permissions().mode() | 0o200))?;
        open_below(&dir, path, OFlags::WRONLY | OFlags::TRUNC)?.write_all_at(redacted.as_bytes(), 0)
    }
}
