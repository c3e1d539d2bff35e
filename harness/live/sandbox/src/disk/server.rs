//! The process that serves a FUSE disk.

use std::io;
use std::path::Path;

use rashomon_process::subprocess::{SubprocessError, doing};
use rashomon_user_text::secrets;

use super::SECRETS;

/// The entry point of the process that serves a disk.
pub fn serve(folder: &Path) -> Result<(), SubprocessError> {
    secrets::import(&std::env::var(SECRETS).unwrap_or_default())
        .map_err(io::Error::other)
        .and_then(|()| rashomon_disk::serve(folder, secrets::redact_known))
        .map_err(doing("serving a disk"))
}
