//! Proof of stake with the voting rules of B. Y. Chan and E. Shi, "Streamlet: Textbook Streamlined Blockchains" (2020).
//!
//! A lottery by stake picks each slot's leader, which extends the longest notarized chain. More than two thirds of the
//! stake notarize a block. Of three notarized blocks from consecutive slots, the second is final. Votes go only to the
//! next leader, whose block then proves that its parent is notarized.
//!
//! Slashing is modelled by its effect: validators obey the rules. Without it they have nothing at stake, and support
//! every fork (V. Buterin and V. Griffith, "Casper the Friendly Finality Gadget", 2017, section 1).

use std::sync::Arc;
use std::time::Duration;

use duress_collections::{SortedMap, SortedSet};
use duress_core::plugin::{Opt, OptionError, Opts, Rule, Target, TargetFacts};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, Observation, RequestId};
use duress_textbook_common::{Caller, Description, MAX_NODES, Measurement, Request, System, base_facts};

use crate::chain::{Block, Cx, Ledger, Message, Record};

/// The maximum number of forks that a validator without slashing extends.
const MAX_FORKS: usize = 3;

static TARGET: Description = Description {
    name: "proof-of-stake",
    about: "a ledger with stake-weighted leaders and finality votes; node i has stake i",
    family: "ledgers",
    options: &[
        Opt::nodes(1..=MAX_NODES, 5),
        Opt::millis("slot", 10..=600_000, 100, "Time in which one leader proposes a block."),
        Opt::flag("slashing", true, "Whether validators risk their stake. Otherwise they support every fork."),
        Opt::attempt_timeout(4_000),
    ],
    facts,
};

fn facts(options: &Opts) -> Result<TargetFacts, OptionError> {
    let mut facts = base_facts(options, &["pay", "ledger"]);
    facts.has_log = true;
    facts.notice = options.duration("slot") / 2;
    facts.promises = "all validators finalize one history".into();
    if !options.flag("slashing") {
        facts.rules.push(Rule::breaks("conflicting blocks become final", "voting for every fork costs nothing"));
    }
    Ok(facts)
}

pub struct Config {
    seed: Seed,
    nodes: u16,
    slot: Duration,
    slashes: bool,
}

fn stake(node: NodeId) -> u64 {
    u64::from(node.0) + 1
}

impl Config {
    fn total_stake(&self) -> u64 {
        u64::from(self.nodes) * (u64::from(self.nodes) + 1) / 2
    }

    /// The owner of a random unit of stake. The first n nodes own n(n + 1)/2 units.
    fn leader(&self, slot: u64) -> NodeId {
        let unit = self.seed.decide(&[slot]).below(self.total_stake());
        NodeId((((8 * unit + 1).isqrt() - 1) / 2) as u16)
    }
}

/// A validator.
pub struct ProofOfStake {
    config: Arc<Config>,
    /// Its chain ends with the latest final block.
    ledger: Ledger,
    notarized: SortedSet<u64>,
    /// The highest notarized blocks without a notarized child, highest first. Never empty.
    tips: Vec<Arc<Block>>,
    votes: SortedMap<u64, SortedSet<NodeId>>,
    last_vote: u64,
    last_proposal: u64,
    /// The length of the prefix of the chain that is in the history.
    reported: usize,
    /// Final blocks that are not on the chain, and not in the history yet.
    conflicting: Vec<Arc<Block>>,
}

impl ProofOfStake {
    fn notarize(&mut self, block: Arc<Block>) {
        if self.notarized.insert(block.id) {
            self.tips.retain(|tip| tip.id != block.parent);
            self.tips.insert(self.tips.partition_point(|tip| tip.height >= block.height), block);
            self.tips.truncate(MAX_FORKS);
        }
    }

    fn propose(&mut self, slot: u64, cx: &mut Cx) {
        for (id, voters) in std::mem::take(&mut self.votes) {
            let has_quorum = 3 * voters.into_iter().map(stake).sum::<u64>() > 2 * self.config.total_stake();
            if let Some(block) = self.ledger.block(id).filter(|_| has_quorum) {
                self.notarize(block.clone());
            }
        }
        for tip in self.tips.iter().take(if self.config.slashes { 1 } else { MAX_FORKS }) {
            let block = self.ledger.extend(tip, slot, cx);
            self.ledger.broadcast(&Message::Blocks(vec![Arc::new(block)]), cx);
        }
    }

    /// A validator votes once per slot, and only for a block that extends a longest notarized chain.
    fn vote(&mut self, block: &Block, cx: &mut Cx) {
        let slot = cx.round(self.config.slot);
        let is_allowed = block.slot > self.last_vote && block.height > self.tips[0].height;
        if block.slot <= slot + 1
            && block.author == self.config.leader(block.slot)
            && (is_allowed || !self.config.slashes)
        {
            self.persist(Record::Voted(block.slot), cx);
            cx.send(self.config.leader(slot.max(block.slot) + 1), Message::Vote(block.id));
        }
    }

    fn report_final_blocks(&mut self, cx: &mut Cx) {
        let richest = NodeId(self.config.nodes - 1);
        for block in &self.ledger.chain[self.reported..] {
            cx.observe(Observation::Committed { index: block.height, digest: block.id });
            if cx.me == NodeId(0) {
                let share = Measurement::new("blocks-by-richest-node", u8::from(block.author == richest).into());
                cx.measure(share.expected(stake(richest) as f64 / self.config.total_stake() as f64));
            }
        }
        self.reported = self.ledger.chain.len();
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

    const TARGET: &'static dyn Target = &TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        let nodes = options.integer("nodes") as u16;
        Config { seed, nodes, slot: options.duration("slot"), slashes: options.flag("slashing") }
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        let ledger = Ledger::new(config.nodes);
        let (notarized, tips) = ([ledger.tip().id].into(), vec![ledger.tip().clone()]);
        ProofOfStake {
            config,
            ledger,
            notarized,
            tips,
            votes: SortedMap::new(),
            last_vote: 0,
            last_proposal: 0,
            reported: 1,
            conflicting: Vec::new(),
        }
    }

    fn apply(&mut self, record: Record) {
        let block = match record {
            Record::Voted(slot) => return self.last_vote = self.last_vote.max(slot),
            Record::Block(block) => block,
        };
        self.ledger.insert(block.clone());
        let third = self.ledger.parent(&block);
        let second = self.ledger.parent(&third);
        let first = self.ledger.parent(&second);
        let follows = |earlier: &Block, later: &Block| earlier.slot.checked_add(1) == Some(later.slot);
        if follows(&first, &second) && follows(&second, &third) {
            match self.ledger.chain.get(second.height as usize) {
                None => self.reported = self.reported.min(self.ledger.switch_to(second) + 1),
                Some(own) => self.conflicting.extend((own.id != second.id).then_some(second)),
            }
        }
        self.notarize(third);
    }

    fn start(&mut self, _cx: &mut Cx) {
        self.reported = self.ledger.chain.len();
    }

    fn tick(&mut self, cx: &mut Cx) -> Option<Duration> {
        let slot = cx.round(self.config.slot);
        if slot > self.last_proposal.max(self.last_vote) && self.config.leader(slot) == cx.me {
            self.last_proposal = slot;
            self.propose(slot, cx);
        }
        Some(cx.until_next_round(self.config.slot))
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        self.ledger.request(id, request, cx)
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        if let Message::Vote(block) = message {
            self.votes.entry(block).or_default().insert(from.node);
        }
        let blocks = self.ledger.receive(from, message, cx);
        blocks.iter().for_each(|block| self.persist(Record::Block(block.clone()), cx));
        blocks.iter().for_each(|block| self.vote(block, cx));
        self.report_final_blocks(cx);
        self.ledger.confirm(1, cx);
    }

    fn progress(&self) -> (u64, u64) {
        self.ledger.progress()
    }
}
