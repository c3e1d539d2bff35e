//! The JSON that `docker compose config` prints.
//!
//! Compose has already merged the files and expanded the short forms of keys, so these types describe only
//! the long forms. Fields have the names of the Compose specification. A field `other` collects the keys that
//! have no field of their own, so that they can be reported.

use std::collections::BTreeMap;
use std::fmt;

use rashomon_core::SmallMap;
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

/// Keys that have no field of their own.
pub(super) type OtherKeys = Map<String, Value>;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ProjectConfig {
    pub(super) name: String,
    pub(super) services: SmallMap<String, ParsedService>,
    pub(super) networks: Map<String, Value>,
    pub(super) volumes: SmallMap<String, Option<DeclaredVolume>>,
    pub(super) secrets: SmallMap<String, DeclaredFile>,
    pub(super) configs: SmallMap<String, DeclaredFile>,
}

/// A named volume at the top level of a project.
#[derive(Debug, Deserialize)]
pub(super) struct DeclaredVolume {
    pub(super) external: Option<IgnoredAny>,
    pub(super) driver_opts: Option<IgnoredAny>,
}

/// A secret or config at the top level of a project. An external one has none of these sources.
#[derive(Debug, Deserialize)]
pub(super) struct DeclaredFile {
    pub(super) file: Option<String>,
    pub(super) content: Option<String>,
    pub(super) environment: Option<String>,
}

/// A service, with the keys that could not be parsed.
///
/// A malformed key does not fail the whole project, since the user can still leave that service out.
#[derive(Debug, Deserialize)]
#[serde(try_from = "Map<String, Value>")]
pub(super) struct ParsedService {
    pub(super) config: ServiceConfig,
    pub(super) malformed: Vec<(String, serde_json::Error)>,
}

impl TryFrom<Map<String, Value>> for ParsedService {
    type Error = serde_json::Error;

    fn try_from(keys: Map<String, Value>) -> Result<ParsedService, serde_json::Error> {
        let mut valid = Map::new();
        let mut malformed = Vec::new();
        for (key, value) in keys.into_iter().filter(|(key, value)| has_effect(key, value)) {
            // An error of serde does not name its key, so each key is first parsed alone.
            match ServiceConfig::deserialize(json!({&key: value})) {
                Ok(_) => {
                    valid.insert(key, value);
                }
                Err(error) => malformed.push((key, error)),
            }
        }
        Ok(ParsedService { config: ServiceConfig::deserialize(Value::Object(valid))?, malformed })
    }
}

/// Whether a key means anything to Compose. Extensions (`x-`) do not, and neither do unset values.
pub(super) fn has_effect(key: &str, value: &Value) -> bool {
    !key.starts_with("x-") && ![Value::Null, false.into(), json!({})].contains(value)
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct ServiceConfig {
    pub(super) build: Option<Build>,
    pub(super) cap_add: Vec<String>,
    pub(super) cap_drop: Option<Vec<String>>,
    pub(super) command: Option<Vec<String>>,
    pub(super) configs: Vec<FileMount>,
    pub(super) container_name: Option<String>,
    pub(super) depends_on: SmallMap<String, Dependency>,
    pub(super) deploy: Deploy,
    pub(super) domainname: Option<String>,
    pub(super) entrypoint: Option<Vec<String>>,
    /// A variable without a value is not set in the container, even if the image has it.
    pub(super) environment: SmallMap<String, Option<String>>,
    pub(super) expose: Vec<Scalar>,
    pub(super) extra_hosts: Option<ExtraHosts>,
    pub(super) group_add: Vec<Scalar>,
    pub(super) healthcheck: HealthCheckConfig,
    pub(super) hostname: Option<String>,
    pub(super) image: Option<String>,
    pub(super) links: Vec<String>,
    pub(super) networks: SmallMap<String, Option<Network>>,
    pub(super) ports: Vec<Port>,
    pub(super) read_only: bool,
    pub(super) restart: Option<String>,
    pub(super) scale: Option<Number>,
    pub(super) secrets: Vec<FileMount>,
    pub(super) shm_size: Option<Number>,
    pub(super) stop_grace_period: Option<String>,
    pub(super) stop_signal: Option<String>,
    pub(super) tmpfs: Vec<String>,
    pub(super) ulimits: SmallMap<String, Ulimit>,
    pub(super) user: Option<String>,
    pub(super) volumes: Vec<Volume>,
    pub(super) working_dir: Option<String>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

/// Compose builds the image itself, so the harness needs no other key of `build`.
#[derive(Debug, Deserialize)]
pub(super) struct Build {
    pub(super) context: Option<String>,
    pub(super) dockerfile: Option<String>,
}

#[derive(Debug, Deserialize)]
pub(super) struct Dependency {
    pub(super) condition: Option<Condition>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Condition {
    #[serde(rename = "service_started")]
    Started,
    #[serde(rename = "service_healthy")]
    Healthy,
    #[serde(rename = "service_completed_successfully")]
    Completed,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Deploy {
    pub(super) replicas: Option<Number>,
    pub(super) resources: Map<String, Value>,
    pub(super) restart_policy: RestartPolicy,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Debug, Default, PartialEq, Deserialize)]
pub(super) struct RestartPolicy {
    pub(super) condition: Option<String>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a list or a table of hosts")]
pub(super) enum ExtraHosts {
    /// Entries of the form `NAME=ADDRESS` or `NAME:ADDRESS`.
    List(Vec<String>),
    /// The address of each name.
    Table(BTreeMap<String, String>),
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct HealthCheckConfig {
    pub(super) test: Vec<String>,
    pub(super) disable: bool,
    pub(super) interval: Option<String>,
    pub(super) timeout: Option<String>,
    pub(super) start_period: Option<String>,
    pub(super) retries: Number,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Debug, Deserialize)]
pub(super) struct Network {
    #[serde(default)]
    pub(super) aliases: Vec<String>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Port {
    /// The port in the container.
    pub(super) target: Number,
    /// The port on the host, or a range such as `8000-8010`.
    pub(super) published: Option<Scalar>,
    pub(super) protocol: Option<String>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

/// A resource limit. -1 stands for no limit, and Compose leaves out a part that is 0.
#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(untagged, deny_unknown_fields, expecting = "expected a number, or `soft` and `hard`")]
pub(super) enum Ulimit {
    Both(i64),
    Separate {
        #[serde(default)]
        soft: i64,
        #[serde(default)]
        hard: i64,
    },
}

/// An entry of a service's `volumes`.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Volume {
    #[serde(rename = "type")]
    pub(super) kind: VolumeKind,
    pub(super) source: Option<String>,
    pub(super) target: String,
    pub(super) read_only: bool,
    #[serde(rename = "volume")]
    pub(super) options: VolumeOptions,
    pub(super) tmpfs: TmpfsOptions,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum VolumeKind {
    Bind,
    Tmpfs,
    Volume,
    #[default]
    #[serde(other)]
    Unsupported,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct VolumeOptions {
    pub(super) nocopy: bool,
    pub(super) subpath: Option<String>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

#[derive(Debug, Default, Deserialize)]
pub(super) struct TmpfsOptions {
    pub(super) size: Option<Number>,
    pub(super) mode: Option<Number>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

/// An entry of a service's `secrets` or `configs`.
#[derive(Debug, Deserialize)]
pub(super) struct FileMount {
    pub(super) source: String,
    pub(super) target: Option<String>,
    /// The permissions, as a number or as a string of octal digits.
    pub(super) mode: Option<Scalar>,
    pub(super) uid: Option<Scalar>,
    pub(super) gid: Option<Scalar>,
    #[serde(flatten)]
    pub(super) other: OtherKeys,
}

/// A value that Compose prints either as a number or as a string.
#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "expected a string or a number that is not negative")]
pub(super) enum Scalar {
    Number(u64),
    Text(String),
}

impl fmt::Display for Scalar {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Scalar::Number(number) => number.fmt(f),
            Scalar::Text(text) => text.fmt(f),
        }
    }
}

/// A decimal number, which Compose may print as a string.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(try_from = "Scalar")]
pub(super) struct Number(pub(super) u64);

impl TryFrom<Scalar> for Number {
    type Error = String;

    fn try_from(scalar: Scalar) -> Result<Number, String> {
        match scalar {
            Scalar::Number(number) => Ok(Number(number)),
            Scalar::Text(text) => text.parse().map(Number).map_err(|_| format!("`{text}` is not a number")),
        }
    }
}
