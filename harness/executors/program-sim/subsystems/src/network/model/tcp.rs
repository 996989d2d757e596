//! One end of a TCP connection: handshake, flow control, retransmission (RFC 6298), congestion control (RFC 5681) and
//! keep-alive, with Linux's default limits. There is no Nagle's algorithm, delayed acknowledgement or TIME_WAIT.

use std::collections::{BTreeMap, VecDeque};

use duress_kernel::Delivery;
use nix::errno::Errno;

use super::packet::{Segment, SegmentKind};

pub(crate) const SECOND: u64 = 1_000_000_000;
/// The payload of a full-sized packet, in bytes.
pub(crate) const MSS: u64 = 1448;
/// The payload of one frame. As with segmentation offload, a fault affects all of its packets.
const MAX_SEGMENT: u64 = 8 * MSS;
/// The default capacity of the send buffer and of the receive buffer, and the largest congestion window, in bytes.
pub(super) const DEFAULT_BUFFER: u64 = 256 << 10;
const MIN_RTO: u64 = SECOND / 5;
const MAX_RTO: u64 = 120 * SECOND;
const MAX_RETRIES: u32 = 15;
/// How long a closed socket waits for its peer's FIN.
const FIN_TIMEOUT: u64 = 60 * SECOND;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum State {
    #[default]
    SynSent,
    SynReceived,
    Established,
    Failed(Errno),
}

/// The values that socket options select. Times are in nanoseconds.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Settings {
    /// The idle time, the interval between probes, and the number of probes.
    pub(super) keep_alive: Option<(u64, u64, u32)>,
    /// How long data may stay unacknowledged.
    pub(super) user_timeout: Option<u64>,
    pub(super) syn_retries: u32,
    /// The capacity of the receive buffer, in bytes.
    pub(super) receive_buffer: u64,
}

#[derive(Default)]
pub(super) struct Connection {
    pub(super) state: State,
    pub(super) settings: Settings,
    /// Segments to put on the wire.
    pub(super) output: Vec<(Segment, Vec<u8>)>,
    /// Whether the program has closed the socket.
    pub(super) orphaned: bool,

    /// The outgoing bytes from position `acknowledged` on.
    unacknowledged: VecDeque<u8>,
    acknowledged: u64,
    /// The next position to transmit. Invariant: acknowledged <= next.
    next: u64,
    /// The position of the FIN, once the program has ended the stream.
    fin: Option<u64>,
    peer_window_end: u64,
    congestion_window: u64,
    slow_start_threshold: u64,
    duplicate_acks: u32,
    /// The smoothed round-trip time and its variation.
    pub(super) round_trip: Option<(u64, u64)>,
    retransmit_at: Option<u64>,
    /// Retransmissions or keep-alive probes without an answer.
    retries: u32,
    waiting_since: u64,
    /// The time of the latest keep-alive probe.
    probed_at: u64,

    /// Whether further incoming data causes a reset.
    refuses_data: bool,
    /// The incoming bytes that the caller has not taken.
    received: Vec<u8>,
    /// The number of bytes that the caller has taken and the program has not read.
    held: usize,
    expected: u64,
    /// Payloads beyond `expected`, by position.
    out_of_order: BTreeMap<u64, Vec<u8>>,
    peer_fin: Option<u64>,
    advertised: u64,
    last_heard: u64,
}

impl Connection {
    /// Starts the handshake, in the state `SynSent` or `SynReceived`.
    pub(super) fn open(now: u64, state: State, settings: Settings) -> Connection {
        let mut connection = Connection {
            state,
            settings,
            congestion_window: 10 * MSS,
            slow_start_threshold: DEFAULT_BUFFER,
            waiting_since: now,
            ..Connection::default()
        };
        connection.retransmit(now);
        connection
    }

    pub(super) fn unacknowledged(&self) -> usize {
        self.unacknowledged.len()
    }

    pub(super) fn unread(&self) -> usize {
        self.held + self.received.len()
    }

    /// The position behind the last byte that the program has written.
    pub(super) fn stream_end(&self) -> u64 {
        self.acknowledged + self.unacknowledged.len() as u64
    }

    /// Whether exactly the bytes before `position` have arrived.
    pub(super) fn has_received(&self, position: u64) -> bool {
        self.expected == position
    }

    /// The most bytes that an idle connection sends in one frame.
    pub(super) fn largest_segment(&self) -> u64 {
        self.congestion_window.min(MAX_SEGMENT)
    }

    /// Moves past incoming bytes that the kernel has delivered, and returns their acknowledgement.
    pub(super) fn skip_delivered(&mut self, now: u64, delivery: &Delivery) -> Segment {
        assert!(self.state == State::Established && self.received.is_empty(), "a message has overtaken the model");
        self.expected += u64::from(delivery.length);
        (self.held, self.last_heard) = (delivery.unread as usize, now);
        if self.retransmit_at.is_none() {
            self.retries = 0;
        }
        let round_trip = 2 * (delivery.arrived - delivery.sent);
        self.segment(now, SegmentKind::Ack, Some(now.saturating_sub(round_trip)))
    }

    /// Whether both ends have ended their streams, and everything has arrived.
    pub(super) fn is_finished(&self) -> bool {
        self.peer_finished() && self.fin.is_some_and(|fin| self.acknowledged > fin)
    }

    /// Whether a segment would only free a small part of the send buffer.
    pub(super) fn barely_notices(&self, segment: &Segment, send_buffer: usize) -> bool {
        let end = self.stream_end();
        let is_plain = self.state == State::Established && self.fin.is_none() && segment.kind == SegmentKind::Ack;
        is_plain && (self.next, segment.acknowledged) == (end, end) && self.unacknowledged.len() < send_buffer / 4
    }

    /// Linux's number for the state.
    pub(super) fn linux_state(&self) -> u8 {
        match (self.state, self.fin.map(|fin| self.acknowledged > fin), self.peer_finished()) {
            (State::Failed(_), ..) | (_, Some(true), true) => 7,
            (State::SynSent, ..) => 2,
            (State::SynReceived, ..) => 3,
            (_, None, false) => 1,
            (_, Some(false), false) => 4,
            (_, Some(true), false) => 5,
            (_, None, true) => 8,
            (_, Some(false), true) => 9,
        }
    }

    /// Whether the peer has ended its stream, and all of it has arrived.
    pub(super) fn peer_finished(&self) -> bool {
        self.peer_fin.is_some_and(|fin| self.expected > fin)
    }

    /// Whether neither the program nor the peer needs this end any more.
    pub(super) fn is_done(&self) -> bool {
        self.orphaned && (matches!(self.state, State::Failed(_)) || (self.peer_finished() && !self.is_waiting()))
    }

    fn is_waiting(&self) -> bool {
        !self.unacknowledged.is_empty() || self.fin == Some(self.acknowledged)
    }

    pub(super) fn write(&mut self, now: u64, bytes: &[u8]) {
        self.unacknowledged.extend(bytes);
        self.transmit(now);
    }

    /// Ends the outgoing stream. If the program `refuses_data` too, any that arrives causes a reset.
    pub(super) fn finish(&mut self, now: u64, refuses_data: bool) {
        self.refuses_data = refuses_data;
        self.fin.get_or_insert(self.stream_end());
        self.transmit(now);
    }

    pub(super) fn take_received(&mut self) -> Vec<u8> {
        self.held += self.received.len();
        std::mem::take(&mut self.received)
    }

    /// Notes that the program has read all but `count` of the bytes that were taken.
    pub(super) fn set_unread(&mut self, now: u64, count: usize) {
        self.held = count;
        if self.state == State::Established && self.window_end() >= self.advertised + self.settings.receive_buffer / 4 {
            self.emit(now, SegmentKind::Ack, None);
        }
    }

    /// Closes the socket. Unread data causes a reset (RFC 2525, section 2.17).
    pub(super) fn close(&mut self, now: u64, abort: bool) {
        (self.orphaned, self.last_heard) = (true, now);
        match self.state {
            State::Established if !abort && self.unread() == 0 => self.finish(now, true),
            State::Failed(_) => {}
            _ => self.abort(now, Errno::ECONNABORTED),
        }
    }

    fn abort(&mut self, now: u64, error: Errno) {
        if self.state != State::SynSent && !self.is_finished() {
            self.emit(now, SegmentKind::Reset, None);
        }
        self.state = State::Failed(error);
    }

    pub(super) fn receive(&mut self, now: u64, segment: Segment, payload: Vec<u8>) {
        match (self.state, segment.kind) {
            (State::Failed(_), SegmentKind::Reset) | (State::Established, SegmentKind::Syn) => {}
            (State::Failed(_), _) => self.emit(now, SegmentKind::Reset, None),
            (State::SynSent, SegmentKind::Reset) => self.state = State::Failed(Errno::ECONNREFUSED),
            (_, SegmentKind::Reset) if self.peer_finished() && self.fin.is_none() => {
                self.state = State::Failed(Errno::EPIPE)
            }
            (_, SegmentKind::Reset) => self.state = State::Failed(Errno::ECONNRESET),
            (_, SegmentKind::Syn) => self.emit(now, SegmentKind::SynAck, None),
            _ if self.refuses_data
                && segment.sequence + payload.len() as u64 > self.expected
                && !payload.is_empty() =>
            {
                self.abort(now, Errno::ECONNRESET);
            }
            _ => {
                if self.state != State::Established {
                    self.round_trip = (self.retries == 0).then(|| now - self.waiting_since).map(|rtt| (rtt, rtt / 2));
                    (self.state, self.retransmit_at) = (State::Established, None);
                }
                self.last_heard = now;
                self.receive_acknowledgement(now, &segment);
                if segment.kind != SegmentKind::Ack {
                    self.reassemble(&segment, payload);
                    self.emit(now, SegmentKind::Ack, Some(segment.sent_at));
                }
                self.transmit(now);
            }
        }
    }

    fn reassemble(&mut self, segment: &Segment, payload: Vec<u8>) {
        if segment.kind == SegmentKind::Fin {
            self.peer_fin = Some(segment.sequence);
        }
        if payload.len() > self.out_of_order.get(&segment.sequence).map_or(0, Vec::len) {
            self.out_of_order.insert(segment.sequence, payload);
        }
        while let Some(first) = self.out_of_order.first_entry().filter(|first| *first.key() <= self.expected) {
            let (start, bytes) = first.remove_entry();
            let new = bytes.get((self.expected - start) as usize..).unwrap_or_default();
            self.received.extend(new);
            self.expected += new.len() as u64;
        }
        self.expected += u64::from(self.peer_fin == Some(self.expected));
    }

    fn receive_acknowledgement(&mut self, now: u64, segment: &Segment) {
        self.peer_window_end = self.peer_window_end.max(segment.window_end);
        if let Some(sample) = segment.echo.map(|sent_at| now - sent_at) {
            let (mean, variation) = self.round_trip.unwrap_or((sample, sample / 2));
            self.round_trip = Some(((7 * mean + sample) / 8, (3 * variation + mean.abs_diff(sample)) / 4));
        }
        let count = segment.acknowledged.saturating_sub(self.acknowledged);
        if count > 0 {
            self.unacknowledged.drain(..self.unacknowledged.len().min(count as usize));
            self.acknowledged = segment.acknowledged;
            self.next = self.next.max(self.acknowledged);
            let window = self.congestion_window;
            let growth = if window < self.slow_start_threshold { count.min(window) } else { MSS * count / window };
            self.congestion_window = (window + growth).min(DEFAULT_BUFFER);
            (self.retries, self.duplicate_acks, self.retransmit_at) = (0, 0, None);
        } else if self.next == self.acknowledged {
            self.retries = 0;
        } else if segment.kind == SegmentKind::Ack && segment.echo.is_some() {
            self.duplicate_acks += 1;
            if self.duplicate_acks == 3 {
                self.rewind();
                self.congestion_window = self.slow_start_threshold;
            }
        }
    }

    /// Treats everything in flight as lost.
    fn rewind(&mut self) {
        if self.retries <= 1 {
            self.slow_start_threshold = (self.congestion_window / 2).max(2 * MSS);
        }
        (self.next, self.congestion_window) = (self.acknowledged, MSS);
    }

    /// Sends as much as both windows allow.
    fn transmit(&mut self, now: u64) {
        if self.state != State::Established {
            return;
        }
        let allowed = self.congestion_window.min(self.unacknowledged.len() as u64);
        let end = self.peer_window_end.min(self.acknowledged + allowed);
        while self.next < end {
            let start = (self.next - self.acknowledged) as usize;
            let length = (end - self.next).min(MAX_SEGMENT);
            let payload = self.unacknowledged.make_contiguous()[start..][..length as usize].to_vec();
            let segment = self.segment(now, SegmentKind::Data, None);
            self.output.push((segment, payload));
            self.next += length;
        }
        if self.fin == Some(self.next) {
            self.emit(now, SegmentKind::Fin, None);
            self.next += 1;
        }
        if self.is_waiting() && self.retransmit_at.is_none() {
            (self.retries, self.waiting_since) = (0, now);
            self.retransmit_at = Some(now + self.retransmission_timeout());
        }
    }

    fn retransmission_timeout(&self) -> u64 {
        let base = self.round_trip.map_or(SECOND, |(mean, variation)| mean + MIN_RTO.max(4 * variation));
        base.saturating_mul(1 << self.retries.min(MAX_RETRIES)).min(MAX_RTO)
    }

    fn retransmit(&mut self, now: u64) {
        self.retransmit_at = Some(now + self.retransmission_timeout());
        match self.state {
            State::SynSent => self.emit(now, SegmentKind::Syn, None),
            State::SynReceived => self.emit(now, SegmentKind::SynAck, None),
            // The peer's window is closed, and the update that opens it may have been lost.
            _ if self.next == self.acknowledged => self.emit(now, SegmentKind::Data, None),
            _ => {
                self.rewind();
                self.transmit(now);
            }
        }
    }

    /// When to call [`Self::expire`].
    pub(super) fn deadline(&self) -> Option<u64> {
        match (self.state, self.retransmit_at) {
            (State::Failed(_), _) => None,
            (_, Some(at)) => Some(self.settings.user_timeout.map_or(at, |limit| at.min(self.waiting_since + limit))),
            _ if self.orphaned => Some(self.last_heard + FIN_TIMEOUT),
            _ if self.retries == 0 => self.settings.keep_alive.map(|(idle, ..)| self.last_heard + idle),
            _ => self.settings.keep_alive.map(|(_, interval, _)| self.probed_at + interval),
        }
    }

    pub(super) fn expire(&mut self, now: u64) {
        self.retries += 1;
        if self.retransmit_at.is_some() {
            let max_retries = if self.state == State::Established { MAX_RETRIES } else { self.settings.syn_retries };
            match self
                .settings
                .user_timeout
                .map_or(self.retries > max_retries, |limit| now >= self.waiting_since + limit)
            {
                true => self.state = State::Failed(Errno::ETIMEDOUT),
                false => self.retransmit(now),
            }
        } else if self.orphaned {
            self.state = State::Failed(Errno::ETIMEDOUT);
        } else {
            self.probed_at = now;
            let exhausted = self.settings.keep_alive.is_none_or(|(_, _, probes)| self.retries > probes);
            match self
                .settings
                .user_timeout
                .map_or(exhausted, |limit| self.retries > 1 && now >= self.last_heard + limit)
            {
                true => self.abort(now, Errno::ETIMEDOUT),
                false => self.emit(now, SegmentKind::Data, None),
            }
        }
    }

    fn window_end(&self) -> u64 {
        (self.expected + self.settings.receive_buffer).saturating_sub(self.unread() as u64).max(self.advertised)
    }

    fn segment(&mut self, now: u64, kind: SegmentKind, echo: Option<u64>) -> Segment {
        self.advertised = self.window_end();
        Segment {
            kind,
            sequence: self.next,
            acknowledged: self.expected,
            window_end: self.advertised,
            sent_at: now,
            echo,
        }
    }

    fn emit(&mut self, now: u64, kind: SegmentKind, echo: Option<u64>) {
        let segment = self.segment(now, kind, echo);
        self.output.push((segment, Vec::new()));
    }
}
