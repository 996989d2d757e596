//! Resolves a fault to concrete hosts and links at injection time.

use std::collections::{BTreeMap, BTreeSet};

use duress_core::seed::{Seed, shuffled};
use thiserror::Error;

use crate::{AdminFault, Effect, Fault, Grudge, Host, Kind, LinkFault, Selector, Sides};

/// The known state of a cluster at injection time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClusterView {
    /// The current members of the target.
    pub nodes: Vec<Host>,
    /// The nodes that were never added, or have been removed.
    pub absent: Vec<Host>,
    pub clients: Vec<Host>,
    /// The nodes that claim to lead, most credible first.
    pub primaries: Vec<Host>,
    /// The client host that holds a lock.
    pub holder: Option<Host>,
    /// Hosts that another fault holds down.
    pub down: BTreeSet<Host>,
}

impl ClusterView {
    fn has_host(&self, name: &Host) -> bool {
        self.nodes.contains(name) || self.absent.contains(name) || self.clients.contains(name)
    }
}

/// A fault with concrete targets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResolvedFault {
    /// The kind's name: `partition`, `kill`, ….
    pub kind: &'static str,
    pub effect: Effect,
    /// A description such as "partition: n1 | n2 n3 (halves)".
    pub description: String,
    /// The hosts that are hit, in order: those killed or stopped, or the ends of the links.
    pub hosts: Vec<Host>,
    /// The directed links that are hit, as (from, to).
    pub links: BTreeSet<(Host, Host)>,
    /// The TCP or UDP port that a link fault is limited to.
    pub port: Option<u16>,
    /// Whether healing leaves the effect in place.
    pub permanent: bool,
}

impl ResolvedFault {
    /// A fault on these hosts.
    pub fn on_hosts(effect: Effect, hosts: Vec<Host>, description: String) -> ResolvedFault {
        let kind = effect.kind().name();
        let permanent = effect.kind().is_permanent();
        ResolvedFault { kind, effect, description, hosts, links: Links::new(), port: None, permanent }
    }

    /// A fault on all ports of these links.
    pub fn on_links(effect: LinkFault, links: BTreeSet<(Host, Host)>, description: String) -> ResolvedFault {
        let hosts: BTreeSet<Host> = links.iter().flat_map(|(from, to)| [from.clone(), to.clone()]).collect();
        ResolvedFault {
            links,
            ..ResolvedFault::on_hosts(Effect::Links(effect), hosts.into_iter().collect(), description)
        }
    }
}

/// Why a fault can't be injected.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum Unresolvable {
    /// No node is known to lead, or the one that does is held down.
    #[error("no leader is known")]
    NoPrimary,
    /// No client host holds a lock.
    #[error("no client host holds a lock")]
    NoHolder,
    /// Every host that could be chosen is held down by another fault.
    #[error("all eligible hosts are already down")]
    AllDown,
    /// The target is too small.
    #[error("the fault needs at least {needed} nodes, but the cluster has {found}")]
    TooFewNodes {
        /// The required number of nodes.
        needed: usize,
        /// The actual number of nodes.
        found: usize,
    },
    /// There are no client hosts.
    #[error("there are no client hosts")]
    NoClients,
    /// A name that no host has.
    #[error("unknown host {0}")]
    UnknownHost(Host),
    /// A link from a host to itself, or no links or hosts at all.
    #[error("the fault selects no hosts or links")]
    Nothing,
    /// A named node was never added, or has been removed.
    #[error("{0} is not a member")]
    NotMember(Host),
    /// The node to add is a member.
    #[error("{0} is already a member")]
    AlreadyMember(Host),
    /// There is no node to add.
    #[error("no absent node is left to add")]
    NoneAbsent,
    /// The fault would remove every member.
    #[error("at least one member must remain")]
    LastMember,
    /// A required node is down.
    #[error("{0} is down")]
    Down(Host),
    /// A planned fault waits for the fault with this number.
    #[error("fault {0} is still in progress")]
    Busy(u64),
    /// A planned fault waits for nodes to return.
    #[error("too many nodes are down to keep a majority")]
    NoMajority,
}

impl Unresolvable {
    /// Whether the error may be temporary, so that retrying makes sense.
    pub fn is_transient(&self) -> bool {
        self.awaits_heal()
            || matches!(self, Unresolvable::NoPrimary | Unresolvable::NoHolder | Unresolvable::NotMember(_))
    }

    /// Whether healing other faults removes the error.
    pub fn awaits_heal(&self) -> bool {
        matches!(self, Unresolvable::AllDown | Unresolvable::Down(_) | Unresolvable::Busy(_) | Unresolvable::NoMajority)
    }
}

impl Fault {
    /// Chooses the fault's targets. `key` is the fault's number in its schedule.
    ///
    /// # Errors
    /// If the cluster currently has no suitable target.
    pub fn resolve(&self, view: &ClusterView, seed: Seed, key: u64) -> Result<ResolvedFault, Unresolvable> {
        let resolver = Resolver { view, seed, key };
        let (label, selector, hosts) = match self {
            Fault::Links { grudge, clients, effect, port } => {
                let (links, text) = resolver.links(grudge, *clients)?;
                let description = format!("{}: {text}", effect.on_port(*port));
                return Ok(ResolvedFault { port: *port, ..ResolvedFault::on_links(*effect, links, description) });
            }
            Fault::Hosts { selector, effect } => (effect.to_string(), selector, resolver.select(selector)?),
            Fault::Admin { selector, effect } => (effect.to_string(), selector, resolver.select_for(effect, selector)?),
        };
        let description = match selector {
            Selector::Names(_) => format!("{label}: {}", list_hosts(&hosts)),
            other => format!("{label}: {} ({})", list_hosts(&hosts), other.name()),
        };
        Ok(ResolvedFault::on_hosts(self.effect(), hosts, description))
    }
}

/// Lists sorted groups of names, with n2 before n10.
fn list_hosts(hosts: &[Host]) -> String {
    let mut names: Vec<&str> = hosts.iter().map(Host::as_str).collect();
    let is_digit = |c: char| c.is_ascii_digit();
    for group in names.chunk_by_mut(|one, other| one.trim_end_matches(is_digit) == other.trim_end_matches(is_digit)) {
        group.sort_by_key(|name| name.len());
    }
    names.join(" ")
}

type Links = BTreeSet<(Host, Host)>;

/// The inputs of one fault's random decisions.
struct Resolver<'a> {
    view: &'a ClusterView,
    seed: Seed,
    key: u64,
}

/// Decision topics, used as the second word of a key, after the fault's number.
const ORDER: u64 = 1;
const SIZE: u64 = 2;
const CLIENTS: u64 = 3;
const PICK: u64 = 4;
const LINK: u64 = 5;

impl Resolver<'_> {
    fn decide(&self, topic: &[u64]) -> duress_core::seed::Decision {
        let key: Vec<u64> = std::iter::once(self.key).chain(topic.iter().copied()).collect();
        self.seed.decide(&key)
    }

    fn shuffled(&self, topic: u64, hosts: &[Host]) -> Vec<Host> {
        shuffled(self.seed, &[self.key, topic], hosts.len()).into_iter().map(|i| hosts[i].clone()).collect()
    }

    /// Selects the nodes of an administrative fault.
    fn select_for(&self, effect: &AdminFault, selector: &Selector) -> Result<Vec<Host>, Unresolvable> {
        if *effect == AdminFault::AddNode {
            return self.select_absent(selector);
        }
        let hosts = match (effect, selector) {
            // A node that is skipped because it is down would keep the old variant.
            (AdminFault::Upgrade(_), Selector::All) => self.view.nodes.clone(),
            _ => self.select(selector)?,
        };
        match hosts.iter().find(|host| self.view.down.contains(*host)) {
            Some(host) if effect.kind() == Kind::Upgrade => Err(Unresolvable::Down(host.clone())),
            _ if effect.kind().changes_membership() && hosts.len() >= self.view.nodes.len() => {
                Err(Unresolvable::LastMember)
            }
            _ => Ok(hosts),
        }
    }

    /// Selects nodes to add. A node that an active fault has removed is added back by that fault.
    fn select_absent(&self, selector: &Selector) -> Result<Vec<Host>, Unresolvable> {
        let view = self.view;
        let mut spare: Vec<Host> = view.absent.iter().filter(|node| !view.down.contains(*node)).cloned().collect();
        match selector {
            Selector::Names(names) => match names.iter().find(|name| !spare.contains(name)) {
                Some(name) if view.nodes.contains(name) => return Err(Unresolvable::AlreadyMember(name.clone())),
                Some(name) if view.absent.contains(name) => return Err(Unresolvable::Down(name.clone())),
                Some(name) => return Err(Unresolvable::UnknownHost(name.clone())),
                None => spare.retain(|node| names.contains(node)),
            },
            Selector::All => {}
            _ => spare = self.decide(&[PICK]).pick(&spare).cloned().into_iter().collect(),
        }
        if spare.is_empty() { Err(Unresolvable::NoneAbsent) } else { Ok(spare) }
    }

    fn select(&self, selector: &Selector) -> Result<Vec<Host>, Unresolvable> {
        let view = self.view;
        let n = view.nodes.len();
        if n < selector.min_nodes() {
            return Err(Unresolvable::TooFewNodes { needed: selector.min_nodes(), found: n });
        }
        let up = |hosts: &[Host]| -> Vec<Host> { hosts.iter().filter(|h| !view.down.contains(*h)).cloned().collect() };
        let count = match selector {
            Selector::Names(names) => {
                if let Some(unknown) = names.iter().find(|name| !view.has_host(name)) {
                    return Err(Unresolvable::UnknownHost(unknown.clone()));
                }
                let hosts: BTreeSet<Host> = names.iter().filter(|name| !view.absent.contains(name)).cloned().collect();
                if hosts.is_empty() {
                    return Err(names.first().cloned().map_or(Unresolvable::Nothing, Unresolvable::NotMember));
                }
                return Ok(hosts.into_iter().collect());
            }
            Selector::Leader => {
                return Ok(vec![self.primary().filter(|p| !view.down.contains(p)).ok_or(Unresolvable::NoPrimary)?]);
            }
            Selector::Holder => {
                let holder = view.holder.clone().ok_or(Unresolvable::NoHolder)?;
                return if view.down.contains(&holder) { Err(Unresolvable::AllDown) } else { Ok(vec![holder]) };
            }
            Selector::Client if view.clients.is_empty() => return Err(Unresolvable::NoClients),
            Selector::Client => {
                let up = up(&view.clients);
                let picked = self.decide(&[PICK]).pick(&up).cloned();
                return Ok(vec![picked.ok_or(Unresolvable::AllDown)?]);
            }
            Selector::Follower | Selector::Followers => {
                let primary = self.primary().ok_or(Unresolvable::NoPrimary)?;
                let mut others = up(&view.nodes);
                others.retain(|node| *node != primary);
                if *selector == Selector::Followers && !others.is_empty() {
                    return Ok(others);
                }
                let picked = self.decide(&[PICK]).pick(&others).cloned();
                return Ok(vec![picked.ok_or(Unresolvable::AllDown)?]);
            }
            Selector::LeaderAndFollower => {
                let mut hosts = self.select(&Selector::Leader)?;
                hosts.extend(self.select(&Selector::Follower)?);
                hosts.sort();
                return Ok(hosts);
            }
            Selector::TriggerNode => return Err(Unresolvable::Nothing),
            Selector::One => 1,
            Selector::Minority => largest_minority(n),
            Selector::Majority => n / 2 + 1,
            Selector::All => n,
        };
        let mut hosts = up(&self.shuffled(ORDER, &view.nodes));
        hosts.truncate(count);
        hosts.sort();
        if hosts.is_empty() { Err(Unresolvable::AllDown) } else { Ok(hosts) }
    }

    fn primary(&self) -> Option<Host> {
        self.view.primaries.iter().find(|primary| self.view.nodes.contains(primary)).cloned()
    }

    /// The directed links of a grudge, with a description.
    fn links(&self, grudge: &Grudge, clients: Sides) -> Result<(Links, String), Unresolvable> {
        let view = self.view;
        let n = view.nodes.len();
        if n < grudge.min_nodes() {
            return Err(Unresolvable::TooFewNodes { needed: grudge.min_nodes(), found: n });
        }
        let name = grudge.name();
        let (grudge, one_way) = match grudge {
            Grudge::OneWay(inner) => (&**inner, true),
            other => (other, false),
        };
        match grudge {
            Grudge::IsolateOne | Grudge::Halves | Grudge::MajorityMinority | Grudge::BareMajority => {
                let order = self.shuffled(ORDER, &view.nodes);
                let first = match grudge {
                    Grudge::IsolateOne => 1,
                    Grudge::Halves => n / 2,
                    Grudge::BareMajority => largest_minority(n),
                    _ => 1 + self.decide(&[SIZE]).below(largest_minority(n) as u64) as usize,
                };
                Ok(self.sides(order[..first].to_vec(), order[first..].to_vec(), None, name, (clients, one_way)))
            }
            Grudge::LeaderAlone => {
                let primary = self.primary().ok_or(Unresolvable::NoPrimary)?;
                let others = view.nodes.iter().filter(|node| **node != primary).cloned().collect();
                Ok(self.sides(vec![primary], others, None, name, (clients, one_way)))
            }
            Grudge::LeaderMinority => {
                let primary = self.primary().ok_or(Unresolvable::NoPrimary)?;
                let mut others = self.shuffled(ORDER, &view.nodes);
                others.retain(|node| *node != primary);
                let rest = others.split_off(largest_minority(n) - 1);
                others.push(primary);
                Ok(self.sides(others, rest, None, name, (clients, one_way)))
            }
            Grudge::Bridge => {
                let mut order = self.shuffled(ORDER, &view.nodes);
                let bridge = order.pop();
                let second = order.split_off(order.len() / 2);
                Ok(self.sides(order, second, bridge, name, (clients, one_way)))
            }
            Grudge::MajoritiesRing => Ok(self.ring()),
            Grudge::RandomAsymmetric => Ok(self.random_asymmetric()),
            Grudge::SingleLink => {
                let order = self.shuffled(ORDER, &view.nodes);
                Ok(named_links(&[(order[0].clone(), order[1].clone())], one_way, name))
            }
            Grudge::HalfOpen => {
                let order = self.shuffled(ORDER, &view.nodes);
                Ok(named_links(&[(order[0].clone(), order[1].clone())], true, name))
            }
            Grudge::ClientFromNode => {
                let client = self.decide(&[CLIENTS]).pick(&view.clients).ok_or(Unresolvable::NoClients)?;
                let node = self.decide(&[PICK]).pick(&view.nodes).ok_or(Unresolvable::Nothing)?;
                Ok(named_links(&[(client.clone(), node.clone())], one_way, name))
            }
            Grudge::Links { links, one_way } => {
                let unknown = |host: &&Host| !view.has_host(host);
                if let Some(host) = links.iter().flat_map(|(from, to)| [from, to]).find(unknown) {
                    return Err(Unresolvable::UnknownHost(host.clone()));
                }
                if links.is_empty() || links.iter().any(|(from, to)| from == to) {
                    return Err(Unresolvable::Nothing);
                }
                Ok(named_links(links, *one_way, name))
            }
            Grudge::Between { groups, one_way } => {
                let mut links = Vec::new();
                for (number, (from, to)) in (0..).zip(groups) {
                    let (from, to) = self.groups(number, from, to)?;
                    let pairs = from.iter().flat_map(|from| to.iter().map(move |to| (from.clone(), to.clone())));
                    links.extend(pairs.filter(|(from, to)| from != to));
                }
                match links.is_empty() {
                    true => Err(Unresolvable::Nothing),
                    false => Ok(named_links(&links, *one_way, name)),
                }
            }
            Grudge::OneWay(_) => Err(Unresolvable::Nothing),
        }
    }

    /// Resolves two groups of hosts. Random picks avoid the other group if possible. Hosts that are down are included,
    /// because their links matter when they return.
    fn groups(&self, number: u64, from: &Selector, to: &Selector) -> Result<(Vec<Host>, Vec<Host>), Unresolvable> {
        let drawn = |selector: &Selector| matches!(selector, Selector::One | Selector::Minority | Selector::Majority);
        let select = |which: u64, selector: &Selector, others: &[Host]| {
            let mut view = ClusterView { down: BTreeSet::new(), ..self.view.clone() };
            if let Selector::Names(_) = selector {
                view.nodes.append(&mut view.absent);
            }
            if drawn(selector) {
                let rest = view.nodes.iter().filter(|node| !others.contains(node)).count();
                view.down.extend(others.iter().filter(|_| rest > 0).cloned());
            }
            Resolver { view: &view, seed: self.seed.derive("groups"), key: self.key * 1_000 + number * 2 + which }
                .select(selector)
        };
        if drawn(from) && !drawn(to) {
            let to = select(1, to, &[])?;
            return Ok((select(0, from, &to)?, to));
        }
        let from = select(0, from, &[])?;
        let to = select(1, to, &from)?;
        Ok((from, to))
    }

    /// Two sides that don't see each other, and perhaps a node that sees both.
    fn sides(
        &self,
        mut first: Vec<Host>,
        mut second: Vec<Host>,
        bridge: Option<Host>,
        name: &str,
        (clients, one_way): (Sides, bool),
    ) -> (Links, String) {
        first.sort();
        second.sort();
        let across = |from: &[Host], to: &[Host]| -> Links {
            let pairs = from.iter().flat_map(|a| to.iter().map(move |b| (a.clone(), b.clone())));
            if one_way { pairs.collect() } else { both_ways(pairs) }
        };
        let mut links = across(&first, &second);
        if clients == Sides::Split {
            let order = self.shuffled(CLIENTS, &self.view.clients);
            let (for_first, for_second) = order.split_at(order.len().div_ceil(2));
            links.append(&mut across(for_first, &second));
            links.append(&mut across(&first, for_second));
            first.extend(for_first.iter().cloned());
            second.extend(for_second.iter().cloned());
        }
        let middle = bridge.map(|node| format!(", {node} sees both")).unwrap_or_default();
        let (between, suffix) = if one_way { ("->", ", one way") } else { ("|", "") };
        (links, format!("{} {between} {}{middle} ({name}{suffix})", list_hosts(&first), list_hosts(&second)))
    }

    /// Each node reaches only itself and its `reach` nearest neighbours on either side of a ring. With four or more
    /// nodes, those `2 * reach + 1` are a majority but not all.
    fn ring(&self) -> (Links, String) {
        let order = self.shuffled(ORDER, &self.view.nodes);
        let n = order.len();
        let name = Grudge::MajoritiesRing.name();
        if n == 3 {
            // A ring of three is fully connected. Cutting one link gives three different majorities.
            return named_links(&[(order[0].clone(), order[1].clone())], false, name);
        }
        let reach = (n / 2).div_ceil(2);
        let mut links = Links::new();
        for i in 0..n {
            for j in 0..n {
                let apart = i.abs_diff(j).min(n - i.abs_diff(j));
                if apart > reach {
                    links.insert((order[i].clone(), order[j].clone()));
                }
            }
        }
        let text =
            format!("each of {} reaches only its {reach} nearest neighbors on either side ({name})", order.join(" "));
        (links, text)
    }

    fn random_asymmetric(&self) -> (Links, String) {
        let nodes = &self.view.nodes;
        let mut pairs = Vec::new();
        let mut one_way = false;
        for i in 0..nodes.len() {
            for j in i + 1..nodes.len() {
                let choice = self.decide(&[LINK, i as u64, j as u64]).below(4);
                one_way |= choice == 1 || choice == 2;
                pairs.push((i, j, choice));
            }
        }
        if !one_way {
            let at = self.decide(&[PICK]).below(pairs.len() as u64) as usize;
            pairs[at].2 = 1 + self.decide(&[SIZE]).below(2);
        }
        let mut links = Vec::new();
        for (i, j, choice) in pairs {
            if choice & 1 != 0 {
                links.push((nodes[i].clone(), nodes[j].clone()));
            }
            if choice & 2 != 0 {
                links.push((nodes[j].clone(), nodes[i].clone()));
            }
        }
        named_links(&links, true, Grudge::RandomAsymmetric.name())
    }
}

/// The largest number that is less than half of `n`.
fn largest_minority(n: usize) -> usize {
    n.saturating_sub(1) / 2
}

fn both_ways(pairs: impl Iterator<Item = (Host, Host)>) -> Links {
    pairs.flat_map(|(a, b)| [(a.clone(), b.clone()), (b, a)]).collect()
}

fn named_links(pairs: &[(Host, Host)], one_way: bool, name: &str) -> (Links, String) {
    let links: Links = if one_way { pairs.iter().cloned().collect() } else { both_ways(pairs.iter().cloned()) };
    // List a link only once if both directions are affected.
    let mut text: BTreeMap<(Host, Host), &str> = BTreeMap::new();
    for (from, to) in &links {
        if !links.contains(&(to.clone(), from.clone())) {
            text.insert((from.clone(), to.clone()), "->");
        } else if from < to {
            text.insert((from.clone(), to.clone()), "<->");
        }
    }
    let text: Vec<String> = text.into_iter().map(|((from, to), arrow)| format!("{from} {arrow} {to}")).collect();
    (links, format!("{} ({name})", text.join(", ")))
}
