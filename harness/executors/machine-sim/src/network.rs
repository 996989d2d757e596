//! The simulated links and connections between hosts.
//!
//! Hosts are indexed with the nodes first, then the client hosts. Every ordered pair of hosts is a link. With the
//! stream transport, every ordered pair of nodes also has one connection, which models the real node's transport:
//! packets are retransmitted at growing intervals, a second without an acknowledgement breaks the connection and loses
//! the messages in flight, and reconnection is attempted five times a second.
//!
//! Real nodes connect to all peers when they start. That takes quadratic time, so the nodes of a cluster that is too
//! large to run as processes connect on first use instead. The tables with an entry per link start as zeroed memory, of
//! which the operating system provides only the pages that a run touches.

use std::collections::{BTreeMap, VecDeque};
use std::ops::RangeInclusive;

use crate::erased::ValueHandle;
use crate::link_faults::LinkFaults;
use crate::numbering::Numberer;
use crate::plan::{LatencyNanos, Network, Transport};

const MILLISECOND: u64 = 1_000_000;

/// The retransmission times of an unacknowledged packet, measured from the first transmission. TCP doubles the interval
/// each time.
pub(crate) const RESEND: [u64; 3] = [200 * MILLISECOND, 600 * MILLISECOND, 1000 * MILLISECOND];
/// The retransmission times on a client's connection. The kernel keeps retransmitting after the client has given up, so
/// an abandoned request can reach its node once the link heals. Real TCP continues for longer, but a run has ended by
/// then.
pub(crate) const RESEND_CLIENT: [u64; 8] = [
    200 * MILLISECOND,
    600 * MILLISECOND,
    1_400 * MILLISECOND,
    3_000 * MILLISECOND,
    6_200 * MILLISECOND,
    12_600 * MILLISECOND,
    25_400 * MILLISECOND,
    51_000 * MILLISECOND,
];
/// A connection between nodes breaks after this long without an acknowledgement.
pub(crate) const ACK_TIMEOUT: u64 = 1000 * MILLISECOND;
/// The initial and maximum reconnection backoff.
pub(crate) const BACKOFF: (u64, u64) = (20 * MILLISECOND, 200 * MILLISECOND);
/// A client's connect timeout.
pub(crate) const CONNECT_TIMEOUT: u64 = 500 * MILLISECOND;
/// The maximum number of messages queued for an unreachable node. On overflow, all are dropped. The real node has a
/// roughly equivalent limit in bytes.
pub(crate) const MAX_WAITING: usize = 512;

/// The largest cluster whose nodes connect to all peers when they start.
const MAX_FULL_MESH: usize = 128;
/// A link's latency multiplier is counted in units of its reciprocal.
const FACTOR_UNIT: u32 = 256;

/// The state of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ConnectionState {
    /// Established and working.
    Up,
    /// Sent data has not been acknowledged.
    Stalled { since: u64, resends: u8 },
    /// Disconnected; the next attempt follows after `backoff`.
    Down { backoff: u64 },
    /// Disconnected until the next message is sent.
    Unused,
}

/// The connection of one node to another, which carries messages one way.
#[derive(Clone, Debug)]
pub(crate) struct Connection {
    /// The sender and the receiver.
    ends: (u16, u16),
    pub(crate) state: ConnectionState,
    /// Incremented to invalidate the connection's pending timers.
    pub(crate) epoch: u32,
    /// The receiver's incarnation when the connection was made.
    pub(crate) incarnation: u32,
    /// The arrival time of the last message, used to preserve order.
    pub(crate) last_arrival: u64,
    /// Messages awaiting transmission or retransmission.
    pub(crate) waiting: VecDeque<ValueHandle>,
    /// Whether messages arrive but their acknowledgements don't, because the reverse link is cut.
    pub(crate) acks_lost: bool,
    /// The start of the current series of consecutive losses.
    pub(crate) losing_since: Option<u64>,
}

impl Connection {
    fn new(from: usize, to: usize, state: ConnectionState) -> Connection {
        Connection {
            ends: (from as u16, to as u16),
            state,
            epoch: 0,
            incarnation: 0,
            last_arrival: 0,
            waiting: VecDeque::new(),
            acks_lost: false,
            losing_since: None,
        }
    }
}

/// All links.
#[derive(Clone, Debug)]
pub(crate) struct Links {
    hosts: usize,
    nodes: usize,
    pub(crate) transport: Transport,
    pub(crate) latency: LatencyNanos,
    /// Per link: the latency multiplier minus one, in units of 1/[`FACTOR_UNIT`].
    slowdowns: Vec<u32>,
    /// Per link: how many faults cut it.
    cuts: Vec<u16>,
    /// Per link: the longest active delay, in nanoseconds.
    delays: Vec<u64>,
    /// The active delays of each link that has any.
    delayed: BTreeMap<usize, Vec<u64>>,
    /// Assigns sequence numbers. A message's number and its link's key form the key of its decisions.
    pub(crate) numbers: Numberer,
    /// Per link: the messages whose delivery is randomized. Empty if all are.
    randomized: Vec<Vec<RangeInclusive<u64>>>,
    /// Per link: packets dropped by cuts.
    pub(crate) dropped: Vec<u64>,
    /// The other active link faults.
    pub(crate) faults: LinkFaults,
    /// The current time.
    pub(crate) now: u64,
    /// In a full mesh, one per directed pair of nodes. Otherwise in order of first use.
    pub(crate) connections: Vec<Connection>,
    /// Per directed pair of nodes: the index of its connection plus one, or zero. Empty in a full mesh.
    opened: Vec<u32>,
}

impl Default for Links {
    fn default() -> Self {
        Links {
            hosts: 0,
            nodes: 0,
            transport: Transport::Stream,
            latency: LatencyNanos::default(),
            slowdowns: Vec::new(),
            cuts: Vec::new(),
            delays: Vec::new(),
            delayed: BTreeMap::new(),
            numbers: Numberer::default(),
            randomized: Vec::new(),
            dropped: Vec::new(),
            faults: LinkFaults::default(),
            now: 0,
            connections: Vec::new(),
            opened: Vec::new(),
        }
    }
}

/// A host's key in decisions, independent of the number of nodes.
pub(crate) fn host_key(host: usize, nodes: usize) -> u64 {
    match host.checked_sub(nodes) {
        None => host as u64,
        Some(client) => 0x100 + client as u64,
    }
}

impl Links {
    /// Resets to fault-free links. `slower` draws a link's slowdown, from 0.0 to 1.0.
    pub(crate) fn reset(
        &mut self,
        nodes: usize,
        clients: usize,
        network: &Network,
        mut slower: impl FnMut(u64) -> f64,
    ) {
        let hosts = nodes + clients;
        self.hosts = hosts;
        self.nodes = nodes;
        self.transport = network.transport;
        self.latency = network.latency.compile();
        self.randomized.clear();
        self.slowdowns = vec![0; hosts * hosts];
        if network.spread > 1.0 {
            for link in 0..hosts * hosts {
                let factor = 1.0 + (network.spread.min(1000.0) - 1.0) * slower(self.key(link));
                self.slowdowns[link] = (f64::from(FACTOR_UNIT) * factor) as u32 - FACTOR_UNIT;
            }
        }
        self.cuts = vec![0; hosts * hosts];
        self.delays = vec![0; hosts * hosts];
        self.dropped = vec![0; hosts * hosts];
        self.delayed.clear();
        self.faults.reset(hosts * hosts);
        self.now = 0;
        self.connections.clear();
        if self.is_full_mesh() {
            let down = ConnectionState::Down { backoff: BACKOFF.0 };
            self.connections.extend((0..nodes * nodes).map(|at| Connection::new(at / nodes, at % nodes, down)));
            self.opened.clear();
        } else {
            self.opened = vec![0; nodes * nodes];
        }
    }

    /// Whether nodes connect to all peers when they start.
    pub(crate) fn is_full_mesh(&self) -> bool {
        self.nodes <= MAX_FULL_MESH
    }

    pub(crate) fn link(&self, from: usize, to: usize) -> usize {
        from * self.hosts + to
    }

    /// The index of a connection, unless it has never been used.
    #[inline]
    pub(crate) fn existing_connection(&self, from: usize, to: usize) -> Option<usize> {
        let pair = from * self.nodes + to;
        self.opened.get(pair).map_or(Some(pair), |entry| (*entry as usize).checked_sub(1))
    }

    /// The index of a connection, which is created if necessary.
    #[inline]
    pub(crate) fn connection(&mut self, from: usize, to: usize) -> usize {
        self.existing_connection(from, to).unwrap_or_else(|| {
            self.connections.push(Connection::new(from, to, ConnectionState::Unused));
            self.opened[from * self.nodes + to] = self.connections.len() as u32;
            self.connections.len() - 1
        })
    }

    /// The sender and receiver of a connection.
    pub(crate) fn ends(&self, connection: usize) -> (usize, usize) {
        let (from, to) = self.connections[connection].ends;
        (from.into(), to.into())
    }

    #[inline]
    pub(crate) fn open(&self, from: usize, to: usize) -> bool {
        let link = self.link(from, to);
        self.cuts[link] == 0 && (self.faults.is_empty() || !self.faults.is_flapped_down(link, self.now))
    }

    /// Whether a packet passes a link. Counts the packet if it is dropped.
    #[inline]
    pub(crate) fn passes(&mut self, from: usize, to: usize) -> bool {
        let link = self.link(from, to);
        let open = self.open(from, to);
        self.dropped[link] += u64::from(!open);
        open
    }

    /// Restricts randomization to these messages of a link, and to those given for other links in further calls.
    pub(crate) fn randomize_only(&mut self, link: Option<usize>, messages: &[RangeInclusive<u64>]) {
        self.randomized.resize_with(self.hosts * self.hosts, Vec::new);
        if let Some(link) = link {
            self.randomized[link] = messages.to_vec();
        }
    }

    /// Randomizes the delivery of all further messages, with this latency.
    pub(crate) fn randomize_all(&mut self, latency: LatencyNanos) {
        self.randomized.clear();
        self.latency = latency;
    }

    /// Whether a message is exempt from random latency, loss, duplication and reordering.
    #[inline]
    pub(crate) fn is_derandomized(&self, link: usize, number: u64) -> bool {
        !self.randomized.is_empty() && !self.randomized[link].iter().any(|range| range.contains(&number))
    }

    /// A link's key in decisions, independent of the number of hosts.
    #[inline]
    pub(crate) fn key(&self, link: usize) -> u64 {
        // A 32-bit division is faster.
        let from = link as u32 / self.hosts as u32;
        let to = link as u32 % self.hosts as u32;
        host_key(from as usize, self.nodes) << 16 | host_key(to as usize, self.nodes)
    }

    /// The next sequence number on a link. A node's link to itself numbers its disk syncs.
    pub(crate) fn number(&mut self, link: usize) -> u64 {
        self.numbers.next(link, self.now)
    }

    /// Applies a link's multiplier and active delay to the base latency `drawn`.
    pub(crate) fn transit_time(&self, link: usize, drawn: u64) -> u64 {
        let own = match self.slowdowns[link] {
            0 => drawn,
            slowdown => drawn / u64::from(FACTOR_UNIT) * u64::from(FACTOR_UNIT + slowdown),
        };
        own + self.delays[link]
    }

    pub(crate) fn cut(&mut self, link: usize) {
        self.cuts[link] += 1;
    }

    pub(crate) fn is_cut(&self, link: usize) -> bool {
        self.cuts[link] > 0
    }

    pub(crate) fn heal_cut(&mut self, link: usize) {
        self.cuts[link] -= 1;
    }

    /// The links between a host and all others, in both directions.
    pub(crate) fn around(&self, host: usize) -> impl Iterator<Item = usize> + use<> {
        let hosts = self.hosts;
        (0..hosts)
            .filter(move |other| *other != host)
            .flat_map(move |other| [host * hosts + other, other * hosts + host])
    }

    pub(crate) fn delay(&mut self, link: usize, by: u64) {
        self.delayed.entry(link).or_default().push(by);
        self.delays[link] = self.delays[link].max(by);
    }

    pub(crate) fn undelay(&mut self, link: usize, by: u64) {
        let active = self.delayed.entry(link).or_default();
        if let Some(at) = active.iter().position(|delay| *delay == by) {
            active.swap_remove(at);
        }
        self.delays[link] = active.iter().copied().max().unwrap_or_default();
    }

    pub(crate) fn delay_of(&self, link: usize) -> u64 {
        self.delays[link]
    }
}
