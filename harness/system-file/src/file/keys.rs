//! The keys of a system file, except those of `[client]`. Links are relative to `docs/reference`.

use rashomon_adapters::fields::Shape::{self, Any, Choice, Either, Entries, Flag, List, Number, Table, Text};
use rashomon_adapters::fields::names;
use rashomon_adapters::{CLIENT, keys};

const TEXTS: Shape = List(&Text);
const ONE_OR_MORE: Shape = Either(&[Text, TEXTS]);
const SCALAR: Shape = Either(&[Text, Number, Flag]);
const RESTART: Shape = Choice(|| names(&super::launch::RESTARTS));

keys! {
    pub(crate) FILE {
        "name": Text, "the name of the system, in reports and in the names of folders";
        "summary": Text, "what it is, in one line, for `rashomon list systems`";
        "version": Text, "a command that prints the version, such as `\"etcd --version\"`. Its first line is \
            in every result";
        "install": Text, "the command that installs the program. An error names it if the program is \
            missing";
        "nodes": Number, "how many nodes run without `--nodes` [3]";
        "workloads": TEXTS, "what clients can do, the default first; [workloads.md](workloads.md) has the \
            requests of each";
        "durable": Either(&[Flag, Text]) => true, "`false` if the nodes keep nothing on disk, so faults that \
            end processes are left out. Only a script can use them, on a part of a cluster. \
            `\"process-crash\"` if a power failure [may lose acknowledged \
            writes](../guide/embedded.md#stores-that-may-lose-writes), but a kill may not";
        "isolation": Text, "the isolation level of transactions, such as `\"snapshot-isolation\"`: what it \
            allows is no violation [strict serializability]";
        "promised": Text, "the former name of `isolation`";
        "settle": Text, "how long the nodes need to agree once all faults are healed, such as `\"5s\"`. The \
            last reads wait for it, and for a [backlog](recovery.md#backlogs) [0s]";
        "tcp-retries": Number, "how often TCP repeats a packet [before it gives up](network.md#hangs): the \
            sysctl `net.ipv4.tcp_retries2` of each node, on the `tun` fabric [15]";
        "recovery-timeout": Text, "how long the system may take to serve clients at first, and to \
            [recover](recovery.md) from a fault [the largest of 90s, the `timeout` of a role, and twice the first \
            start]";
        "path": TEXTS, "folders with programs, which come before those of `PATH`. A folder `*` is the \
            highest version";
        "base": Text, "another file or a built-in program, which this one [overrides](#variants). In a \
            variant, another variant";
        "settings": Entries(&SCALAR), "placeholders of your own, each with its value. `--set NAME=VALUE` \
            overrides one";
        "explore": Table(&EXPLORE), "`[explore.settings]` lists [values of settings](#settings-of-a-search). \
            Each seed of a search draws one from each list";
        "variants": Entries(&Table(&FILE)), "[other configurations](#variants), each of which may override \
            any key";
        "known": List(&Table(&KNOWN)), "[accepted findings](known.md), in addition to those of the base. \
            `false` removes those";
        "upgrade-to": Text, "the variant that `rolling-upgrade` starts";
        "defaults": Entries(&Any), "fields of a [plan](plans.md), which plan files and flags override. \
            `nemesis` and `nemesis-interval` may be written as their flags are";
        "roles": Entries(&Table(&ROLE)), "the [roles](#roles), in the order in which their nodes are \
            numbered. With several, `--nodes` cannot change their counts";
        "compose": ONE_OR_MORE, "a Compose file, or a list of them. [Each service is a \
            role](images.md#compose), to which `roles` can add";
        "node": Table(&ROLE), "the short form of a single role";
        "restart": RESTART => "never", "the default for all roles";
        "fatal-log": Text, "the default for all roles";
        "cluster": Table(&CLUSTER), "the [setup](#cluster) of the whole cluster";
        "faults": Entries(&Table(&FAULT)), "[faults](#faults) of your own";
        "workload": Entries(&Table(&WORKLOAD)), "[workloads](#workloads) of your own";
        "client": Table(&CLIENT), "[how clients send requests](#clients)";
        "tests": Table(&TESTS), "[your own tests](#tests), instead of `client` or beside it";
    }

    pub(crate) EXPLORE {
        "settings": Entries(&List(&SCALAR)), "a list of values for each setting";
    }

    pub(crate) ROLE: PROCESS, CONTAINER {
        "count": Number, "how many nodes have this role [1; for a single role, `nodes`]";
        "hosts": TEXTS, "instead of `command`: the names or addresses of [nodes that run \
            already](../guide/clusters.md)";
        "clients": Flag, "`false` if clients send no requests to these nodes [true]";
        "serves": TEXTS, "the types of the requests that these nodes get, such as `[\"ledger\"]` [all]";
        "after": TEXTS, "the roles whose nodes must be ready before these start: at first, and when they return together";
        "env": Entries(&SCALAR), "variables of the environment, for all commands of the role";
        "aliases": TEXTS, "more [names](images.md#names) of a node";
        "peer": Text, "how one node is written in lists such as `{all}`";
        "ready": Either(&[Text, Table(&CONDITION)]), "when a node has started: an `\"http://...\"` or \
            `\"https://...\"` URL answers with a status below 400, `\"tcp://...\"` accepts connections, a \
            line of the output matches `{ log = \"REGEX\" }`, or `{ command = \"...\" }` exits with 0. An \
            HTTP request or a command is also the node's [health check](recovery.md), and is repeated";
        "timeout": Text, "how long a node may take until then, and how long `join` and `leave` may take \
            [30s, or longer for a [first start](images.md#the-first-start) that makes progress]";
        "leader": Either(&[Text, Table(&CONDITION)]), "when a node leads, in the same forms. Of several, the \
            one that began last is the target `leader` of faults. By default it is \
            [inferred](../guide/explore.md#the-leader)";
    }

    /// The keys of a role whose nodes the harness starts.
    pub(crate) PROCESS {
        "command": Text, "starts a node, which must stay in the foreground. What it prints is in \
            `nodes/n1/stderr.log` of the run";
        "once": Flag => false, "`true` for a job such as a migration. It is ready when its command has \
            succeeded, and gets no requests or faults";
        "hostname": Text, "the host name of a node [`\"{node}\"`]";
        "first-command": Text, "replaces `command` for the first start of the role's first node";
        "restart-command": Text, "replaces `command` for every later start of any node";
        "init": ONE_OR_MORE, "a command, or a list of them, that runs once for each empty `{dir}`";
        "files": Entries(&Either(&[Text, Table(&TEMPLATE)])), "[templates](#templates), by their paths in \
            `{dir}`. They are written before each start";
        "user": Text, "the user who owns `{dir}` and runs the commands of the role, if the harness is root: \
            a name in `/etc/passwd`, or a number";
        "restart": RESTART, "for a program that exits on purpose: `\"on-failure\"` starts it again after a \
            signal or a status other than 0, and `\"always\"` after any exit. Other exits, SIGSEGV, \
            SIGILL, SIGFPE and [exits without a fault](verdicts.md#restart-policies) are crashes \
            [the file's `restart`]";
        "fatal-log": Text, "a regular expression. A line of output that matches it is a violation";
        "events": Entries(&Text), "regular expressions by name. A line of output that matches is an \
            [event](events.md), with the named groups as its fields";
        "stop-signal": Text, "asks the program to stop [that of the image, or `\"SIGTERM\"`]";
        "stop-timeout": Text, "how long it has for that before it is killed, which is a violation. Without this \
            key, it is killed after 10 s or Compose's `stop_grace_period`, with a note";
        "join": Text, "a command that makes the node a member again";
        "leave": Text, "a command that removes the node from the members";
        "faults": Flag, "`false` if built-in faults spare these nodes, unless a plan names them. A partition \
            keeps them together, and cuts other nodes off from them [true]";
        "first-start-faults": Flag, "whether faults can damage what the [first \
            start](../guide/faults.md#the-first-start) writes. If not, that start has no crash points, and the \
            disk is synced after the warm-up [false with an image, otherwise true]";
        "survives-wipes": Number, "how many of the role's nodes may lose their data in one run. It \
            shrinks in proportion with `--nodes` [a minority; 1 of 2]";
        "data-files": Text, "a regular expression for the paths in `{dir}` that faults may damage [all but \
            `files`]";
    }

    /// The keys of a role with an image.
    pub(crate) CONTAINER {
        "image": Text, "the [container image](images.md) in which the role's commands run. Then `command` \
            and `ready` are optional";
        "entrypoint": Text, "replaces the entrypoint of the image";
        "volumes": TEXTS, "more [volumes and folders](images.md#files) for the image, such as `[\"/data\", \
            \"./conf:/etc/db:ro\"]`";
    }

    pub(crate) CONDITION {
        "log": Text, "a regular expression that a line of the output matches";
        "command": Text, "a command that exits with 0";
    }

    pub(crate) TEMPLATE {
        "template": Text, "the file of the template";
        "text": Text, "or the template itself";
        "once": Flag => false, "`true` writes it only into an empty `{dir}`, for a file that the program \
            changes";
        "mode": Text => "644", "its permissions";
    }

    pub(crate) CLUSTER {
        "setup": ONE_OR_MORE, "a command, or a list of them, that runs when all nodes are ready. Each is \
            repeated until it exits with 0";
        "timeout": Text, "how long that may take [the longest `timeout` of a role]";
    }

    pub(crate) TESTS {
        "load": Text, "a command that is repeated during faults. Its exit status is no verdict";
        "verify": Text, "a command that must exit with 0 before the first fault, and at each recovery check";
        "in": Text, "a role with an image. The commands run in another container of it [on this machine]";
        "timeout": Text => "2m", "how long a command may take before it is ended with its children";
    }

    pub(crate) FAULT {
        "role": Text, "the role whose nodes it targets [all]";
        "start": Text, "the command that begins it. It took effect if this exits with 0";
        "heal": Text, "the command that ends it, if one is needed. It is repeated until it exits with 0";
        "user": Text, "replaces the role's `user`";
        "timeout": Text => "30s", "how long each of the two may take";
    }

    pub(crate) WORKLOAD {
        "operations": Entries(&Entries(&Any)), "the fields of each request: a range such as `\"1..20\"` with \
            both ends, `\"unique\"`, or a list to choose from";
        "reads": TEXTS, "the operations without an effect. They are also sent at the end, with up to 1,000 \
            combinations of their fields";
        "retry": Number => 0, "the share of requests that are sent again unchanged, as a new operation";
        "check": Text, "a command that prints the anomalies in the file `{history}`";
        "model": Text, "a command that is a sequential specification";
        "generator": Text, "a command that chooses the requests";
        "timeout": Text, "how long the check may take [1m], and each answer of model and generator [10s]";
    }

    pub(crate) KNOWN {
        "anomaly": ONE_OR_MORE, "the exact name of the anomaly, or a list of names";
        "fault": Text, "optional: a fault that was active when the anomaly arose, or in the last trial \
            before it";
        "target": Text, "optional: the role that this fault hit";
        "role": Text, "optional: the role that failed";
        "during": Text, "optional: when the failure occurs: `first-start`, `recovery` or `serving`";
        "log": Text, "optional: a regular expression for a line in the output of an affected node";
        "reason": Text, "why the finding is accepted: a link or a sentence";
    }
}
