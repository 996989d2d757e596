//! Applies a link's rule to one frame.

use std::borrow::Cow;
use std::fmt::Write as _;

use super::Forwarder;
use crate::active::FrameRule;
use crate::capture::Direction;
use crate::counter::add;
use crate::delay::DelayedFrame;
use crate::links::monotonic;
use crate::packet::stream::{Segment, shortened};
use crate::packet::{can_be_reset, damaged, wire_size};
use crate::port::PortId;
use crate::rule::{Delivery, DropCause, FrameAction, FrameInfo, Link, decide};
use crate::socket::ReceiveBatch;

impl Forwarder {
    /// Applies the link's rule to frame `i` of the batch.
    pub(super) fn apply_rule(&mut self, from: usize, to: usize, i: usize, batch: &ReceiveBatch) {
        let link_index = from * self.sockets.len() + to;
        if batch.is_truncated(i) {
            return add(&self.shared.counters(link_index).failed, 1);
        }
        let number = self.frame_numbers[link_index];
        self.frame_numbers[link_index] += 1;
        let frame = batch.frame(i);
        let rule = self.rule_for(link_index, frame);
        let active = rule.active;
        if !active.rule.drop && self.lose_reply(from, to, number, frame) {
            return;
        }
        if !active.is_faulty {
            self.connections.observe(from, to, frame);
            self.ports[to].outbox.push(i);
            return self.record(from, Direction::Sent, frame, || Cow::Borrowed(""));
        }
        // The number of ports was checked to fit in a u16 at startup.
        let link = Link { from: PortId::new(from as u16), to: PortId::new(to as u16) };
        let now = monotonic();
        let info = FrameInfo {
            number,
            packet: wire_size(frame).packet,
            is_tcp: active.rule.reset && can_be_reset(frame),
            age: active.age(now),
        };
        let action = decide(&active.rule, self.seed, link, &info);
        if !matches!(action, FrameAction::Drop(_)) {
            self.connections.observe(from, to, frame);
        }
        let within_limit =
            rule.reset_after.and_then(|limit| self.quotas[link_index].exceeds(Segment::parse(frame)?, limit));
        if let (FrameAction::Deliver(delivery), Some(length)) = (action, within_limit) {
            for part in shortened(frame, length) {
                self.deliver(from, to, now, &part, delivery, &rule);
            }
            let delay = u64::try_from(delivery.after.as_nanos()).unwrap_or(u64::MAX);
            return self.reset(from, to, now.saturating_add(delay), frame, length);
        }
        match action {
            FrameAction::Drop(cause) => {
                add(self.counter(link_index, cause), 1);
                self.record(from, Direction::Sent, frame, || cause.comment().into());
            }
            FrameAction::Reset => self.reset(from, to, now, frame, 0),
            FrameAction::Deliver(_) if !active.needs_queue => {
                self.ports[to].outbox.push(i);
                self.record(from, Direction::Sent, frame, || Cow::Borrowed(""));
            }
            FrameAction::Deliver(delivery) => self.deliver(from, to, now, frame, delivery, &rule),
        }
    }

    fn counter(&self, link_index: usize, cause: DropCause) -> &std::sync::atomic::AtomicU64 {
        let counters = self.shared.counters(link_index);
        match cause {
            DropCause::Cut => &counters.dropped,
            DropCause::Flap => &counters.flapped,
            DropCause::Loss => &counters.lost,
            DropCause::BlackHole => &counters.black_holed,
        }
    }

    /// Queues a frame for delivery, often with no delay. On a link that may delay frames, all frames take this path so
    /// that they stay in order.
    fn deliver(&mut self, from: usize, to: usize, now: u64, frame: &[u8], delivery: Delivery, rule: &FrameRule) {
        let link_index = from * self.sockets.len() + to;
        let shared = self.shared.clone();
        let counters = shared.counters(link_index);
        let damaged = delivery.flip.and_then(|flip| damaged(frame, flip));
        let is_damaged = damaged.is_some();
        let mut frames = damaged.unwrap_or_else(|| vec![frame.into()]);
        let after = u64::try_from(delivery.after.as_nanos()).unwrap_or(u64::MAX);
        let mut waited = 0;
        let mut queued = 0;
        let bytes = wire_size(frame).bytes;
        let mut full = None;
        for copy in 0..=u8::from(delivery.twice) {
            let leaves = match rule.active.rule.rate {
                None => now,
                Some(rate) => {
                    match self.shapers.entry((link_index, rule.shaper)).or_default().admit(now, bytes, rate) {
                        Some(leaves) => {
                            add(&counters.shaped, 1);
                            leaves
                        }
                        None => {
                            add(&counters.tail_dropped, 1);
                            full = Some("the link's queue is full");
                            continue;
                        }
                    }
                }
            };
            waited = leaves - now;
            let last = copy == u8::from(delivery.twice);
            let frames = if last { std::mem::take(&mut frames) } else { frames.clone() };
            let due = leaves.saturating_add(after);
            if frames.into_iter().all(|frame| self.queue.push(due, from, to, frame)) {
                queued += 1;
            } else {
                add(&counters.overflowed, 1);
                full = Some("the delay queue is full");
            }
        }
        add(&counters.corrupted, u64::from(is_damaged && queued > 0));
        add(&counters.reordered, u64::from(delivery.reordered && queued > 0));
        add(&counters.delayed, u64::from(after > 0 && queued > 0));
        add(&counters.duplicated, u64::from(queued > 1));
        self.record(from, Direction::Sent, frame, || {
            let mut comment = String::new();
            let mut append = |part: std::fmt::Arguments<'_>| {
                let _ = write!(comment, "{}{part}", if comment.is_empty() { "" } else { ", " });
            };
            if let Some(reason) = full {
                append(format_args!("dropped: {reason}"));
            }
            if after > 0 {
                let reason = if delivery.reordered { " for reordering" } else { "" };
                append(format_args!("delayed by {:?}{reason}", delivery.after));
            }
            if waited > 0 {
                append(format_args!("queued for {:?}", std::time::Duration::from_nanos(waited)));
            }
            if delivery.twice {
                append(format_args!("duplicated"));
            }
            if let Some(flip) = delivery.flip
                && is_damaged
            {
                let noticed = if flip.unnoticed { "recomputed" } else { "invalid" };
                append(format_args!("corrupted, checksum {noticed}"));
            }
            comment.into()
        });
    }

    /// Whether a delayed frame must be dropped because its link has since been cut. A partition also affects frames in
    /// flight.
    pub(super) fn drop_if_cut(&self, link_index: usize, now: u64, held: &DelayedFrame) -> bool {
        let active = self.rule_for(link_index, &held.frame).active;
        if !active.is_faulty || !active.rule.is_cut_at(active.age(now)) {
            return false;
        }
        let cause = if active.rule.drop { DropCause::Cut } else { DropCause::Flap };
        add(self.counter(link_index, cause), 1);
        self.record(held.from, Direction::Sent, &held.frame, || {
            Cow::Borrowed("dropped: the link was cut while the frame was delayed")
        });
        true
    }

    /// Hands a frame to the capture, if there is one.
    pub(super) fn record(
        &self,
        port: usize,
        direction: Direction,
        frame: &[u8],
        comment: impl FnOnce() -> Cow<'static, str>,
    ) {
        if let Some(tap) = self.shared.tap() {
            tap.frame(port, direction, frame, comment());
        }
    }
}

impl DropCause {
    fn comment(self) -> &'static str {
        match self {
            DropCause::Cut => "dropped: the link is cut",
            DropCause::Flap => "dropped: the flapping link is down",
            DropCause::Loss => "dropped: loss",
            DropCause::BlackHole => "dropped: black hole",
        }
    }
}
