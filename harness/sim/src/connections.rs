//! Delivers messages between nodes, over streams or as datagrams.

use duress_target_api::NodeId;

use crate::erased::Held;
use crate::event::{Event, NodeInput};
use crate::link_faults::{Fate, HEADERS};
use crate::network::{BACKOFF, MAX_WAITING, RESEND, State, UNACKNOWLEDGED};
use crate::observer::Happening;
use crate::plan::Transport;
use crate::state::{Running, about};

impl Running<'_> {
    /// The time until a message that was sent now on a link arrives.
    pub(crate) fn latency(&mut self, from_host: usize, to_host: usize) -> u64 {
        let link = self.s.links.link(from_host, to_host);
        let number = self.s.links.number(link);
        if self.s.links.ordinary(link, number) {
            return self.s.links.takes(link, self.s.links.latency.middle());
        }
        let decision = self.decide(about::LATENCY, self.s.links.key(link), number);
        self.s.links.takes(link, self.s.links.latency.draw(decision))
    }

    /// A node sends a message to another.
    pub(crate) fn send(&mut self, from: usize, to: usize, message: Held) {
        self.s.stats.messages += 1;
        if self.plan.weighs {
            self.s.stats.bytes += self.fleet.size(&message) as u64;
        }
        self.show(|fleet| Happening::Sent {
            from: NodeId(from as u16),
            to: NodeId(to as u16),
            message: fleet.show(&message),
        });
        match self.s.links.transport {
            Transport::Stream => self.send_on_connection(from, to, message),
            Transport::Datagram => self.send_datagram(from, to, message),
        }
    }

    /// Applies the link's faults to a packet. A packet without contents belongs to a handshake.
    #[inline]
    pub(crate) fn meet(&mut self, link: usize, number: u64, contents: Option<&Held>) -> Fate {
        match self.s.links.harms.none() {
            true => Fate::default(),
            false => self.meet_harms(link, number, contents),
        }
    }

    fn meet_harms(&mut self, link: usize, number: u64, contents: Option<&Held>) -> Fate {
        let harms = &self.s.links.harms;
        let size = match contents {
            Some(contents) if harms.weighs(link) => self.fleet.size(contents),
            _ => 0,
        };
        let size = HEADERS.saturating_add(u32::try_from(size).unwrap_or(u32::MAX));
        let (key, now) = (self.s.links.key(link), self.s.now);
        self.s.links.harms.meet(self.s.seed, (link, key), number, size, now)
    }

    /// Applies the link faults in both directions to a handshake.
    pub(crate) fn meet_handshake(&mut self, from: usize, to: usize) -> Fate {
        if self.s.links.harms.none() {
            return Fate::default();
        }
        let [forth, back] = [(from, to), (to, from)].map(|(from, to)| {
            let link = self.s.links.link(from, to);
            let number = self.s.links.number(link);
            self.meet(link, number, None)
        });
        Fate {
            lost: forth.lost || back.lost,
            reset: forth.reset || back.reset,
            later: forth.later + back.later,
            ..Fate::default()
        }
    }

    fn send_datagram(&mut self, from: usize, to: usize, message: Held) {
        if !self.s.links.passes(from, to) {
            return self.lose(from, to, message);
        }
        let network = &self.plan.network;
        let link = self.s.links.link(from, to);
        let number = self.s.links.number(link);
        let fate = self.meet(link, number, Some(&message));
        // The datagram's checksum detects corruption.
        if fate.lost || fate.damaged {
            return self.lose(from, to, message);
        }
        if fate.twice {
            let takes = self.s.links.takes(link, self.s.links.latency.middle()) + fate.later;
            let input =
                NodeInput::Message { from: from as u16, life: 0, message: self.fleet.copy(&message), waited: false };
            self.after(takes, Event::Node { node: to as u16, input });
        }
        if self.s.links.ordinary(link, number) {
            let takes = self.s.links.takes(link, self.s.links.latency.middle()) + fate.later;
            let input = NodeInput::Message { from: from as u16, life: 0, message, waited: false };
            return self.after(takes, Event::Node { node: to as u16, input });
        }
        let key = self.s.links.key(link);
        if network.loss > 0.0 && self.decide(about::LOSS, key, number).chance(network.loss) {
            return self.lose(from, to, message);
        }
        if network.duplicate > 0.0 && self.decide(about::DUPLICATE, key, number).chance(network.duplicate) {
            let drawn = self.s.links.latency.draw(self.decide(about::AGAIN, key, number));
            let takes = self.s.links.takes(link, drawn) * 2;
            let input =
                NodeInput::Message { from: from as u16, life: 0, message: self.fleet.copy(&message), waited: false };
            self.after(takes, Event::Node { node: to as u16, input });
        }
        let drawn = self.s.links.latency.draw(self.decide(about::LATENCY, key, number));
        let mut takes = self.s.links.takes(link, drawn) + fate.later;
        if network.reorder > 0.0 {
            let decision = self.decide(about::REORDER, key, number);
            if decision.chance(network.reorder) {
                let most = u64::try_from(network.reorder_by.as_nanos()).unwrap_or(u64::MAX >> 8);
                // Remix the decision's bits, so that the delay is independent of the choice to reorder.
                takes += decision.bits().wrapping_mul(0x9e37_79b9_7f4a_7c15) % (most + 1);
            }
        }
        let input = NodeInput::Message { from: from as u16, life: 0, message, waited: false };
        self.after(takes, Event::Node { node: to as u16, input });
    }

    /// Drops a message.
    fn lose(&mut self, from: usize, to: usize, message: Held) {
        self.fleet.free(message);
        self.lost(from, to, 1);
    }

    /// Records the loss of messages that are already freed.
    fn lost(&mut self, from: usize, to: usize, messages: usize) {
        self.s.stats.dropped += messages as u64;
        self.show(|_| Happening::Lost { from: NodeId(from as u16), to: NodeId(to as u16), messages });
    }

    fn send_on_connection(&mut self, from: usize, to: usize, message: Held) {
        let at = self.s.links.connection(from, to);
        match self.s.links.connections[at].state {
            State::Up => {
                if !self.s.links.passes(from, to) {
                    return self.stall(at, Some(message));
                }
                let peer = &self.s.nodes[to];
                let whole = peer.up() && peer.life == self.s.links.connections[at].life;
                let acknowledged = self.s.links.open(to, from);
                match (whole, acknowledged) {
                    (true, true) => self.deliver(from, to, message),
                    (true, false) => {
                        self.deliver(from, to, message);
                        if self.s.links.connections[at].state == State::Up {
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
            State::Stalled { .. } => {
                if self.s.links.connections[at].deaf && self.s.links.passes(from, to) {
                    self.deliver(from, to, message);
                } else {
                    self.s.links.connections[at].waiting.push_back(message);
                }
            }
            State::Down { .. } => {
                let full = self.s.links.connections[at].waiting.len() >= MAX_WAITING;
                let dropped = if full { self.drop_waiting(at) } else { 0 };
                self.s.links.connections[at].waiting.push_back(message);
                if dropped > 0 {
                    self.lost(from, to, dropped);
                }
            }
        }
    }

    /// Sends a message on a working connection, subject to link faults. A lost packet is retransmitted, as on a cut
    /// link, and blocks the messages behind it.
    fn deliver(&mut self, from: usize, to: usize, message: Held) {
        let link = self.s.links.link(from, to);
        let number = self.s.links.number(link);
        let (key, ordinary) = (self.s.links.key(link), self.s.links.ordinary(link, number));
        let drawn = match ordinary {
            true => self.s.links.latency.middle(),
            false => self.s.links.latency.draw(self.decide(about::LATENCY, key, number)),
        };
        let at = self.s.links.connection(from, to);
        let fate = self.meet(link, number, Some(&message));
        // A reset fault on the reverse link also applies, because acknowledgements travel on it.
        let back = self.s.links.link(to, from);
        if fate.reset || self.s.links.harms.resets(back) || fate.damaged {
            // A corrupted frame closes its stream.
            self.lose(from, to, message);
            return self.break_connection(at);
        }
        if fate.lost {
            return self.lose_packet(at, message);
        }
        self.s.links.connections[at].losing_since = None;
        let mut takes = self.s.links.takes(link, drawn) + fate.later;
        let loss = self.plan.network.loss;
        if loss > 0.0 && !ordinary && self.decide(about::LOSS, key, number).chance(loss) {
            takes += RESEND[0];
        }
        let connection = &mut self.s.links.connections[at];
        let arrives = (self.s.now + takes).max(connection.last_arrival);
        connection.last_arrival = arrives;
        let input = NodeInput::Message { from: from as u16, life: connection.life, message, waited: false };
        self.at(arrives, Event::Node { node: to as u16, input });
    }

    /// Marks the connection as no longer receiving acknowledgements.
    fn stall(&mut self, at: usize, message: Option<Held>) {
        let now = self.s.now;
        let connection = &mut self.s.links.connections[at];
        connection.state = State::Stalled { since: now, resends: 0 };
        connection.deaf = message.is_none();
        connection.epoch += 1;
        connection.waiting.extend(message);
        let epoch = connection.epoch;
        self.at(now + RESEND[0], Event::Link { link: at as u32, epoch });
    }

    /// Schedules the retransmission of a lost packet, or breaks the connection after its timeout.
    fn lose_packet(&mut self, at: usize, message: Held) {
        let now = self.s.now;
        let connection = &mut self.s.links.connections[at];
        connection.waiting.push_front(message);
        let since = *connection.losing_since.get_or_insert(now);
        if now >= since + UNACKNOWLEDGED {
            return self.break_connection(at);
        }
        connection.state = State::Stalled { since, resends: 0 };
        connection.deaf = false;
        connection.epoch += 1;
        let epoch = connection.epoch;
        let next = RESEND.iter().map(|resend| since + resend).find(|next| *next > now);
        self.at(next.unwrap_or(since + UNACKNOWLEDGED), Event::Link { link: at as u32, epoch });
    }

    /// Drops the queued messages of a connection and returns their number.
    fn drop_waiting(&mut self, at: usize) -> usize {
        let waiting = &mut self.s.links.connections[at].waiting;
        let count = waiting.len();
        waiting.drain(..).for_each(|message| self.fleet.free(message));
        count
    }

    /// Breaks the connection, losing its unacknowledged messages.
    fn break_connection(&mut self, at: usize) {
        let now = self.s.now;
        let waiting = self.drop_waiting(at);
        let connection = &mut self.s.links.connections[at];
        connection.state = State::Down { backoff: BACKOFF.0 };
        connection.losing_since = None;
        connection.epoch += 1;
        let epoch = connection.epoch;
        self.at(now + BACKOFF.0, Event::Link { link: at as u32, epoch });
        let (from, to) = self.s.links.ends(at);
        if waiting > 0 {
            self.lost(from, to, waiting);
        }
    }

    /// Handles a connection's timer: retransmits, times out or reconnects.
    pub(crate) fn look_at_connection(&mut self, at: usize, epoch: u32) {
        let now = self.s.now;
        let (from, to) = self.s.links.ends(at);
        if self.s.links.connections[at].epoch != epoch || !self.s.nodes[from].up() {
            return;
        }
        let forth = self.s.links.passes(from, to);
        let back = self.s.links.open(to, from);
        let peer = &self.s.nodes[to];
        let (peer_up, peer_life) = (peer.up(), peer.life);
        // A paused process does not connect.
        let down = matches!(self.s.links.connections[at].state, State::Down { .. });
        let connects = down && forth && back && peer_up && !self.s.nodes[from].stopped && self.connects(from, to);
        match self.s.links.connections[at].state {
            State::Up => {}
            State::Stalled { since, resends } => {
                let same = peer_up && peer_life == self.s.links.connections[at].life;
                match (forth, back) {
                    (true, true) if !same => self.break_connection(at),
                    (true, true) => {
                        self.s.links.connections[at].state = State::Up;
                        self.flush_connection(at, from, to);
                    }
                    _ if now >= since + UNACKNOWLEDGED => {
                        self.s.coverage.count("connection broken", "in flight lost", "");
                        self.break_connection(at);
                    }
                    _ => {
                        if forth && same {
                            self.flush_connection(at, from, to);
                        }
                        let connection = &mut self.s.links.connections[at];
                        if connection.epoch != epoch {
                            return;
                        }
                        connection.deaf = forth;
                        let resends = (resends + 1).min(RESEND.len() as u8 - 1);
                        connection.state = State::Stalled { since, resends };
                        let next = since + RESEND[usize::from(resends)];
                        self.at(next.max(now + 1), Event::Link { link: at as u32, epoch });
                    }
                }
            }
            State::Down { .. } if connects => {
                let fate = self.meet_handshake(from, to);
                if fate.lost || fate.reset {
                    return self.connect_later(at);
                }
                // The handshake takes one round trip before the first message is sent.
                let takes = self.latency(from, to) + self.latency(to, from) + fate.later;
                let connection = &mut self.s.links.connections[at];
                connection.state = State::Up;
                connection.life = peer_life;
                connection.last_arrival = connection.last_arrival.max(now + takes);
                self.flush_connection(at, from, to);
            }
            State::Down { .. } => self.connect_later(at),
        }
    }

    /// Reserves a descriptor at both ends. Returns false if either has none left.
    fn connects(&mut self, from: usize, to: usize) -> bool {
        self.s.nodes[from].wants.connects() && self.s.nodes[to].wants.connects()
    }

    /// Schedules another connection attempt, with exponential backoff.
    fn connect_later(&mut self, at: usize) {
        let connection = &mut self.s.links.connections[at];
        let State::Down { backoff } = connection.state else { return };
        connection.state = State::Down { backoff: (backoff * 2).min(BACKOFF.1) };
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

    /// A node that has just started connects to all others.
    pub(crate) fn connect_node(&mut self, node: usize) {
        if self.s.links.transport == Transport::Datagram {
            return;
        }
        for to in (0..self.s.nodes.len()).filter(|to| *to != node) {
            let at = self.s.links.connection(node, to);
            let connection = &mut self.s.links.connections[at];
            connection.state = State::Down { backoff: BACKOFF.0 };
            connection.epoch += 1;
            let epoch = connection.epoch;
            self.at(self.s.now, Event::Link { link: at as u32, epoch });
        }
    }

    /// Closes the connections of a node that has exited. Its peers' connections break as soon as a reset reaches them.
    pub(crate) fn disconnect_node(&mut self, node: usize) {
        if self.s.links.transport == Transport::Datagram {
            return;
        }
        for peer in (0..self.s.nodes.len()).filter(|peer| *peer != node) {
            let own = self.s.links.connection(node, peer);
            self.drop_waiting(own);
            let connection = &mut self.s.links.connections[own];
            connection.state = State::Down { backoff: BACKOFF.0 };
            connection.epoch += 1;
            let theirs = self.s.links.connection(peer, node);
            let heard = self.s.links.open(node, peer) && self.s.nodes[peer].up();
            if heard && !matches!(self.s.links.connections[theirs].state, State::Down { .. }) {
                self.break_connection(theirs);
            }
        }
    }
}
