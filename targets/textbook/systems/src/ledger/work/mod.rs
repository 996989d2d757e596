//! Longest-chain consensus (S. Nakamoto, "Bitcoin: A Peer-to-Peer Electronic Cash System", 2008, sections 5 and 11).
//!
//! Mining is a Poisson process: a node waits an exponentially distributed time instead of hashing. The attacker mines a
//! private fork that pays every coin to itself, publishes it once it reverses a confirmed block, and starts again.

pub(crate) mod odds;
mod target;

use std::sync::Arc;
use std::time::Duration;

use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Measurement, Request, Shared, System};

use self::odds::{MAX_EXTRA_DEFICIT, attack_succeeds};
use self::target::Config;
use crate::ledger::chain::{Block, Cx, Ledger, Message, Record};

/// The payee of the attacker's payments.
const ATTACKER: i64 = -1;
/// The number of block intervals after which a node shows its tip to the next one, in case that has missed a block.
const ANNOUNCE_INTERVAL: u32 = 4;
/// The depth up to which a node can switch to another chain by itself. Beyond it, it adopts a peer's checkpoint.
const KEPT_BLOCKS: usize = 2_048;

/// A miner.
#[derive(Clone, Debug, Hash)]
pub struct ProofOfWork {
    config: Shared<Config>,
    ledger: Ledger,
    /// On the attacker, the public block at which its fork starts, and then the private blocks.
    fork: Vec<Arc<Block>>,
}

impl ProofOfWork {
    fn await_block(&self, cx: &mut Cx) {
        let intervals = -(1.0 - cx.random().unit()).ln() / self.config.power(cx.me);
        cx.set_alarm(self.config.block_interval.mul_f64(intervals.min(1e6)), ());
    }

    fn mine_privately(&mut self, cx: &mut Cx) {
        let (Some(base), Some(tip)) = (self.fork.first(), self.fork.last()) else { return };
        let mut block = self.ledger.extend(tip, 0, cx);
        let public = self.ledger.chain_from(base.height + 1).iter();
        block.payments.extend(public.flat_map(|block| &block.payments));
        block.payments.iter_mut().for_each(|(_, payee)| *payee = ATTACKER);
        block.payments.retain(|payment| self.fork.iter().all(|private| !private.payments.contains(payment)));
        self.fork.push(Arc::new(block));
    }

    /// Publishes or abandons the attacker's fork, if the race is decided.
    fn review_attack(&mut self, cx: &mut Cx) {
        let (Some(base), Some(tip)) = (self.fork.first(), self.fork.last().cloned()) else { return };
        let public = self.ledger.tip().clone();
        let confirmations = self.config.confirmations;
        let has_won = public.height >= base.height + confirmations && tip.height >= public.height;
        if has_won || public.height >= tip.height + confirmations + MAX_EXTRA_DEFICIT {
            let expected = attack_succeeds(self.config.attacker_power, confirmations);
            cx.measure(Measurement::new("attack-succeeds", u8::from(has_won).into()).expected(expected));
            let fork = std::mem::replace(&mut self.fork, vec![if has_won { tip } else { public }]);
            if has_won {
                self.ledger.broadcast(&Message::Blocks(fork[1..].to_vec()), cx);
            }
        }
    }
}

impl System for ProofOfWork {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        ProofOfWork { ledger: Ledger::new(config.nodes()), config: config.into(), fork: Vec::new() }
    }

    /// Among chains of equal length, the first one stays, except that the attacker is assumed to win ties.
    fn apply(&mut self, record: Record) {
        let block = match record {
            Record::Block(block) => block,
            Record::Checkpoint(checkpoint) => return self.ledger.restore(checkpoint),
            Record::Voted(_) | Record::Evidence(_) => return,
        };
        let rank = |block: &Block| (block.height, block.author == self.config.attacker());
        self.ledger.insert(block.clone());
        if rank(&block) > rank(self.ledger.tip()) {
            self.ledger.switch_to(block);
        }
    }

    fn snapshot(&self, cx: &Cx) -> Option<Vec<Record>> {
        Some(self.ledger.snapshot(cx))
    }

    fn start(&mut self, cx: &mut Cx) {
        self.fork.extend((cx.me == self.config.attacker()).then(|| self.ledger.tip().clone()));
        self.await_block(cx);
    }

    fn tick(&mut self, cx: &mut Cx) -> Option<Duration> {
        cx.send(NodeId((cx.me.0 + 1) % self.config.nodes()), Message::Blocks(vec![self.ledger.tip().clone()]));
        Some(self.config.block_interval * ANNOUNCE_INTERVAL)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        self.ledger.request(id, request, cx)
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        self.ledger.receive(from, message, cx).into_iter().for_each(|record| self.persist(record, cx));
        self.ledger.prune(KEPT_BLOCKS);
        self.ledger.confirm(self.config.confirmations, cx);
        self.review_attack(cx);
    }

    fn alarm(&mut self, (): (), cx: &mut Cx) {
        if cx.me == self.config.attacker() {
            self.mine_privately(cx);
            self.review_attack(cx);
        } else {
            let block = self.ledger.extend(self.ledger.tip(), 0, cx);
            self.ledger.broadcast(&Message::Blocks(vec![Arc::new(block)]), cx);
        }
        self.await_block(cx);
    }

    fn progress(&self) -> (u64, u64) {
        self.ledger.progress()
    }
}
