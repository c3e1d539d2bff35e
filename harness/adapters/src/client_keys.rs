//! The keys of `[client]` and of the tables in it.

use rashomon_user_text::fields::Shape::{Any, Choice, Either, Entries, Flag, List, Number, Table, Text};
use rashomon_user_text::fields::names;
use rashomon_user_text::keys;

use crate::etcd::config as etcd;
use crate::maelstrom::{Distribution, Topology};
use crate::zookeeper::config as zookeeper;

keys! {
    /// The keys of `[client]`.
    pub CLIENT {
        "value-size": Either(&[Text, Number]) => "none", "sends each value as a string with this number of \
            bytes, such as `\"1..65536\"`",
            link "this number of bytes" => "#sizes-of-values";
        "http": Table(&HTTP), "clients speak HTTP. The table has an entry for each type of request";
        "redis": Table(&REDIS), "clients speak the protocol of Redis. The table has an entry for each type \
            of request";
        "postgres": Table(&POSTGRES), "clients speak the protocol of PostgreSQL. The table has an entry for \
            each type of request";
        "nats": Table(&NATS), "clients use JetStream of NATS";
        "etcd": Table(&ETCD), "clients use the JSON gateway of etcd";
        "zookeeper": Table(&ZOOKEEPER), "clients speak the protocol of ZooKeeper";
        "command": Table(&COMMAND), "your own client program receives the requests as JSON, and sends them \
            to the system";
        "stdio": Table(&STDIO), "the node reads requests on standard input, and writes replies on standard \
            output";
        "maelstrom": Table(&MAELSTROM), "the nodes speak Maelstrom's protocol, with clients and with each other",
            link "Maelstrom's protocol" => "../guide/maelstrom.md";
    }

    TIMEOUT {
        "timeout": Text => "1s", "how long an operation may take";
    }

    ADDRESS: TIMEOUT {
        "address": Text, "the host and port of a node";
    }

    LOGIN: ADDRESS {
        "user": Text, "the name for the login";
        "password": Text, "the password for the login, such as `\"{env.PASSWORD}\"`";
    }

    SECURE {
        "tls": Table(&TLS), "certificates",
            link "certificates" => "#tls-and-passwords";
    }

    pub(crate) TLS {
        "ca": Text, "the certificate authorities that clients trust: a PEM file, or PEM text [those of the \
            machine]";
        "cert": Text, "the certificate of the clients";
        "key": Text, "the private key of the clients";
        "server-name": Text, "the name that a server's certificate must have [the host of its address]";
    }

    pub(crate) HTTP: SECURE, TIMEOUT {
        "base": Text, "the beginning of every URL, such as `\"http://{ip}:8000\"`";
        "headers": Entries(&Text), "the headers of all requests";
        "any-status": Flag => false, "for the workload `recovery`: `true` accepts any status below 500, \
            unless the request had a better status before the first fault",
            link "`recovery`" => "#recovery";
        "fail": List(&Number), "the status codes which guarantee that a request had no effect";
        "fail-if": Entries(&Any), "the selectors and values of a body which guarantees that a request had \
            no effect, such as \"not the leader\". The client then asks the next node",
            link "a body" => "clients.md#what-a-body-means";
        "missing-if": Entries(&Any), "the selectors and values of a body which says that a key does not exist",
            link "a body" => "clients.md#what-a-body-means";
        "error-if": Entries(&Any), "the selectors and values that mark a reply as an error despite status \
            200",
            link "error despite status 200" => "../guide/rest.md#errors-with-status-200";
        "login": Table(&HTTP_REQUEST), "the request that logs in. Its field `token` selects `{login.token}`, \
            and its cookies are sent back",
            link "logs in" => "../guide/rest.md#logins";
        .. Table(&HTTP_REQUEST)
    }

    pub(crate) HTTP_REQUEST {
        "get": Text, "the path of a GET request";
        "put": Text, "the path of a PUT request";
        "post": Text, "the path of a POST request";
        "delete": Text, "the path of a DELETE request";
        "patch": Text, "the path of a PATCH request";
        "port": Number, "the value of `{http-port}` for this request";
        "headers": Entries(&Text), "more headers";
        "json": Any, "the body, as JSON";
        "text": Text, "the body, as text";
        "form": Entries(&Any), "the body, as the fields of a URL-encoded form";
        "expect": Entries(&Any), "the selectors and values that show that the request took effect";
        "eventually": Entries(&Any), "for `fetch`: the selectors and values that show that the job has \
            finished",
            link "job" => "../guide/rest.md#jobs";
        .. Text
    }

    pub(crate) REDIS: LOGIN {
        "fail": List(&Text), "the prefixes of further error messages which guarantee that a request had no \
            effect";
        .. Either(&[Text, Table(&REDIS_REQUEST)])
    }

    pub(crate) REDIS_REQUEST {
        "command": Text, "the command, such as `\"GET {key}\"`";
        "expect": Any, "the reply that shows that the request took effect";
    }

    pub(crate) POSTGRES: LOGIN {
        "database": Text, "the database [that of the user]";
        "txn": Either(&[Text, Entries(&Text)]), "the SQL statement for each kind of step in a transaction, \
            such as a read or an append";
        .. Either(&[Text, Table(&POSTGRES_REQUEST)])
    }

    pub(crate) POSTGRES_REQUEST {
        "sql": Text, "the statement";
        "expect": Text, "the command tag that shows that the request took effect, such as `\"UPDATE 1\"`";
    }

    NATS: LOGIN {
        "replicas": Number => 1, "how many servers store each message";
    }

    ETCD: SECURE, LOGIN {
        "read": Choice(|| names(&etcd::READS)) => "linearizable", "`\"linearizable\"`, or \
            `\"serializable\"` to read from the connected member, which may lag";
        "watch": Choice(|| names(&etcd::WATCHES)) => "plain", "`\"plain\"` uses only watch features that \
            are correct in all releases. `\"progress\"` requests progress notifications, and \
            `\"compaction\"` lets a watch begin at the revision of a compaction";
    }

    ZOOKEEPER: ADDRESS {
        "read": Choice(|| names(&zookeeper::READS)) => "write", "`\"local\"` reads from the connected \
            server, which may lag. `\"sync\"` and `\"write\"` first let that server catch up, by a `sync` \
            or by a write";
    }

    COMMAND: TIMEOUT {
        "command": Text, "the client program. It reads one request per line, and writes one reply per line";
    }

    STDIO: TIMEOUT {}

    MAELSTROM {
        "timeout": Text, "how long an operation may take [1s in the workload `register` and otherwise 5s, \
            but at least ten times `latency`]";
        "latency": Text => "0ms", "the mean time that a message between nodes takes without a fault";
        "latency-dist": Choice(|| names(&Distribution::NAMES)) => "constant", "how those times are \
            distributed: `\"constant\"`, `\"uniform\"` or `\"exponential\"`";
        "topology": Choice(|| names(&Topology::NAMES)) => "grid", "the neighbours that nodes get in the \
            workload `broadcast`: `\"grid\"`, `\"line\"`, `\"total\"`, or `\"tree2\"` to `\"tree4\"`";
        "strict": Flag => false, "whether replies must fit Maelstrom's schemas, and final reads are done only \
            once, as under `rashomon maelstrom test`",
            link "`rashomon maelstrom test`" => "../guide/maelstrom.md#maelstroms-own-commands";
    }
}
