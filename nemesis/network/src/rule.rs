//! The pure decision that a link's rule makes for each frame.
//!
//! This module uses no sockets, clocks or threads. A new fault needs a field in [`Rule`], a case in [`decide`] and, if
//! it affects frames in a new way, a field in [`Delivery`].

use std::time::Duration;

use duress_core::seed::{Decision, Seed};
pub use duress_deploy_api::links::{ALL, DelayDistribution, Rule};

use crate::port::PortId;

/// A directed link: frames that enter the switch at `from` and leave it at `to`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Link {
    /// The port of the sending host.
    pub from: PortId,
    /// The port of the receiving host.
    pub to: PortId,
}

/// The properties of a frame that a decision depends on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FrameInfo {
    /// The frame's sequence number on its link, starting at 0.
    pub number: u64,
    /// The size of its IP packet after segmentation, in bytes.
    pub packet: u32,
    /// Whether the frame is a TCP segment other than a reset.
    pub is_tcp: bool,
    /// How long the link's rule has been active.
    pub age: Duration,
}

impl FrameInfo {
    /// A small frame that is not TCP, under a rule set just now.
    pub const fn small(number: u64) -> FrameInfo {
        FrameInfo { number, packet: 64, is_tcp: false, age: Duration::ZERO }
    }
}

/// The action to take on a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameAction {
    Drop(DropCause),
    /// Drop the frame and reset both ends of its TCP connection.
    Reset,
    Deliver(Delivery),
}

/// The reason for dropping a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DropCause {
    /// The link is cut.
    Cut,
    /// The link flaps and is cut at the moment.
    Flap,
    /// Random loss.
    Loss,
    /// The packet exceeds the size limit.
    BlackHole,
}

/// The faults applied to a delivered frame. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    /// The delay before delivery.
    pub after: Duration,
    /// Whether the delay was extended to reorder the frame.
    pub reordered: bool,
    /// Whether the frame is duplicated.
    pub twice: bool,
    /// The bit to flip, if the frame has a payload.
    pub flip: Option<PayloadFlip>,
}

/// A bit to be flipped in the payload of a packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PayloadFlip {
    /// The bit's position, as a 64-bit fraction of the payload's length.
    pub position: Decision,
    /// Whether the checksum is updated to hide the corruption.
    pub unnoticed: bool,
}

/// The kinds of random decision, used as the first word of their keys.
mod decision {
    pub(super) const LOSS: u64 = 1;
    pub(super) const DELAY: u64 = 2;
    pub(super) const REORDER: u64 = 3;
    pub(super) const DUPLICATE: u64 = 4;
    pub(super) const CORRUPT: u64 = 5;
    pub(super) const UNNOTICED: u64 = 6;
    pub(super) const BIT: u64 = 7;
}

/// Whether the frame with this number on its link is lost, if it is a reply. `share` is in parts per million.
pub fn loses_reply(share: u32, seed: Seed, (from, to): (usize, usize), number: u64) -> bool {
    share > 0 && seed.derive("replies").decide(&[from as u64, to as u64, number]).below(1_000_000) < share.into()
}

/// Decides the action that `rule` takes on a frame of `link`.
///
/// This is a pure function. Each random choice depends only on `seed` and the key (kind of decision, link, frame
/// number), so adding a fault to a link leaves the decisions of the others unchanged.
pub fn decide(rule: &Rule, seed: Seed, link: Link, frame: &FrameInfo) -> FrameAction {
    let draw = |kind| seed.decide(&[kind, link.from.index() as u64, link.to.index() as u64, frame.number]);
    let happens = |kind, share: u32| share > 0 && draw(kind).below(u64::from(ALL)) < u64::from(share);
    if rule.drop {
        return FrameAction::Drop(DropCause::Cut);
    }
    if rule.is_cut_at(frame.age) {
        return FrameAction::Drop(DropCause::Flap);
    }
    if happens(decision::LOSS, rule.loss) {
        return FrameAction::Drop(DropCause::Loss);
    }
    if rule.black_hole.is_some_and(|largest| frame.packet > largest) {
        return FrameAction::Drop(DropCause::BlackHole);
    }
    if rule.reset && frame.is_tcp {
        return FrameAction::Reset;
    }
    let unnoticed = happens(decision::UNNOTICED, rule.corrupt_unnoticed);
    let flip = (happens(decision::CORRUPT, rule.corrupt) || unnoticed)
        .then(|| PayloadFlip { position: draw(decision::BIT), unnoticed });
    let reordered = happens(decision::REORDER, rule.reorder);
    let extra = if reordered { rule.reorder_by } else { Duration::ZERO };
    let after = match rule.jitter.is_zero() {
        true => rule.delay,
        false => Duration::from_nanos(rule.shape.draw(nanos(rule.delay), nanos(rule.jitter), draw(decision::DELAY))),
    };
    let twice = happens(decision::DUPLICATE, rule.duplicate);
    FrameAction::Deliver(Delivery { after: after.saturating_add(extra), reordered, twice, flip })
}

/// Converts to nanoseconds, saturating.
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
