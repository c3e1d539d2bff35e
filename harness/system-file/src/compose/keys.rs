//! The keys of a service that are ignored or refused as a whole. `docs/reference/images.md` lists them.

pub(super) const NO_LIMITS: &str = "nodes have no resource limits";
pub(super) const NO_EFFECT: &str = "it has no effect on a test";
pub(super) const ONE_NETWORK: &str = "all nodes are in one network, with no way out";
pub(super) const NO_PRIVILEGES: &str = "a node has at most Docker's default capabilities";
pub(super) const UNSUPPORTED: &str = "it is not supported";
const OWN_NAMESPACES: &str = "each node has its own network and processes, so that faults can target it";

/// Keys that need no translation. Compose has applied the first three, and the supervisor acts as `init`.
pub(super) const ALREADY_APPLIED: [&str; 4] = ["env_file", "profiles", "extends", "init"];
/// The keys inside `networks` that are refused.
pub(super) const FIXED_ADDRESSES: [&str; 3] = ["ipv4_address", "ipv6_address", "link_local_ips"];

/// Keys inside supported keys that the harness does not use. They get no note, since nearly every project
/// has some of them: Compose even adds several by itself.
const UNUSED_DETAILS: [(&str, &[&str]); 5] = [
    ("depends_on", &["required", "restart"]),
    ("deploy.restart_policy", &["delay", "max_attempts", "window"]),
    ("healthcheck", &["start_interval"]),
    ("ports", &["app_protocol", "host_ip", "mode", "name"]),
    ("volumes", &["bind", "consistency"]),
];

const IGNORED: [(&str, &[&str]); 6] = [
    ("all nodes have the same seccomp filter, and no AppArmor or SELinux profile", &["security_opt"]),
    ("nodes have no terminal", &["stdin_open", "tty"]),
    (ONE_NETWORK, &["dns", "dns_opt", "dns_search", "mac_address"]),
    (
        NO_EFFECT,
        &["annotations", "attach", "develop", "label_file", "labels", "logging", "platform", "pull_policy"],
    ),
    ("nodes have the settings of this machine's kernel", &["isolation", "runtime", "sysctls", "userns_mode"]),
    (
        NO_LIMITS,
        &[
            "blkio_config",
            "cgroup_parent",
            "cpu_count",
            "cpu_percent",
            "cpu_period",
            "cpu_quota",
            "cpu_rt_period",
            "cpu_rt_runtime",
            "cpu_shares",
            "cpus",
            "cpuset",
            "mem_limit",
            "mem_reservation",
            "mem_swappiness",
            "memswap_limit",
            "oom_kill_disable",
            "oom_score_adj",
            "pids_limit",
            "storage_opt",
        ],
    ),
];

const REFUSED: [(&str, &[&str]); 5] = [
    (OWN_NAMESPACES, &["network_mode", "pid", "ipc", "uts", "cgroup"]),
    (NO_PRIVILEGES, &["privileged"]),
    (
        "nodes must not reach the devices or the engine of this machine",
        &["devices", "device_cgroup_rules", "gpus", "use_api_socket"],
    ),
    (
        "hooks are not run; use `init` or `[cluster] setup` in the system file",
        &["pre_start", "post_start", "pre_stop"],
    ),
    (
        "nodes cannot use other containers; give the services a named volume or an alias",
        &["volumes_from", "external_links"],
    ),
];

pub(super) fn is_unused_detail(parent: &str, key: &str) -> bool {
    UNUSED_DETAILS.iter().any(|(name, keys)| *name == parent && keys.contains(&key))
}

/// Returns `Ok` with the reason if a key is ignored, and `Err` with the reason if it is refused.
pub(super) fn ignored(key: &str) -> Result<&'static str, &'static str> {
    let find = |table: &[(&'static str, &[&str])]| {
        table.iter().find(|(_, keys)| keys.contains(&key)).map(|(reason, _)| *reason)
    };
    find(&IGNORED).ok_or_else(|| find(&REFUSED).unwrap_or(UNSUPPORTED))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reference_lists_every_key() {
        let page =
            std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/images.md"))
                .unwrap();
        for key in IGNORED.iter().chain(&REFUSED).chain(&UNUSED_DETAILS).flat_map(|(_, keys)| *keys) {
            let family = ["cpu", "mem", "oom", "dns"].into_iter().find(|prefix| key.starts_with(prefix));
            assert!(
                page.contains(&family.map_or(format!("`{key}`"), |prefix| format!("`{prefix}*`"))),
                "{key}"
            );
        }
    }
}
