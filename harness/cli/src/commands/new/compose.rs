//! The system file for a Compose project in which no service seems to answer HTTP.

use rashomon_system_file::{Project, Service};

/// A client protocol: its usual port, a word that identifies the container images of its servers, the
/// workload to run, and the client's TOML table for the system file.
type Protocol = (u16, &'static str, &'static str, &'static str);

const HTTP: Protocol =
    (80, "http", "recovery", "[client.http]\nbase = \"http://{ip}:PORT\"\nhome = { get = \"/\" }\n");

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

/// Recognizes a well-known data store by its port, or by its image if it declares no port. Returns its
/// protocol.
fn store(service: &Service) -> Option<Protocol> {
    let name = service.image.rsplit('/').next().and_then(|name| name.split(':').next()).unwrap_or_default();
    let by_port = STORES.into_iter().find(|(port, ..)| service.ports.contains(port));
    by_port
        .or_else(|| STORES.into_iter().find(|(_, word, ..)| name.contains(word) && service.ports.is_empty()))
}

/// Chooses the services to which clients send requests, and the protocol. Prefers well-known data stores, and
/// then services with a published port.
fn servers(services: &[Service]) -> (Vec<&str>, Protocol) {
    let all = || services.iter().filter(|service| !service.is_job());
    let best = all().rev().max_by_key(|service| (store(service).is_some(), service.is_published));
    // The members of a cluster differ only in their numbers.
    let kind =
        |service: &Service| (service.role.trim_end_matches(char::is_numeric).to_owned(), store(service));
    let members = all().filter(|service| best.map(kind) == Some(kind(service)));
    (members.map(|service| service.role.as_str()).collect(), best.and_then(store).unwrap_or(HTTP))
}

/// Generates the system file for a Compose project.
pub(super) fn text(name: &str, compose: &[String], project: &Project) -> String {
    let (roles, (port, _, workload, client)) = servers(&project.services);
    project.file_head(name, compose, workload, &roles) + &client.replace("PORT", &port.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_go_to_all_members_of_a_store() {
        let services = ["etcd-init", "etcd0", "etcd1"].map(|role| {
            let mut service = Service::default();
            (service.role, service.image) = (role.into(), "coreos/etcd:v3".into());
            service
        });
        assert_eq!(servers(&services), (vec!["etcd0", "etcd1"], STORES[0]));
    }
}
