//! Harm that takes knowledge of a machine: a node that lies, and messages that come in the worst order.
//!
//! Both are done to a node's messages by whoever runs its machine, which knows nothing of it.

use std::collections::VecDeque;
use std::time::Duration;

use duress_core::seed::Seed;
use serde::{Deserialize, Serialize};

use crate::client::{Answer, Disposition};
use crate::wal::Encode;
use crate::{Effect, Effects, Input, Machine, NodeId, Reading};

/// Of what a node has said before, so much is used again.
const REMEMBERED: usize = 32;
/// A changed message that means nothing is no lie: so often another change is tried.
const TRIES: u64 = 16;

/// `Some(M::clone)` if the machine is `Clone`. The `adversary` fault tries each message on a copy of its receiver.
pub type CloneFn<M> = Option<fn(&M) -> M>;

/// What is done to a node's messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tamper {
    /// The share of what it sends that is forged, in parts per million.
    pub lies: u32,
    /// For how long after the last other message it is not shown one by which it would come closer to a decision.
    pub stalls: Duration,
}

/// What is done to one node's messages, and what was done.
#[derive(Debug)]
pub struct Tampering {
    tamper: Tamper,
    seed: Seed,
    said: VecDeque<Vec<u8>>,
    /// When it was last shown a message, by its monotonic clock.
    shown: Duration,
    /// How many messages were forged, those included that never left.
    pub forged: u64,
    /// How many messages had to wait.
    pub stalled: u64,
}

impl Default for Tampering {
    /// Nothing is done.
    fn default() -> Tampering {
        Tampering {
            tamper: Tamper::default(),
            seed: Seed(0),
            said: VecDeque::new(),
            shown: Duration::ZERO,
            forged: 0,
            stalled: 0,
        }
    }
}

impl Tampering {
    /// From now on this is done; lies are drawn from `seed`.
    pub fn set(&mut self, tamper: Tamper, seed: Seed) {
        self.tamper = tamper;
        self.seed = seed;
    }

    /// For how long a message waits that is not shown yet.
    pub fn stalls(&self) -> Duration {
        self.tamper.stalls
    }

    /// Whether anything is done.
    pub fn is_on(&self) -> bool {
        self.tamper != Tamper::default()
    }

    /// What a node sends instead of `message`: nothing, something that it has said before, perhaps to somebody else, or
    /// the same with one thing changed. The same message is always treated alike, so that a lie is repeated where the truth
    /// would be.
    pub fn say<M: Machine>(&mut self, machine: &M, to: NodeId, message: M::Message) -> Option<M::Message> {
        let mut forgery = None;
        let forged = self.forge(to, &message, &mut |bytes| {
            forgery = postcard::take_from_bytes::<M::Message>(bytes)
                .ok()
                .and_then(|(message, rest)| (rest.is_empty() && machine.could_say(&message)).then_some(message));
            forgery.is_some()
        });
        if forged { forgery } else { Some(message) }
    }

    /// Returns whether `message` is to be replaced. If so, offers encoded replacements until `accept` takes one.
    fn forge(&mut self, to: NodeId, message: &dyn Encode, accept: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        let mut truth = Vec::new();
        if self.tamper.lies == 0 || message.encode(&mut truth).is_err() {
            return false;
        }
        let key = |sum, byte: &u8| self.seed.decide(&[sum, (*byte).into()]).bits();
        let lots = Seed(truth.iter().fold(to.0.into(), key));
        let forged = lots.decide(&[0]).chance(f64::from(self.tamper.lies) / 1e6);
        if forged {
            self.forged += 1;
            self.lie(&truth, lots, accept);
        }
        self.said.push_back(truth);
        if self.said.len() > REMEMBERED {
            self.said.pop_front();
        }
        forged
    }

    fn lie(&self, truth: &[u8], lots: Seed, accept: &mut dyn FnMut(&[u8]) -> bool) -> bool {
        let earlier = |lot: u64| self.said.get(lots.decide(&[1, lot]).below(self.said.len().max(1) as u64) as usize);
        match lots.decide(&[2]).below(3) {
            0 => false,
            1 => earlier(0).is_some_and(|bytes| accept(bytes)),
            _ => (0..TRIES).any(|lot| {
                let at = lots.decide(&[3, lot]).below(truth.len().max(1) as u64) as usize;
                let mut bytes = truth.to_vec();
                let Some(byte) = bytes.get_mut(at) else { return false };
                // What it has said before at this place, if that was something else, is the better lie.
                let other = earlier(lot).and_then(|bytes| bytes.get(at)).filter(|other| *other != byte);
                *byte = other.copied().unwrap_or(*byte ^ 1);
                accept(&bytes)
            }),
        }
    }

    /// Whether a node is shown a message now that has arrived. If not, it is to be asked for again after
    /// [`stalls`](Tamper::stalls); `waited` is whether it was before.
    pub fn shows<M: Machine<Response: Answer> + Clone>(
        &mut self,
        machine: &M,
        message: (NodeId, &M::Message),
        now: Reading,
        waited: bool,
    ) -> bool {
        self.shows_with(Some(M::clone), machine, message, now, waited)
    }

    /// Like [`shows`](Self::shows), for a machine that may not be `Clone`. Without `clone`, no message is delayed.
    pub fn shows_with<M: Machine<Response: Answer>>(
        &mut self,
        clone: CloneFn<M>,
        machine: &M,
        (from, message): (NodeId, &M::Message),
        now: Reading,
        waited: bool,
    ) -> bool {
        self.admit(now, waited, &|| clone.is_some_and(|clone| decides(clone(machine), from, message, now)))
    }

    fn admit(&mut self, now: Reading, waited: bool, is_decisive: &dyn Fn() -> bool) -> bool {
        // It comes again each time after `stalls`, and a clock that is a little fast must make no difference.
        let silent = waited && now.monotonic.saturating_sub(self.shown) >= self.tamper.stalls.mul_f64(1.5);
        if !self.tamper.stalls.is_zero() && !silent && is_decisive() {
            self.stalled += u64::from(!waited);
            return false;
        }
        self.shown = now.monotonic;
        true
    }
}

/// Whether a message would bring a node closer to a decision: it would say so, or answer a client. Machines are pure, so a
/// copy can tell.
fn decides<M: Machine<Response: Answer>>(mut copy: M, from: NodeId, message: &M::Message, now: Reading) -> bool {
    let mut effects = Effects::default();
    copy.step(Input::Message { from, message: message.clone() }, now, &mut effects);
    // Its disk takes no time.
    copy.step(Input::Durable { through: u64::MAX }, now, &mut effects);
    effects.as_slice().iter().any(|effect| match effect {
        Effect::Send { message, .. } => M::decides(message),
        Effect::Respond { response, .. } => response.disposition() == Disposition::Ok,
        _ => false,
    })
}
