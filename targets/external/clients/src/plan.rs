//! Validates `target.client` and turns it into the configuration of a client host.

use std::borrow::Cow;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use duress_core::history::{Function, Host, Op};
use duress_core::plugin::{OptionError, Opts, WorkloadScope};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

#[cfg(feature = "amqp")]
use crate::amqp;
use crate::call::Templates;
use crate::config::{Config, Sentinel, TlsOptions};
#[cfg(feature = "http")]
use crate::http::Request;
#[cfg(feature = "mongodb")]
use crate::mongodb;
#[cfg(feature = "mysql")]
use crate::mysql;
#[cfg(feature = "nats")]
use crate::nats;
use crate::operations::{self, OPERATIONS};
use crate::placeholders::{self, Addressing, NodePlaceholders, SERVER_PREFIX, group};
use crate::pointers::Invalid;
#[cfg(feature = "postgres")]
use crate::postgres;
#[cfg(feature = "redis")]
use crate::redis;
use crate::server::Server;
use crate::servers;
use crate::settings::{SettingResult, at_option, expand_list, expand_map, port, require_port};
#[cfg(any(feature = "mysql", feature = "postgres"))]
use crate::sql;
use crate::template::sample;
use crate::tls::Tls;
use crate::unused;
#[cfg(feature = "zookeeper")]
use crate::zookeeper;

/// A program's command line, and the variables that are added to its environment.
pub(crate) type Command = (Vec<String>, Vec<(String, String)>);

/// The kind of client, with its settings.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum ClientProtocol {
    /// A user's program, with one command for each node.
    Programs(Vec<Command>),
    #[cfg(feature = "http")]
    Http(Config<Request>),
    #[cfg(feature = "mongodb")]
    Mongodb(Config<mongodb::Template>),
    #[cfg(feature = "redis")]
    Redis(Config<String>),
    #[cfg(feature = "postgres")]
    Postgres(Config<String>),
    #[cfg(feature = "mysql")]
    Mysql(Config<String>),
    #[cfg(feature = "nats")]
    Nats(Config<String>),
    #[cfg(feature = "zookeeper")]
    Zookeeper(Config<String>),
    #[cfg(feature = "amqp")]
    Amqp(Config<String>),
}

/// The configuration of a client host.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ClientPlan {
    pub(crate) nodes: Vec<(Host, Ipv4Addr)>,
    pub(crate) protocol: ClientProtocol,
    /// The protocols under `client.servers`, each with the indices of the nodes that serve it.
    #[serde(default)]
    pub(crate) secondary: Vec<(ClientProtocol, Vec<usize>)>,
    /// The timeout of one operation.
    pub timeout: Duration,
    /// The port of each node, if probes only open a TCP connection.
    pub(crate) probe_ports: Option<Vec<u16>>,
    /// The largest size of a padded value, if the sizes vary.
    #[serde(default)]
    pub(crate) max_value_size: Option<usize>,
    /// The workloads of the run. Empty if they are not known.
    pub workloads: Vec<WorkloadScope>,
}

impl ClientPlan {
    /// The operations that the client supports, and whether it may support others too.
    pub fn operations(&self, options: &Opts) -> (Cow<'static, [&'static str]>, bool) {
        let (mut names, is_open) = self.protocol.operations(options);
        for (protocol, _) in &self.secondary {
            let added = protocol.operations(options).0;
            let added: Vec<_> = added.iter().filter(|name| **name != "txn" && !names.contains(name)).collect();
            names.to_mut().extend(added);
        }
        (names, is_open)
    }
}

impl ClientProtocol {
    fn operations(&self, options: &Opts) -> (Cow<'static, [&'static str]>, bool) {
        let declared = |mut names: Vec<&'static str>| {
            names.sort_unstable_by_key(|name| (OPERATIONS.iter().position(|known| known == name), *name));
            names.dedup();
            (Cow::<[&str]>::Owned(names), false)
        };
        let without_transactions =
            |config: &Config<String>| declared(config.templates.operations().filter(|name| *name != "txn").collect());
        let with_transactions = |config: &Config<String>| {
            let has = |name: &str| config.templates.operations().any(|declared| declared == name);
            let implied = (has("read") && (has("write") || has("append"))).then_some("txn");
            declared(config.templates.operations().chain(implied).collect())
        };
        match self {
            #[cfg(feature = "http")]
            ClientProtocol::Http(config) => declared(config.templates.operations().collect()),
            #[cfg(feature = "mongodb")]
            ClientProtocol::Mongodb(config) => declared(config.templates.operations().collect()),
            #[cfg(feature = "zookeeper")]
            ClientProtocol::Zookeeper(config) => without_transactions(config),
            #[cfg(feature = "amqp")]
            ClientProtocol::Amqp(config) => without_transactions(config),
            #[cfg(feature = "nats")]
            ClientProtocol::Nats(config) => without_transactions(config),
            #[cfg(feature = "redis")]
            ClientProtocol::Redis(config) => with_transactions(config),
            #[cfg(feature = "postgres")]
            ClientProtocol::Postgres(config) => with_transactions(config),
            #[cfg(feature = "mysql")]
            ClientProtocol::Mysql(config) => with_transactions(config),
            ClientProtocol::Programs(_) => match options.group("client").is_some_and(|client| client.flag("cas")) {
                true => (["read", "write", "cas"].as_slice().into(), true),
                false => (["read", "write"].as_slice().into(), true),
            },
        }
    }
}

/// Validates `target.client` for a cluster of these nodes.
pub fn clients(options: &Opts, nodes: &[(Host, Ipv4Addr)]) -> SettingResult<ClientPlan> {
    clients_with_ports(options, nodes, &[])
}

/// Like [`clients`], where `ports` replace `target.port` for the first nodes.
pub fn clients_with_ports(options: &Opts, nodes: &[(Host, Ipv4Addr)], ports: &[u16]) -> SettingResult<ClientPlan> {
    let client = options.group("client").ok_or_else(missing)?;
    let planner = Planner { options, client, nodes, ports, kind: kind(client)?, secondary_port: None };
    let protocol = protocol(&planner)?;
    let secondary = servers::plan(options, client, nodes)?.into_iter().map(|servers| {
        let planner = Planner { kind: servers.kind, secondary_port: Some(servers.port), ..planner };
        Ok((self::protocol(&planner)?, servers.nodes))
    });
    let secondary = secondary.collect::<SettingResult<_>>()?;
    let probe_ports = (client.choice("probe") == "connect").then(|| planner.ports("client.probe")).transpose()?;
    Ok(ClientPlan {
        nodes: nodes.to_vec(),
        protocol,
        secondary,
        timeout: client.duration("timeout"),
        probe_ports,
        max_value_size: client.maybe_integer("max_value_size").map(|size| size as usize),
        workloads: Vec::new(),
    })
}

fn protocol(planner: &Planner<'_>) -> SettingResult<ClientProtocol> {
    Ok(match planner.kind {
        "command" => ClientProtocol::Programs(
            (0..planner.nodes.len()).map(|node| planner.program(node)).collect::<SettingResult<_>>()?,
        ),
        #[cfg(feature = "http")]
        "http" => ClientProtocol::Http(planner.requests(Request::parse)?),
        #[cfg(feature = "mongodb")]
        "mongodb" => {
            ClientProtocol::Mongodb(planner.requests(|_, options, invalid| mongodb::Template::parse(options, invalid))?)
        }
        #[cfg(feature = "redis")]
        "redis" => {
            let login = |login: &str| if login.is_empty() { Ok(Vec::new()) } else { placeholders::words(login) };
            ClientProtocol::Redis(planner.commands(redis::Batch::render, login)?)
        }
        #[cfg(feature = "postgres")]
        "postgres" => {
            let login = |login: &str| postgres::config(login, planner.client.group("tls").is_some());
            ClientProtocol::Postgres(planner.commands(|text, op| sql::statement(text, op, postgres::DIALECT), login)?)
        }
        #[cfg(feature = "mysql")]
        "mysql" => ClientProtocol::Mysql(
            planner.commands(|text, op| sql::statement(text, op, mysql::DIALECT), mysql::Account::parse)?,
        ),
        #[cfg(feature = "zookeeper")]
        "zookeeper" => ClientProtocol::Zookeeper(planner.commands(zookeeper::command, |_| Ok(()))?),
        #[cfg(feature = "amqp")]
        "amqp" => ClientProtocol::Amqp(planner.commands(amqp::command, |login| amqp::parse_login(login).map(drop))?),
        #[cfg(feature = "nats")]
        "nats" => ClientProtocol::Nats(planner.commands(nats::command, nats::connect_options)?),
        kind => return Err(compiled_out(kind)),
    })
}

/// The server to which a step or probe of `protocol` connects. A port uses TLS if the client uses it there for the same
/// protocol.
pub fn server(
    options: &Opts,
    placeholders: &NodePlaceholders<'_>,
    protocol: &'static str,
    address: SocketAddr,
) -> SettingResult<Server> {
    let nodes = placeholders.nodes;
    let node = nodes.iter().position(|(_, known)| *known == address.ip()).unwrap_or(placeholders.node);
    let client = options.group("client").filter(|client| unused::kinds(client).any(|kind| kind == protocol));
    let planner =
        client.map(|client| Planner { options, client, nodes, ports: &[], kind: protocol, secondary_port: None });
    let planner = planner.filter(|planner| planner.client_port().or(placeholders.port) == Some(address.port()));
    let tls = planner.and_then(|planner| Some(planner.tls(planner.client.group("tls")?))).transpose()?;
    Ok(Server { address, node, tls })
}

fn missing() -> OptionError {
    OptionError::new(&["client"], "the target needs `client`, which defines how operations are sent to the nodes")
        .suggest(
            "write it like `client: {command: [python3, \"{here}/client.py\", \"{address}\"]}`, or `client: {http: …}`",
        )
}

fn compiled_out(kind: &str) -> OptionError {
    invalid(&format!("client.{kind}"), format_args!("this build does not include the `{kind}` client"))
        .suggest(format!("enable the `{kind}` feature of the duress-clients crate, or use `client.command`"))
}

fn invalid(path: &str, reason: impl std::fmt::Display) -> OptionError {
    OptionError::at(path, format!("target.{path}: {reason}"))
}

/// The kind of client that talks to the serving nodes.
fn kind(client: &Opts) -> SettingResult<&'static str> {
    let is_secondary = |kind: &str| client.pairs("servers").iter().any(|(other, _)| other == kind);
    let mut given = unused::kinds(client).filter(|kind| !is_secondary(kind));
    let kind = given.next().ok_or_else(|| match unused::kinds(client).next() {
        Some(_) => invalid("client.servers", "one protocol must remain for the nodes that serve clients"),
        None => missing(),
    })?;
    if let Some(other) = given.next() {
        let problem =
            OptionError::at(format!("client.{other}"), format!("target.client has both `{kind}` and `{other}`"));
        let remedy = format!("keep only one of them, or name the group of one: `servers: {{{other}: GROUP}}`");
        return Err(problem.suggest(remedy));
    }
    unused::refuse(client, kind)?;
    Ok(kind)
}

/// The inputs from which the settings of a client are derived.
#[derive(Clone, Copy)]
struct Planner<'a> {
    options: &'a Opts,
    client: &'a Opts,
    nodes: &'a [(Host, Ipv4Addr)],
    ports: &'a [u16],
    kind: &'static str,
    /// The port of a protocol under `client.servers`.
    secondary_port: Option<u16>,
}

impl Planner<'_> {
    fn placeholders(&self, node: usize) -> NodePlaceholders<'_> {
        let port = self.ports.get(node).copied().or(port(self.options));
        NodePlaceholders {
            nodes: self.nodes,
            node,
            here: self.options.text("here"),
            port,
            directories: None,
            membership: None,
            addressing: Addressing::of(self.options),
        }
        .lasting()
    }

    /// A text with its placeholders replaced, for each node.
    fn for_each_node(&self, text: &str, path: &str) -> SettingResult<Vec<String>> {
        (0..self.nodes.len()).map(|node| at_option(path, self.placeholders(node).fill(text))).collect()
    }

    fn port(&self, path: &str) -> SettingResult<u16> {
        require_port(self.client_port().or(port(self.options)), path)
    }

    /// The port that clients use instead of `target.port`. If that port serves HTTP, as Patroni's does, it cannot be
    /// the port of PostgreSQL, which then has its default.
    fn client_port(&self) -> Option<u16> {
        const POSTGRES_PORT: u16 = 5432;
        let uses_http = |name: &str| {
            self.options.has(name) && self.options.group(name).is_some_and(|group| group.maybe_text("http").is_some())
        };
        let is_default = self.kind == "postgres" && (uses_http("ready") || uses_http("role"));
        self.secondary_port.or(port(self.client)).or(is_default.then_some(POSTGRES_PORT))
    }

    /// The port of each node.
    fn ports(&self, path: &str) -> SettingResult<Vec<u16>> {
        (0..self.nodes.len())
            .map(|node| require_port(self.client_port().or(self.placeholders(node).port), path))
            .collect()
    }

    fn program(&self, node: usize) -> SettingResult<Command> {
        let command = expand_list(&self.placeholders(node), self.client, "command", "client.command")?;
        Ok((command, expand_map(&self.placeholders(node), self.client, "environment", "client.environment")?))
    }

    /// The settings of a client whose templates are groups of options.
    fn requests<T>(&self, parse: fn(Function, &Opts, Invalid<'_>) -> SettingResult<T>) -> SettingResult<Config<T>> {
        let template = |(name, options): &(SmolStr, Opts)| {
            let invalid =
                |option: &str, reason: String| invalid(&format!("client.{}.{name}.{option}", self.kind), reason);
            Ok((name.to_string(), parse(operations::split(name).1, options, &invalid)?))
        };
        let used = self.client.groups(self.kind).iter().filter(|(name, _)| !operations::is_unused(name, self.kind));
        self.config(used.map(template).collect::<SettingResult<_>>()?)
    }

    /// The settings of a client whose templates are texts. The two functions validate templates and logins.
    fn commands<T, L>(
        &self,
        render: impl Fn(&str, &Op) -> Result<T, String>,
        parse_login: impl Fn(&str) -> Result<L, String>,
    ) -> SettingResult<Config<String>> {
        self.checked_commands(&|template, op| render(template, op).map(drop), &|login| parse_login(login).map(drop))
    }

    /// The body of [`Planner::commands`], which all protocols share.
    fn checked_commands(
        &self,
        render: &dyn Fn(&str, &Op) -> Result<(), String>,
        parse_login: &dyn Fn(&str) -> Result<(), String>,
    ) -> SettingResult<Config<String>> {
        let templates = self.client.pairs(self.kind).iter().filter(|(name, _)| !operations::is_unused(name, self.kind));
        let config = self.config(templates.map(|(name, text)| (name.to_string(), text.to_string())).collect())?;
        for (name, template) in &config.templates.0 {
            let function = operations::split(name).1;
            let op = if function.name() == operations::WATCH { Op { f: function, ..sample() } } else { sample() };
            at_option(format!("client.{}.{name}", self.kind), render(template, &op))?;
        }
        for login in &config.logins {
            at_option("client.login", parse_login(login))?;
        }
        Ok(config)
    }

    fn config<T>(&self, templates: Vec<(String, T)>) -> SettingResult<Config<T>> {
        let mut seen = Vec::new();
        for (name, _) in &templates {
            let declared = operations::split(name);
            let path = format!("client.{}.{name}", self.kind);
            operations::check(name, self.kind).map_err(|(reason, remedy)| invalid(&path, reason).suggest(remedy))?;
            if seen.contains(&declared) {
                return Err(invalid(&path, format_args!("`{}` is declared twice", declared.1)));
            }
            seen.push(declared);
        }
        Ok(Config {
            port: self.port(&format!("client.{}", self.kind))?,
            node_ports: self.ports(&format!("client.{}", self.kind))?,
            logins: self.for_each_node(self.client.maybe_text("login").map_or("", SmolStr::as_str), "client.login")?,
            tls: self.client.group("tls").map(|tls| self.tls(tls)).transpose()?,
            sentinel: self.client.group("sentinel").map(|sentinel| self.sentinel(sentinel)).transpose()?,
            templates: Templates(templates),
        })
    }

    fn tls(&self, tls: &Opts) -> SettingResult<TlsOptions> {
        let here = Path::new(self.options.text("here").as_str());
        let file = |name: &str| {
            let path = tls
                .maybe_text(name)
                .map(|path| at_option(format!("client.tls.{name}"), self.placeholders(0).fill(path)));
            path.transpose().map(|path| path.map(|path| here.join(path).to_string_lossy().into_owned()))
        };
        let identity = match (file("cert")?, file("key")?) {
            (Some(cert), Some(key)) => Some((cert, key)),
            (None, None) => None,
            _ => return Err(invalid("client.tls", "`cert` and `key` must be given together")),
        };
        let names = tls.maybe_text("name").map(|name| self.for_each_node(name, "client.tls.name")).transpose()?;
        let options = TlsOptions { ca: file("ca")?, identity, names: names.unwrap_or_default() };
        if tls.flag("verify") && options.ca.is_none() {
            let problem = invalid("client.tls", "the servers' certificates cannot be verified without `ca`");
            return Err(problem.suggest("give `ca: FILE`, or `verify: false`"));
        }
        if !tls.flag("verify") && (options.ca.is_some() || !options.names.is_empty()) {
            return Err(invalid("client.tls.verify", "`ca` and `name` have no effect with `verify: false`"));
        }
        // `here` is relative until the options belong to a scenario.
        if here.is_absolute() {
            Tls::load(&options).map_err(|error| invalid("client.tls", error))?;
        }
        Ok(options)
    }

    fn sentinel(&self, sentinel: &Opts) -> SettingResult<Sentinel> {
        let master = sentinel.maybe_text("master").ok_or_else(|| invalid("client.sentinel", "`master` is missing"))?;
        let default = [SmolStr::new_static(SERVER_PREFIX)];
        let mut nodes = Vec::new();
        for name in Some(sentinel.words("on")).filter(|on| !on.is_empty()).unwrap_or(&default) {
            let before = nodes.len();
            nodes.extend((0..self.nodes.len()).filter(|node| {
                let (host, _) = &self.nodes[*node];
                host == name || group(host) == name
            }));
            if nodes.len() == before {
                return Err(invalid("client.sentinel.on", format_args!("there is no node or group {name:?}")));
            }
        }
        let login = sentinel.maybe_text("login").map_or("", SmolStr::as_str);
        if !login.is_empty() {
            at_option("client.sentinel.login", placeholders::words(login))?;
        }
        Ok(Sentinel {
            master: master.to_string(),
            port: sentinel.integer("port") as u16,
            login: login.into(),
            // Every sentinel gets a turn within the time of one operation.
            timeout: self.client.duration("timeout") / nodes.len() as u32,
            nodes,
        })
    }
}

#[cfg(test)]
mod tests {
    use duress_core::plugin::{Opt, Value};

    use super::*;
    use crate::options::CLIENT;

    #[test]
    fn a_protocol_is_refused_exactly_when_its_feature_is_off() {
        const TARGET: &[Opt] =
            &[Opt::folder("here", ""), Opt::integer("port", 1..=65_535, 1, ""), Opt::group("client", CLIENT, "")];
        let client = Opts::with(CLIENT, &[("redis", Value::Pairs(vec![("read".into(), "GET {key}".into())]))]);
        let target = Opts::with(TARGET, &[("client", Value::Group(client))]);
        let error = clients(&target, &[("n1".into(), Ipv4Addr::LOCALHOST)]).err().map(|problem| problem.message);
        let refusal = "target.client.redis: this build does not include the `redis` client";
        assert_eq!(error.as_deref(), cfg!(not(feature = "redis")).then_some(refusal));
    }
}
