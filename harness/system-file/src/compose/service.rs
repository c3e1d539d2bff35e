//! Translates a service of a Compose project into the keys of a role.
//!
//! A key that the harness cannot apply is either ignored with a note, or refused. A service with a refused
//! key cannot be tested. [`keys`] has the lists.

use std::collections::BTreeMap;
use std::net::IpAddr;

use rashomon_core::SmallMap;
use rashomon_user_text::secrets;
use rustix::thread::CapabilitySet;
use serde::Serialize;

use super::build_context::BuildContext;
use super::config::{
    Condition, Deploy, ExtraHosts, HealthCheckConfig, Number, OtherKeys, ParsedService, Port, ProjectConfig,
    RestartPolicy, ServiceConfig, Ulimit, has_effect,
};
use super::keys::{self, NO_EFFECT, NO_LIMITS, NO_PRIVILEGES, ONE_NETWORK, UNSUPPORTED};
use super::variables::entries;
use crate::Restart;
use crate::image::HealthCheck;
use crate::image::container::{DEFAULT_CAPABILITIES, Options};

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
    /// The keys that keep it from being tested, each with the reason.
    pub refused: Vec<(String, String)>,
    pub(super) ignored: Vec<(String, String)>,
    /// Its build context, if that folder contains the results of earlier runs.
    pub(super) context: Option<BuildContext>,
    pub(super) is_built: bool,
    /// The keys of its role, as a system file would have them.
    pub(super) keys: RoleKeys,
    pub(crate) options: Options,
}

/// The table `[roles.NAME]` that a service becomes. Its strings are templates: see [`literal`].
#[derive(Clone, Debug, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct RoleKeys {
    image: String,
    pub(super) count: u64,
    pub(super) aliases: Vec<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) hostname: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) entrypoint: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) command: Option<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub(super) env: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    user: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stop_signal: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) restart: Option<Restart>,
    /// Whether another service waits for this service to complete.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(super) once: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) clients: Option<bool>,
}

/// Escapes the braces in a string, so that a system file does not read them as placeholders.
pub(super) fn literal(text: &str) -> String {
    text.replace('{', "{{").replace('}', "}}")
}

fn role_name(service: &str) -> String {
    service.replace('.', "-")
}

impl Service {
    /// Translates every service of a project, in the order of their names.
    pub(super) fn read_all(project: &ProjectConfig) -> Vec<Service> {
        project.services.iter().map(|(name, parsed)| Service::read(name, parsed, project)).collect()
    }

    fn read(name: &str, parsed: &ParsedService, project: &ProjectConfig) -> Service {
        let config = &parsed.config;
        let image = config.image.clone().unwrap_or_else(|| format!("{}-{name}", project.name));
        let mut service = Service {
            name: name.to_owned(),
            role: role_name(name),
            is_built: config.build.is_some(),
            context: config.build.as_ref().and_then(BuildContext::with_results),
            keys: RoleKeys { image: literal(&image), count: 1, ..RoleKeys::default() },
            image,
            ..Service::default()
        };
        service.read_process(config);
        service.read_life_cycle(config);
        service.read_dependencies(config, project);
        service.read_names(config, project);
        service.read_ports(config);
        service.read_mounts(config, project);
        for key in config.other.keys().filter(|key| !keys::ALREADY_APPLIED.contains(&key.as_str())) {
            match keys::ignored(key) {
                Ok(reason) => service.ignore(key, reason),
                Err(reason) => service.refuse(key, reason),
            }
        }
        for (key, error) in &parsed.malformed {
            service.refuse(key, &error.to_string());
        }
        service.refused.sort();
        let has_same_role = |other: &String| other != name && role_name(other) == service.role;
        if service.role != name && project.services.keys().any(has_same_role) {
            service.refuse("name", &format!("another service also becomes the role {}", service.role));
        }
        service
    }

    /// Runs `read`, and refuses `key` if that fails.
    pub(super) fn try_key(&mut self, key: &str, read: impl FnOnce(&mut Service) -> Result<(), String>) {
        if let Err(reason) = read(self) {
            self.refuse(key, &reason);
        }
    }

    fn refuse(&mut self, key: &str, reason: &str) {
        self.refused.push((key.to_owned(), secrets::redact(reason)));
    }

    pub(super) fn ignore(&mut self, key: &str, reason: &str) {
        if self.ignored.iter().all(|(other, _)| other != key) {
            self.ignored.push((secrets::redact(key), reason.to_owned()));
        }
    }

    /// Adds a note for each unknown key inside the key `parent`.
    pub(super) fn ignore_nested(&mut self, parent: &str, other: &OtherKeys) {
        for (key, value) in other {
            if has_effect(key, value) && !keys::is_unused_detail(parent, key) {
                self.ignore(&format!("{parent}.{key}"), UNSUPPORTED);
            }
        }
    }

    /// Reads the command, and the environment and privileges with which it runs.
    fn read_process(&mut self, config: &ServiceConfig) {
        self.keys.command = self.command_line("command", config.command.as_deref());
        self.keys.entrypoint = self.command_line("entrypoint", config.entrypoint.as_deref());
        for (name, value) in &config.environment {
            match value {
                Some(value) => drop(self.keys.env.insert(name.clone(), literal(value))),
                None => self.options.unset_variables.push(name.clone()),
            }
        }
        self.keys.user = config.user.as_deref().map(literal);
        self.options.groups = config.group_add.iter().map(ToString::to_string).collect();
        self.options.working_dir.clone_from(&config.working_dir);
        self.options.is_read_only = config.read_only;
        self.options.shared_memory = config.shm_size.map(|Number(bytes)| bytes);
        self.try_key("ulimits", |service| service.read_limits(&config.ulimits));
        self.try_key("cap_add", |service| service.check_added_capabilities(&config.cap_add));
        if let Some(dropped) = &config.cap_drop {
            let all = |names: &[String]| names.iter().map(|name| capability(name)).collect::<CapabilitySet>();
            self.options.dropped_capabilities = Some(all(dropped) - all(&config.cap_add));
        }
    }

    fn command_line(&mut self, key: &str, words: Option<&[String]>) -> Option<String> {
        match shlex::try_join(words?.iter().map(String::as_str)) {
            Ok(line) => Some(literal(&line)),
            Err(error) => {
                self.refuse(key, &error.to_string());
                None
            }
        }
    }

    fn read_limits(&mut self, limits: &SmallMap<String, Ulimit>) -> Result<(), String> {
        for (name, limit) in limits {
            let resource = LIMITS
                .iter()
                .position(|known| known == name)
                .ok_or_else(|| format!("unknown limit `{name}`"))?;
            let (soft, hard) = match *limit {
                Ulimit::Both(limit) => (limit, limit),
                Ulimit::Separate { soft, hard } => (soft, hard),
            };
            self.options.limits.push((resource as u32, soft.cast_unsigned(), hard.cast_unsigned()));
        }
        Ok(())
    }

    fn check_added_capabilities(&mut self, added: &[String]) -> Result<(), String> {
        for name in added.iter().filter(|name| !DEFAULT_CAPABILITIES.contains(capability(name))) {
            let name = capability_name(name);
            if !OPTIONAL_CAPABILITIES.contains(&name.as_str()) {
                return Err(format!("{name}: {NO_PRIVILEGES}"));
            }
            self.ignore("cap_add", NO_PRIVILEGES);
        }
        Ok(())
    }

    /// Reads the number of containers, and how they are checked, stopped and restarted.
    fn read_life_cycle(&mut self, config: &ServiceConfig) {
        self.options.may_be_job = true;
        // `deploy` is read first, so that `restart` and `scale` override it.
        self.try_key("deploy", |service| service.read_deploy(&config.deploy));
        if let Some(policy) = &config.restart {
            self.try_key("restart", |service| service.set_restart(policy));
        }
        if let Some(Number(count)) = config.scale {
            self.keys.count = count;
        }
        self.try_key("healthcheck", |service| service.read_health_check(&config.healthcheck));
        self.keys.stop_signal.clone_from(&config.stop_signal);
        match config.stop_grace_period.as_deref().map(humantime::parse_duration).transpose() {
            Ok(period) => self.options.stop_grace_period = period,
            Err(error) => self.refuse("stop_grace_period", &error.to_string()),
        }
    }

    fn read_deploy(&mut self, deploy: &Deploy) -> Result<(), String> {
        if let Some(Number(count)) = deploy.replicas {
            self.keys.count = count;
        }
        for (group, resources) in &deploy.resources {
            for (resource, _) in entries(resources) {
                self.ignore(&format!("deploy.resources.{group}.{resource}"), NO_LIMITS);
            }
        }
        for (key, value) in &deploy.other {
            if has_effect(key, value) {
                self.ignore(&format!("deploy.{key}"), NO_EFFECT);
            }
        }
        let policy = &deploy.restart_policy;
        if *policy != RestartPolicy::default() {
            self.ignore_nested("deploy.restart_policy", &policy.other);
            self.set_restart(policy.condition.as_deref().unwrap_or("any"))?;
        }
        Ok(())
    }

    fn set_restart(&mut self, policy: &str) -> Result<(), String> {
        self.keys.restart = Some(match policy.split(':').next() {
            Some("no" | "none") => Restart::Never,
            Some("on-failure") => Restart::OnFailure,
            Some("always" | "unless-stopped" | "any") => Restart::Always,
            _ => return Err(format!("unknown policy `{policy}`")),
        });
        Ok(())
    }

    fn read_health_check(&mut self, check: &HealthCheckConfig) -> Result<(), String> {
        let nanoseconds =
            |key: &str, time: Option<&str>| match humantime::parse_duration(time.unwrap_or("0s")) {
                Ok(time) => Ok(u64::try_from(time.as_nanos()).unwrap_or(u64::MAX)),
                Err(error) => Err(format!("`{key}`: {error}")),
            };
        self.ignore_nested("healthcheck", &check.other);
        self.options.health = HealthCheck {
            test: if check.disable { vec!["NONE".to_owned()] } else { check.test.clone() },
            interval: nanoseconds("interval", check.interval.as_deref())?,
            timeout: nanoseconds("timeout", check.timeout.as_deref())?,
            start_period: nanoseconds("start_period", check.start_period.as_deref())?,
            retries: check.retries.0.try_into().unwrap_or(0),
        };
        Ok(())
    }

    fn read_dependencies(&mut self, config: &ServiceConfig, project: &ProjectConfig) {
        for (name, dependency) in &config.depends_on {
            let must_be_ready = dependency.condition != Some(Condition::Started);
            self.dependencies.push((role_name(name), must_be_ready));
            self.ignore_nested("depends_on", &dependency.other);
        }
        let mut dependents =
            project.services.values().filter_map(|other| other.config.depends_on.get(&self.name));
        self.keys.once = dependents.any(|dependency| dependency.condition == Some(Condition::Completed));
    }

    /// Reads the host names of the service, and its additions to `/etc/hosts`.
    fn read_names(&mut self, config: &ServiceConfig, project: &ProjectConfig) {
        self.keys.hostname = config.hostname.as_deref().map(literal);
        self.keys.aliases = vec![self.name.clone(), format!("{}-{}-{{role-index}}", project.name, self.name)];
        self.keys.aliases.extend(config.container_name.as_deref().map(literal));
        self.read_networks(config, project);
        if let (Some(host), Some(domain)) = (&config.hostname, &config.domainname) {
            self.keys.aliases.push(literal(&format!("{host}.{domain}")));
        }
        // With `links: [SERVICE:ALIAS]`, another service gives this service an additional name.
        for link in project.services.values().flat_map(|other| &other.config.links) {
            if let Some((service, alias)) = link.split_once(':')
                && service == self.name
            {
                self.keys.aliases.push(literal(alias));
            }
        }
        match &config.extra_hosts {
            Some(ExtraHosts::List(entries)) => {
                for entry in entries {
                    let (name, address) =
                        entry.split_once('=').or_else(|| entry.split_once(':')).unwrap_or_default();
                    self.add_host(name, address);
                }
            }
            Some(ExtraHosts::Table(hosts)) => {
                for (name, address) in hosts {
                    self.add_host(name, address);
                }
            }
            None => {}
        }
    }

    fn read_networks(&mut self, config: &ServiceConfig, project: &ProjectConfig) {
        if !config.networks.is_empty() && project.networks.len() > 1 {
            self.ignore("networks", ONE_NETWORK);
        }
        for network in config.networks.values().flatten() {
            self.keys.aliases.extend(network.aliases.iter().map(|alias| literal(alias)));
            for key in network.other.keys() {
                if keys::FIXED_ADDRESSES.contains(&key.as_str()) {
                    self.refuse(key, "the harness chooses addresses; use names");
                } else {
                    self.ignore(&format!("networks.{key}"), ONE_NETWORK);
                }
            }
        }
    }

    fn add_host(&mut self, name: &str, address: &str) {
        if address.parse::<IpAddr>().is_ok() {
            self.options.hosts.extend([address, " ", name, "\n"]);
        } else {
            self.ignore("extra_hosts", ONE_NETWORK);
        }
    }

    fn read_ports(&mut self, config: &ServiceConfig) {
        for port in &config.expose {
            self.try_key("expose", |service| service.expose(&port.to_string()));
        }
        for port in &config.ports {
            self.publish(port);
        }
        self.options.ports.clone_from(&self.ports);
    }

    /// Reads `PORT` or `FIRST-LAST`, each with an optional `/PROTOCOL`. Nodes reach all ports of each other
    /// anyway, so other protocols than TCP need nothing.
    fn expose(&mut self, entry: &str) -> Result<(), String> {
        let (ports, protocol) = entry.split_once('/').unwrap_or((entry, "tcp"));
        let (first, last) = ports.split_once('-').unwrap_or((ports, ports));
        match (first.parse::<u16>(), last.parse()) {
            (Ok(first), Ok(last)) if first <= last => {
                if protocol.eq_ignore_ascii_case("tcp") {
                    self.ports.extend(first..=last);
                }
                Ok(())
            }
            _ => Err(format!("`{entry}` is not a port or a range of ports")),
        }
    }

    fn publish(&mut self, port: &Port) {
        self.ignore_nested("ports", &port.other);
        let target = u16::try_from(port.target.0).unwrap_or(0);
        if target == 0 || port.protocol.as_deref() == Some("udp") {
            self.ignore("ports", "only TCP ports are published");
            return;
        }
        // Docker takes the first free port of a range.
        let published = port.published.as_ref().map_or_default(ToString::to_string);
        if let Some(Ok(outside @ 1..)) = published.split('-').next().map(str::parse::<u16>) {
            self.options.published.push((outside, target));
        }
        self.ports.push(target);
        self.is_published = true;
    }
}

fn capability_name(written: &str) -> String {
    written.to_uppercase().trim_start_matches("CAP_").to_owned()
}

/// The capability with this name. `ALL`, like any unknown name, stands for all capabilities.
fn capability(written: &str) -> CapabilitySet {
    CapabilitySet::from_name(&capability_name(written)).unwrap_or(CapabilitySet::all())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::image::mount::{Mount, Source};

    fn read(keys: &Value) -> Service {
        let other = json!({"links": ["db.main:old"], "depends_on": {"db.main": {"condition": "service_completed_successfully"}}});
        let configs = json!({"conf": {"content": "a = 1"}, "far": {"external": true}});
        let project =
            json!({"name": "shop", "configs": configs, "services": {"db.main": keys, "app": other}});
        Service::read_all(&serde_json::from_value(project).unwrap()).pop().unwrap()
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
        assert_eq!(json!(service.keys), expected);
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
    fn exposed_ports_may_be_ranges() {
        let service = read(&json!({"expose": [80, "8000-8002", "53/udp", "90-91/tcp"]}));
        assert_eq!((service.ports, service.refused), (vec![80, 8000, 8001, 8002, 90, 91], vec![]));
        let refused = read(&json!({"expose": ["9-8"]})).refused;
        assert_eq!(refused, [("expose".to_owned(), "`9-8` is not a port or a range of ports".to_owned())]);
    }

    #[test]
    fn a_malformed_key_is_refused_by_its_name() {
        let service = read(&json!({"image": "db", "scale": "many"}));
        assert_eq!(service.refused, [("scale".to_owned(), "`many` is not a number".to_owned())]);
        assert_eq!(service.image, "db");
    }

    #[test]
    fn an_unknown_key_inside_a_supported_key_gets_a_note() {
        let service = read(&json!({"healthcheck": {"timeout": "1s", "from_the_future": 1}}));
        assert_eq!(service.ignored, [("healthcheck.from_the_future".to_owned(), UNSUPPORTED.to_owned())]);
    }

    #[test]
    fn each_ignored_limit_is_named() {
        let service = read(&json!({
            "deploy": {"resources": {"limits": {"memory": "1024", "pids": 9}}},
            "tmpfs": ["/a:rw,size=1m,nr_inodes=5,noexec", "/b"],
            "mem_limit": "1024",
            "pids_limit": 9,
            "security_opt": ["seccomp=strict.json"],
        }));
        let keys: Vec<&str> = service.ignored.iter().map(|(key, _)| key.as_str()).collect();
        let expected = [
            "deploy.resources.limits.memory",
            "deploy.resources.limits.pids",
            "tmpfs.nr_inodes",
            "tmpfs.noexec",
            "mem_limit",
            "pids_limit",
            "security_opt",
        ];
        assert_eq!(keys, expected);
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
        assert_eq!(keys(&service.ignored), "cap_add ports");
        assert_eq!(
            keys(&service.refused),
            "cap_add configs from_the_future ipv4_address network_mode volumes"
        );
    }
}
