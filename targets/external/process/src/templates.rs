//! The scenario templates for `duress init`, embedded from `examples` with the programs that they need.

use duress_adapter::ScenarioTemplate;

/// A file of an example. `templates` holds symbolic links, so that `cargo package` includes the files.
macro_rules! example {
    ($folder:literal, $name:literal) => {
        ($name, include_str!(concat!("../templates/", $folder, "/", $name)))
    };
}

/// The templates. CI runs each of them.
pub(crate) static SCENARIO_TEMPLATES: &[ScenarioTemplate] = &[
    ScenarioTemplate {
        kind: "exec",
        about: "a Python key-value server and client, to replace with your own",
        folder: "examples/own-program/",
        files: &[
            example!("own-program", "kv.yaml"),
            example!("own-program", "server.py"),
            example!("own-program", "client.py"),
        ],
    },
    ScenarioTemplate {
        kind: "app",
        about: "a web service with a database and a worker, and a bug to find",
        folder: "examples/app/",
        files: &[example!("app", "shop.yaml"), example!("app", "shop.py")],
    },
    ScenarioTemplate {
        kind: "etcd",
        about: "etcd, three nodes, with the HTTP client",
        folder: "examples/systems/",
        files: &[example!("systems", "etcd.yaml")],
    },
    ScenarioTemplate {
        kind: "redis",
        about: "Redis with Sentinel, three nodes",
        folder: "examples/systems/",
        files: &[example!("systems", "redis.yaml"), example!("systems", "redis.py"), example!("systems", "resp.py")],
    },
    ScenarioTemplate {
        kind: "postgres",
        about: "PostgreSQL, one node, with power failures",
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
