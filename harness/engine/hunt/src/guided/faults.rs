//! Draws faults around one node.

use std::time::Duration;

use duress_fault::{
    ClockChange, Clocks, DelayDistribution, DiskFault, Fault, Host, HostFault, Kind, LinkFault, Selector,
};

use super::Repertoire;
use super::cluster::Cluster;
use crate::recipe::random::Random;

/// The hosts of a case, and the scale of its faults.
pub(super) struct FaultSource<'a> {
    pub(super) repertoire: &'a Repertoire,
    pub(super) nodes: Vec<Host>,
    pub(super) clients: Vec<Host>,
    /// The target's failure-detection timeout.
    pub(super) timeout: Duration,
    /// The longest main phase that a later branch can have.
    pub(super) longest_run: Duration,
    /// The permitted error of a clock's rate, in parts per million.
    pub(super) max_rate_error: i32,
}

/// A fault that starts after `lag`.
pub(super) struct Drawn {
    pub(super) fault: Fault,
    pub(super) lag: Duration,
    pub(super) lasts: Duration,
}

fn immediate(fault: Fault, lasts: Duration) -> Vec<Drawn> {
    vec![Drawn { fault, lag: Duration::ZERO, lasts }]
}

/// The nodes at which a fault is aimed.
#[derive(Clone, Copy)]
pub(super) struct Aim<'a> {
    pub(super) cluster: &'a Cluster,
    /// The most likely victim.
    pub(super) focus: usize,
    /// A node that has just been heard from.
    pub(super) peer: Option<usize>,
}

type Link = (Host, Host);

impl FaultSource<'_> {
    /// Faults of one kind.
    pub(super) fn draw(&self, kind: Kind, aim: Aim<'_>, random: &mut Random) -> Vec<Drawn> {
        let Aim { focus, peer, .. } = aim;
        let mut scaled = |low, high| random.scaled(self.timeout, low, high);
        let (short, long) = (scaled(0.01, 0.5), scaled(0.7, 6.0));
        let on_hosts = |selector, effect| Fault::Hosts { selector, effect };
        let fault = match kind {
            Kind::Partition => {
                let lasts = if random.chance(0.15) { short } else { long };
                return cut(self.links(focus, peer, random), lasts);
            }
            Kind::Delay if random.chance(0.25) => {
                let (links, steps) = (self.node_links(focus, peer, random), random.pick(&[3, 4, 6]));
                return self.growing_delay(&links, steps, long, random);
            }
            Kind::ClockRate => return self.drift(focus, random),
            Kind::Delay => return self.delays(focus, peer, if random.chance(0.5) { short } else { long }, random),
            Kind::Crash => Fault::crash(self.victims(aim, random)),
            Kind::PowerLoss => on_hosts(self.victims(aim, random), random.pick(&self.repertoire.power_losses)),
            Kind::Pause => Fault::pause(Selector::Names(vec![self.nodes[focus].clone()])),
            _ => {
                let slow = HostFault::Disk(DiskFault::Slow(random.scaled(self.timeout, 0.03, 3.0)));
                return immediate(on_hosts(self.victims(aim, random), slow), long);
            }
        };
        let is_short = random.chance(if kind == Kind::Pause { 0.2 } else { 0.7 });
        immediate(fault, if is_short { short } else { long / 2 })
    }

    /// Makes the clocks of the focus, or of all other nodes, as fast or as slow as permitted. The fault is never
    /// healed in the main phase: a slow clock would then jump forward, which no bound on the drift allows.
    fn drift(&self, focus: usize, random: &mut Random) -> Vec<Drawn> {
        let (rate, hits_focus) = (self.max_rate_error * random.pick(&[-1, 1]), random.chance(0.5));
        let victims = self.nodes.iter().enumerate().filter(|(node, _)| (*node == focus) == hits_focus);
        let names: Vec<Host> = victims.map(|(_, name)| name.clone()).collect();
        if rate == 0 || names.is_empty() {
            return Vec::new();
        }
        let effect = HostFault::Clock { clocks: Clocks::All, change: ClockChange::Rate(rate) };
        immediate(Fault::Hosts { selector: Selector::Names(names), effect }, self.longest_run)
    }

    /// A partition into a bare majority and the rest, which keeps the cluster working. The minority usually has the
    /// focus, and often the latest writes.
    pub(super) fn regroup(&self, Aim { cluster, focus, .. }: Aim<'_>, random: &mut Random) -> Vec<Drawn> {
        let (mut in_minority, mut order) = (vec![false; self.nodes.len()], random.shuffled(self.nodes.len()));
        if random.chance(0.4) {
            order.sort_by_key(|node| std::cmp::Reverse(cluster.nodes[*node].durable));
        }
        if random.chance(0.75) {
            order.sort_by_key(|node| *node != focus);
        }
        for node in order.into_iter().take((self.nodes.len() - 1) / 2) {
            in_minority[node] = true;
        }
        let links = self.split(&in_minority, random);
        cut(links, random.scaled(self.timeout, 1.5, 8.0))
    }

    /// A congestion that ends in a failure. The replies to a node take longer and longer, and then its messages are lost,
    /// so it still receives replies while the others replace it.
    pub(super) fn strand(&self, node: usize, random: &mut Random) -> Vec<Drawn> {
        let others = self.nodes.iter().filter(|other| **other != self.nodes[node]);
        let incoming: Vec<Link> = others.map(|other| (other.clone(), self.nodes[node].clone())).collect();
        let (steps, lasts) = (random.pick(&[1, 2, 4, 6]), random.scaled(self.timeout, 2.5, 6.0));
        let mut faults = self.growing_delay(&incoming, steps, lasts, random);
        let lag = faults.last().map_or(Duration::ZERO, |last| last.lag) + random.scaled(self.timeout, 0.05, 0.5);
        let outgoing = incoming.into_iter().map(|(from, to)| (to, from)).collect();
        faults.extend(cut(outgoing, lasts).into_iter().map(|drawn| Drawn { lag, ..drawn }));
        faults
    }

    /// Starts a stopped node soon, by a short crash: its end restarts the node.
    pub(super) fn restart(&self, node: usize, random: &mut Random) -> Drawn {
        let fault = Fault::crash(Selector::Names(vec![self.nodes[node].clone()]));
        Drawn { fault, lag: Duration::ZERO, lasts: random.scaled(self.timeout, 0.01, 1.0) }
    }

    /// The focus alone, with others, all nodes except the focus, or those with unsynced writes.
    fn victims(&self, Aim { cluster, focus, .. }: Aim<'_>, random: &mut Random) -> Selector {
        let syncing = self.nodes.iter().zip(&cluster.nodes).filter(|(_, node)| node.unsynced);
        let syncing: Vec<Host> = syncing.map(|(name, _)| name.clone()).collect();
        if !syncing.is_empty() && random.chance(0.2) {
            return Selector::Names(syncing);
        }
        let (with_focus, share) =
            random.pick(&[(true, 0.0), (true, 0.0), (true, 0.0), (true, 0.5), (true, 1.0), (false, 1.0)]);
        let is_hit =
            |node: &usize| if *node == focus { with_focus || self.nodes.len() == 1 } else { random.chance(share) };
        Selector::Names((0..self.nodes.len()).filter(is_hit).map(|node| self.nodes[node].clone()).collect())
    }

    /// Directed links, most of them at the focus.
    fn links(&self, focus: usize, peer: Option<usize>, random: &mut Random) -> Vec<Link> {
        let count = self.nodes.len();
        let other = (focus + 1 + random.below(count.max(2) - 1)) % count;
        let peers: Vec<usize> = match random.below(6) {
            0 => {
                let sides: Vec<bool> = (0..count).map(|node| node == focus || random.chance(0.3)).collect();
                return self.split(&sides, random);
            }
            1 => return self.split(&(0..count).map(|node| node == focus).collect::<Vec<_>>(), random),
            2 => vec![peer.filter(|_| random.chance(0.5)).unwrap_or(other)],
            3 => (0..count).filter(|node| *node != other).collect(),
            4 => (0..count).filter(|_| random.chance(0.5)).collect(),
            _ => (0..count).collect(),
        };
        let (outgoing, incoming) = random.pick(&[(true, true), (true, true), (true, false), (false, true)]);
        let mut links = Vec::new();
        for peer in peers.into_iter().filter(|peer| *peer != focus) {
            let (focus, peer) = (&self.nodes[focus], &self.nodes[peer]);
            links.extend(outgoing.then(|| (focus.clone(), peer.clone())));
            links.extend(incoming.then(|| (peer.clone(), focus.clone())));
        }
        links
    }

    /// The links between two sides. Client hosts sometimes take sides too, which keeps them at a deposed leader.
    fn split(&self, sides: &[bool], random: &mut Random) -> Vec<Link> {
        let mut hosts: Vec<(&Host, bool)> = self.nodes.iter().zip(sides.iter().copied()).collect();
        if random.chance(0.5) {
            let first = random.below(2);
            hosts.extend(self.clients.iter().zip(first..).map(|(client, index)| (client, index % 2 == 0)));
        }
        let mut links = Vec::new();
        for (index, (node, side)) in hosts.iter().enumerate().take(self.nodes.len()) {
            for (other, _) in hosts[index + 1..].iter().filter(|(_, other)| other != side) {
                links.extend([((*node).clone(), (*other).clone()), ((*other).clone(), (*node).clone())]);
            }
        }
        links
    }

    /// Delays the messages that are sent during `lasts`, often beyond an election. A short fault holds back single
    /// messages.
    fn delays(&self, focus: usize, peer: Option<usize>, lasts: Duration, random: &mut Random) -> Vec<Drawn> {
        let links = self.node_links(focus, peer, random);
        let is_uniform = links.len() > MAX_SEPARATE_DELAYS || random.chance(0.5);
        let mut delay = |links: &[Link]| {
            let by = random.scaled(self.timeout, 0.2, 5.0);
            Drawn { fault: constant_delay(links, by), lag: Duration::ZERO, lasts }
        };
        links.chunks(if is_uniform { usize::MAX } else { 1 }).map(&mut delay).collect()
    }

    /// A delay that grows in steps that are too small for the failure detector, as when a queue fills.
    fn growing_delay(&self, links: &[Link], steps: u32, lasts: Duration, random: &mut Random) -> Vec<Drawn> {
        let (step, steps) = (random.scaled(self.timeout, 0.35, 0.8), if links.is_empty() { 0 } else { steps });
        let stage = |done: u32| {
            let (lag, left) = (step / 2 * done, step / 2 * (steps - done));
            Drawn { fault: constant_delay(links, step * (done + 1)), lag, lasts: lasts + left }
        };
        (0..steps).map(stage).collect()
    }

    fn node_links(&self, focus: usize, peer: Option<usize>, random: &mut Random) -> Vec<Link> {
        let mut links = self.links(focus, peer, random);
        links.retain(|(from, to)| self.nodes.contains(from) && self.nodes.contains(to));
        links
    }
}

/// Up to this many links may each get their own delay.
const MAX_SEPARATE_DELAYS: usize = 4;

fn cut(links: Vec<Link>, lasts: Duration) -> Vec<Drawn> {
    if links.is_empty() { Vec::new() } else { immediate(on_links(&links, LinkFault::Cut), lasts) }
}

fn constant_delay(links: &[Link], by: Duration) -> Fault {
    on_links(links, LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant })
}

fn on_links(links: &[Link], effect: LinkFault) -> Fault {
    Fault::links(crate::case::grudge_of(links), effect)
}
