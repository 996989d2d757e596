//! Resets TCP connections with forged segments.

use std::borrow::Cow;
use std::sync::atomic::Ordering;

use super::Forwarder;
use crate::active::FrameRule;
use crate::capture::Direction;
use crate::connections::End;
use crate::counter::add;
use crate::links::monotonic;
use crate::packet::{Resets, resets};
use crate::rule::loses_reply;

impl Forwarder {
    /// Answers a TCP segment with resets to both ends, after the first `delivered` bytes of its payload.
    pub(super) fn reset(&mut self, from: usize, to: usize, due: u64, frame: &[u8], delivered: u32) {
        let was_open = self.connections.remove(from, to, frame);
        add(&self.shared.counters(from * self.sockets.len() + to).reset, was_open.into());
        self.replace_with_resets(from, to, due, frame, delivered);
    }

    /// Resets the connection in place of a reply that the sender is to lose. Returns whether the frame was one.
    pub(super) fn lose_reply(&mut self, from: usize, to: usize, number: u64, frame: &[u8]) -> bool {
        let loss = &self.shared.reply_losses[from];
        let is_lost = loses_reply(loss.share.load(Ordering::Relaxed), self.seed, (from, to), number)
            && self.connections.is_reply(from, to, frame);
        if is_lost {
            add(&loss.lost, 1);
            self.connections.remove(from, to, frame);
            self.replace_with_resets(from, to, monotonic(), frame, 0);
        }
        is_lost
    }

    fn replace_with_resets(&mut self, from: usize, to: usize, due: u64, frame: &[u8], delivered: u32) {
        self.record(from, Direction::Sent, frame, || Cow::Borrowed("dropped: connection reset"));
        if let Some(resets) = resets(frame, delivered) {
            self.send_resets(from, to, due, resets);
        }
    }

    /// Resets the open connections that the rules select. One on a cut link waits for the next change of the rules.
    pub(super) fn reset_open_connections(&mut self) {
        let now = monotonic();
        let ports = self.sockets.len();
        let links = |[a, b]: [End; 2]| {
            [a.0 * ports + b.0, b.0 * ports + a.0].map(|link| {
                (link, FrameRule::new(self.rules[link], &self.flows[link], |port| port == a.1 || port == b.1).active)
            })
        };
        let selected = self.connections.take_if(|ends| FrameRule::resets_now(links(ends).map(|link| link.1), now));
        for (link, _) in selected.iter().filter_map(|(ends, _)| links(*ends).into_iter().find(|link| link.1.rule.reset))
        {
            add(&self.shared.counters(link).reset, 1);
        }
        // An end expects the position that it has acknowledged, or that its peer has reached, so it gets both.
        for ([a, b], connection) in selected {
            for (header, (from, to)) in connection.latest.into_iter().zip([(a.0, b.0), (b.0, a.0)]) {
                header.inspect(|header| self.send_resets(from, to, now, header.resets()));
            }
        }
    }

    fn send_resets(&mut self, from: usize, to: usize, due: u64, resets: Resets) {
        let both = [Some((to, from, resets.to_sender)), resets.to_receiver.map(|reset| (from, to, reset))];
        for (source, target, reset) in both.into_iter().flatten() {
            self.record(target, Direction::Received, &reset, || Cow::Borrowed("forged: reset"));
            if !self.queue.push(due, source, target, reset) {
                add(&self.shared.counters(source * self.sockets.len() + target).overflowed, 1);
            }
        }
    }
}
