//! A single fault: reads and writes its kind and the hosts or links that it affects.

use std::time::Duration;

use duress_core::migration::names;
use duress_fault::{Effect, Fault, Grudge, Host, HostFault, Kind, On, Selector, Sides};
use serde_yaml::Value;

use super::{admin, effects, support};
use crate::document;
use crate::error::{Problem, did_you_mean, excerpt};
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::yaml::{list, map_of};
use crate::{Target, Workload};

/// The parts of a scenario that faults are validated against.
pub(crate) struct FaultContext<'a> {
    pub(crate) target: &'a Target,
    pub(crate) workload: &'a Workload,
    /// A workload that takes locks, to suggest in errors.
    pub(crate) lock_workload: Option<&'static str>,
    pub(crate) clients: u16,
    pub(crate) time: Duration,
    pub(crate) origin: Origin,
    /// Whether a name such as `leader` means a group of nodes, if there is one. Duress writes a group as a list of hosts.
    pub(crate) names_groups: bool,
}

/// The maximum number of scripted faults.
pub(crate) const MAX_FAULTS: usize = 1_000;
/// The maximum length of a list of names in a fault.
pub(super) const MAX_NAMES: usize = 100;

pub(super) const SIDES: &[(&str, Sides)] = &[("stay", Sides::Stay), ("split", Sides::Split)];

/// The names of all fault kinds.
pub(super) fn kind_names() -> Vec<&'static str> {
    Kind::ALL.iter().map(|(kind, _)| kind.name()).collect()
}

/// The entries of a map whose keys are fault kinds.
pub(super) fn kind_entries<'a>(fields: &mut Fields<'a>) -> Vec<(Kind, Field<'a>)> {
    Kind::ALL.iter().filter_map(|(kind, _)| Some((*kind, fields.get(kind.name())?))).collect()
}

/// The faults in a map. `run` is another name for `action`, which reads better with an inline command.
pub(super) fn fault_entries<'a>(fields: &mut Fields<'a>) -> Vec<(Kind, Field<'a>)> {
    let mut entries = kind_entries(fields);
    if fields.has("run") {
        entries.extend(fields.get("run").map(|field| (Kind::Action, field)));
    }
    entries
}

/// Reads the port that link faults are limited to.
pub(super) fn port(fields: &mut Fields<'_>) -> Result<Option<u16>, Problem> {
    fields.get("port").map(|field| field.integer(1..=u16::MAX.into()).map(|port| port as u16)).transpose()
}

pub(super) fn kind(field: &Field<'_>, known: &[&str]) -> Result<Kind, Problem> {
    let text = field.text("a fault kind")?;
    Kind::named(names::current(text)).ok_or_else(|| {
        let problem = field.problem(format!("unknown fault kind `{}`", excerpt(text)));
        problem.suggest(did_you_mean(text, known, "kinds"))
    })
}

impl FaultContext<'_> {
    pub(super) fn nodes(&self) -> usize {
        self.target.nodes().into()
    }

    /// Reads a map from exactly one fault kind to its specification.
    pub(crate) fn single_fault(&self, field: &Field<'_>) -> Result<Fault, Problem> {
        let mut fields = field.fields("a fault such as {kill: one}")?;
        let found = fault_entries(&mut fields);
        fields.finish("a fault")?;
        match &found[..] {
            [(kind, spec)] => self.fault(*kind, spec),
            _ => Err(field.problem(format!("{} must have exactly one fault kind", field.path))),
        }
    }

    /// Reads the effect and the targets of a fault.
    pub(crate) fn fault(&self, kind: Kind, field: &Field<'_>) -> Result<Fault, Problem> {
        let fault = match kind.on() {
            On::Links => self.link_fault(kind, field)?,
            On::Hosts => self.host_fault(kind, field)?,
        };
        if let (Fault::Admin { selector, effect }, Origin::User) = (&fault, self.origin) {
            support::check_effect(self.target, effect, field)?;
            support::check_selector(self.target, kind, selector, field)?;
        }
        Ok(fault)
    }

    fn link_fault(&self, kind: Kind, field: &Field<'_>) -> Result<Fault, Problem> {
        if let (None, document::Value::Scalar { .. }) = (effects::example(kind), &field.node.value) {
            let Effect::Links(action) = effects::read(kind, &mut Fields::none(&field.path), field)? else {
                return Err(field.problem(format!("{kind} is not a link fault")));
            };
            return Ok(Fault::links(self.grudge(field)?, action));
        }
        let expected = match effects::example(kind) {
            None => "a grudge or a map".to_owned(),
            Some(example) => format!("a map such as {{links: [[n1, n2]], {example}}}"),
        };
        let mut fields = field.fields(&expected)?;
        let grudge = self.links(kind, &mut fields, field)?;
        let clients = fields.get("clients");
        let port = port(&mut fields)?;
        let effect = effects::read(kind, &mut fields, field)?;
        fields.finish(&format!("the {kind} fault"))?;
        let sides = clients.as_ref().map_or(Ok(Sides::Stay), |clients| clients.choice(SIDES))?;
        match (clients, effect) {
            (Some(clients), _) if sides == Sides::Split && !grudge.has_sides() => {
                let message =
                    format!("`clients: split` requires two sides, which a {} {kind} does not have", grudge.name());
                Err(clients.problem(message).suggest("remove `clients`"))
            }
            (_, Effect::Links(action)) => Ok(Fault::Links { grudge, clients: sides, effect: action, port }),
            _ => Err(field.problem(format!("{kind} is not a link fault"))),
        }
    }

    fn host_fault(&self, kind: Kind, field: &Field<'_>) -> Result<Fault, Problem> {
        let default_selector = match kind {
            Kind::Action => Some(Selector::One),
            Kind::Upgrade => Some(Selector::All),
            _ => None,
        };
        let (targets, effect) = match (&field.node.value, effects::example(kind)) {
            (document::Value::Map(_), _) => {
                let mut fields = field.fields("a selector, hosts or a map")?;
                let uses_on = kind == Kind::Action && fields.has("on") && !fields.has("hosts");
                let targets = fields.get(if uses_on { "on" } else { "hosts" });
                let effect = effects::read(kind, &mut fields, field);
                // An unknown key is a more likely cause than a missing one.
                fields.finish(&format!("the {kind} fault"))?;
                (targets, effect)
            }
            _ if default_selector.is_some() => (None, admin::named(kind, field).map(Effect::Admin)),
            (_, Some(example)) => {
                let problem = field.problem(format!("{} requires parameters", field.path));
                return Err(problem.suggest(format!("write a map such as {{hosts: n1, {example}}}")));
            }
            (_, None) => (Some(field.clone()), effects::read(kind, &mut Fields::none(&field.path), field)),
        };
        let targets = match targets {
            Some(targets) => self.selector(&targets, kind)?,
            None => default_selector.ok_or_else(|| {
                let problem = field.problem(format!("{} is missing `hosts`", field.path));
                problem.suggest("write `hosts: one` or `hosts: [n1, n2]`")
            })?,
        };
        match effect? {
            Effect::Admin(effect) => Ok(Fault::Admin { selector: targets, effect }),
            Effect::Hosts(action) => Ok(Fault::Hosts { selector: targets, effect: action }),
            Effect::Links(_) => Err(field.problem(format!("{kind} is not a host fault"))),
        }
    }

    /// `grudge: …`, or `links: …` with `one_way: …`.
    fn links<'a>(&self, kind: Kind, fields: &mut Fields<'a>, owner: &Field<'a>) -> Result<Grudge, Problem> {
        let named = fields.get("grudge");
        let links = fields.get("links");
        let one_way = fields.get("one_way");
        let path = &owner.path;
        match (named, links) {
            (Some(_), Some(links)) => {
                Err(links.problem(format!("{path} has both `grudge` and `links`")).suggest("remove one of them"))
            }
            (None, None) => {
                // An unknown key is a more likely cause than a missing one.
                fields.get("clients");
                fields.get("port");
                let _ = effects::read(kind, fields, owner);
                fields.finish(&format!("the {kind} fault"))?;
                Err(owner
                    .problem(format!("{path} is missing `grudge` or `links`"))
                    .suggest("write `grudge: halves` or `links: [[n1, n2]]`"))
            }
            (Some(named), None) => {
                let grudge = self.grudge(&named)?;
                let Some(one_way) = one_way else { return Ok(grudge) };
                match one_way.flag()? {
                    false => Ok(grudge),
                    true if grudge.has_directions() => Ok(Grudge::OneWay(Box::new(grudge))),
                    true => Err(one_way
                        .problem(format!("the grudge {} has no one-way form", grudge.name()))
                        .suggest("remove `one_way`, or give the direction with `links: [{from: leader, to: all}]`")),
                }
            }
            (None, Some(field)) => {
                let expected = "a list of host pairs, such as [[n1, n2], [c1, n1]] or [{from: leader, to: all}]";
                let mut links = Vec::new();
                let pairs = field.list(expected, MAX_NAMES)?;
                if pairs.iter().any(|pair| matches!(pair.node.value, document::Value::Map(_))) {
                    let groups = pairs.iter().map(|pair| self.between(pair)).collect::<Result<Vec<_>, _>>()?;
                    let one_way = one_way.map_or(Ok(false), |field| field.flag())?;
                    return Ok(Grudge::Between { groups, one_way });
                }
                for pair in pairs {
                    let ends = pair.list("a pair of hosts, such as [n1, n2]", MAX_NAMES)?;
                    let [from, to] = &ends[..] else {
                        let message = format!("{} must list 2 hosts, not {}", pair.path, ends.len());
                        return Err(pair.problem(message).suggest("write a link like [n1, n2]"));
                    };
                    let link = (self.host(from)?, self.host(to)?);
                    if link.0 == link.1 {
                        return Err(pair.problem(format!("{} links {} to itself", pair.path, link.0)));
                    }
                    links.push(link);
                }
                if links.is_empty() {
                    return Err(field.problem(format!("{} is empty", field.path)).suggest("name at least one link"));
                }
                let one_way = one_way.map_or(Ok(false), |field| field.flag())?;
                Ok(Grudge::Links { links, one_way })
            }
        }
    }

    /// Reads `{from: …, to: …}`: two groups of hosts, by role, selector or name. Also accepts a pair of hosts.
    fn between(&self, pair: &Field<'_>) -> Result<(Selector, Selector), Problem> {
        if let document::Value::List(_) = pair.node.value {
            let ends = pair.list("a pair of hosts, such as [n1, n2]", 2)?;
            if let [from, to] = &ends[..] {
                return Ok((Selector::Names(vec![self.host(from)?]), Selector::Names(vec![self.host(to)?])));
            }
        }
        let mut fields = pair.fields("a map such as {from: leader, to: all}")?;
        let mut end = |key: &'static str| match fields.get(key) {
            // Validate as a pause, which also accepts both nodes and client hosts.
            Some(field) => self.selector(&field, Kind::Pause),
            None => {
                let problem = pair.problem(format!("{} is missing `{key}`", pair.path));
                Err(problem.suggest("write a map such as {from: leader, to: all}"))
            }
        };
        let from = end("from")?;
        let to = end("to")?;
        fields.finish("a group of links")?;
        match (&from, &to) {
            (Selector::Names(a), Selector::Names(b)) if a.iter().all(|host| b.iter().all(|other| host == other)) => {
                Err(pair.problem(format!("{} links {from} to itself", pair.path)))
            }
            _ if self.nodes() < 2 && from.selects_only_nodes() && to.selects_only_nodes() => {
                Err(pair.problem(format!("{} has no links: target.nodes is 1", pair.path)))
            }
            _ => Ok((from, to)),
        }
    }

    pub(super) fn grudge(&self, field: &Field<'_>) -> Result<Grudge, Problem> {
        let text = field.text("a grudge")?;
        let Some(grudge) = Grudge::named(names::current(text)) else {
            let known: Vec<&str> = Grudge::ALL.iter().map(|(grudge, _)| grudge.name()).collect();
            let problem = field.problem(format!("unknown grudge `{}`", excerpt(text)));
            if text.contains(['|', ',']) {
                return Err(problem.suggest("to list links, write `{links: [[n1, n2], [n1, n3]]}`"));
            }
            return Err(problem.suggest(did_you_mean(text, &known, "grudges")));
        };
        if self.origin == Origin::Stored {
            // Early versions took one of two nodes for a minority.
            return Ok(match grudge {
                Grudge::MajorityMinority | Grudge::BareMajority if self.nodes() == 2 => Grudge::IsolateOne,
                Grudge::LeaderMinority if self.nodes() == 2 => Grudge::LeaderAlone,
                other => other,
            });
        }
        if grudge.needs_leader() && !self.target.has_leader() {
            return Err(self.leaderless_error(field, text));
        }
        if self.nodes() < grudge.min_nodes() {
            let min = grudge.min_nodes();
            let nodes = self.nodes();
            return Err(field
                .problem(format!("the grudge {text} needs at least {min} nodes, but target.nodes is {nodes}"))
                .suggest("choose another grudge or raise target.nodes"));
        }
        Ok(grudge)
    }

    fn leaderless_error(&self, field: &Field<'_>, spec: &str) -> Problem {
        let kind = self.target.kind();
        let problem = field.problem(format!("`{spec}` requires a leader, but this {kind} target reports none"));
        problem.suggest("use node names, or a selector or grudge that does not depend on roles")
    }

    /// Reads the targets of a host fault: a selector, a host or a list of hosts.
    pub(super) fn selector(&self, field: &Field<'_>, kind: Kind) -> Result<Selector, Problem> {
        let hosts = match &field.node.value {
            document::Value::List(_) => field.list("a list of hosts", MAX_NAMES)?,
            _ => {
                let text = field.text("a selector such as one or leader, a host, or a list of hosts")?;
                if text == Selector::TriggerNode.name() {
                    return Ok(Selector::TriggerNode);
                }
                let group = self.target.facts().groups.iter().find(|group| group.name == text && group.count > 0);
                let is_group = self.names_groups && group.is_some() && names::is_replacement(text);
                if let Some(selector) = Selector::named(names::current(text)).filter(|_| !is_group) {
                    return self.check_selector(selector, field, kind);
                }
                if let Some(group) = group {
                    return Ok(Selector::Names(group.names().collect()));
                }
                vec![field.clone()]
            }
        };
        if hosts.is_empty() {
            return Err(field.problem(format!("{} is empty", field.path)).suggest("name at least one host"));
        }
        let mut names = Vec::new();
        for host in &hosts {
            let name = match self.host(host) {
                Ok(name) => name,
                Err(problem) => {
                    let replicas = self.target.service_nodes(host.text("a host").unwrap_or_default());
                    if replicas.is_empty() {
                        return Err(problem);
                    }
                    names.extend(replicas);
                    continue;
                }
            };
            if nodes_only(kind) && !self.is_node(&name) {
                return Err(nodes_only_error(kind, host));
            }
            names.push(name);
        }
        Ok(Selector::Names(names))
    }

    fn check_selector(&self, selector: Selector, field: &Field<'_>, kind: Kind) -> Result<Selector, Problem> {
        let hits_a_client = nodes_only(kind) && matches!(selector, Selector::Holder | Selector::Client);
        if self.origin == Origin::Stored && !hits_a_client {
            // In early versions a minority had at least one node.
            return Ok(if selector == Selector::Minority && self.nodes() < 3 { Selector::One } else { selector });
        }
        if selector.needs_leader() && !self.target.has_leader() {
            return Err(self.leaderless_error(field, selector.name()));
        }
        if self.nodes() < selector.min_nodes() {
            let name = selector.name();
            let min = selector.min_nodes();
            let nodes = self.nodes();
            let message = format!("`{name}` needs at least {min} nodes, but target.nodes is {nodes}");
            return Err(field.problem(message));
        }
        if selector == Selector::Holder && !self.workload.holds() {
            let message = format!(
                "`holder` selects the client host that holds a lock, but the {} workload uses no locks",
                self.workload.kind()
            );
            return Err(field.problem(message).suggest(match self.lock_workload {
                Some(lock_workload) => format!("use the {lock_workload} workload, or another selector"),
                None => "use another selector".into(),
            }));
        }
        if hits_a_client {
            return Err(nodes_only_error(kind, field));
        }
        Ok(selector)
    }

    /// Whether this is the name of a node, as opposed to a client host.
    pub(crate) fn is_node(&self, name: &str) -> bool {
        self.target.facts().groups.iter().flat_map(duress_core::plugin::Group::names).any(|node| node == name)
    }

    /// The name of a node or client host of this scenario.
    pub(crate) fn host(&self, field: &Field<'_>) -> Result<Host, Problem> {
        let text = field.text("the name of a host, such as n1 or c1")?;
        let number = text.strip_prefix('c').filter(|n| !n.starts_with(['0', '+'])).and_then(|n| n.parse().ok());
        if self.is_node(text) || number.is_some_and(|n: u16| (1..=self.clients).contains(&n)) {
            return Ok(Host::from(text));
        }
        if let [node] = &self.target.service_nodes(text)[..] {
            return Ok(node.clone());
        }
        let span = |prefix: &str, count| {
            if count == 1 { format!("{prefix}1") } else { format!("{prefix}1 to {prefix}{count}") }
        };
        let groups = self.target.facts().groups.iter().filter(|group| group.count > 0);
        let nodes: Vec<String> = groups.map(|group| span(&group.prefix, group.count)).collect();
        let nodes = nodes.join(" and ");
        let clients = span("c", self.clients);
        let problem = field.problem(format!("unknown host `{}`", excerpt(text)));
        let hosts = format!("nodes are {nodes}, client hosts are {clients}");
        Err(match Selector::named(names::current(text)) {
            Some(_) => problem.suggest(format!("a list of hosts cannot contain a selector; {hosts}")),
            None => problem.suggest(hosts),
        })
    }
}

pub(super) fn sides(sides: Sides) -> Value {
    SIDES.iter().find(|(_, other)| *other == sides).map_or(Value::Null, |(name, _)| Value::from(*name))
}

pub(super) fn write_selector(selector: &Selector) -> Value {
    match selector {
        Selector::Names(names) => list(names.iter().map(|name| name.as_str().into())),
        other => other.name().into(),
    }
}

/// Whether faults of this kind hit nodes only.
fn nodes_only(kind: Kind) -> bool {
    kind.is_admin()
        || kind.default_effects().iter().any(|effect| matches!(effect, Effect::Hosts(action) if action.nodes_only()))
}

fn nodes_only_error(kind: Kind, field: &Field<'_>) -> Problem {
    let problem = field.problem(format!("{kind} applies only to nodes, not to client hosts"));
    problem.suggest("client hosts support kill, pause and clock faults")
}

pub(crate) fn write_fault(fault: &Fault) -> Value {
    let mut keys = effects::write(&fault.effect());
    if let Fault::Links { port: Some(port), .. } = fault {
        keys.push(("port", (*port).into()));
    }
    match fault {
        Fault::Hosts { selector: targets, effect: HostFault::Kill | HostFault::Stop } => write_selector(targets),
        Fault::Admin { selector, .. } if keys.is_empty() => write_selector(selector),
        Fault::Hosts { selector: targets, .. } | Fault::Admin { selector: targets, .. } => {
            map_of(std::iter::once(("hosts", write_selector(targets))).chain(keys))
        }
        Fault::Links { grudge: Grudge::Links { links, one_way }, .. } => {
            map_of([("links", write_links(links)), ("one_way", (*one_way).into())].into_iter().chain(keys))
        }
        Fault::Links { grudge: Grudge::Between { groups, one_way }, .. } => {
            let group = |(from, to): &(Selector, Selector)| {
                map_of([("from", write_selector(from)), ("to", write_selector(to))])
            };
            let keys =
                [("links", list(groups.iter().map(group))), ("one_way", (*one_way).into())].into_iter().chain(keys);
            map_of(keys)
        }
        Fault::Links { grudge: Grudge::OneWay(inner), clients, .. } => {
            let named = [("grudge", inner.name().into()), ("one_way", true.into()), ("clients", sides(*clients))];
            map_of(named.into_iter().chain(keys))
        }
        Fault::Links { grudge, clients, .. } => {
            map_of([("grudge", grudge.name().into()), ("clients", sides(*clients))].into_iter().chain(keys))
        }
    }
}

/// Writes a fault as a map from its kind to its specification, which [`Scenario::fault`](crate::Scenario::fault) can
/// read.
pub fn fault_to_yaml(fault: &Fault) -> Value {
    map_of([(fault.kind().name(), write_fault(fault))])
}

fn write_links(links: &[(Host, Host)]) -> Value {
    list(links.iter().map(|(from, to)| list([from.as_str().into(), to.as_str().into()])))
}
