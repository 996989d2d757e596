//! Validates `target.client` and turns it into the configuration of a client host.

use std::borrow::Cow;
use std::net::Ipv4Addr;
use std::time::Duration;

use duress_history::Host;
use duress_plug::{Opts, Problem};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::clients::amqp::{self, Amqp};
use crate::clients::mysql::{self, Mysql};
use crate::clients::nats::{self, Nats};
use crate::clients::postgres::{self, Postgres};
use crate::clients::redis::Redis;
use crate::clients::requests::{self, Request};
use crate::clients::sessions::Language;
use crate::clients::zookeeper::Zookeeper;
use crate::fill::Around;
use crate::plan::{Filled, at, needed, pairs, port, words};

/// What a workload may ask of a client that says what it knows.
const OPERATIONS: &[&str] = &[
    "read",
    "write",
    "cas",
    "add",
    "remove",
    "get",
    "put",
    "append",
    "enqueue",
    "dequeue",
    "drain",
    "acquire",
    "renew",
    "release",
    "txn",
    "transfer",
    "generate",
    "increment",
    "decrement",
    "send",
    "poll",
    "list",
];

/// A program to be started: its command, and what is added to its environment.
pub(crate) type Command = (Vec<String>, Vec<(String, String)>);

/// Who asks a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Asking {
    /// A program for each node.
    Programs(Vec<Command>),
    /// Requests, by the names of the operations.
    Http { port: u16, requests: Vec<(String, Request)> },
    /// Commands of Redis.
    Redis(Language),
    /// Statements of SQL, for PostgreSQL.
    Postgres(Language),
    /// The same for MySQL and MariaDB.
    Mysql(Language),
    /// What to do with servers of NATS.
    Nats(Language),
    /// What to do with nodes of ZooKeeper.
    Zookeeper(Language),
    /// What to do with queues of RabbitMQ.
    Amqp(Language),
}

/// What client hosts need to know.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Clients {
    pub(crate) nodes: Vec<(Host, Ipv4Addr)>,
    pub(crate) asking: Asking,
    pub(crate) timeout: Duration,
    /// The port that a probe connects to, if that is all that it does.
    pub(crate) connect: Option<u16>,
    /// The name of the workload, or empty if it is not known.
    pub(crate) workload: String,
}

impl Clients {
    /// The operations that the client supports, and whether it may support others too.
    pub(crate) fn operations(&self, options: &Opts) -> (Cow<'static, [&'static str]>, bool) {
        match &self.asking {
            Asking::Http { requests, .. } => {
                let declared = |name: &&&str| requests.iter().any(|(known, _)| known == *name);
                (OPERATIONS.iter().filter(declared).copied().collect(), false)
            }
            Asking::Zookeeper(language) | Asking::Amqp(language) | Asking::Nats(language) => {
                (OPERATIONS.iter().filter(|name| **name != "txn" && language.has(name)).copied().collect(), false)
            }
            // Transactions are made of statements.
            Asking::Redis(language) | Asking::Postgres(language) | Asking::Mysql(language) => {
                let declared = |name: &&&str| match **name {
                    "txn" => language.has("read") && (language.has("write") || language.has("append")),
                    name => language.has(name),
                };
                (OPERATIONS.iter().filter(declared).copied().collect(), false)
            }
            Asking::Programs(_) => match options.group("client").is_some_and(|client| client.flag("cas")) {
                true => (["read", "write", "cas"].as_slice().into(), true),
                false => (["read", "write"].as_slice().into(), true),
            },
        }
    }
}

/// What client hosts need to know.
pub(crate) fn clients(options: &Opts, nodes: &[(Host, Ipv4Addr)]) -> Filled<Clients> {
    let example =
        "write it like `client: {command: [python3, \"{here}/client.py\", \"{address}\"]}`, or `client: {http: …}`";
    let missing = || Problem::new(&["client"], "an exec target needs `client`: who asks the nodes").suggest(example);
    let client = options.group("client").ok_or_else(missing)?;
    let here = options.text("here");
    let around = |node| Around { nodes, node, here, port: port(options), own: None };
    let http_port = client.maybe_integer("port").map(|port| port as u16).or(port(options));
    let language = |name: &'static str| {
        let login =
            |node| at("client.login", around(node).fill(client.maybe_text("login").map_or("", SmolStr::as_str)));
        Ok(Language {
            logins: (0..nodes.len()).map(login).collect::<Filled<_>>()?,
            port: needed(http_port, &format!("client.{name}"))?,
            statements: client.pairs(name).iter().map(|(name, text)| (name.to_string(), text.to_string())).collect(),
        })
    };
    let ways = [
        ("command", !client.words("command").is_empty()),
        ("http", !client.groups("http").is_empty()),
        ("redis", !client.pairs("redis").is_empty()),
        ("postgres", !client.pairs("postgres").is_empty()),
        ("mysql", !client.pairs("mysql").is_empty()),
        ("zookeeper", !client.pairs("zookeeper").is_empty()),
        ("amqp", !client.pairs("amqp").is_empty()),
        ("nats", !client.pairs("nats").is_empty()),
    ];
    let given: Vec<&str> = ways.iter().filter(|(_, given)| *given).map(|(name, _)| *name).collect();
    let asking = match given[..] {
        ["command"] => {
            let each = (0..nodes.len()).map(|node| {
                let command = words(&around(node), client, "command", "client.command")?;
                Ok((command, pairs(&around(node), client, "environment", "client.environment")?))
            });
            Asking::Programs(each.collect::<Result<_, _>>()?)
        }
        ["http"] => {
            let port = needed(http_port, "client.http")?;
            let read = |(name, options): &(SmolStr, Opts)| {
                Ok((name.to_string(), requests::read(options, &format!("client.http.{name}"))?))
            };
            Asking::Http { port, requests: client.groups("http").iter().map(read).collect::<Result<_, Problem>>()? }
        }
        ["redis"] => {
            let language = language("redis")?;
            language.check::<Redis>("client.redis")?;
            Asking::Redis(language)
        }
        ["postgres"] => {
            let language = language("postgres")?;
            language.check::<Postgres>("client.postgres")?;
            for login in &language.logins {
                at("client.login", postgres::config(login, None))?;
            }
            Asking::Postgres(language)
        }
        ["zookeeper"] => {
            let language = language("zookeeper")?;
            language.check::<Zookeeper>("client.zookeeper")?;
            Asking::Zookeeper(language)
        }
        ["amqp"] => {
            let language = language("amqp")?;
            language.check::<Amqp>("client.amqp")?;
            for login in &language.logins {
                at("client.login", amqp::account(login))?;
            }
            Asking::Amqp(language)
        }
        ["nats"] => {
            let language = language("nats")?;
            language.check::<Nats>("client.nats")?;
            for login in &language.logins {
                at("client.login", nats::account(login).map(drop))?;
            }
            Asking::Nats(language)
        }
        ["mysql"] => {
            let language = language("mysql")?;
            language.check::<Mysql>("client.mysql")?;
            for login in &language.logins {
                at("client.login", mysql::account(login))?;
            }
            Asking::Mysql(language)
        }
        [one, other, ..] => {
            let path = format!("client.{other}");
            let problem = Problem::at(path, format!("target.client has both `{one}` and `{other}`"));
            return Err(problem.suggest("leave one"));
        }
        _ => return Err(missing()),
    };
    let connect = match client.choice("probe") {
        "connect" => Some(needed(http_port, "client.probe")?),
        _ => None,
    };
    Ok(Clients { nodes: nodes.to_vec(), asking, timeout: client.duration("timeout"), connect, workload: String::new() })
}
