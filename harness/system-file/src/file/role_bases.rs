//! Roles that start from a built-in program, as with `roles.db.base = "postgres"`.

use std::collections::BTreeMap;

use rashomon_core::SmallMap;
use rashomon_user_text::fields::{Field, ProgramError, Table};

use super::Folder;

/// The keys of a program that the whole file inherits, because its nodes depend on them.
const OF_FILE: [&str; 4] = ["settings", "known", "install", "tcp-retries"];
/// The keys of a program that are defaults for its roles.
const OF_ROLE: [&str; 2] = ["restart", "fatal-log"];

/// The bases of all roles in a file and its variants. Mistakes are reported later.
pub(super) fn names(mut file: Table) -> Vec<String> {
    let variants = file.entries("variants").unwrap_or_default();
    let tables = variants.iter().flat_map(|variant| variant.table("")).chain([file]);
    tables.flat_map(roles).filter_map(|role| base_of(&role)?.word().ok()).collect()
}

fn roles(mut file: Table) -> Vec<Field> {
    file.entries("roles").unwrap_or_default().into_iter().chain(file.take("node")).collect()
}

fn base_of(role: &Field) -> Option<Field> {
    role.table("").ok()?.take("base")
}

/// Fills in what the roles of a file inherit. Also returns the entries of `path` that their programs need.
pub(super) fn merge(mut file: Table, folder: &Folder) -> Result<(Table, Vec<Field>), ProgramError> {
    let mut programs = SmallMap::new();
    let mut resolve = |role: Field, is_alone: bool| -> Result<Field, ProgramError> {
        let Some(base) = base_of(&role) else { return Ok(role) };
        let program = folder.built_in(&base)?;
        let role = inherit(role, &base, program.clone(), is_alone)?;
        programs.insert(base.word()?, (base, program));
        Ok(role)
    };
    let mut fields = Vec::new();
    for field in file.rest() {
        fields.push(match (field.name.as_str(), field.table("")) {
            ("node", _) => resolve(field, true)?,
            ("roles", Ok(mut table)) => {
                let all = table.rest();
                let is_alone = all.len() == 1;
                let all = all.map(|role| resolve(role, is_alone)).collect::<Result<Vec<_>, _>>()?;
                table.with_fields(all).into_value_of(field)
            }
            _ => field,
        });
    }
    let (mut inherited, mut path, mut settings) = (file.clone(), Vec::new(), BTreeMap::new());
    for (base, mut program) in programs.into_values() {
        for setting in program.clone().entries("settings")? {
            let value = setting.word()?;
            if settings.insert(setting.name.clone(), value.clone()).is_some_and(|other| other != value) {
                let name = setting.name;
                return Err(base.error(format!("the base of another role has another value for `{name}`")));
            }
        }
        path.extend(program.read("path", Field::list)?.unwrap_or_default());
        inherited = file.with_fields(OF_FILE.iter().filter_map(|key| program.take(key))).based_on(inherited);
    }
    Ok((file.with_fields(fields).based_on(inherited), path))
}

/// Merges a role with the only role of a program.
fn inherit(role: Field, base: &Field, mut program: Table, is_alone: bool) -> Result<Field, ProgramError> {
    let [only] = &roles(program.clone())[..] else {
        return Err(base.error("that program has several roles, so only a whole file can be based on it"));
    };
    let mut own = role.table("")?;
    own.take("base");
    let defaults = own.with_fields(OF_ROLE.iter().filter_map(|key| program.take(key)));
    let mut inherited = only.table("")?.based_on(defaults);
    inherited.take("count");
    if !is_alone && own.clone().take("count").is_none_or(|count| count.word().is_ok_and(|count| count == "1"))
    {
        // With a leader, a search would take the whole system for a replicated cluster.
        inherited.take("leader");
    }
    // Keys exclude each other by their place in a file, so the tables are merged as `[node]`.
    let mut node = role.clone();
    "node".clone_into(&mut node.name);
    let [own, inherited] =
        [own, inherited].map(|keys| program.with_fields([keys.into_value_of(node.clone())]));
    Ok(own.based_on(inherited).need("node")?.table("")?.into_value_of(role))
}
