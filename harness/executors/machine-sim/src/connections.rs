//! Delivers messages between nodes, over streams or as datagrams.

use duress_target_api::NodeId;

use crate::erased::ValueHandle;
use crate::event::{Event, NodeInput};
use crate::link_faults::{HEADERS, PacketFate};
use crate::network::{ACK_TIMEOUT, BACKOFF, ConnectionState, MAX_WAITING, RESEND};
use crate::observer::SimEvent;
use crate::plan::Transport;
use crate::state::{ActiveRun, topic};

impl ActiveRun<'_> {
    /// The time until a message that was sent now on a link arrives.
    pub(crate) fn latency(&mut self, from_host: usize, to_host: usize) -> u64 {
        let link = self.s.links.link(from_host, to_host);
        let number = self.s.links.number(link);
        if self.s.links.is_derandomized(link, number) {
            return self.s.links.transit_time(link, self.s.links.latency.middle());
        }
        let decision = self.decide(topic::LATENCY, self.s.links.key(link), number);
        self.s.links.transit_time(link, self.s.links.latency.draw(decision))
    }

    /// A node sends a message to another.
    pub(crate) fn send(&mut self, from: usize, to: usize, message: ValueHandle) {
        self.s.stats.messages += 1;
        if self.plan.count_bytes {
            self.s.stats.bytes += self.machines.size(&message) as u64;
        }
        self.observe(|machines| SimEvent::Sent {
            from: NodeId(from as u16),
            to: NodeId(to as u16),
            message: machines.show(&message),
        });
        match self.s.links.transport {
            Transport::Stream => self.send_on_connection(from, to, message),
            Transport::Datagram => self.send_datagram(from, to, message),
        }
    }

    /// Applies the link's faults to a packet. A packet without contents belongs to a handshake.
    #[inline]
    pub(crate) fn packet_fate(&mut self, link: usize, number: u64, contents: Option<&ValueHandle>) -> PacketFate {
        match self.s.links.faults.is_empty() {
            true => PacketFate::default(),
            false => self.apply_link_faults(link, number, contents),
        }
    }

    fn apply_link_faults(&mut self, link: usize, number: u64, contents: Option<&ValueHandle>) -> PacketFate {
        let faults = &self.s.links.faults;
        let size = match contents {
            Some(contents) if faults.depends_on_size(link) => self.machines.size(contents),
            _ => 0,
        };
        let size = HEADERS.saturating_add(u32::try_from(size).unwrap_or(u32::MAX));
        let key = self.s.links.key(link);
        let now = self.s.now;
        self.s.links.faults.apply(self.s.seed, (link, key), number, size, now)
    }

    /// Applies the link faults in both directions to a handshake.
    pub(crate) fn handshake_fate(&mut self, from: usize, to: usize) -> PacketFate {
        if self.s.links.faults.is_empty() {
            return PacketFate::default();
        }
        let [forward, back] = [(from, to), (to, from)].map(|(from, to)| {
            let link = self.s.links.link(from, to);
            let number = self.s.links.number(link);
            self.packet_fate(link, number, None)
        });
        PacketFate {
            lost: forward.lost || back.lost,
            reset: forward.reset || back.reset,
            extra_delay: forward.extra_delay + back.extra_delay,
            ..PacketFate::default()
        }
    }

    fn send_datagram(&mut self, from: usize, to: usize, message: ValueHandle) {
        if !self.s.links.passes(from, to) {
            return self.lose(from, to, message);
        }
        let network = &self.plan.network;
        let link = self.s.links.link(from, to);
        let number = self.s.links.number(link);
        let fate = self.packet_fate(link, number, Some(&message));
        // The datagram's checksum detects corruption.
        if fate.lost || fate.damaged {
            return self.lose(from, to, message);
        }
        if fate.duplicated {
            let delay = self.s.links.transit_time(link, self.s.links.latency.middle()) + fate.extra_delay;
            self.send_duplicate(from, to, &message, delay);
        }
        if self.s.links.is_derandomized(link, number) {
            let delay = self.s.links.transit_time(link, self.s.links.latency.middle()) + fate.extra_delay;
            let input = NodeInput::Message { from: from as u16, incarnation: 0, message, waited: false };
            return self.after(delay, Event::Node { node: to as u16, input });
        }
        let key = self.s.links.key(link);
        if network.loss > 0.0 && self.decide(topic::LOSS, key, number).chance(network.loss) {
            return self.lose(from, to, message);
        }
        if network.duplicate > 0.0 && self.decide(topic::DUPLICATE, key, number).chance(network.duplicate) {
            let drawn = self.s.links.latency.draw(self.decide(topic::AGAIN, key, number));
            let delay = self.s.links.transit_time(link, drawn) * 2;
            self.send_duplicate(from, to, &message, delay);
        }
        let drawn = self.s.links.latency.draw(self.decide(topic::LATENCY, key, number));
        let mut delay = self.s.links.transit_time(link, drawn) + fate.extra_delay;
        if network.reorder > 0.0 {
            let decision = self.decide(topic::REORDER, key, number);
            if decision.chance(network.reorder) {
                let max_delay = u64::try_from(network.reorder_by.as_nanos()).unwrap_or(u64::MAX >> 8);
                // Remix the decision's bits, so that the delay is independent of the choice to reorder.
                delay += decision.bits().wrapping_mul(0x9e37_79b9_7f4a_7c15) % (max_delay + 1);
            }
        }
        let input = NodeInput::Message { from: from as u16, incarnation: 0, message, waited: false };
        self.after(delay, Event::Node { node: to as u16, input });
    }

    fn send_duplicate(&mut self, from: usize, to: usize, original: &ValueHandle, delay: u64) {
        let message = self.machines.copy(original);
        if self.s.activity.enabled {
            self.s.activity.stamp(&message, self.s.now);
        }
        let input = NodeInput::Message { from: from as u16, incarnation: 0, message, waited: false };
        self.after(delay, Event::Node { node: to as u16, input });
    }

    /// Drops a message.
    fn lose(&mut self, from: usize, to: usize, message: ValueHandle) {
        self.machines.free(message);
        self.record_loss(from, to, 1);
    }

    /// Records the loss of messages that are already freed.
    fn record_loss(&mut self, from: usize, to: usize, messages: usize) {
        self.s.stats.dropped += messages as u64;
        self.observe(|_| SimEvent::Lost { from: NodeId(from as u16), to: NodeId(to as u16), messages });
    }

    fn send_on_connection(&mut self, from: usize, to: usize, message: ValueHandle) {
        let at = self.s.links.connection(from, to);
        match self.s.links.connections[at].state {
            ConnectionState::Up => {
                if !self.s.links.passes(from, to) {
                    return self.stall(at, Some(message));
                }
                let peer = &self.s.nodes[to];
                let peer_alive = peer.up() && peer.incarnation == self.s.links.connections[at].incarnation;
                let acknowledged = self.s.links.open(to, from);
                match (peer_alive, acknowledged) {
                    (true, true) => self.deliver(from, to, message),
                    (true, false) => {
                        self.deliver(from, to, message);
                        if self.s.links.connections[at].state == ConnectionState::Up {
                            self.stall(at, None);
                        }
                    }
                    // The peer process is gone, so its kernel resets the connection.
                    (false, true) => {
                        self.lose(from, to, message);
                        self.break_connection(at);
                    }
                    (false, false) => self.stall(at, Some(message)),
                }
            }
            ConnectionState::Stalled { .. } => {
                if self.s.links.connections[at].acks_lost && self.s.links.passes(from, to) {
                    self.deliver(from, to, message);
                } else {
                    self.s.links.connections[at].waiting.push_back(message);
                }
            }
            ConnectionState::Unused => {
                // The sender may have halted earlier in the same step.
                if !self.s.nodes[from].up() {
                    return self.lose(from, to, message);
                }
                self.s.links.connections[at].waiting.push_back(message);
                self.connect(at);
            }
            ConnectionState::Down { .. } => {
                let full = self.s.links.connections[at].waiting.len() >= MAX_WAITING;
                let dropped = if full { self.drop_waiting(at) } else { 0 };
                self.s.links.connections[at].waiting.push_back(message);
                if dropped > 0 {
                    self.record_loss(from, to, dropped);
                }
            }
        }
    }

    /// Sends a message on a working connection, subject to link faults. A lost packet is retransmitted, as on a cut
    /// link, and blocks the messages behind it.
    fn deliver(&mut self, from: usize, to: usize, message: ValueHandle) {
        let link = self.s.links.link(from, to);
        let number = self.s.links.number(link);
        let key = self.s.links.key(link);
        let ordinary = self.s.links.is_derandomized(link, number);
        let drawn = match ordinary {
            true => self.s.links.latency.middle(),
            false => self.s.links.latency.draw(self.decide(topic::LATENCY, key, number)),
        };
        let at = self.s.links.connection(from, to);
        let fate = self.packet_fate(link, number, Some(&message));
        // A reset fault on the reverse link also applies, because acknowledgements travel on it.
        let back = self.s.links.link(to, from);
        if fate.reset || self.s.links.faults.resets(back) || fate.damaged {
            // A corrupted frame closes its stream.
            self.lose(from, to, message);
            return self.break_connection(at);
        }
        if fate.lost {
            return self.lose_packet(at, message);
        }
        self.s.links.connections[at].losing_since = None;
        let mut delay = self.s.links.transit_time(link, drawn) + fate.extra_delay;
        let loss = self.plan.network.loss;
        if loss > 0.0 && !ordinary && self.decide(topic::LOSS, key, number).chance(loss) {
            delay += RESEND[0];
        }
        let connection = &mut self.s.links.connections[at];
        let arrives = (self.s.now + delay).max(connection.last_arrival);
        connection.last_arrival = arrives;
        let input =
            NodeInput::Message { from: from as u16, incarnation: connection.incarnation, message, waited: false };
        self.at(arrives, Event::Node { node: to as u16, input });
    }

    /// Marks the connection as no longer receiving acknowledgements.
    fn stall(&mut self, at: usize, message: Option<ValueHandle>) {
        let now = self.s.now;
        let connection = &mut self.s.links.connections[at];
        connection.state = ConnectionState::Stalled { since: now, resends: 0 };
        connection.acks_lost = message.is_none();
        connection.epoch += 1;
        connection.waiting.extend(message);
        let epoch = connection.epoch;
        self.at(now + RESEND[0], Event::Link { link: at as u32, epoch });
    }

    /// Schedules the retransmission of a lost packet, or breaks the connection after its timeout.
    fn lose_packet(&mut self, at: usize, message: ValueHandle) {
        let now = self.s.now;
        let connection = &mut self.s.links.connections[at];
        connection.waiting.push_front(message);
        let since = *connection.losing_since.get_or_insert(now);
        if now >= since + ACK_TIMEOUT {
            return self.break_connection(at);
        }
        connection.state = ConnectionState::Stalled { since, resends: 0 };
        connection.acks_lost = false;
        connection.epoch += 1;
        let epoch = connection.epoch;
        let next = RESEND.iter().map(|resend| since + resend).find(|next| *next > now);
        self.at(next.unwrap_or(since + ACK_TIMEOUT), Event::Link { link: at as u32, epoch });
    }

    /// Drops the queued messages of a connection and returns their number.
    fn drop_waiting(&mut self, at: usize) -> usize {
        let waiting = &mut self.s.links.connections[at].waiting;
        let count = waiting.len();
        waiting.drain(..).for_each(|message| self.machines.free(message));
        count
    }

    /// Breaks the connection, losing its unacknowledged messages.
    fn break_connection(&mut self, at: usize) {
        let now = self.s.now;
        let waiting = self.drop_waiting(at);
        let connection = &mut self.s.links.connections[at];
        connection.state = ConnectionState::Down { backoff: BACKOFF.0 };
        connection.losing_since = None;
        connection.epoch += 1;
        let epoch = connection.epoch;
        self.at(now + BACKOFF.0, Event::Link { link: at as u32, epoch });
        let (from, to) = self.s.links.ends(at);
        if waiting > 0 {
            self.record_loss(from, to, waiting);
        }
    }

    /// Handles a connection's timer: retransmits, times out or reconnects.
    pub(crate) fn on_connection_timer(&mut self, at: usize, epoch: u32) {
        let now = self.s.now;
        let (from, to) = self.s.links.ends(at);
        if self.s.links.connections[at].epoch != epoch || !self.s.nodes[from].up() {
            return;
        }
        let forward = self.s.links.passes(from, to);
        let back = self.s.links.open(to, from);
        let peer = &self.s.nodes[to];
        let peer_up = peer.up();
        let peer_incarnation = peer.incarnation;
        // A paused process does not connect.
        let down = matches!(self.s.links.connections[at].state, ConnectionState::Down { .. });
        let connects = down && forward && back && peer_up && !self.s.nodes[from].stopped && self.connects(from, to);
        match self.s.links.connections[at].state {
            ConnectionState::Up | ConnectionState::Unused => {}
            ConnectionState::Stalled { since, resends } => {
                let same = peer_up && peer_incarnation == self.s.links.connections[at].incarnation;
                match (forward, back) {
                    (true, true) if !same => self.break_connection(at),
                    (true, true) => {
                        self.s.links.connections[at].state = ConnectionState::Up;
                        self.flush_connection(at, from, to);
                    }
                    _ if now >= since + ACK_TIMEOUT => {
                        self.s.coverage.count("connection broken", "messages lost", "");
                        self.break_connection(at);
                    }
                    _ => {
                        if forward && same {
                            self.flush_connection(at, from, to);
                        }
                        let connection = &mut self.s.links.connections[at];
                        if connection.epoch != epoch {
                            return;
                        }
                        connection.acks_lost = forward;
                        let resends = (resends + 1).min(RESEND.len() as u8 - 1);
                        connection.state = ConnectionState::Stalled { since, resends };
                        let next = since + RESEND[usize::from(resends)];
                        self.at(next.max(now + 1), Event::Link { link: at as u32, epoch });
                    }
                }
            }
            ConnectionState::Down { .. } if connects => {
                let fate = self.handshake_fate(from, to);
                if fate.lost || fate.reset {
                    return self.connect_later(at);
                }
                // The handshake takes one round trip before the first message is sent.
                let delay = self.latency(from, to) + self.latency(to, from) + fate.extra_delay;
                let connection = &mut self.s.links.connections[at];
                connection.state = ConnectionState::Up;
                connection.incarnation = peer_incarnation;
                connection.last_arrival = connection.last_arrival.max(now + delay);
                self.flush_connection(at, from, to);
            }
            ConnectionState::Down { .. } => self.connect_later(at),
        }
    }

    /// Reserves a descriptor at both ends. Returns false if either has none left.
    fn connects(&mut self, from: usize, to: usize) -> bool {
        self.s.nodes[from].process_faults.reserve_descriptor() && self.s.nodes[to].process_faults.reserve_descriptor()
    }

    /// Schedules another connection attempt, with exponential backoff.
    fn connect_later(&mut self, at: usize) {
        let connection = &mut self.s.links.connections[at];
        let ConnectionState::Down { backoff } = connection.state else { return };
        connection.state = ConnectionState::Down { backoff: (backoff * 2).min(BACKOFF.1) };
        let epoch = connection.epoch;
        self.after(backoff, Event::Link { link: at as u32, epoch });
    }

    /// Sends queued messages until one is lost or the connection breaks.
    fn flush_connection(&mut self, at: usize, from: usize, to: usize) {
        let epoch = self.s.links.connections[at].epoch;
        while self.s.links.connections[at].epoch == epoch
            && let Some(message) = self.s.links.connections[at].waiting.pop_front()
        {
            self.deliver(from, to, message);
        }
    }

    /// Makes the first attempt to connect.
    fn connect(&mut self, at: usize) {
        let connection = &mut self.s.links.connections[at];
        connection.state = ConnectionState::Down { backoff: BACKOFF.0 };
        connection.epoch += 1;
        let epoch = connection.epoch;
        self.at(self.s.now, Event::Link { link: at as u32, epoch });
    }

    /// In a full mesh, connects a node that has just started to all others.
    pub(crate) fn connect_node(&mut self, node: usize) {
        if self.s.links.transport == Transport::Datagram || !self.s.links.is_full_mesh() {
            return;
        }
        for to in (0..self.s.nodes.len()).filter(|to| *to != node) {
            let at = self.s.links.connection(node, to);
            self.connect(at);
        }
    }

    /// Closes the connections of a node that has exited. Its peers' connections break as soon as a reset reaches them.
    pub(crate) fn disconnect_node(&mut self, node: usize) {
        if self.s.links.transport == Transport::Datagram {
            return;
        }
        let is_full_mesh = self.s.links.is_full_mesh();
        let closed = if is_full_mesh { ConnectionState::Down { backoff: BACKOFF.0 } } else { ConnectionState::Unused };
        for peer in (0..self.s.nodes.len()).filter(|peer| *peer != node) {
            if let Some(own) = self.s.links.existing_connection(node, peer) {
                self.drop_waiting(own);
                let connection = &mut self.s.links.connections[own];
                connection.state = closed;
                connection.epoch += 1;
            }
            let Some(theirs) = self.s.links.existing_connection(peer, node) else { continue };
            let reset_arrives = self.s.links.open(node, peer) && self.s.nodes[peer].up();
            let state = self.s.links.connections[theirs].state;
            if reset_arrives && matches!(state, ConnectionState::Up | ConnectionState::Stalled { .. }) {
                self.break_connection(theirs);
            }
        }
    }
}
