//! Translates a normalised service into the keys of a role. No key is dropped silently.

use rashomon_adapters::secrets;
use rustix::thread::CapabilitySet;
use serde_json::{Value, json};

use super::build_context::BuildContext;
use super::keys::{self, NO_EFFECT, NO_LIMITS, NO_PRIVILEGES, ONE_NETWORK};
use crate::image::HealthCheck;
use crate::image::container::{DEFAULT_CAPABILITIES, Options};
use crate::image::mount::{Mount, Source};

/// Capabilities that programs ask for to run faster, and can do without.
const OPTIONAL_CAPABILITIES: [&str; 5] = ["IPC_LOCK", "MKNOD", "SYS_NICE", "SYS_PTRACE", "SYS_RESOURCE"];
/// The names in `ulimits`, in the order of their numbers on Linux.
const LIMITS: [&str; 16] = [
    "cpu",
    "fsize",
    "data",
    "stack",
    "core",
    "rss",
    "nproc",
    "nofile",
    "memlock",
    "as",
    "locks",
    "sigpending",
    "msgqueue",
    "nice",
    "rtprio",
    "rttime",
];

/// A service of a Compose project.
#[derive(Clone, Debug, Default)]
pub struct Service {
    /// Its name in the project.
    pub name: String,
    /// The name of its role, which has no dots.
    pub role: String,
    /// The name of its image.
    pub image: String,
    /// The TCP ports in the container that it publishes or exposes.
    pub ports: Vec<u16>,
    /// Whether it publishes a port.
    pub is_published: bool,
    /// The roles that it depends on. The flag says whether a role must be ready, or only started.
    pub dependencies: Vec<(String, bool)>,
    /// Whether another service waits for its completion.
    pub runs_once: bool,
    /// The keys that keep it from being tested, each with the reason.
    pub refused: Vec<(String, String)>,
    pub(super) ignored: Vec<(String, String)>,
    /// Its build context, if that contains results.
    pub(super) context: Option<BuildContext>,
    pub(super) count: u64,
    pub(super) is_built: bool,
    /// The keys of its role, as a system file would have them.
    pub(super) keys: Value,
    pub(crate) options: Options,
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(super) fn entries(value: &Value) -> impl Iterator<Item = (&String, &Value)> {
    value.as_object().into_iter().flatten()
}

pub(super) fn elements(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// Compose prints some numbers as strings.
fn number(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| text(value).parse().ok())
}

/// A text in which no brace begins a placeholder.
pub(super) fn literal(text: &str) -> String {
    text.replace('{', "{{").replace('}', "}}")
}

fn role_name(service: &str) -> String {
    service.replace('.', "-")
}

impl Service {
    /// `project` is the whole normalised file.
    pub(super) fn read(name: &str, keys: &Value, project: &Value) -> Service {
        let prefix = format!("{}-{name}", text(&project["name"]));
        let is_awaited = |(_, other): (&String, &Value)| {
            other["depends_on"][name]["condition"] == "service_completed_successfully"
        };
        let mut service = Service {
            name: name.to_owned(),
            role: role_name(name),
            image: keys["image"].as_str().unwrap_or(&prefix).to_owned(),
            runs_once: entries(&project["services"]).any(is_awaited),
            count: 1,
            keys: json!({"aliases": [name, format!("{prefix}-{{role-index}}")]}),
            ..Service::default()
        };
        let is_set = |value: &Value| ![Value::Null, false.into(), json!({})].contains(value);
        for (key, value) in entries(keys).filter(|(key, value)| is_set(value) && !key.starts_with("x-")) {
            if let Err(reason) = service.read_key(key, value, project) {
                service.refuse(key, &reason);
            }
        }
        if let (Some(host), Some(domain)) = (keys["hostname"].as_str(), keys["domainname"].as_str()) {
            service.alias(&format!("{host}.{domain}"));
        }
        // Another service may know this one by another name.
        for link in entries(&project["services"]).flat_map(|(_, other)| elements(&other["links"])) {
            if let Some(alias) = text(link).strip_prefix(name).and_then(|rest| rest.strip_prefix(':')) {
                service.alias(alias);
            }
        }
        service.keys["image"] = literal(&service.image).into();
        service.keys["count"] = service.count.into();
        service.options.may_be_job = true;
        service.options.ports.clone_from(&service.ports);
        if service.runs_once {
            service.keys["once"] = true.into();
        }
        if service.role != name
            && entries(&project["services"])
                .any(|(other, _)| other != name && role_name(other) == service.role)
        {
            service.refuse("name", &format!("another service also becomes the role {}", service.role));
        }
        service
    }

    fn read_key(&mut self, key: &str, value: &Value, project: &Value) -> Result<(), String> {
        match key {
            // Compose has applied these, or `read` does. The supervisor acts as `init`.
            "image" | "env_file" | "profiles" | "extends" | "domainname" | "links" | "init" => {}
            "build" => (self.is_built, self.context) = (true, BuildContext::with_results(value)),
            "command" | "entrypoint" => {
                let command =
                    shlex::try_join(elements(value).map(text)).map_err(|error| error.to_string())?;
                self.keys[key] = literal(&command).into();
            }
            "environment" => {
                let set =
                    entries(value).filter_map(|(name, value)| Some((name.clone(), literal(value.as_str()?))));
                self.keys["env"] = set.collect();
            }
            "user" | "hostname" => self.keys[key] = literal(text(value)).into(),
            "stop_signal" => self.keys["stop-signal"] = value.clone(),
            "stop_grace_period" => {
                let period = humantime::parse_duration(text(value)).map_err(|error| error.to_string())?;
                self.options.stop_grace_period = Some(period);
            }
            "container_name" => self.alias(text(value)),
            "restart" => self.set_restart(text(value))?,
            "scale" => self.count = number(value).ok_or("it is not a number")?,
            "deploy" => self.read_deploy(value)?,
            "depends_on" => {
                let dependency = |(name, entry): (&String, &Value)| {
                    (role_name(name), entry["condition"] != "service_started")
                };
                self.dependencies = entries(value).map(dependency).collect();
            }
            "healthcheck" => self.options.health = health_check(value)?,
            "networks" => self.read_networks(value, project),
            "extra_hosts" => self.read_hosts(value),
            "volumes" => elements(value).try_for_each(|volume| self.read_volume(volume, project))?,
            "secrets" | "configs" => {
                elements(value).try_for_each(|file| self.read_file(key, file, project))?;
            }
            "tmpfs" => {
                for entry in elements(value).map(text) {
                    let (target, options) = entry.split_once(':').unwrap_or((entry, ""));
                    let options = options.split(',').filter(|option| {
                        ["size=", "mode=", "uid=", "gid="].iter().any(|name| option.starts_with(name))
                    });
                    self.options.mounts.push(Mount::new(
                        target,
                        Source::Memory(options.collect::<Vec<_>>().join(",")),
                        false,
                    )?);
                }
            }
            "working_dir" => self.options.working_dir = Some(text(value).to_owned()),
            "group_add" => {
                self.options.groups = elements(value).map(|group| text(group).to_owned()).collect();
            }
            "read_only" => self.options.is_read_only = true,
            "shm_size" => self.options.shared_memory = number(value),
            "ulimits" => {
                for (name, limit) in entries(value) {
                    let resource = LIMITS
                        .iter()
                        .position(|known| known == name)
                        .ok_or_else(|| format!("unknown limit `{name}`"))?;
                    // -1 stands for no limit. Compose leaves out a part that is 0.
                    let part = |part| limit.get(part).unwrap_or(limit).as_i64().unwrap_or(0).cast_unsigned();
                    self.options.limits.push((resource as u32, part("soft"), part("hard")));
                }
            }
            "cap_add" | "cap_drop" => self.read_capabilities(key, value, project)?,
            "ports" => elements(value).for_each(|port| self.read_port(port)),
            "expose" => self.ports.extend(
                elements(value).filter_map(|port| text(port).trim_end_matches("/tcp").parse::<u16>().ok()),
            ),
            _ => self.ignore(key, keys::ignored(key)?),
        }
        Ok(())
    }

    fn ignore(&mut self, key: &str, reason: &str) {
        if self.ignored.iter().all(|(other, _)| other != key) {
            self.ignored.push((secrets::redact(key), reason.to_owned()));
        }
    }

    fn refuse(&mut self, key: &str, reason: &str) {
        self.refused.push((key.to_owned(), secrets::redact(reason)));
    }

    fn alias(&mut self, name: &str) {
        self.keys["aliases"].as_array_mut().expect("it is a list").push(literal(name).into());
    }

    fn read_port(&mut self, port: &Value) {
        let read =
            |value: &Value| number(value).and_then(|port| u16::try_from(port).ok()).filter(|port| *port > 0);
        let Some(target) = read(&port["target"]).filter(|_| port["protocol"] != "udp") else {
            return self.ignore("ports", "only TCP ports are published");
        };
        // Docker takes the first free port of a range.
        let outside =
            read(&port["published"]).or_else(|| text(&port["published"]).split_once('-')?.0.parse().ok());
        self.options.published.extend(outside.map(|outside| (outside, target)));
        self.ports.push(target);
        self.is_published = true;
    }

    fn set_restart(&mut self, policy: &str) -> Result<(), String> {
        self.keys["restart"] = match policy.split(':').next() {
            Some("no" | "none") => "never",
            Some("on-failure") => "on-failure",
            Some("always" | "unless-stopped" | "any") => "always",
            _ => return Err(format!("unknown policy `{policy}`")),
        }
        .into();
        Ok(())
    }

    fn read_deploy(&mut self, deploy: &Value) -> Result<(), String> {
        for (key, value) in entries(deploy).filter(|(_, value)| **value != json!({})) {
            match key.as_str() {
                "replicas" => self.count = number(value).ok_or("`replicas` is not a number")?,
                "restart_policy" => self.set_restart(value["condition"].as_str().unwrap_or("any"))?,
                "resources" => self.ignore("deploy.resources", NO_LIMITS),
                _ => self.ignore(&format!("deploy.{key}"), NO_EFFECT),
            }
        }
        Ok(())
    }

    fn read_networks(&mut self, networks: &Value, project: &Value) {
        if entries(&project["networks"]).count() > 1 {
            self.ignore("networks", ONE_NETWORK);
        }
        for (key, value) in entries(networks).flat_map(|(_, network)| entries(network)) {
            match key.as_str() {
                "aliases" => elements(value).for_each(|alias| self.alias(text(alias))),
                "ipv4_address" | "ipv6_address" | "link_local_ips" => {
                    self.refuse(key, "the harness chooses addresses; use names");
                }
                _ => self.ignore(&format!("networks.{key}"), ONE_NETWORK),
            }
        }
    }

    fn read_hosts(&mut self, hosts: &Value) {
        for entry in elements(hosts).map(text) {
            match entry.split_once('=').or_else(|| entry.split_once(':')) {
                Some((name, address)) if address.parse::<std::net::IpAddr>().is_ok() => {
                    self.options.hosts.extend([address, " ", name, "\n"]);
                }
                _ => self.ignore("extra_hosts", ONE_NETWORK),
            }
        }
    }

    fn read_volume(&mut self, volume: &Value, project: &Value) -> Result<(), String> {
        let (name, options) = (volume["source"].as_str(), &volume[text(&volume["type"])]);
        let source = match text(&volume["type"]) {
            "bind" => Source::Bind(text(&volume["source"]).into()),
            "tmpfs" => {
                let size = number(&options["size"]).map(|size| format!("size={size}"));
                let mode = number(&options["mode"]).map(|mode| format!("mode={mode:o}"));
                Source::Memory(size.into_iter().chain(mode).collect::<Vec<_>>().join(","))
            }
            "volume" if options.get("subpath").is_none() => {
                let declared = &project["volumes"][name.unwrap_or_default()];
                for key in ["external", "driver_opts"].into_iter().filter(|key| declared.get(key).is_some()) {
                    self.ignore(&format!("volumes.{key}"), "each run has new volumes");
                }
                Source::Volume { name: name.map(str::to_owned), starts_empty: options["nocopy"] == true }
            }
            _ => {
                return Err(format!(
                    "{}: only whole volumes, `bind` and `tmpfs` are supported",
                    text(&volume["target"])
                ));
            }
        };
        self.options.mounts.push(Mount::new(text(&volume["target"]), source, volume["read_only"] == true)?);
        Ok(())
    }

    /// Reads an entry of `secrets` or `configs`.
    fn read_file(&mut self, key: &str, file: &Value, project: &Value) -> Result<(), String> {
        let name = text(&file["source"]);
        let (declared, folder) = (&project[key][name], if key == "secrets" { "/run/secrets" } else { "/" });
        let mode = file["mode"].as_u64().or_else(|| u64::from_str_radix(text(&file["mode"]), 8).ok());
        // The owner of the file is always root, so a file for another user is readable by all.
        let mode = mode
            .filter(|_| file.get("uid").or(file.get("gid")).is_none())
            .map_or(0o444, |mode| mode as u32 & 0o777);
        let source = match ["file", "content", "environment"].map(|kind| declared[kind].as_str()) {
            [Some(path), ..] => std::fs::metadata(path)
                .map(|_| Source::Bind(path.into()))
                .map_err(|error| format!("{path}: {error}"))?,
            [_, Some(content), _] => Source::Text(content.to_owned(), mode),
            [.., Some(variable)] => {
                Source::Text(secrets::read(variable).map_err(|error| error.to_string())?, mode)
            }
            [None, None, None] => return Err(format!("`{name}` is external")),
        };
        let target = std::path::Path::new(folder).join(file["target"].as_str().unwrap_or(name));
        self.options.mounts.push(Mount::new(&target.to_string_lossy(), source, true)?);
        Ok(())
    }

    fn read_capabilities(&mut self, key: &str, value: &Value, project: &Value) -> Result<(), String> {
        let name = |entry: &Value| text(entry).to_uppercase().trim_start_matches("CAP_").to_owned();
        let set = |name: String| CapabilitySet::from_name(&name).unwrap_or(CapabilitySet::all());
        if key == "cap_drop" {
            let all = |list| elements(list).map(name).map(set).collect::<CapabilitySet>();
            self.options.dropped_capabilities =
                Some(all(value) - all(&project["services"][&self.name]["cap_add"]));
            return Ok(());
        }
        for added in
            elements(value).map(name).filter(|added| !DEFAULT_CAPABILITIES.contains(set(added.clone())))
        {
            if !OPTIONAL_CAPABILITIES.contains(&added.as_str()) {
                return Err(format!("{added}: {NO_PRIVILEGES}"));
            }
            self.ignore(key, NO_PRIVILEGES);
        }
        Ok(())
    }
}

fn health_check(keys: &Value) -> Result<HealthCheck, String> {
    let nanoseconds = |key: &str| {
        let time = humantime::parse_duration(keys[key].as_str().unwrap_or("0s"));
        time.map(|time| u64::try_from(time.as_nanos()).unwrap_or(u64::MAX))
            .map_err(|error| format!("`{key}`: {error}"))
    };
    let test = elements(&keys["test"]).map(|word| text(word).to_owned()).collect();
    Ok(HealthCheck {
        test: if keys["disable"] == true { vec!["NONE".to_owned()] } else { test },
        interval: nanoseconds("interval")?,
        start_period: nanoseconds("start_period")?,
        retries: number(&keys["retries"]).and_then(|retries| retries.try_into().ok()).unwrap_or(0),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(keys: &Value) -> Service {
        let other = json!({"links": ["db.main:old"], "depends_on": {"db.main": {"condition": "service_completed_successfully"}}});
        let configs = json!({"conf": {"content": "a = 1"}, "far": {"external": true}});
        Service::read(
            "db.main",
            keys,
            &json!({"name": "shop", "configs": configs, "services": {"db.main": keys, "app": other}}),
        )
    }

    #[test]
    fn a_service_becomes_the_keys_of_a_role() {
        let service = read(&json!({
            "build": {"context": "."}, "command": ["sh", "-c", "echo {a} 'b'"], "entrypoint": [], "x-own": 1, "privileged": false,
            "environment": {"A": "{ip}", "UNSET": null}, "deploy": {"replicas": 2, "resources": {}}, "restart": "on-failure:3",
            "networks": {"default": {"aliases": ["main"]}}, "configs": [{"source": "conf", "mode": "0440"}],
            "ulimits": {"memlock": -1, "nofile": {"soft": 10, "hard": 20}}, "cap_drop": ["ALL"], "cap_add": ["CAP_CHOWN"],
        }));
        assert_eq!(
            (service.role.as_str(), &service.refused, &service.ignored),
            ("db-main", &vec![], &vec![])
        );
        let aliases = ["db.main", "shop-db.main-{role-index}", "main", "old"];
        let expected = json!({
            "image": "shop-db.main", "command": "sh -c \"echo {{a}} 'b'\"", "entrypoint": "", "env": {"A": "{{ip}}"},
            "count": 2, "once": true, "restart": "on-failure", "aliases": aliases,
        });
        assert_eq!(service.keys, expected);
        assert_eq!(
            service.options.mounts,
            [Mount::new("/conf", Source::Text("a = 1".into(), 0o440), true).unwrap()]
        );
        assert_eq!(
            service.options.limits,
            [(libc::RLIMIT_MEMLOCK as _, u64::MAX, u64::MAX), (libc::RLIMIT_NOFILE as _, 10, 20)]
        );
        assert_eq!(
            DEFAULT_CAPABILITIES - service.options.dropped_capabilities.unwrap(),
            CapabilitySet::CHOWN
        );
    }

    #[test]
    fn every_other_key_is_ignored_with_a_note_or_refused() {
        let service = read(&json!({
            "ports": [{"target": 80, "protocol": "udp"}], "cap_add": ["IPC_LOCK", "NET_ADMIN"], "network_mode": "host", "from_the_future": 1,
            "volumes": [{"type": "bind", "source": "/var/run/docker.sock", "target": "/s"}], "configs": [{"source": "far"}],
            "networks": {"default": {"ipv4_address": "172.20.0.2"}}, "deploy": {"resources": {"limits": {}}},
        }));
        let keys = |list: &[(String, String)]| {
            list.iter().map(|(key, _)| key.as_str()).collect::<Vec<_>>().join(" ")
        };
        assert_eq!(keys(&service.ignored), "cap_add deploy.resources ports");
        assert_eq!(
            keys(&service.refused),
            "cap_add configs from_the_future network_mode ipv4_address volumes"
        );
    }
}
