//! Generates the test for a Compose file that has no system file, by guessing which services answer the
//! users' HTTP requests.
//!
//! Users want to test their own code. So services with `build` and the proxies in front of them are
//! preferred, and dashboards are never chosen. The best service must answer. The other published ports get
//! requests if they do.

use std::collections::BTreeSet;

use rashomon_core::{OrderBy, SmallSet};
use regex_lite::Regex;

use super::{Project, Service};
use crate::{Options, Restart};

/// Words in the names and images of reverse proxies.
const PROXIES: &str = "nginx caddy traefik haproxy envoy httpd apache openresty varnish kong proxy gateway";
/// Words in the names and images of tools that only observe or administer a system.
const TOOLS: &str = "flower adminer pgadmin pgweb phpmyadmin mongo-express commander redisinsight kibana grafana \
    prometheus alertmanager exporter cadvisor jaeger zipkin loki otel mailhog mailpit maildev mailcatcher portainer \
    dozzle logstash fluentd \
    swagger kafdrop kafka-ui rq-dashboard locust healthcheck healthchecker health-check health-checker";
/// Words in the names of services that rarely call other services to answer a request. Requests to them would
/// test little of the project.
const SECONDARY: &str = "frontend client ui static docs dashboard admin monitor health worker";
/// Words in the images of databases and brokers, whose HTTP ports are for administration.
const STORES: &str = "postgres postgresql postgis mysql mariadb mongo mongodb redis valkey memcached rabbitmq \
    kafka zookeeper etcd nats cassandra redpanda elasticsearch opensearch minio";
/// Words in the names of services that usually run once.
const JOBS: &str = "init initdb migrate migrator migration migrations setup seed seeder bootstrap prestart";

const USUAL_PORTS: [u16; 5] = [80, 8080, 8000, 3000, 5000];
/// The ports of TLS, mail, debuggers, databases, brokers and gRPC.
const OTHER_PROTOCOLS: [u16; 25] = [
    22, 25, 53, 443, 1025, 1433, 1883, 2181, 2345, 2379, 2380, 3306, 4222, 5005, 5432, 5672, 6379, 8443,
    9042, 9092, 9229, 11211, 27017, 33060, 50051,
];

/// Whether `name` contains one of the space-separated `words` as a whole word.
fn has_word(name: &str, words: &str) -> bool {
    let name = format!("-{}-", name.to_lowercase().replace(|c: char| !c.is_ascii_alphabetic(), "-"));
    words.split(' ').any(|word| name.contains(&format!("-{word}-")))
}

impl Service {
    /// Whether the service runs to completion, as a migration does. This may be a guess from its name.
    pub fn is_job(&self) -> bool {
        self.keys.once
            || self.ports.is_empty()
                && self.keys.restart != Some(Restart::Always)
                && has_word(&self.role, JOBS)
    }

    /// Whether the image's name contains one of `words`. Built images never match: they are named after the
    /// project, which says nothing about the service.
    fn has_image(&self, words: &str) -> bool {
        !self.is_built && self.image.split(':').next().is_some_and(|name| has_word(name, words))
    }

    fn is_one_of(&self, words: &str) -> bool {
        has_word(&self.role, words) || self.has_image(words)
    }

    fn command(&self) -> &str {
        self.keys.command.as_deref().unwrap_or_default()
    }

    fn is_tool(&self) -> bool {
        self.is_one_of(TOOLS) || has_word(self.command(), "flower locust rq-dashboard")
    }

    /// Whether this service depends on `other`, or mentions a host name of `other` in its variables or its
    /// command.
    fn needs(&self, other: &Service) -> bool {
        let values = self.keys.env.values().chain(&self.keys.command).chain(&self.keys.entrypoint);
        let is_separator = |c: char| !c.is_alphanumeric() && !"-_.".contains(c);
        let mut words = values.flat_map(|value| value.split(is_separator));
        let names = || other.keys.aliases.iter().chain(&other.keys.hostname);
        self.dependencies.iter().any(|(role, _)| *role == other.role)
            || words.any(|word| names().any(|name| name == word))
    }

    /// The port and the path of the URL in its health check.
    fn health_url(&self) -> Option<(u16, String)> {
        let url = r"http://(?:localhost|127\.0\.0\.1|0\.0\.0\.0)(?::(\d+))?(/[\w./-]*)?(?:$|[^\w./:?$-])";
        let check = self.options.health.test.join(" ");
        let found = Regex::new(url).expect("the pattern is valid").captures(&check)?;
        let port = found.get(1).map_or(Some(80), |port| port.as_str().parse().ok())?;
        Some((port, found.get(2).map_or("/", |path| path.as_str()).to_owned()))
    }

    /// The port that is most likely to answer HTTP, as far as the Compose file shows.
    fn http_port(&self) -> Option<u16> {
        let flag = Regex::new(r"(?:0\.0\.0\.0:|--port[ =])(\d+)").expect("the pattern is valid");
        let of_command = flag.captures(self.command()).and_then(|found| found[1].parse().ok());
        let others = self.health_url().map(|(port, _)| port).into_iter().chain(of_command);
        self.options.http_candidates(others).into_iter().find(|port| !OTHER_PROTOCOLS.contains(port))
    }
}

impl Options {
    /// The declared ports and `others`, sorted by how likely they are to serve users over HTTP.
    pub fn http_candidates(&self, others: impl Iterator<Item = u16>) -> Vec<u16> {
        let mut seen = SmallSet::new();
        let mut ports: Vec<u16> =
            self.ports.iter().copied().chain(others).filter(|port| seen.insert(*port)).collect();
        ports.order_by_key(|port| {
            (
                OTHER_PROTOCOLS.contains(port),
                self.published_as(*port).is_none(),
                !USUAL_PORTS.contains(port),
                *port != 80,
            )
        });
        ports
    }

    pub(crate) fn published_as(&self, port: u16) -> Option<u16> {
        self.published.iter().find(|(_, own)| *own == port).map(|(outside, _)| *outside)
    }
}

/// The number of services that this one needs, directly or through others.
fn needed(service: &Service, all: &[Service]) -> usize {
    let (mut found, mut next) = (SmallSet::new(), vec![service]);
    while let Some(service) = next.pop() {
        let new = service.dependencies.iter().filter(|(role, _)| found.insert(role));
        next.extend(new.filter_map(|(role, _)| all.iter().find(|other| other.role == *role)));
    }
    found.len()
}

/// The services that may answer the requests of users.
fn servers(all: &[Service]) -> impl DoubleEndedIterator<Item = &Service> {
    let is_store = |service: &Service| service.has_image(STORES) && !service.has_image("app api web server");
    all.iter().filter(move |one| one.keys.count > 0 && !one.is_job() && !one.is_tool() && !is_store(one))
}

/// The published ports that may speak HTTP, except for the one on which the `front` is expected to answer.
fn other_ports<'a>(all: &'a [Service], front: &Service) -> Vec<(&'a str, u16)> {
    let mut ports = SmallSet::new();
    for service in servers(all).filter(|service| service.refused.is_empty()) {
        ports.extend(service.options.published.iter().map(|(_, port)| (service.role.as_str(), *port)));
    }
    let is_home = |role: &str, port| role == front.role && Some(port) == front.http_port();
    ports
        .into_iter()
        .filter(|(role, port)| !OTHER_PROTOCOLS.contains(port) && !is_home(role, *port))
        .collect()
}

/// The service that must answer requests.
fn front(all: &[Service]) -> Option<&Service> {
    let is_own = |service: &Service| all.iter().any(|other| other.is_built && other.image == service.image);
    // Skip a proxy that cannot run. Requests can go directly to a service behind it.
    let servers = servers(all).filter(|one| one.refused.is_empty() || !one.is_one_of(PROXIES));
    // The image may open a port that the Compose file does not mention.
    let may_answer =
        |one: &&Service| one.http_port().is_some() || one.ports.is_empty() && !has_word(&one.role, SECONDARY);
    // `max_by_key` returns the last of equal candidates, so the reversal makes the first service win a tie.
    servers.rev().filter(may_answer).max_by_key(|service| {
        let port = service.http_port();
        let is_proxy = service.is_one_of(PROXIES);
        (
            port.is_some(),
            service.refused.is_empty(),
            is_proxy || is_own(service),
            !has_word(&service.role, SECONDARY),
            service.is_published,
            is_proxy,
            needed(service, all),
            port.is_some_and(|port| USUAL_PORTS.contains(&port)),
        )
    })
}

/// The roles that can be left out of a test: they have a refused key, they are not in `servers`, and no
/// remaining service needs them.
fn dispensable<'a>(all: &'a [Service], servers: &[&str]) -> Vec<&'a str> {
    let active = all.iter().filter(|one| one.keys.count > 0);
    let (mut kept, mut refused): (Vec<_>, Vec<_>) =
        active.partition(|one| one.refused.is_empty() || servers.contains(&one.role.as_str()));
    while let Some(service) = kept.pop() {
        kept.extend(refused.extract_if(.., |other| service.needs(other) && !other.is_tool()));
    }
    refused.into_iter().map(|service| service.role.as_str()).collect()
}

impl Project {
    /// The beginning of a system file, in which these roles get the requests of a workload.
    pub fn file_head(&self, name: &str, compose: &[String], workload: &str, servers: &[&str]) -> String {
        let compose = super::key_value(compose);
        let mut lines = vec![
            format!("name = \"{name}\"\ncompose = {compose}\nworkloads = [\"{workload}\"]\n"),
            "# The services that get requests.".to_owned(),
        ];
        lines.extend(servers.iter().map(|role| format!("roles.{role}.clients = true")));
        let dispensable = dispensable(&self.services, servers);
        for service @ Service { role, refused, .. } in &self.services {
            if let Some((key, _)) = refused.first() {
                let comment = if dispensable.contains(&role.as_str()) { "" } else { "# " };
                lines.push(format!(
                    "# Leaves out a service whose `{key}` is refused.\n{comment}roles.{role} = false"
                ));
            } else if service.is_job() && !service.keys.once {
                lines.push(format!(
                    "# Remove this line if the service keeps running.\nroles.{role}.once = true"
                ));
            }
        }
        lines.join("\n") + "\n\n"
    }

    /// The system file that checks whether the project recovers. `None` if no service seems to answer HTTP.
    pub fn recovery_test(&self, name: &str, compose: &[String]) -> Option<String> {
        let service = front(&self.services)?;
        // If the health check has a URL with this port, the port is known to speak HTTP and needs no probing.
        let health = service.health_url().filter(|(port, _)| service.http_port() == Some(*port));
        let port = health.as_ref().map_or_default(|(port, _)| format!(", port = {port}"));
        let mut requests = vec![(service.role.as_str(), "home".to_owned(), format!("\"/\"{port}"))];
        if let Some((_, path)) = health.filter(|(_, path)| path != "/") {
            requests.push((&service.role, "health".to_owned(), format!("\"{path}\"{port}")));
        }
        for (role, port) in other_ports(&self.services, service) {
            requests.push((role, format!("{role}-{port}"), format!("\"/\", port = {port}")));
        }
        let roles: BTreeSet<&str> = requests.iter().map(|(role, ..)| *role).collect();
        let mut lines = Vec::new();
        for role in roles.iter().filter(|_| roles.len() > 1) {
            let own = requests.iter().filter(|(server, ..)| server == role);
            let names: Vec<&String> = own.map(|(_, name, _)| name).collect();
            lines.push(format!("roles.{role}.serves = {names:?}\n"));
        }
        if !lines.is_empty() {
            lines
                .insert(0, "# Which service gets which request. Add each new request here too.\n".to_owned());
        }
        let serves = lines.concat();
        let requests = requests.iter().map(|(_, name, get)| format!("{name} = {{ get = {get} }}\n"));
        let requests = requests.collect::<Vec<_>>().concat();
        Some(format!(
            r#"{}{serves}defaults = {{ rate = 20, concurrency = 1 }}

# Each request must succeed again after every fault. Add requests that need your other services.
[client.http]
base = "http://{{ip}}:{{http-port}}"
timeout = "3s"
any-status = true
{requests}
# This checks no data. Your own tests can, and so can the workloads of `rashomon list workloads`.
# [tests]
# load = "locust --headless --run-time 5s"
# verify = "pytest tests/e2e"
"#,
            self.file_head(name, compose, "recovery", &Vec::from_iter(roles))
        ))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// A service without an image is built.
    fn service(image: &str, ports: &[u16], needs: &[&str]) -> Value {
        let ports: Vec<Value> = ports.iter().map(|port| json!({"target": port, "published": port})).collect();
        let needs: Value = needs.iter().map(|name| (*name, json!({}))).collect();
        let (key, source) = if image.is_empty() {
            ("build", json!({"dockerfile": "Dockerfile"}))
        } else {
            ("image", json!(image))
        };
        json!({key: source, "ports": ports, "depends_on": needs})
    }

    fn read(services: &Value) -> Vec<Service> {
        let project = json!({"name": "nginx-flower-redis", "services": services});
        Service::read_all(&serde_json::from_value(project).unwrap())
    }

    fn chosen(services: &Value) -> String {
        let all = read(services);
        front(&all).map_or_default(|one| format!("{}:{}", one.role, one.http_port().unwrap_or(0)))
    }

    #[test]
    fn own_services_and_their_proxies_come_first() {
        let mut all = json!({
            "db": service("postgres:17", &[5432], &[]),
            "broker": service("rabbitmq:4-management", &[5672, 15672], &[]),
            "sql": service("dpage/pgadmin4", &[80], &["db"]),
            "tasks": service("", &[5555], &["web", "broker"]),
        });
        all["tasks"]["command"] = json!(["celery", "flower"]);
        assert_eq!(chosen(&all), "");
        for (name, keys, expected) in [
            ("worker", service("", &[], &["db"]), ""),
            ("wiki", service("", &[], &["db"]), "wiki:0"),
            ("blog", service("wordpress", &[80], &["db", "broker"]), "blog:80"),
            ("web", service("", &[9229, 4000], &["db"]), "web:4000"),
            ("frontend", service("", &[3000], &["web"]), "web:4000"),
            ("health_checker", service("", &[80], &["web"]), "web:4000"),
            ("edge", service("nginx:1", &[443, 8080], &[]), "edge:8080"),
        ] {
            all[name] = keys;
            assert_eq!(chosen(&all), expected, "with {name}");
        }
    }

    #[test]
    fn the_other_published_ports_get_requests_too() {
        let all = read(&json!({
            "edge": service("nginx:1", &[80, 443, 81], &[]),
            "api": service("", &[8000, 9229], &["db"]),
            "db": service("postgres:17", &[5432], &[]),
            "sql": service("adminer", &[8080], &["db"]),
        }));
        assert_eq!(other_ports(&all, front(&all).unwrap()), [("api", 8000), ("edge", 81)]);
    }

    #[test]
    fn a_refused_service_is_left_out_only_if_nothing_needs_it() {
        let mut all = json!({
            "app": service("", &[], &["db"]),
            "db": service("postgres", &[], &["vpn"]),
            "vpn": service("wireguard", &[], &[]),
            "cache": service("redis", &[], &[]),
            "edge": service("traefik", &[80], &["app", "socket"]),
            "socket": service("socat", &[], &[]),
        });
        all["app"]["environment"] = json!({"CACHE": "redis://cache:6379", "MODE": "edge-case"});
        for name in ["db", "vpn", "cache", "edge", "socket"] {
            all[name]["privileged"] = true.into();
        }
        assert_eq!(chosen(&all), "app:0");
        assert_eq!(dispensable(&read(&all), &["app"]), ["edge", "socket"]);
        assert!(dispensable(&read(&all), &["edge"]).is_empty());
    }

    #[test]
    fn a_health_check_or_a_command_shows_a_port() {
        let check = json!({"test": ["CMD", "curl", "-f", "http://localhost:81/up"]});
        assert_eq!(
            chosen(&json!({"api": {"build": {"dockerfile": "Dockerfile"}, "healthcheck": check}})),
            "api:81"
        );
        assert_eq!(
            chosen(
                &json!({"api": {"build": {"dockerfile": "Dockerfile"}, "command": ["serve", "0.0.0.0:82"]}})
            ),
            "api:82"
        );
    }
}
