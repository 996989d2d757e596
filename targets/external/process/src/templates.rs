//! The scenario templates for `duress init`, embedded from `examples` with the programs that they need.

use duress_adapter::Start;

/// A file of an example.
macro_rules! example {
    ($folder:literal, $name:literal) => {
        ($name, include_str!(concat!("../../../../examples/", $folder, "/", $name)))
    };
}

/// The templates. CI runs each of them.
pub(crate) static STARTS: &[Start] = &[
    Start {
        kind: "exec",
        about: "a program of yours: as an example, a key-value store in Python and its client",
        folder: "examples/own-program/",
        files: &[
            example!("own-program", "kv.yaml"),
            example!("own-program", "server.py"),
            example!("own-program", "client.py"),
        ],
    },
    Start {
        kind: "etcd",
        about: "etcd, three nodes, asked by HTTP",
        folder: "examples/systems/",
        files: &[example!("systems", "etcd.yaml")],
    },
    Start {
        kind: "redis",
        about: "Redis with Sentinel, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "redis.yaml"), example!("systems", "redis.py")],
    },
    Start {
        kind: "postgres",
        about: "PostgreSQL, one node, whose power fails",
        folder: "examples/systems/",
        files: &[example!("systems", "postgres.yaml")],
    },
    Start {
        kind: "zookeeper",
        about: "ZooKeeper, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "zookeeper.yaml")],
    },
    Start {
        kind: "nats",
        about: "NATS with JetStream, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "nats-kv.yaml")],
    },
];
