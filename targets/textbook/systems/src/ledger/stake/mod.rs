//! Proof of stake with the voting rules of B. Y. Chan and E. Shi, "Streamlet: Textbook Streamlined Blockchains" (2020).
//!
//! A lottery by stake picks each slot's leader, which extends the longest notarized chain. More than two thirds of the
//! stake notarize a block. Of three notarized blocks from consecutive slots, the second is final. Votes go only to the
//! next leader, whose block then proves that its parent is notarized.
//!
//! A validator with nothing at stake supports every fork (V. Buterin and V. Griffith, "Casper the Friendly Finality
//! Gadget", 2017). An attacker does so, and proposes two blocks per slot. Two votes from one slot are evidence against
//! their voter. Once a final block has it, the voter's stake no longer counts in quorums or in the lottery.

mod target;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, Observation, RequestId};
use duress_textbook_common::{Caller, Measurement, Request, Shared, System};
use smol_str::ToSmolStr;

use self::target::{Config, stake, stake_of_first};
use crate::ledger::chain::{Block, Cx, Evidence, Ledger, Message, Record};

/// The maximum number of forks that a validator with nothing at stake extends.
const MAX_FORKS: usize = 3;
/// The maximum number of draws for a leader that has not been slashed.
const MAX_DRAWS: u64 = 64;

/// A validator.
#[derive(Clone, Debug, Hash)]
pub struct ProofOfStake {
    config: Shared<Config>,
    me: NodeId,
    /// Its chain ends with the latest final block.
    ledger: Ledger,
    notarized: BTreeSet<u64>,
    /// The highest notarized blocks without a notarized child, highest first. Never empty.
    tips: Vec<Arc<Block>>,
    /// The voters of each block and slot, since this node's last proposal.
    votes: BTreeMap<(u64, u64), BTreeSet<NodeId>>,
    /// The first evidence against each validator.
    accused: BTreeMap<NodeId, Evidence>,
    last_vote: u64,
    last_proposal: u64,
    /// The height of the first block of the chain that is not in the history.
    reported: u64,
    /// Final blocks that are not on the chain, and not in the history yet.
    conflicting: Vec<Arc<Block>>,
}

impl ProofOfStake {
    fn follows_rules(&self, node: NodeId) -> bool {
        self.config.slashes && node.0 >= self.config.attackers
    }

    /// The owner of a random unit of the remaining stake.
    fn leader(&self, slot: u64) -> NodeId {
        let draw = |attempt: u64| {
            let unit = self.config.seed.decide(&[slot ^ attempt << 56]).below(stake_of_first(self.config.nodes.into()));
            NodeId((((8 * unit + 1).isqrt() - 1) / 2) as u16)
        };
        (0..MAX_DRAWS).map(draw).find(|node| !self.ledger.slashed.contains(node)).unwrap_or(NodeId(0))
    }

    fn is_quorum(&self, voters: &BTreeSet<NodeId>) -> bool {
        let slashed = &self.ledger.slashed;
        let total = stake_of_first(self.config.nodes.into()).saturating_sub(slashed.iter().copied().map(stake).sum());
        3 * voters.difference(slashed).copied().map(stake).sum::<u64>() > 2 * total
    }

    /// The evidence that awaits a final block.
    fn pending_evidence(&self) -> impl Iterator<Item = Evidence> {
        self.accused
            .values()
            .copied()
            .filter(|one| self.config.slashes && !self.ledger.slashed.contains(&one.validator))
    }

    fn notarize(&mut self, block: Arc<Block>) {
        if self.notarized.insert(block.id) {
            self.tips.retain(|tip| tip.id != block.parent);
            self.tips.insert(self.tips.partition_point(|tip| tip.height >= block.height), block);
            self.tips.truncate(MAX_FORKS);
        }
    }

    fn propose(&mut self, slot: u64, cx: &mut Cx) {
        for ((id, _), voters) in std::mem::take(&mut self.votes) {
            if let Some(block) = self.ledger.block(id).filter(|_| self.is_quorum(&voters)) {
                self.notarize(block.clone());
            }
        }
        let tips = self.tips.iter().take(if self.follows_rules(cx.me) { 1 } else { MAX_FORKS });
        for tip in tips.chain(self.tips.first().filter(|_| cx.me.0 < self.config.attackers)) {
            let block = Block { evidence: self.pending_evidence().collect(), ..self.ledger.extend(tip, slot, cx) };
            self.ledger.broadcast(&Message::Blocks(vec![Arc::new(block)]), cx);
        }
    }

    /// A validator votes once per slot, and only for a block that extends a longest notarized chain.
    fn vote(&mut self, block: &Block, cx: &mut Cx) {
        let slot = cx.round(self.config.slot);
        let is_allowed = block.slot > self.last_vote && block.height > self.tips[0].height;
        if block.slot <= slot + 1
            && block.author == self.leader(block.slot)
            && (is_allowed || !self.follows_rules(cx.me))
        {
            self.persist(Record::Voted(block.slot), cx);
            cx.send(self.leader(slot.max(block.slot) + 1), Message::Vote { slot: block.slot, block: block.id });
        }
    }

    /// Counts a vote, and publishes the evidence if it conflicts with another.
    fn count_vote(&mut self, validator: NodeId, slot: u64, block: u64, cx: &mut Cx) {
        let earlier =
            self.votes.iter().find(|(key, voters)| key.0 != block && key.1 == slot && voters.contains(&validator));
        if let Some(((other, _), _)) = earlier.filter(|_| !self.accused.contains_key(&validator)) {
            self.ledger.broadcast(&Message::Evidence(Evidence { validator, slot, blocks: [*other, block] }), cx);
        }
        self.votes.entry((block, slot)).or_default().insert(validator);
    }

    fn report_final_blocks(&mut self, cx: &mut Cx) {
        let richest = NodeId(self.config.nodes - 1);
        for block in self.ledger.chain_from(self.reported) {
            cx.observe(Observation::Committed { index: block.height, digest: block.id });
            if cx.me == NodeId(0) {
                let share = Measurement::new("blocks-by-richest-node", u8::from(block.author == richest).into());
                let expected = stake(richest) as f64 / stake_of_first(self.config.nodes.into()) as f64;
                cx.measure(share.expected((self.config.attackers == 0).then_some(expected)));
            }
        }
        self.reported = self.ledger.tip().height + 1;
        for block in self.conflicting.drain(..) {
            cx.observe(Observation::Committed { index: block.height, digest: block.id });
        }
    }
}

impl System for ProofOfStake {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = ();

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let ledger = Ledger::new(config.nodes);
        let config = config.into();
        let notarized = [ledger.tip().id].into();
        let tips = vec![ledger.tip().clone()];
        let (votes, accused, last_vote, last_proposal, conflicting) = Default::default();
        ProofOfStake {
            config,
            me,
            ledger,
            notarized,
            tips,
            votes,
            accused,
            last_vote,
            last_proposal,
            reported: 1,
            conflicting,
        }
    }

    fn apply(&mut self, record: Record) {
        let block = match record {
            Record::Voted(slot) => return self.last_vote = self.last_vote.max(slot),
            Record::Evidence(evidence) => return self.accused.extend([(evidence.validator, evidence)]),
            Record::Checkpoint(checkpoint) => {
                self.ledger.restore(checkpoint);
                // A validator must not forget a longer notarized chain that it has voted for.
                self.tips.retain(|tip| tip.height > self.ledger.tip().height);
                self.notarized.clear();
                return self.notarize(self.ledger.tip().clone());
            }
            Record::Block(block) => block,
        };
        self.ledger.insert(block.clone());
        let third = self.ledger.parent(&block);
        let second = self.ledger.parent(&third);
        let first = self.ledger.parent(&second);
        let follows = |earlier: &Block, later: &Block| earlier.slot.checked_add(1) == Some(later.slot);
        if follows(&first, &second) && follows(&second, &third) {
            match self.ledger.chain_from(second.height).first() {
                None => self.reported = self.reported.min(self.ledger.switch_to(second) + 1),
                Some(own) => self.conflicting.extend((own.id != second.id).then_some(second)),
            }
        }
        self.notarize(third);
    }

    fn snapshot(&self, cx: &Cx) -> Option<Vec<Record>> {
        let own = self.accused.values().copied().map(Record::Evidence).chain([Record::Voted(self.last_vote)]);
        Some(self.ledger.snapshot(cx).into_iter().chain(own).collect())
    }

    fn start(&mut self, _cx: &mut Cx) {
        self.reported = self.ledger.tip().height + 1;
    }

    fn tick(&mut self, cx: &mut Cx) -> Option<Duration> {
        let slot = cx.round(self.config.slot);
        if slot > self.last_proposal.max(self.last_vote) && self.leader(slot) == cx.me {
            self.last_proposal = slot;
            self.propose(slot, cx);
        }
        Some(cx.until_next_round(self.config.slot))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        if request.op.name() != "stakes" {
            return self.ledger.request(id, request, cx);
        }
        let names =
            |nodes: Vec<&NodeId>| Value::Vector(nodes.into_iter().map(|node| node.to_smolstr().into()).collect());
        let accused = names(self.accused.keys().collect());
        let slashed = names(self.ledger.slashed.iter().collect());
        cx.ok(
            id,
            Value::record([
                ("accused", accused),
                ("honest", Value::Bool(self.follows_rules(cx.me))),
                ("slashed", slashed),
            ]),
        );
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        let was_slashed = self.ledger.slashed.clone();
        match message {
            Message::Vote { slot, block } => self.count_vote(from.node, slot, block, cx),
            Message::Evidence(evidence) if !self.accused.contains_key(&evidence.validator) => {
                self.persist(Record::Evidence(evidence), cx);
            }
            _ => {}
        }
        let records = self.ledger.receive(from, message, cx);
        records.iter().for_each(|record| self.persist(record.clone(), cx));
        for record in records {
            if let Record::Block(block) = record {
                self.vote(&block, cx);
            }
        }
        for evidence in self.ledger.slashed.difference(&was_slashed).filter_map(|node| self.accused.get(node)) {
            let slots = cx.round(self.config.slot).saturating_sub(evidence.slot);
            cx.measure(Measurement::new("slots-until-slashed", slots as f64).max_of(evidence.validator.0.into()));
        }
        self.report_final_blocks(cx);
        self.ledger.confirm(1, cx);
        if self.ledger.prune(self.config.kept_blocks) {
            self.notarized.retain(|id| self.ledger.block(*id).is_some());
        }
    }

    /// Validators agree only when all evidence is final.
    fn progress(&self) -> (u64, u64) {
        let (spent, digest) = self.ledger.progress();
        let pending = self.pending_evidence().count() as u64 * stake(self.me);
        (spent, digest ^ pending << 16 ^ self.ledger.slashed.len() as u64)
    }
}
