//! Hosts, their addresses, and the frames in flight between them. Faults use the same decisions as the fabric.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};
use std::ops::Range;
use std::time::Duration;

use duress_core::seed::Seed;
use duress_deploy_api::flows::{FlowRule, ReplyLoss};
use duress_deploy_api::links::{Link, LinkCounters, Rule};
use duress_deploy_api::{Error, Host};
use duress_network::{
    ActiveFlow, ActiveRule, Delivery, DropCause, FrameAction, FrameInfo, FrameRule, PortId, Shaper, decide, loses_reply,
};

use super::packet::{Frame, Header, Packet, Segment, SegmentKind, SocketId};

/// The one-way latency of a healthy link is between this and twice this, in nanoseconds.
const LATENCY: u64 = 100_000;
/// Frames beyond this many bytes in flight are dropped, and counted as overflowed.
const MAX_BYTES_IN_FLIGHT: usize = 256 << 20;
const MAX_HOSTS: usize = 250;
/// An address is this prefix, the number of times that the host was renumbered, and the host's index.
const PREFIX: [u8; 2] = [10, 86];
/// The last address of the network, whose prefix has 15 bits.
const SUBNET_BROADCAST: Ipv4Addr = Ipv4Addr::new(PREFIX[0], PREFIX[1] + 1, 255, 255);

/// Whether an address stands for several hosts.
pub(crate) fn is_group(ip: IpAddr) -> bool {
    matches!(ip, IpAddr::V4(ip) if ip.is_multicast() || ip.is_broadcast() || ip == SUBNET_BROADCAST)
}

/// Converts to nanoseconds, capped at a century so that sums cannot overflow.
pub(crate) fn nanos(duration: Duration) -> u64 {
    duration.min(Duration::from_secs(100 * 365 * 86_400)).as_nanos() as u64
}

/// One directed link.
#[derive(Clone, Default)]
pub(crate) struct LinkState {
    pub(crate) active: ActiveRule,
    pub(crate) flows: Vec<ActiveFlow>,
    pub(crate) counters: LinkCounters,
    next_frame: u64,
    /// When the latest frame would arrive without faults. A healthy link keeps the order of its frames.
    last_arrival: u64,
    shapers: BTreeMap<Option<u16>, Shaper>,
    /// The stream position from which each connection's byte limit counts.
    limit_starts: BTreeMap<SocketId, u64>,
}

impl LinkState {
    pub(crate) fn set_flows(&mut self, flows: &[FlowRule], now: u64) {
        let new = ActiveFlow::replacing(&self.flows, flows, now);
        if !ActiveFlow::keeps_byte_limit(&self.flows, &new) {
            self.limit_starts.clear();
        }
        self.flows = new;
    }

    fn rule_for(&self, frame: &Frame) -> FrameRule {
        let ports = [frame.from.address.port(), frame.to.address.port()];
        FrameRule::new(self.active, &self.flows, |port| ports.contains(&port))
    }

    /// The number of bytes that still pass, if the frame exceeds its connection's byte limit.
    fn exceeds(&mut self, frame: &Frame, limit: u64) -> Option<usize> {
        let Header::Tcp(socket, segment) = frame.header else { return None };
        if frame.payload.is_empty() {
            return None;
        }
        let end = self.limit_starts.entry(socket).or_insert(segment.sequence).saturating_add(limit);
        Some(end.saturating_sub(segment.sequence) as usize).filter(|left| *left < frame.payload.len())
    }

    fn count_arrival(&mut self, frame: &Frame) {
        self.counters.frames += 1;
        self.counters.bytes += frame.wire_size() as u64;
    }

    fn count_drop(&mut self, cause: DropCause) {
        *match cause {
            DropCause::Cut => &mut self.counters.dropped,
            DropCause::Flap => &mut self.counters.flapped,
            DropCause::Loss => &mut self.counters.lost,
            DropCause::BlackHole => &mut self.counters.black_holed,
        } += 1;
    }
}

/// All hosts and links. Host 0 is the controller's.
pub(crate) struct Wire {
    seed: Seed,
    latency_seed: Seed,
    hosts: Vec<(Host, Ipv4Addr)>,
    links: BTreeMap<(usize, usize), LinkState>,
    /// The frames with their times of sending. Keyed by arrival time, then by order of sending.
    in_flight: BTreeMap<(u64, u64), (u64, Frame)>,
    bytes_in_flight: usize,
    queued: u64,
    /// The connecting ends of the connections that a rule has reset.
    reset: BTreeSet<SocketId>,
    /// By host.
    reply_losses: BTreeMap<usize, ReplyLoss>,
    /// The addresses that hosts have added to their interfaces, in order.
    pub(crate) added_addresses: Vec<(usize, Ipv4Addr)>,
    /// The added routes, by host and destination: the gateway, and the preferred source.
    pub(crate) added_routes: BTreeMap<(usize, IpAddr), (Ipv4Addr, Option<Ipv4Addr>)>,
    /// Packets that arrived or were dropped, until the caller takes them.
    pub(crate) trace: Vec<Packet>,
}

impl Wire {
    pub(super) fn new(seed: Seed) -> Wire {
        Wire {
            seed: seed.derive("link faults"),
            latency_seed: seed.derive("link latency"),
            hosts: vec![("controller".into(), Ipv4Addr::new(PREFIX[0], PREFIX[1], 255, 0))],
            links: BTreeMap::new(),
            in_flight: BTreeMap::new(),
            bytes_in_flight: 0,
            queued: 0,
            added_addresses: Vec::new(),
            added_routes: BTreeMap::new(),
            reset: BTreeSet::new(),
            reply_losses: BTreeMap::new(),
            trace: Vec::new(),
        }
    }

    /// A copy with the same hosts and rules, and no frame in flight.
    pub(super) fn without_frames(&self) -> Wire {
        let hosts = self.hosts.clone();
        let links = self.links.clone();
        Wire {
            hosts,
            links,
            added_addresses: self.added_addresses.clone(),
            added_routes: self.added_routes.clone(),
            in_flight: BTreeMap::new(),
            bytes_in_flight: 0,
            reset: BTreeSet::new(),
            reply_losses: BTreeMap::new(),
            trace: Vec::new(),
            ..*self
        }
    }

    /// Counts the frames that a [copy](Self::without_frames) has carried.
    pub(super) fn take_counters(&mut self, copy: Wire) {
        for (ends, LinkState { counters, next_frame, .. }) in copy.links {
            let link = self.link(ends);
            (link.counters, link.next_frame) = (counters, next_frame);
        }
    }

    pub(crate) fn add_host(&mut self, name: Host) -> Result<(), Error> {
        if self.hosts.len() > MAX_HOSTS {
            return Err(Error::failed(format!("the number of hosts exceeds the limit of {MAX_HOSTS}")));
        }
        self.hosts.push((name, Ipv4Addr::new(PREFIX[0], PREFIX[1], 0, self.hosts.len() as u8)));
        Ok(())
    }

    /// The indices of all hosts except the controller's.
    pub(super) fn hosts(&self) -> Range<usize> {
        1..self.hosts.len()
    }

    pub(crate) fn host(&self, name: &str) -> Result<usize, Error> {
        let index = self.hosts().find(|index| self.hosts[*index].0 == name);
        index.ok_or_else(|| Error::failed(format!("unknown host {name}")))
    }

    pub(crate) fn ends(&self, (from, to): &Link) -> Result<(usize, usize), Error> {
        match (self.host(from), self.host(to)) {
            (Ok(from), Ok(to)) if from != to => Ok((from, to)),
            _ => Err(Error::failed(format!("unknown link {from} -> {to}"))),
        }
    }

    pub(crate) fn link(&mut self, ends: (usize, usize)) -> &mut LinkState {
        self.links.entry(ends).or_default()
    }

    pub(crate) fn reply_loss(&mut self, host: usize) -> &mut ReplyLoss {
        self.reply_losses.entry(host).or_default()
    }

    pub(crate) fn address(&self, host: usize) -> Ipv4Addr {
        self.hosts[host].1
    }

    pub(crate) fn renumber(&mut self, host: usize) -> Result<Ipv4Addr, Error> {
        let (name, address) = &mut self.hosts[host];
        let [a, b, moves, own] = address.octets();
        let moves =
            moves.checked_add(1).ok_or_else(|| Error::failed(format!("{name} has used all of its addresses")))?;
        *address = Ipv4Addr::new(a, b, moves, own);
        Ok(*address)
    }

    pub(super) fn owns(&self, host: usize, address: IpAddr) -> bool {
        address.is_loopback() || address == self.address(host) || self.added(host).any(|added| added == address)
    }

    pub(crate) fn added(&self, host: usize) -> impl Iterator<Item = Ipv4Addr> {
        self.added_addresses.iter().filter(move |(owner, _)| *owner == host).map(|(_, address)| *address)
    }

    /// The address from which an unbound socket of `host` sends.
    pub(super) fn source(&self, host: usize, destination: IpAddr) -> Ipv4Addr {
        let preferred = self.added_routes.get(&(host, destination)).and_then(|(_, source)| *source);
        preferred.or_else(|| self.added(host).find(|own| *own == destination)).unwrap_or(self.address(host))
    }

    /// The host that has, or once had, an address as seen from the host `from`.
    pub(super) fn route(&self, from: usize, address: IpAddr) -> Option<usize> {
        let [a, b, _, host] = match address {
            _ if address.is_loopback() || self.added(from).any(|own| own == address) => return Some(from),
            IpAddr::V4(direct) => self.added_routes.get(&(from, address)).map_or(direct, |route| route.0).octets(),
            IpAddr::V6(_) => return None,
        };
        Some(usize::from(host)).filter(|host| [a, b] == PREFIX && *host < self.hosts.len())
    }

    /// The least latency of the frames of a connection and the key of their decisions, unless a fault could affect this
    /// frame or its acknowledgement.
    pub(super) fn healthy_latency(&self, frame: &Frame) -> Option<(u64, u64)> {
        let from = frame.from.host;
        let to = frame.to.host;
        if !self.owns(from, frame.from.address.ip()) || !self.owns(to, frame.to.address.ip()) {
            return None;
        }
        if from == to {
            return Some((0, 0));
        }
        if self.reply_losses.get(&from).is_some_and(|loss| loss.share > 0) {
            return None;
        }
        for ends in [(from, to), (to, from)] {
            let rule = self.links.get(&ends)?.rule_for(frame);
            if rule.active.rule != Rule::OPEN || rule.reset_after.is_some() {
                return None;
            }
        }
        Some((LATENCY, self.latency_seed.decide(&frame.key(0)).below(u64::MAX)))
    }

    /// Applies the link's rule to a frame and queues the result.
    pub(super) fn send(&mut self, now: u64, frame: Frame) {
        let from = frame.from.host;
        let to = frame.to.host;
        if !self.owns(from, frame.from.address.ip()) {
            return self.record_drop(now, &frame);
        }
        if from == to {
            return self.queue(now, now, frame);
        }
        let link = self.links.entry((from, to)).or_default();
        let number = link.next_frame;
        let rule = link.rule_for(&frame);
        link.next_frame += 1;
        let latency = LATENCY + self.latency_seed.decide(&frame.key(number)).below(LATENCY);
        link.last_arrival = link.last_arrival.max(now + latency);
        let arrival = link.last_arrival;
        if let (Some(loss), Header::Tcp(receiver, _)) = (self.reply_losses.get_mut(&from), frame.header)
            && !(receiver.is_accepted() || frame.payload.is_empty() || rule.active.rule.drop)
            && loses_reply(loss.share, self.seed, (from, to), number)
        {
            loss.lost += u64::from(self.reset.insert(receiver));
            return self.reset(now, arrival, &frame);
        }
        let is_tcp = matches!(frame.header, Header::Tcp(_, segment) if segment.kind != SegmentKind::Reset);
        let info = FrameInfo { number, packet: frame.packet_size() as u32, is_tcp, age: rule.active.age(now) };
        let ports = duress_network::Link { from: PortId::new(from as u16), to: PortId::new(to as u16) };
        match decide(&rule.active.rule, self.seed, ports, &info) {
            FrameAction::Drop(cause) => {
                link.count_drop(cause);
                self.record_drop(now, &frame);
            }
            FrameAction::Reset => self.reset(now, arrival, &frame),
            FrameAction::Deliver(delivery) => match rule.reset_after.and_then(|limit| link.exceeds(&frame, limit)) {
                None => self.deliver(now, arrival, frame, delivery, &rule),
                Some(length) => {
                    let part = Frame { payload: frame.payload[..length].to_vec(), ..frame };
                    self.deliver(now, arrival, part, delivery, &rule);
                    self.reset(now, arrival + nanos(delivery.after), &frame);
                }
            },
        }
    }

    fn deliver(&mut self, now: u64, arrival: u64, mut frame: Frame, delivery: Delivery, rule: &FrameRule) {
        let ends = (frame.from.host, frame.to.host);
        let counters = &mut self.link(ends).counters;
        counters.delayed += u64::from(!delivery.after.is_zero());
        counters.reordered += u64::from(delivery.reordered);
        counters.duplicated += u64::from(delivery.twice);
        if let Some(flip) = delivery.flip.filter(|_| !frame.payload.is_empty()) {
            counters.corrupted += 1;
            if !flip.unnoticed {
                return self.record_drop(now, &frame);
            }
            let bit = flip.position.below(frame.payload.len() as u64 * 8) as usize;
            frame.payload[bit / 8] ^= 1 << (bit % 8);
        }
        for frame in std::iter::repeat_n(frame, 1 + usize::from(delivery.twice)) {
            let link = self.link(ends);
            let mut due = arrival;
            if let Some(rate) = rule.active.rule.rate {
                let Some(leaves) = link.shapers.entry(rule.shaper).or_default().admit(due, frame.wire_size(), rate)
                else {
                    link.counters.tail_dropped += 1;
                    self.record_drop(now, &frame);
                    continue;
                };
                link.counters.shaped += 1;
                due = leaves;
            }
            self.queue(now, due + nanos(delivery.after), frame);
        }
    }

    /// Resets the connection that would carry a segment, if the rule of the segment's link says so.
    pub(super) fn reset_if_selected(&mut self, now: u64, frame: &Frame) {
        let from = frame.from.host;
        let to = frame.to.host;
        let rules = [(from, to), (to, from)].map(|ends| self.link(ends).rule_for(frame).active);
        if rules[0].rule.reset && FrameRule::resets_now(rules, now) {
            self.forge_resets(now, now + 2 * LATENCY, frame);
        }
    }

    /// Answers a segment with resets to both ends.
    fn reset(&mut self, now: u64, due: u64, frame: &Frame) {
        self.record_drop(now, frame);
        self.forge_resets(now, due, frame);
    }

    fn forge_resets(&mut self, now: u64, due: u64, frame: &Frame) {
        let Header::Tcp(socket, _) = frame.header else { return };
        let is_first = self.reset.insert(socket.min(socket.peer()));
        self.link((frame.from.host, frame.to.host)).counters.reset += u64::from(is_first);
        let to_sender = frame.reply(Header::Tcp(socket.peer(), Segment::default()));
        self.queue(now, due, to_sender.reply(Header::Tcp(socket, Segment::default())));
        self.queue(now, due, to_sender);
    }

    fn queue(&mut self, now: u64, due: u64, frame: Frame) {
        if self.bytes_in_flight > MAX_BYTES_IN_FLIGHT {
            self.link((frame.from.host, frame.to.host)).counters.overflowed += 1;
            return;
        }
        self.bytes_in_flight += frame.wire_size();
        self.queued += 1;
        self.in_flight.insert((due, self.queued), (now, frame));
    }

    /// The frames in flight with their times of arrival, from the earliest on.
    pub(super) fn arrivals(&self) -> impl Iterator<Item = (u64, &Frame)> {
        self.in_flight.iter().map(|((due, _), (_, frame))| (*due, frame))
    }

    pub(super) fn next_arrival(&self) -> Option<u64> {
        self.in_flight.first_key_value().map(|((due, _), _)| *due)
    }

    /// Removes the earliest frame, and returns it unless its link was cut or its destination renumbered meanwhile.
    pub(super) fn arrive(&mut self) -> Option<Frame> {
        let ((now, _), (sent, frame)) = self.in_flight.pop_first()?;
        self.bytes_in_flight -= frame.wire_size();
        let link = self.link((frame.from.host, frame.to.host));
        let active = link.rule_for(&frame).active;
        let is_cut = active.rule.is_cut_at(active.age(now));
        if is_cut {
            link.count_drop(if active.rule.drop { DropCause::Cut } else { DropCause::Flap });
        } else {
            link.count_arrival(&frame);
        }
        let dropped = is_cut || !(self.owns(frame.to.host, frame.to.address.ip()) || is_group(frame.to.address.ip()));
        self.record(sent, now, &frame, dropped);
        (!dropped).then_some(frame)
    }

    /// Counts and records a frame that the kernel has carried.
    pub(super) fn record_arrival(&mut self, sent: u64, now: u64, frame: &Frame) {
        self.link((frame.from.host, frame.to.host)).count_arrival(frame);
        self.record(sent, now, frame, false);
    }

    pub(super) fn name(&self, host: usize) -> Option<&Host> {
        Some(&self.hosts.get(host)?.0)
    }

    /// Records a frame that is dropped as it is sent.
    fn record_drop(&mut self, now: u64, frame: &Frame) {
        self.record(now, now, frame, true);
    }

    fn record(&mut self, sent: u64, time: u64, frame: &Frame, dropped: bool) {
        let Some((protocol, kind)) = frame.traced_as() else { return };
        let [from, to] = [frame.from, frame.to].map(|end| (self.hosts[end.host].0.clone(), end.address.port()));
        self.trace.push(Packet { time, sent, from, to, protocol, kind, dropped, payload: frame.payload.clone() });
    }
}
