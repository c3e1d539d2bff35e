//! The keys of `[client]` and of the tables in it.

use crate::etcd::config as etcd;
use crate::fields::Shape::{Any, Choice, Either, Entries, Flag, List, Number, Table, Text};
use crate::fields::names;
use crate::keys;
use crate::zookeeper::config as zookeeper;

keys! {
    /// The keys of `[client]`.
    pub CLIENT {
        "value-size": Either(&[Text, Number]) => "none", "sends each value as a string of [so many \
            bytes](#sizes-of-values), such as `\"1..65536\"`";
        "http": Table(&HTTP), "clients speak HTTP. Its other fields are requests, by type";
        "redis": Table(&REDIS), "clients speak the protocol of Redis. Its other fields are requests, by \
            type";
        "postgres": Table(&POSTGRES), "clients speak the protocol of PostgreSQL. Its other fields are \
            requests, by type";
        "nats": Table(&NATS), "clients use JetStream of NATS";
        "etcd": Table(&ETCD), "clients use the JSON gateway of etcd";
        "zookeeper": Table(&ZOOKEEPER), "clients speak the protocol of ZooKeeper";
        "command": Table(&COMMAND), "a program of your own translates requests";
        "stdio": Table(&STDIO), "the node reads requests on standard input, and writes replies on standard \
            output";
    }

    TIMEOUT {
        "timeout": Text => "1s", "how long an operation may take";
    }

    ADDRESS: TIMEOUT {
        "address": Text, "the host and port of a node";
    }

    LOGIN: ADDRESS {
        "user": Text, "the name for the login";
        "password": Text, "its password, such as `\"{env.PASSWORD}\"`";
    }

    SECURE {
        "tls": Table(&TLS), "[certificates](#tls-and-passwords)";
    }

    pub(crate) TLS {
        "ca": Text, "the authorities that clients trust: a PEM file, or PEM text [those of the machine]";
        "cert": Text, "the certificate of the clients";
        "key": Text, "its private key";
        "server-name": Text, "the name that a server's certificate must have [the host of its address]";
    }

    pub(crate) HTTP: SECURE, TIMEOUT {
        "base": Text, "what every URL begins with";
        "headers": Entries(&Text), "the headers of all requests";
        "any-status": Flag => false, "for the workload [`recovery`](#recovery): `true` accepts any status \
            below 500, unless the request has had a better one";
        "fail": List(&Number), "the statuses which say that nothing happened";
        "error-if": Entries(&Any), "what a reply has if it is an [error with status \
            200](../guide/rest.md#errors-with-status-200), by selector";
        "login": Table(&HTTP_REQUEST), "the request that [logs in](../guide/rest.md#logins). Its field `token` selects \
            `{login.token}`, and its cookies are sent back";
        .. Table(&HTTP_REQUEST)
    }

    pub(crate) HTTP_REQUEST {
        "get": Text, "the path of a GET request";
        "put": Text, "the path of a PUT request";
        "post": Text, "the path of a POST request";
        "delete": Text, "the path of a DELETE request";
        "patch": Text, "the path of a PATCH request";
        "headers": Entries(&Text), "more headers";
        "json": Any, "the body, as JSON";
        "text": Text, "the body, as text";
        "form": Entries(&Any), "the body, as the fields of a URL-encoded form";
        "expect": Entries(&Any), "what the reply has if the request took effect, by selector";
        "eventually": Entries(&Any), "for `fetch`: what the reply has when the [job](../guide/rest.md#jobs) has \
            finished, by selector";
        .. Text
    }

    pub(crate) REDIS: LOGIN {
        "fail": List(&Text), "the beginnings of more errors which say that nothing happened";
        .. Either(&[Text, Table(&REDIS_REQUEST)])
    }

    pub(crate) REDIS_REQUEST {
        "command": Text, "the command, such as `\"GET {key}\"`";
        "expect": Any, "the reply if the request took effect";
    }

    pub(crate) POSTGRES: LOGIN {
        "database": Text, "the database [that of the user]";
        "txn": Either(&[Text, Entries(&Text)]), "a statement for each micro-op of a transaction";
        .. Either(&[Text, Table(&POSTGRES_REQUEST)])
    }

    pub(crate) POSTGRES_REQUEST {
        "sql": Text, "the statement";
        "expect": Text, "the command tag if the request took effect, such as `\"UPDATE 1\"`";
    }

    NATS: LOGIN {
        "replicas": Number => 1, "how many servers store each message";
    }

    ETCD: SECURE, LOGIN {
        "read": Choice(|| names(&etcd::READS)) => "linearizable", "how clients read";
        "watch": Choice(|| names(&etcd::WATCHES)) => "plain", "how clients watch";
    }

    ZOOKEEPER: ADDRESS {
        "read": Choice(|| names(&zookeeper::READS)) => "write", "how clients read";
    }

    COMMAND: TIMEOUT {
        "command": Text, "the program, which reads a request and writes a reply in each line";
    }

    STDIO: TIMEOUT {}
}
