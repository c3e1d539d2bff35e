//! Which parts of a system file its author has written, and which are only inherited.
//!
//! A test covers what the author has written. An inherited part may not suit the derived file. For example,
//! the `delete` of a built-in program misses the data of a file that has replaced `read` and `write`.

use rashomon_adapters::ClientProtocol;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::Folder;
use super::roles::Role;

/// The tables of a system file and of its bases, before they are merged. A built-in base is not among them.
pub(super) struct Written {
    /// The file itself is first.
    tables: Vec<Table>,
    is_built_in: bool,
}

impl Written {
    pub(super) fn read(folder: &Folder, files: &[String]) -> Written {
        let tables = files.iter().flat_map(|name| folder.parse(name)).collect();
        Written { tables, is_built_in: matches!(folder, Folder::Embedded(_)) }
    }

    fn has(&self, field: &Field) -> bool {
        self.tables.iter().any(|table| contains(table.clone(), &field.error("")))
    }

    /// Whether a field of the merged table stands in one of the user's files.
    pub(super) fn is_from_user(&self, field: &Field) -> bool {
        !self.is_built_in && self.has(field)
    }

    /// Whether the user's file itself has the list of workloads, or else defines a workload.
    pub(super) fn lists_workloads(&self, mut merged: Table) -> Result<bool, ProgramError> {
        let fields = match merged.take("workloads") {
            Some(list) => vec![list],
            None => merged.entries("workload")?,
        };
        let is_in_file = |field: &Field| contains(self.tables[0].clone(), &field.error(""));
        Ok(!self.is_built_in && fields.iter().any(is_in_file))
    }

    /// Whether the user's file leaves the number of its nodes to the default.
    pub(super) fn lacks_size(&self, mut merged: Table, roles: &[Role]) -> bool {
        let Some(Ok(node)) = merged.take("node").map(|node| node.table("")) else { return false };
        let has_size = merged.has("nodes") || node.has("count") || roles[0].launch.process().is_none();
        !self.is_built_in && !has_size
    }

    /// Whether the user's file stands between the requests and the program. Otherwise the program gets each
    /// request unchanged, or the file is ours.
    pub(super) fn describes_requests(&self, client: &ClientProtocol) -> bool {
        !self.is_built_in && matches!(client, ClientProtocol::Adapter(_) | ClientProtocol::Command(_))
    }

    /// Whether the file defines the request `delete`, or chooses a client that has it built in. Of a client
    /// program, no file says which requests it knows.
    pub(super) fn defines_delete(&self, mut merged: Table, client: &ClientProtocol) -> bool {
        if !matches!(client, ClientProtocol::Adapter(_)) || client.delete_obstacle().is_some() {
            return false;
        }
        merged.entries("client").into_iter().flatten().any(|protocol| {
            let Ok(mut requests) = protocol.table("") else { return false };
            self.has(&requests.take_other("delete").unwrap_or(protocol))
        })
    }
}

/// Whether a table has the field with this name and place, at any depth.
fn contains(mut table: Table, place: &ProgramError) -> bool {
    table
        .rest()
        .any(|field| field.error("") == *place || field.table("").is_ok_and(|inner| contains(inner, place)))
}
