//! Validates the options and expands their placeholders into a plan for each node. Errors carry the option's path.

use std::fs::File;
use std::io::Read;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use duress_clients::Server;
use duress_clients::placeholders::{Addressing, MembershipPlaceholders, NAMES, NodePlaceholders, group};
use duress_clients::settings::{SettingResult, at_option, expand_list, expand_map, port, require_port};
use duress_core::history::Host;
use duress_core::plugin::admin::NodeState;
use duress_core::plugin::{Group, OptionError, Opts, Value};
use nix::sys::signal::Signal;
use regex_lite::Regex;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::admin;
use crate::observe::Observations;
use crate::step::Call;

/// A method of probing a node's readiness or role.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum ProbeMethod {
    /// Connects to a TCP port.
    Tcp(u16),
    /// Sends an HTTP GET request.
    Http {
        /// The node's HTTP port.
        server: Server,
        /// The path to request.
        path: String,
    },
    /// Matches a regular expression against the lines of the node's log.
    Log(String),
    /// Runs a command and reads its output.
    Command(Vec<String>),
}

/// A setup command.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct SetupStep {
    pub(crate) run: Call,
    pub(crate) every_start: bool,
    pub(crate) timeout: Duration,
}

/// The configuration for detecting a node's role.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct RoleProbe {
    pub(crate) probe: ProbeMethod,
    pub(crate) role: Option<String>,
    pub(crate) term: Option<String>,
    pub(crate) leads: Vec<String>,
    /// The shard that this node belongs to, if the scenario declares shards.
    pub(crate) shard: Option<String>,
}

/// The launch plan of one node.
#[derive(Clone, Debug)]
pub(crate) struct NodePlan {
    pub(crate) command: Vec<String>,
    /// Commands to run before the first start.
    pub(crate) prepare: Vec<Vec<String>>,
    /// The name and command of each sidecar. Sidecars start and stop with the node.
    pub(crate) sidecars: Vec<(String, Vec<String>)>,
    /// The setting `root`. With `false`, each command is wrapped.
    pub(crate) root: Option<bool>,
    pub(crate) environment: Vec<(String, String)>,
    pub(crate) files: Vec<(String, String)>,
    pub(crate) ready: Option<ProbeMethod>,
    /// The shutdown signal and its grace period.
    pub(crate) stop: (i32, Duration),
    pub(crate) setup: Vec<SetupStep>,
    pub(crate) role: Option<RoleProbe>,
    pub(crate) observations: Observations,
}

fn pattern(text: &str, path: &str) -> SettingResult<String> {
    at_option(path, Regex::new(text).map(|_| text.to_owned()).map_err(|e| format!("invalid regular expression: {e}")))
}

/// Parses the probe in `options`, which belong to `target`. At most one method may be given.
fn probe(
    placeholders: &NodePlaceholders<'_>,
    target: &Opts,
    options: &Opts,
    path: &str,
) -> SettingResult<Option<ProbeMethod>> {
    let mut found = Vec::new();
    if options.has("tcp") {
        found.extend(options.maybe_integer("tcp").map(|port| ProbeMethod::Tcp(port as u16)));
    }
    if let Some(http) = options.maybe_text("http") {
        let path = format!("{path}.http");
        let port = require_port(placeholders.port, &path)?;
        let address = (placeholders.nodes[placeholders.node].1, port).into();
        let server = duress_clients::server(target, placeholders, "http", address)?;
        found.push(ProbeMethod::Http { server, path: at_option(path, placeholders.fill(http))? });
    }
    if let Some(log) = options.maybe_text("log") {
        found.push(ProbeMethod::Log(pattern(log, &format!("{path}.log"))?));
    }
    let command = expand_list(placeholders, options, "command", &format!("{path}.command"))?;
    if !command.is_empty() {
        found.push(ProbeMethod::Command(command));
    }
    if found.len() > 1 {
        return Err(
            OptionError::at(path, format!("target.{path} has more than one probe")).suggest("keep only one of them")
        );
    }
    Ok(found.pop())
}

/// Validates `target.role` for one node.
pub fn role(placeholders: &NodePlaceholders<'_>, target: &Opts, options: &Opts) -> SettingResult<RoleProbe> {
    let Some(probe) = probe(placeholders, target, options, "role")? else {
        let problem = OptionError::at("role", "target.role has no probe");
        return Err(problem.suggest("set one of `http`, `command` and `log`"));
    };
    if let ProbeMethod::Log(log) = &probe
        && !log.contains("(?<role>")
        && !log.contains("(?P<role>")
    {
        let problem = OptionError::at("role.log", "target.role.log has no capture group named `role`");
        return Err(problem.suggest("write it like `became (?<role>leader|follower)`"));
    }
    let text = |name| options.maybe_text(name).map(ToString::to_string);
    let mut leads: Vec<String> = options.words("leader_roles").iter().map(ToString::to_string).collect();
    if leads.is_empty() {
        leads = ["leader", "primary", "master"].map(String::from).into();
    }
    Ok(RoleProbe { probe, role: text("pointer"), term: text("term"), leads, shard: shard(placeholders, options)? })
}

/// The shard of this node according to `role.shards`.
fn shard(placeholders: &NodePlaceholders<'_>, options: &Opts) -> SettingResult<Option<String>> {
    let mut shards: Vec<(&str, &SmolStr)> = Vec::new();
    for (shard, members) in options.pairs("shards") {
        let path = format!("role.shards.{shard}");
        for member in members.split([' ', ',']).filter(|member| !member.is_empty()) {
            if !placeholders.nodes.iter().any(|(name, _)| name == member) {
                return at_option(path, Err(format!("there is no node {member:?}")));
            }
            if let Some((_, other)) = shards.iter().find(|(name, _)| *name == member) {
                return at_option(path, Err(format!("{member} is already in the shard {other}")));
            }
            shards.push((member, shard));
        }
    }
    let (own, _) = &placeholders.nodes[placeholders.node];
    Ok(shards.iter().find(|(name, _)| name == own).map(|(_, shard)| shard.to_string()))
}

/// The steps in `list` that run on this node, with their paths. `default_on` applies to steps without `on`. `in_each`
/// is whether `on: each` includes this node.
fn steps<'a>(
    placeholders: &NodePlaceholders<'_>,
    options: &'a Opts,
    list: &str,
    default_on: &str,
    in_each: bool,
) -> SettingResult<Vec<(String, &'a Opts)>> {
    let (own, _) = &placeholders.nodes[placeholders.node];
    let mut steps = Vec::new();
    for (number, step) in options.list(list).iter().enumerate() {
        let path = format!("{list}.{number}");
        let on = step.maybe_text("on").map_or(default_on, SmolStr::as_str);
        if on != "each" && !placeholders.nodes.iter().any(|(name, _)| name == on || group(name) == on) {
            let problem = OptionError::at(format!("{path}.on"), format!("there is no node {on:?}"));
            return Err(problem.suggest("use a node name such as n1, a group name, or `each`"));
        }
        if (in_each && on == "each") || on == own || on == group(own) {
            steps.push((path, step));
        }
    }
    Ok(steps)
}

fn sidecars(placeholders: &NodePlaceholders<'_>, options: &Opts) -> SettingResult<Vec<(String, Vec<String>)>> {
    let mut programs = Vec::new();
    for (name, program) in options.groups("sidecars") {
        let path = format!("sidecars.{name}");
        if !is_file_name(name) || name == "attendant" {
            let problem = OptionError::at(path, format!("{name:?} is not a valid sidecar name"));
            return Err(problem.suggest("use letters, digits, `-`, `_` and `.`; `attendant` is reserved"));
        }
        let command = expand_list(placeholders, program, "command", &format!("{path}.command"))?;
        if command.is_empty() {
            return Err(OptionError::at(path, format!("the sidecar {name} has no command")).suggest("set `command`"));
        }
        programs.push((name.to_string(), command));
    }
    Ok(programs)
}

/// The placeholders of one node. `directories` holds the values of `{data}` and `{files}`.
pub(crate) fn placeholders<'a>(
    nodes: &'a [(Host, Ipv4Addr)],
    node: usize,
    options: &'a Opts,
    state: &'a NodeState,
    directories: (&'a str, &'a str),
) -> NodePlaceholders<'a> {
    let port = port(admin::entry(options, "groups", group(&nodes[node].0)).unwrap_or(options));
    let membership =
        Some(MembershipPlaceholders { absent: options.words("absent"), members: &state.members, peer: None, id: None });
    let here = options.text("here");
    let addressing = Addressing::of(options);
    NodePlaceholders { nodes, node, here, port, directories: Some(directories), membership, addressing }
}

/// Plans one incarnation of a node.
pub(crate) fn node(placeholders: &NodePlaceholders<'_>, options: &Opts, state: &NodeState) -> SettingResult<NodePlan> {
    let (name, address) = &placeholders.nodes[placeholders.node];
    let (serves, mut plan) = match admin::entry(options, "groups", group(name)) {
        Some(options) => (false, program(placeholders, options).map_err(|error| in_group(group(name), error))?),
        None => (true, program(placeholders, options)?),
    };
    if let Some(name) = &state.variant {
        let path = format!("variants.{name}");
        let variant = at_option(&path, admin::entry(options, "variants", name).ok_or("no such variant"))?;
        if !is_file_name(name) {
            return at_option(path, Err("a variant's name may have letters, digits, `-`, `_` and `.`"));
        }
        if !variant.words("command").is_empty() {
            plan.command = expand_list(placeholders, variant, "command", &format!("{path}.command"))?;
        }
        extend(&mut plan, placeholders, variant, &path)?;
    }
    if let Some(membership) = options.group("membership").filter(|_| state.joins > 0) {
        extend(&mut plan, placeholders, membership, "membership")?;
    }
    let placeholders = NodePlaceholders { port: port(options), ..*placeholders };
    let mut names = placeholders.nodes.iter().map(|(name, _)| name);
    let first_member = names.find(|name| !options.words("absent").contains(name)).unwrap_or(name);
    for (path, step) in steps(&placeholders, options, "setup", first_member, serves)? {
        let run = admin::call(&placeholders.lasting(), options, step, (&path, "run"), *address)?;
        plan.setup.push(SetupStep { run, every_start: step.flag("every_start"), timeout: step.duration("within") });
    }
    if serves {
        plan.role = options.group("role").map(|group| role(&placeholders, options, group)).transpose()?;
        plan.observations = Observations::plan(&placeholders, options)?;
    }
    Ok(plan)
}

/// Applies the `args`, `environment` and `files` of a variant or an added node.
fn extend(plan: &mut NodePlan, placeholders: &NodePlaceholders<'_>, extra: &Opts, path: &str) -> SettingResult<()> {
    plan.command.extend(expand_list(placeholders, extra, "args", &format!("{path}.args"))?);
    let lasting = &placeholders.lasting();
    for (key, entries, placeholders) in
        [("environment", &mut plan.environment, placeholders), ("files", &mut plan.files, lasting)]
    {
        let added = expand_map(placeholders, extra, key, &format!("{path}.{key}"))?;
        entries.retain(|(name, _)| added.iter().all(|(other, _)| other != name));
        entries.extend(added);
    }
    check_file_names(&plan.files, &format!("{path}.files"))
}

fn check_file_names(files: &[(String, String)], path: &str) -> SettingResult<()> {
    let Some((name, _)) = files.iter().find(|(name, _)| !is_file_name(name)) else { return Ok(()) };
    let problem = OptionError::at(format!("{path}.{name}"), format!("{name:?} is not a valid file name"));
    Err(problem.suggest("use letters, digits, `-`, `_` and `.`, without a directory"))
}

/// The name of the directory `{files}`. Files are never overwritten, because programs rewrite their configuration, so
/// an added node and a variant with files of its own get a new directory.
pub(crate) fn files_directory(options: &Opts, state: &NodeState) -> String {
    let mut directory = if state.joins > 0 { format!("files{}", state.joins) } else { "files".into() };
    if let Some(name) = &state.variant
        && admin::entry(options, "variants", name).is_some_and(|variant| !variant.pairs("files").is_empty())
    {
        directory += &format!("-{name}");
    }
    directory
}

fn prepare(placeholders: &NodePlaceholders<'_>, options: &Opts) -> SettingResult<Vec<Vec<String>>> {
    let command = |(path, step): (String, &Opts)| match step.words("run") {
        [] => Err(OptionError::at(&path, format!("target.{path} has no command")).suggest("set `run`")),
        _ => expand_list(placeholders, step, "run", &format!("{path}.run")),
    };
    steps(placeholders, options, "prepare", "each", true)?.into_iter().map(command).collect()
}

/// Prefixes the option paths in an error with the group's path.
fn in_group(group: &str, problem: OptionError) -> OptionError {
    let options = problem.options.iter().map(|option| format!("groups.{group}.{option}").into()).collect();
    let message = problem.message.replace("target.", &format!("target.groups.{group}."));
    OptionError { options, message, ..problem }
}

/// Plans a node's processes, leaving `setup`, `role` and `observations` empty.
fn program(placeholders: &NodePlaceholders<'_>, options: &Opts) -> SettingResult<NodePlan> {
    let command = expand_list(placeholders, options, "command", "command")?;
    if command.is_empty() {
        let problem = OptionError::new(&["command"], "an exec target needs `command`: the program that each node runs");
        return Err(problem.suggest(
            "write it like `command: [my-server, --listen, \"{address}:8000\"]`, or start from `duress init exec`",
        ));
    }
    let mut files = expand_map(&placeholders.lasting(), options, "files", "files")?;
    for (number, template) in options.words("templates").iter().enumerate() {
        files.push(at_option(format!("templates.{number}"), from_template(&placeholders.lasting(), template))?);
    }
    check_file_names(&files, "files")?;
    let ready = match options.group("ready") {
        Some(group) => probe(placeholders, options, group, "ready")?,
        None => None,
    };
    Ok(NodePlan {
        command,
        prepare: prepare(&placeholders.lasting(), options)?,
        sidecars: sidecars(placeholders, options)?,
        root: root(options),
        environment: expand_map(placeholders, options, "environment", "environment")?,
        files,
        ready: ready.or(placeholders.port.map(ProbeMethod::Tcp)),
        stop: stop(options),
        setup: Vec::new(),
        role: None,
        observations: Observations::default(),
    })
}

/// The setting `root` of a target or a group.
pub(crate) fn root(options: &Opts) -> Option<bool> {
    match options.get("root") {
        Value::Flag(is_root) => Some(*is_root),
        _ => None,
    }
}

/// The shutdown signal and its grace period.
fn stop(options: &Opts) -> (i32, Duration) {
    let Some(stop) = options.group("stop") else { return (Signal::SIGTERM as i32, Duration::from_secs(10)) };
    let signal = match stop.choice("signal") {
        "INT" => Signal::SIGINT,
        "QUIT" => Signal::SIGQUIT,
        "HUP" => Signal::SIGHUP,
        _ => Signal::SIGTERM,
    };
    (signal as i32, stop.duration("within"))
}

/// The auxiliary groups, whose nodes do not serve clients.
pub(crate) fn groups(options: &Opts) -> SettingResult<Vec<Group>> {
    let each = options.groups("groups").iter().map(|(name, group)| {
        let fits = (2..=12).contains(&name.len()) && name.chars().all(|c| c.is_ascii_lowercase());
        if !fits || NAMES.contains(&name.as_str()) {
            let problem = OptionError::at(format!("groups.{name}"), format!("{name:?} is not a valid group name"));
            return Err(problem.suggest("use 2 to 12 lowercase letters, and avoid the names of placeholders"));
        }
        let count = group.integer("nodes") as u16;
        Ok(Group { name: name.clone(), prefix: name.clone(), count, serves: false, option: None })
    });
    each.collect()
}

/// The maximum number of bytes read from a template.
const MAX_TEMPLATE_BYTES: u64 = 1 << 20;

/// Returns a template's file name and its content, expanded for this node. The content is empty if the options do not
/// belong to a scenario yet.
fn from_template(placeholders: &NodePlaceholders<'_>, template: &str) -> Result<(String, String), String> {
    let path = placeholders.fill(template).map_err(|error| error.to_string())?;
    if !Path::new(placeholders.here).is_absolute() {
        return Ok((path.rsplit('/').next().unwrap_or_default().to_string(), String::new()));
    }
    let read_error = |e: std::io::Error| format!("cannot read {path}: {e}");
    // Reading a pipe or a terminal could block.
    let metadata = Path::new(&path).metadata().map_err(read_error)?;
    if !metadata.is_file() {
        return Err(format!("{path} is not a regular file"));
    }
    if metadata.len() > MAX_TEMPLATE_BYTES {
        return Err(format!("the template {path} is larger than {} MiB", MAX_TEMPLATE_BYTES >> 20));
    }
    let mut text = String::new();
    File::open(&path).map_err(read_error)?.take(MAX_TEMPLATE_BYTES).read_to_string(&mut text).map_err(read_error)?;
    let name = Path::new(&path).file_name().unwrap_or_default().to_string_lossy().into_owned();
    Ok((name, placeholders.fill(&text).map_err(|error| format!("in {path}: {error}"))?))
}

fn is_file_name(name: &str) -> bool {
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    !name.is_empty() && !name.starts_with('.') && name.chars().all(fits)
}

/// Node names with dummy addresses, for validating options before hosts exist.
pub fn dummy_hosts(groups: &[Group]) -> Vec<(Host, Ipv4Addr)> {
    groups.iter().flat_map(Group::names).map(|name| (name, Ipv4Addr::LOCALHOST)).collect()
}
