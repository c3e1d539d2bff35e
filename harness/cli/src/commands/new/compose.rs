//! The system file for a Compose project. It guesses from ports which services get requests, and how.

use std::fmt::Write as _;

use rashomon_system_file::Service;

/// A protocol: its usual port, a word in the name of its images, its workload, and its table.
type Protocol = (u16, &'static str, &'static str, &'static str);

const HTTP: Protocol = (
    80,
    "http",
    "read-write",
    r#"# Change these to the requests of your API. `rashomon list workloads` shows what clients can do.
[client.http]
base = "http://{ip}:PORT"
read = { get = "/kv/{key}", value = "/value" }
write = { put = "/kv/{key}", json = { value = "{value}" } }
"#,
);

const STORES: [Protocol; 5] = [
    (2379, "etcd", "register", "[client.etcd]\naddress = \"{ip}:PORT\"\n"),
    (2181, "zookeeper", "register", "[client.zookeeper]\naddress = \"{ip}:PORT\"\n"),
    (4222, "nats", "set", "[client.nats]\naddress = \"{ip}:PORT\"\n"),
    (
        6379,
        "redis",
        "read-write",
        "[client.redis]\naddress = \"{ip}:PORT\"\nread = \"GET {key}\"\nwrite = \"SET {key} {value}\"\n",
    ),
    (
        5432,
        "postgres",
        "read-write",
        r#"# The database needs this table: create table kv (key text primary key, value bigint)
[client.postgres]
address = "{ip}:PORT"
user = "postgres"
# password = "{env.POSTGRES_PASSWORD}"
read = "select value from kv where key = {key}"
write = "insert into kv values ({key}, {value}) on conflict (key) do update set value = excluded.value"
"#,
    ),
];

/// Parts of the names of services that usually run once.
const JOBS: [&str; 5] = ["init", "migrat", "setup", "seed", "bootstrap"];

/// The protocol of a service, with the port that it uses.
fn protocol(service: &Service) -> Protocol {
    let name = service.image.rsplit('/').next().and_then(|name| name.split(':').next()).unwrap_or_default();
    let by_port = STORES.into_iter().find(|(port, ..)| service.ports.contains(port));
    let by_name = || STORES.into_iter().find(|(_, word, ..)| name.contains(word) && service.ports.is_empty());
    let port = service.ports.iter().find(|port| [80, 8080, 8000].contains(port)).or(service.ports.first());
    by_port.or_else(by_name).unwrap_or((port.copied().unwrap_or(HTTP.0), HTTP.1, HTTP.2, HTTP.3))
}

/// The text of the file. Services that cannot be tested are left out in comments, which the user may enable.
pub(super) fn text(name: &str, compose: &str, services: &[Service]) -> String {
    let is_job = |service: &&Service| {
        !service.is_published
            && service.role.split(['-', '_']).any(|word| JOBS.iter().any(|job| word.starts_with(job)))
    };
    let servers = || services.iter().filter(|service| !service.runs_once && !is_job(service));
    let is_front = |service: &Service| {
        servers().all(|other| other.dependencies.iter().all(|(role, _)| *role != service.role))
    };
    // Users reach a published service that depends on others. Of equals, the first one wins.
    let rank = |service: &&Service| {
        let is_store = protocol(service).1 != HTTP.1;
        (
            service.is_published,
            is_front(service),
            !service.dependencies.is_empty(),
            is_store != service.is_published,
        )
    };
    let best = servers().rev().max_by_key(rank);
    let chosen @ (port, _, workload, client) = best.map_or(HTTP, protocol);
    let mut text = format!("name = \"{name}\"\ncompose = \"{compose}\"\nworkloads = [\"{workload}\"]\n\n");
    let mut line = |line: String| writeln!(text, "{line}").expect("a string has room");
    line("# The services that get requests.".to_owned());
    // The members of a cluster differ only in their numbers.
    let stem = |service: &Service| service.role.trim_end_matches(|c: char| c.is_ascii_digit()).to_owned();
    for service in servers()
        .filter(|service| best.is_some_and(|best| stem(best) == stem(service)) && protocol(service) == chosen)
    {
        line(format!("roles.{}.clients = true", service.role));
    }
    for service in services.iter().filter(is_job).filter(|service| !service.runs_once) {
        line(format!("# Remove this line if the service keeps running.\nroles.{}.once = true", service.role));
    }
    for service in services.iter().filter(|service| !service.refused.is_empty()) {
        let keys: Vec<&str> = service.refused.iter().map(|(key, _)| key.as_str()).collect();
        line(format!(
            "# roles.{} = false   # Leaves out this service, whose `{}` is refused.",
            service.role,
            keys.join("`, `")
        ));
    }
    text + "\n" + &client.replace("PORT", &port.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn service(role: &str, image: &str, ports: &[u16], dependencies: &[&str]) -> Service {
        let mut service = Service::default();
        (service.role, service.image, service.ports) = (role.into(), image.into(), ports.into());
        service.is_published = !ports.is_empty();
        service.dependencies = dependencies.iter().map(|role| ((*role).to_owned(), true)).collect();
        service
    }

    fn settings(services: &[Service]) -> String {
        let text = text("shop", "compose.yaml", services);
        let lines = text.lines().filter(|line| {
            ["roles", "[client", "base", "address"].iter().any(|start| line.starts_with(start))
        });
        lines.collect::<Vec<_>>().join("; ")
    }

    #[test]
    fn requests_go_to_the_front_or_to_all_members() {
        let shop = [
            service("app", "app", &[9000], &["db"]),
            service("db", "postgres:17", &[5432], &[]),
            service("db-migrate", "app", &[], &["db"]),
            service("proxy", "nginx", &[443, 8080], &["app"]),
        ];
        let expected = "roles.proxy.clients = true; roles.db-migrate.once = true; [client.http]; base = \"http://{ip}:8080\"";
        assert_eq!(settings(&shop), expected);
        let members = ["etcd0", "etcd1"].map(|role| service(role, "quay.io/coreos/etcd:v3", &[], &[]));
        let expected =
            "roles.etcd0.clients = true; roles.etcd1.clients = true; [client.etcd]; address = \"{ip}:2379\"";
        assert_eq!(settings(&members), expected);
    }
}
