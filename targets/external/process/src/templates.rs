//! The scenario templates for `duress init`, embedded from `examples` with the programs that they need.

use duress_adapter::ScenarioTemplate;

/// A file of an example.
macro_rules! example {
    ($folder:literal, $name:literal) => {
        ($name, include_str!(concat!("../../../../examples/", $folder, "/", $name)))
    };
}

/// The templates. CI runs each of them.
pub(crate) static SCENARIO_TEMPLATES: &[ScenarioTemplate] = &[
    ScenarioTemplate {
        kind: "exec",
        about: "a program of yours: as an example, a key-value store in Python and its client",
        folder: "examples/own-program/",
        files: &[
            example!("own-program", "kv.yaml"),
            example!("own-program", "server.py"),
            example!("own-program", "client.py"),
        ],
    },
    ScenarioTemplate {
        kind: "etcd",
        about: "etcd, three nodes, asked by HTTP",
        folder: "examples/systems/",
        files: &[example!("systems", "etcd.yaml")],
    },
    ScenarioTemplate {
        kind: "redis",
        about: "Redis with Sentinel, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "redis.yaml"), example!("systems", "redis.py")],
    },
    ScenarioTemplate {
        kind: "postgres",
        about: "PostgreSQL, one node, whose power fails",
        folder: "examples/systems/",
        files: &[example!("systems", "postgres.yaml")],
    },
    ScenarioTemplate {
        kind: "zookeeper",
        about: "ZooKeeper, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "zookeeper.yaml")],
    },
    ScenarioTemplate {
        kind: "nats",
        about: "NATS with JetStream, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "nats-kv.yaml")],
    },
];
