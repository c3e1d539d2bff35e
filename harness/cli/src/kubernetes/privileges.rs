//! The least that a pod needs for its faults, from its node and from the API server.

use std::collections::BTreeSet;

use rashomon_core::{FabricKind, FaultKind, Need, SmallSet};
use rashomon_plan::{Demands, Environment};
use rashomon_system_file::{Launch, Program};
use serde_json::{Value, json};

/// The user `nobody`.
const USER: u32 = 65534;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Privileges {
    /// Passes the Pod Security Standard `restricted`.
    Restricted,
    /// Passes `baseline`. The image chooses the user, since its programs may depend on that.
    Baseline,
    /// Can create namespaces and TUN devices.
    Network,
    /// Can open `/dev/fuse`, which Kubernetes allows only in a privileged container.
    Disk,
}

impl Privileges {
    pub(super) fn needed(
        environment: Environment,
        program: Option<&Program>,
        demands: &Demands,
    ) -> Privileges {
        let Demands { fields, kinds } = demands;
        let has_tun = fields.fabric == Some(FabricKind::Tun);
        let Some(program) = program else {
            let prefers_tun = fields.black_box && fields.fabric.is_none();
            let is_live = environment == Environment::Processes;
            return if is_live && (has_tun || prefers_tun) {
                Privileges::Network
            } else {
                Privileges::Restricted
            };
        };
        if program.roles.iter().all(|role| role.launch.process().is_none()) {
            return if program.has_pods() { Privileges::Restricted } else { Privileges::Baseline };
        }
        let of_fault = |kind: &FaultKind| match kind.spec().needs {
            Need::Power | Need::Space => Privileges::Disk,
            Need::Links | Need::AllLinks if fields.fabric.is_none() => Privileges::Network,
            Need::Clocks if program.has_user() => Privileges::Network,
            _ => Privileges::Baseline,
        };
        let asked = [has_tun.then_some(Privileges::Network), fields.disk.map(|_| Privileges::Disk)];
        kinds.iter().map(of_fault).chain(asked.into_iter().flatten()).max().unwrap_or(Privileges::Baseline)
    }

    pub(super) fn security_context(self) -> Value {
        match self {
            Privileges::Restricted => json!({
                "runAsNonRoot": true,
                "runAsUser": USER,
                "runAsGroup": USER,
                "allowPrivilegeEscalation": false,
                "capabilities": { "drop": ["ALL"] },
                "seccompProfile": { "type": "RuntimeDefault" },
            }),
            Privileges::Baseline => json!({ "allowPrivilegeEscalation": false }),
            Privileges::Network => json!({
                "runAsUser": 0,
                "capabilities": { "add": ["SYS_ADMIN", "NET_ADMIN", "SYS_PTRACE"] },
                "appArmorProfile": { "type": "Unconfined" },
            }),
            Privileges::Disk => json!({ "runAsUser": 0, "privileged": true }),
        }
    }

    /// Says what the pods get and why, if that is more than usual.
    pub(super) fn explanation(self) -> Option<&'static str> {
        match self {
            Privileges::Restricted | Privileges::Baseline => None,
            Privileges::Network => {
                Some("the pods get SYS_ADMIN, NET_ADMIN and SYS_PTRACE, for the tun network")
            }
            Privileges::Disk => {
                Some("the pods are privileged, for disk faults; `--nemesis kill,pause` needs no privileges")
            }
        }
    }
}

/// A rule of a Role: the API group, the resource and the verbs.
pub(super) type Rule = (&'static str, &'static str, &'static [&'static str]);

/// The rules for testing `pods` under these faults.
pub(super) fn rules(kinds: &SmallSet<FaultKind>) -> BTreeSet<Rule> {
    const ROLL: &[&str] = &["get", "patch"];
    // A Role reaches no other namespace than its own.
    const ALWAYS: [Rule; 5] = [
        ("", "pods", &["get", "list", "watch"]),
        ("", "pods/log", &["get"]),
        ("", "events", &["list"]),
        ("", "namespaces", &["get"]),
        ("coordination.k8s.io", "leases", &["get", "create", "update", "patch", "delete"]),
    ];
    let of_fault = |kind: &FaultKind| -> &'static [Rule] {
        match kind {
            FaultKind::Stop => &[("", "pods/eviction", &["create"])],
            FaultKind::RollingRestart => &[
                ("apps", "statefulsets", ROLL),
                ("apps", "deployments", ROLL),
                ("", "pods/eviction", &["create"]),
            ],
            _ if Launch::AGENT_FAULTS.contains(kind) => {
                &[("", "pods/ephemeralcontainers", &["get", "patch"]), ("", "pods/exec", &["create", "get"])]
            }
            _ => &[],
        }
    };
    kinds.iter().flat_map(of_fault).copied().chain(ALWAYS).collect()
}
