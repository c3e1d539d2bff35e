//! Compose projects. Each service becomes a role, whose keys the system file can override.
//!
//! Compose itself merges the files, substitutes variables and builds the images. The harness reads only the
//! JSON that Compose prints, and starts no container of the engine.

mod tool;

mod build_context;
mod config;
mod keys;
mod mounts;
mod service;
mod variables;

mod front;

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use rashomon_core::{SmallMap, unknown};
use rashomon_user_text::fields::{Field, ProgramError, Scope, Table};
use rashomon_user_text::secrets;
use regex_lite::Regex;
use serde::Deserialize;
use serde_json::{Value, json};

use super::image::{ExportImage, Image, Memo};
use config::ProjectConfig;
pub use service::Service;
use tool::Compose;
use variables::entries;

/// The files that Compose looks for, in its order of preference.
const FILE_NAMES: [&str; 4] = ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"];
/// The same for the file that overrides it. Here Compose prefers `.yml`.
const OVERRIDE_NAMES: [&str; 4] = [
    "compose.override.yml",
    "compose.override.yaml",
    "docker-compose.override.yml",
    "docker-compose.override.yaml",
];
/// Maximum number of nodes in a plan. It is checked here as well, before any image is built.
const MAX_NODES: u64 = 32;

/// A Compose project.
#[derive(Clone, Debug)]
pub struct Project {
    compose: Compose,
    /// The services of the active profiles, by name.
    pub services: Vec<Service>,
    /// The services that the system file leaves out, each with the reason if it cannot run.
    left_out: Vec<String>,
}

impl Project {
    /// The file that Compose would use in this folder, or else the only YAML file there that has services.
    pub fn find(folder: &Path) -> Option<PathBuf> {
        if let Some(usual) = FILE_NAMES.iter().map(|name| folder.join(name)).find(|file| file.is_file()) {
            return Some(usual);
        }
        let has_services = |file: &PathBuf| {
            // Skip hidden files: CI configurations such as `.gitlab-ci.yml` have a key `services` too.
            file.file_name().is_some_and(|name| !name.to_string_lossy().starts_with('.'))
                && file.extension().is_some_and(|extension| extension == "yaml" || extension == "yml")
                && std::fs::read(file).is_ok_and(|bytes| {
                    rashomon_core::text::prefix(&bytes).lines().any(|line| line.starts_with("services:"))
                })
        };
        let mut files = folder.read_dir().ok()?.flatten().map(|entry| entry.path()).filter(has_services);
        files.next().filter(|_| files.next().is_none())
    }

    /// The paths of `files` relative to the absolute `folder`, as a system file in that folder would write
    /// them.
    pub fn names_in(folder: &Path, files: &[PathBuf]) -> Vec<String> {
        let resolve = |folder: &Path| folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
        let name = |file: &PathBuf| {
            // Only the parent is resolved. If the file itself is a symbolic link, its project is the folder
            // of the link.
            let parent = resolve(&std::path::absolute(file).unwrap_or_default().with_file_name(""));
            let path = parent.join(file.file_name().unwrap_or_default());
            crate::sources::relative(&path, &resolve(folder)).display().to_string()
        };
        files.iter().map(name).collect()
    }

    /// The `rashomon new` command that generates a system file for these Compose files.
    pub(crate) fn new_command(files: &[PathBuf]) -> String {
        let list = files.iter().map(|file| file.to_string_lossy()).collect::<Vec<_>>().join(",");
        if Project::find(Path::new(".")) == Some(Path::new(".").join(&list)) {
            return "rashomon new test.toml".to_owned();
        }
        format!("rashomon new test.toml --compose {}", rashomon_core::shell::quoted(&list))
    }

    /// Reads a project, and registers the secrets among its variables. Values that occur in `public` are not
    /// hidden, since results contain that text anyway. An error includes the message of Compose.
    pub fn read(files: &[PathBuf], public: &str) -> io::Result<Project> {
        static PROJECTS: Memo<Project> = Memo::new();
        PROJECTS.get(&format!("{files:?}"), || {
            let compose = Compose::find(with_override(files))?;
            let (config, raw) = compose.configs()?;
            variables::hide(&compose, files, &config, &raw, public)?;
            Project::new(compose, &config)
        })
    }

    fn new(compose: Compose, config: &Value) -> io::Result<Project> {
        let config = ProjectConfig::deserialize(config)
            .map_err(|error| io::Error::other(secrets::redact(&format!("the output of Compose: {error}"))))?;
        Ok(Project { compose, services: Service::read_all(&config), left_out: Vec::new() })
    }

    /// Reads any bytes as the output of `docker compose config`, for the fuzzer. It runs no program.
    #[doc(hidden)]
    pub fn fuzz(bytes: &[u8]) -> Option<Project> {
        let raw: Value = serde_json::from_slice(bytes).ok()?;
        let mut config = raw.clone();
        tool::unescape(&mut config);
        for (_, value) in entries(&raw["services"]).flat_map(|(_, keys)| entries(&keys["environment"])) {
            variables::substitutions(variables::text(value), variables::text(value));
        }
        Project::new(Compose::default(), &config).ok()
    }

    /// One line for each key that has no effect, with its services and the reason.
    pub fn notes(&self) -> Vec<String> {
        let mut ignored: SmallMap<&str, BTreeMap<&str, Vec<&str>>> = SmallMap::new();
        for service in &self.services {
            for (key, reason) in &service.ignored {
                ignored.entry(reason).or_default().entry(key).or_default().push(&service.name);
            }
        }
        let line = |(reason, keys): (&str, BTreeMap<&str, Vec<&str>>)| {
            let keys: Vec<String> =
                keys.iter().map(|(key, services)| format!("`{key}` of {}", services.join(", "))).collect();
            format!("ignored in the Compose file: {} ({reason})", keys.join("; "))
        };
        let advice = self.services.iter().find_map(|service| Some(service.context.as_ref()?.note()));
        let left_out =
            (!self.left_out.is_empty()).then(|| format!("services left out: {}", self.left_out.join(", ")));
        ignored.into_iter().map(line).chain(left_out).chain(advice).collect()
    }

    /// Why the project cannot be tested as it is: one line for each service and key.
    pub fn refusals(&self) -> Vec<String> {
        let line = |service: &Service, (key, reason): &(String, String)| {
            format!("service {}: `{key}`: {reason}", service.name)
        };
        let lines = self
            .services
            .iter()
            .flat_map(|service| service.refused.iter().map(move |refused| line(service, refused)));
        let nodes = self.services.iter().map(|service| service.keys.count).fold(0, u64::saturating_add);
        lines
            .chain(
                (nodes > MAX_NODES)
                    .then(|| format!("it has {nodes} containers, and a run has at most {MAX_NODES} nodes")),
            )
            .collect()
    }

    /// Builds the images of the services for which `is_wanted` holds.
    fn build(&mut self, export: ExportImage, is_wanted: impl Fn(&Service) -> bool) -> io::Result<()> {
        static BUILDS: Memo<SmallMap<String, Arc<Image>>> = Memo::new();
        let built: Vec<&Service> =
            self.services.iter().filter(|service| service.is_built && is_wanted(service)).collect();
        let names: Vec<&str> = built.iter().map(|service| service.name.as_str()).collect();
        if names.is_empty() {
            return Ok(());
        }
        // Images are cached per build and not by name, since two variants may build different images under
        // the same name.
        let images = BUILDS.get(&format!("{:?} {names:?}", self.compose), || {
            self.compose.build(&built)?;
            built
                .iter()
                .map(|service| Ok((service.image.clone(), Image::load(&service.image, export)?)))
                .collect()
        })?;
        for service in self.services.iter_mut().filter(|service| is_wanted(service)) {
            // A service may use the image that another service builds.
            service.options.built = images.get(&service.image).cloned();
        }
        Ok(())
    }
}

/// The value of the key `compose` for these files.
pub(crate) fn key_value(names: &[String]) -> Value {
    match names {
        [name] => service::literal(name).into(),
        _ => names.iter().map(|name| service::literal(name)).collect(),
    }
}

/// Adds the override file that a plain `docker compose up` would read.
fn with_override(files: &[PathBuf]) -> Vec<PathBuf> {
    let mut all = files.to_vec();
    if let [file] = files
        && FILE_NAMES.iter().any(|name| file.ends_with(name))
    {
        let overrides = OVERRIDE_NAMES.map(|name| file.with_file_name(name));
        all.extend(overrides.into_iter().find(|file| file.is_file()));
    }
    all
}

/// Replaces the key `compose` of a system file with one role for each service, and builds the images. The
/// file's own `roles` override the generated keys. `text` is the source of the system file and its bases.
pub(super) fn merge(
    file: &mut Table,
    text: &str,
    export: ExportImage,
) -> Result<Option<Project>, ProgramError> {
    let Some(field) = file.take("compose") else { return Ok(None) };
    if let Some(other) = ["node", "nodes"].into_iter().find_map(|key| file.take(key)) {
        return Err(other.error("with `compose`, each service is a role, which [roles.NAME] can change"));
    }
    let names = field.list().unwrap_or_else(|_| vec![field.clone()]);
    let names: Vec<String> = names.iter().map(Field::checked_text).collect::<Result<_, _>>()?;
    let paths: Vec<PathBuf> = names.iter().map(|name| file.scope.folder.join(name)).collect();
    let origin = names.first().ok_or_else(|| field.error("it is empty"))?;
    // Everything outside strings and comments counts as public. A run stores a copy of the system file, and a
    // placeholder anywhere else would break that copy.
    let strings = Regex::new(r#"(?s)""".*?"""|'''.*?'''|"(?:[^"\\]|\\.)*"|'[^']*'|#[^\n]*"#)
        .expect("the pattern is valid");
    let name = file.clone().read("name", Field::text)?.unwrap_or_default();
    let public = format!("{name} {} {}", names.join(" "), strings.replace_all(text, " "));
    let mut project = Project::read(&paths, &public).map_err(|error| field.error(error))?;

    let own = file.clone().entries("roles")?;
    let keys = |service: &Service| {
        own.iter().find(|role| role.name == service.role).and_then(|role| role.table("").ok())
    };
    for role in own.iter().filter(|role| project.services.iter().all(|service| service.role != role.name)) {
        if !role.table("").is_ok_and(|keys| keys.has("image") || keys.has("command")) {
            return Err(role.error(unknown(
                "service",
                &role.name,
                project.services.iter().map(|service| service.role.as_str()),
            )));
        }
    }
    let is_removed =
        |service: &Service| own.iter().any(|role| role.name == service.role && role.flag() == Ok(false));
    // A removed service still gets an empty role, so that the file's `roles.NAME = false` has something to
    // remove.
    let removed = project.services.iter().filter(|service| is_removed(service));
    let mut roles: Vec<(String, Value)> =
        removed.clone().map(|service| (service.role.clone(), json!({}))).collect();
    project.left_out = removed
        .map(|service| match service.refused.first() {
            Some((key, reason)) => format!("{} (`{key}`: {reason})", service.role),
            None => service.role.clone(),
        })
        .collect();
    project
        .services
        .retain(|service| !is_removed(service) && (service.keys.count > 0 || keys(service).is_some()));
    let refusals = project.refusals();
    if !refusals.is_empty() {
        let advice =
            "`roles.NAME = false` leaves a service out, and a second file in `compose` can change it";
        return Err(field
            .error(format!("{origin} cannot be tested as it is:\n  {}\n{advice}", refusals.join("\n  "))));
    }
    project
        .build(export, |service| keys(service).is_none_or(|keys| !keys.has("image")))
        .map_err(|error| field.error(error))?;

    // Once the file names roles that get requests, the other services get none.
    let serves = |role: &Field| {
        role.table("")
            .is_ok_and(|mut keys| keys.has("serves") || keys.read("clients", Field::flag) == Ok(Some(true)))
    };
    let names_servers = own.iter().any(serves);
    // Without `[client]`, the user's own tests send the requests. Only services with ports then count as
    // servers, so that the harness does not wait for a worker to listen.
    let goes_by_ports =
        !names_servers && !file.has("client") && project.services.iter().any(|one| !one.ports.is_empty());
    for service in &project.services {
        let mut keys = service.keys.clone();
        if names_servers && !own.iter().any(|role| role.name == service.role && serves(role))
            || goes_by_ports && service.ports.is_empty()
        {
            keys.clients = Some(false);
        }
        roles.push((service.role.clone(), json!(keys)));
    }
    // Merging puts the roles of the base first, so the reverse order keeps the services sorted.
    for (role, keys) in roles.into_iter().rev() {
        let base = Field::of_json(&format!("{origin}, service {role}"), "", &json!({"roles": {role: keys}}));
        *file = file.clone().based_on(base.table("the file")?);
    }
    let roles = file.clone().entries("roles")?.into_iter().map(|role| role.name).collect();
    file.scope = Rc::new(Scope { roles, ..Scope::clone(&file.scope) });
    Ok(Some(project))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn of_two_override_files_the_one_that_compose_prefers_is_read() {
        let folder = tempfile::tempdir().unwrap();
        let files = ["compose.yaml", "compose.override.yml", "compose.override.yaml"]
            .map(|name| folder.path().join(name));
        for file in &files {
            std::fs::write(file, "").unwrap();
        }
        assert_eq!(with_override(&files[..1]), files[..2]);
    }
}
