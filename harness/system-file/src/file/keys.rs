//! The keys of a system file, except those of `[client]`. Links are relative to `docs/reference`.

use rashomon_adapters::CLIENT;
use rashomon_user_text::fields::Shape::{
    self, Any, Choice, Either, Entries, Flag, List, Number, Table, Text,
};
use rashomon_user_text::fields::names;
use rashomon_user_text::keys;

const TEXTS: Shape = List(&Text);
const ONE_OR_MORE: Shape = Either(&[Text, TEXTS]);
const SCALAR: Shape = Either(&[Text, Number, Flag]);
const RESTART: Shape = Choice(|| names(&super::launch::RESTARTS));

keys! {
    pub(crate) FILE {
        "name": Text, "the name of the system, in reports and in the names of folders";
        "summary": Text, "a description in one line, for `rashomon list systems`";
        "version": Text, "a command that prints the program's version, such as `\"etcd --version\"`. Every \
            result records the first line of its output";
        "install": Text, "the command that installs the program. If the program is missing, the error \
            message suggests this command";
        "nodes": Number, "how many nodes run without `--nodes` [3]";
        "workloads": TEXTS, "the workloads that the system supports. `test` runs each of them, unless the \
            list is inherited from a `base`",
            link "workloads" => "workloads.md";
        "durable": Either(&[Flag, Text]), "whether acknowledged writes must survive crashes. `false` \
            is for nodes that keep nothing on disk. They get no faults that end processes, except from a \
            script that hits only a part of the cluster. A program for Maelstrom also gets those that \
            `--nemesis` names. With `\"process-crash\"`, writes must survive a kill, but a power failure \
            may lose them [true; with `[client.maelstrom]`, false]",
            link "may lose them" => "../guide/embedded.md#stores-that-may-lose-writes";
        "locks-end-with-node": Flag => false, "whether a lock may end with the process of the node that \
            granted it, as with `flock`. It applies to the workloads `mutex` and `fenced-mutex`. Do not set \
            `durable = false` for such locks, since they would then get no crashes",
            link "may end" => "checkers.md#ephemeral-mutex";
        "isolation": Text, "the isolation level that the system promises, such as `\"snapshot-isolation\"`. \
            Anomalies that this level allows are not violations [strict serializability]",
            link "isolation level" => "isolation.md";
        "settle": Text, "how long the nodes need to converge once all faults are healed, such as `\"5s\"`. \
            The final reads wait this long, in addition to the wait for queued work [0s]",
            link "queued work" => "recovery.md#missing-data";
        "tcp-retries": Number, "how often TCP repeats a packet before it gives up: the sysctl \
            `net.ipv4.tcp_retries2` of each node, on the `tun` network [15]",
            link "before it gives up" => "network.md#hangs";
        "recovery-timeout": Text, "how long the system may take to serve its first request, and to recover \
            from a fault [the largest of 90s, the `timeout` of any role, and twice the duration of the first \
            start]",
            link "recover" => "recovery.md";
        "expected-errors": Text, "the share of requests and health checks that a healthy system may fail, up \
            to `\"90%\"` [2%]",
            link "may fail" => "recovery.md#errors";
        "path": TEXTS, "folders to search for programs before `PATH`. A `*` in a path stands for the folder \
            with the highest version number";
        "base": Text, "another system file or a built-in program, whose keys this file inherits. In a \
            variant, the name of another variant",
            link "inherits" => "#variants";
        "settings": Entries(&SCALAR), "your own placeholders, each with its value. `--set NAME=VALUE` \
            overrides a value",
            link "placeholders" => "#placeholders";
        "explore": Table(&EXPLORE), "`[explore.settings]` lists values of settings, from which `rashomon \
            explore` chooses randomly",
            link "values of settings" => "#settings-of-a-search";
        "variants": Entries(&Table(&FILE)), "other configurations, each of which may override any key",
            link "other configurations" => "#variants";
        "known": List(&Table(&KNOWN)), "known findings, which do not fail a test. They add to those of \
            `base`, and `false` removes the inherited ones",
            link "known findings" => "known.md";
        "upgrade-to": Text, "the variant to which the fault `rolling-upgrade` switches the nodes";
        "defaults": Entries(&Any), "default values for the keys of a plan, which plan files and flags \
            override. `nemesis` and `nemesis-interval` also accept the same text as their flags",
            link "plan" => "plans.md";
        "roles": Entries(&Table(&ROLE)), "the roles, in the order in which their nodes are numbered. If \
            there are several roles, `--nodes` cannot change their counts",
            link "roles" => "#roles";
        "compose": ONE_OR_MORE, "a Compose file, or a list of them. Each service becomes a role, and `roles` \
            can add keys to it",
            link "Each service becomes a role" => "images.md#compose";
        "node": Table(&ROLE), "instead of `roles`, if all nodes are alike: the keys of their role",
            link "their role" => "#roles";
        "restart": RESTART => "never", "the default for all roles";
        "fatal-log": Text, "the default for all roles";
        "cluster": Table(&CLUSTER), "the setup of the whole cluster",
            link "setup" => "#cluster";
        "faults": Entries(&Table(&FAULT)), "faults of your own",
            link "faults" => "#faults";
        "workload": Entries(&Table(&WORKLOAD)), "workloads of your own",
            link "workloads" => "#workloads";
        "client": Table(&CLIENT), "how clients send requests",
            link "how clients send requests" => "#clients";
        "tests": Table(&TESTS), "your own test suite, instead of `client` or in addition to it",
            link "your own test suite" => "#tests";
    }

    pub(crate) EXPLORE {
        "settings": Entries(&List(&SCALAR)), "a list of values for each setting";
    }

    pub(crate) ROLE: PROCESS, CONTAINER {
        "base": Text, "a built-in program from which the role starts, such as `\"postgres\"`",
            link "from which the role starts" => "#roles-from-built-in-programs";
        "count": Number, "how many nodes have this role [1; for a single role, `nodes`]";
        "hosts": TEXTS, "instead of `command`: the names or addresses of nodes that run already",
            link "nodes that run already" => "remote.md#hosts";
        "find": Text, "with `hosts`: a shell command for the host that prints the ids of the node's processes";
        "start": Text, "with `find`: a shell command for the host that starts the node after a kill";
        "agent": Text => "ssh -o BatchMode=yes {ip} rashomon", "with `find`: the command that runs Rashomon \
            as root on the host";
        "pods": Text, "instead of `command`: the label selector of pods that run already, such as \
            `\"app=etcd\"`",
            link "pods that run already" => "remote.md#pods";
        "container": Text, "with `pods`: the container that is the node [the whole pod]";
        "clients": Flag, "`false` if clients send no requests to these nodes [true]";
        "serves": TEXTS, "the types of the requests that these nodes get, such as `[\"ledger\"]` [all]";
        "after": TEXTS, "the roles that must be ready before these nodes start. This applies to the first \
            start, and when they restart together";
        "env": Entries(&SCALAR), "environment variables for all commands of the role";
        "aliases": TEXTS, "additional host names of a node",
            link "host names" => "images.md#names";
        "peer": Text, "how a node appears in lists such as `{all}`, for example `\"{ip}:6379\"`";
        "ready": Either(&[Text, Table(&CONDITION)]), "the condition that shows that a node has started: an \
            `\"http://...\"` or `\"https://...\"` URL answers with a status below 400, `\"tcp://...\"` \
            accepts connections, a line of the output matches `{ log = \"REGEX\" }`, or `{ command = \"...\" \
            }` exits with 0. An HTTP request or a command is repeated during the run, as the node's health \
            check",
            link "health check" => "recovery.md";
        "timeout": Text, "how long a node may take to get ready, and how long `join` and `leave` may take \
            [30s, or longer for a first start that makes progress; with `[client.maelstrom]`, 10s]",
            link "first start" => "images.md#the-first-start";
        "leader": Either(&[Text, Table(&CONDITION)]), "the condition that shows that a node is the leader, \
            in the same forms as `ready`. If it holds for several nodes of a group, the newest counts. \
            Without this key, the leader is inferred",
            link "inferred" => "search.md#the-leader";
    }

    /// The keys of a role whose nodes the harness starts.
    pub(crate) PROCESS {
        "command": Text, "the command that starts a node. It must stay in the foreground. Its output goes \
            to `nodes/<id>/stderr.log` in the folder of the run";
        "workdir": Text, "the working folder of `init` and of the commands that start a node, such as \
            `\"{dir}\"`. Their arguments and variables that begin with `./` or `../` still refer to the \
            folder of the system file, if they exist there [that folder, or the working folder of the image]";
        "once": Flag => false, "`true` for a job such as a migration. It is ready when its command has \
            succeeded, and gets no requests or faults";
        "hostname": Text, "the host name of a node [`\"{node}\"`]";
        "first-command": Text, "replaces `command` for the first start of the role's first node";
        "restart-command": Text, "replaces `command` for every later start of any node";
        "init": ONE_OR_MORE, "a command, or a list of them, that prepares an empty `{dir}` before the node \
            starts";
        "files": Entries(&Either(&[Text, Table(&TEMPLATE)])), "configuration files: a template for each path \
            in `{dir}`. They are written before each start",
            link "template" => "#templates";
        "user": Text, "the user who owns `{dir}` and runs the commands of the role, if the harness is root: \
            a name in `/etc/passwd`, or a number";
        "restart": RESTART, "the restart policy of a program that exits on purpose. `\"on-failure\"` \
            restarts it after a signal or a status other than 0, and `\"always\"` after any exit. SIGSEGV, \
            SIGILL, SIGFPE and exits that no fault explains still count as crashes [the file's `restart`]",
            link "exits that no fault explains" => "verdicts.md#restart-policies";
        "fatal-log": Text, "a regular expression. A line of output that matches it is a violation. So is the report \
            of a race detector or a sanitizer, with the same anomaly `fatal-log`";
        "events": Entries(&Text), "regular expressions by name. A line of output that matches is an event, \
            with the named groups as its fields",
            link "event" => "events.md";
        "stop-signal": Text, "the signal that asks the program to stop [that of the image, or `\"SIGTERM\"`]";
        "stop-timeout": Text, "how soon the program promises to exit after `stop-signal`. Taking longer is \
            a violation. Without this key, the program is killed after 10 s or Compose's \
            `stop_grace_period`, with only a note";
        "join": Text, "for the fault `membership`: a command that adds the node to the cluster again";
        "leave": Text, "for the fault `membership`: a command that removes the node from the cluster";
        "faults": Flag, "`false` exempts these nodes from built-in faults, unless a plan names them. A \
            partition keeps such nodes connected to each other, but may cut other nodes off from them [true]";
        "first-start-faults": Flag, "whether the program must survive crashes during its first start. With \
            `false`, that start has no crash points, and the disk is synced before the first fault [false \
            with an image, otherwise true]",
            link "first start" => "program-faults.md#the-first-start";
        "survives-wipes": Number, "how many of the role's nodes may lose their whole disk in one run, by \
            the fault `wipe`. With fewer `--nodes`, the number shrinks in proportion [a minority, or 1 of 2 \
            nodes]";
        "data-files": Text, "a regular expression for the paths in `{dir}` that faults may damage [all but \
            `files`]";
    }

    /// The keys of a role with an image.
    pub(crate) CONTAINER {
        "image": Text, "the container image in which the role's commands run. Then `command` and `ready` are \
            optional",
            link "container image" => "images.md";
        "entrypoint": Text, "replaces the entrypoint of the image";
        "volumes": TEXTS, "more volumes and folders for the image, such as `[\"/data\", \
            \"./conf:/etc/db:ro\"]`",
            link "volumes and folders" => "images.md#files";
    }

    pub(crate) CONDITION {
        "log": Text, "a regular expression that a line of the output matches";
        "command": Text, "a command that exits with 0";
    }

    pub(crate) TEMPLATE {
        "template": Text, "the file of the template";
        "text": Text, "instead of `template`: the text of the template";
        "once": Flag => false, "`true` writes the file only into an empty `{dir}`, so that changes by the \
            program survive a restart";
        "mode": Text => "644", "the permissions of the file";
    }

    pub(crate) CLUSTER {
        "setup": ONE_OR_MORE, "a command, or a list of them, that runs when all nodes are ready. Each is \
            repeated until it exits with 0";
        "timeout": Text, "how long the setup may take [the longest `timeout` of a role]";
    }

    pub(crate) TESTS {
        "load": Text, "a command that generates load, and is repeated during the faults. It may fail, since \
            faults can break any request";
        "verify": Text, "a command that must exit with 0 before the first fault, and at each recovery check";
        "in": Text, "a role with an image. The commands then run in a separate container of that image [on \
            this machine]";
        "timeout": Text => "2m", "how long a command may take before it is ended with its children";
    }

    pub(crate) FAULT {
        "role": Text, "the role whose nodes the fault targets [all]";
        "start": Text, "the command that injects the fault. It must exit with 0. On hosts and pods, the fault \
            must also show an effect",
            link "show an effect" => "remote.md#your-own-faults";
        "confirm": Text, "a command that exits with 0 once the fault has taken effect. It is repeated after \
            `start`";
        "heal": Text, "the command that ends the fault, if one is needed. It is repeated until it exits \
            with 0";
        "user": Text, "the user who runs these commands, instead of the role's `user`";
        "timeout": Text => "30s", "how long each command may take";
    }

    pub(crate) WORKLOAD {
        "operations": Entries(&Entries(&Any)), "the operations, each with the fields of its request. A \
            field is an inclusive range such as `\"1..20\"`, `\"unique\"`, or a list of values to choose \
            from";
        "reads": TEXTS, "the operations that change nothing. They are also sent as the final reads, with up \
            to 1,000 combinations of their fields";
        "retry": Number => 0, "the share of requests that are sent again unchanged, as a new operation";
        "check": Text, "a command that reads the file `{history}`, and prints the anomalies that it finds";
        "model": Text, "a command that says how the system behaves when operations run one at a time. The \
            history must be linearizable for this model";
        "generator": Text, "a command that chooses the requests";
        "timeout": Text, "how long `check` may take [1m], and how long each answer of `model` and \
            `generator` may take [10s]";
    }

    pub(crate) KNOWN {
        "anomaly": ONE_OR_MORE, "the exact name of the anomaly, or a list of names";
        "fault": Text, "optional: a fault that is suspected of the anomaly";
        "target": Text, "optional: the role that this fault hit";
        "role": Text, "optional: the role that failed";
        "during": Text, "optional: when the failure occurs: `first-start`, `recovery` or `serving`";
        "log": Text, "optional: a regular expression for a line in the output of an affected node";
        "reason": Text, "why the finding is accepted: a link or a sentence";
    }
}
