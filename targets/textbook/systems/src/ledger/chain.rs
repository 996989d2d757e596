//! The block tree, the current chain and the pending payments of a node, for any rule that chooses the chain.
//!
//! Old blocks are folded into a checkpoint, which replaces them in the log and for nodes that have fallen behind.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use duress_core::history::Value;
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Context, Request, peers};
use serde::{Deserialize, Serialize};

/// The maximum number of payments in a block.
const MAX_PAYMENTS: usize = 64;
/// The maximum number of blocks in a message.
const MAX_BATCH: usize = 32;
/// The maximum number of blocks that wait for their parents.
const MAX_ORPHANS: usize = 4_096;

pub(crate) type Cx = Context<Message, Record, ()>;

/// A coin and its payee.
pub(crate) type Payment = (u64, i64);

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Block {
    pub(crate) height: u64,
    pub(crate) author: NodeId,
    pub(crate) payments: Vec<Payment>,
    /// Under proof of stake, the offences that the block punishes.
    pub(crate) evidence: Vec<Evidence>,
    /// The time slot, under proof of stake.
    pub(crate) slot: u64,
    /// Stands for the block's hash.
    pub(crate) id: u64,
    pub(crate) parent: u64,
}

/// A validator's signed votes for two blocks in one slot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Evidence {
    pub(crate) validator: NodeId,
    pub(crate) slot: u64,
    pub(crate) blocks: [u64; 2],
}

/// The oldest block that a node keeps, and the state after it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Checkpoint {
    block: Arc<Block>,
    spent: BTreeMap<u64, (i64, u64)>,
    slashed: BTreeSet<NodeId>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Payment(Payment),
    /// Blocks of one branch, oldest first.
    Blocks(Vec<Arc<Block>>),
    /// Asks for a block and its ancestors.
    Missing(u64),
    Checkpoint(Checkpoint),
    Vote {
        slot: u64,
        block: u64,
    },
    Evidence(Evidence),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Record {
    Block(Arc<Block>),
    /// The node has voted in this slot.
    Voted(u64),
    Evidence(Evidence),
    Checkpoint(Checkpoint),
}

#[derive(Clone, Debug, Hash)]
pub(crate) struct Ledger {
    nodes: u16,
    /// Invariant: each block descends from the first block of the chain, and is one higher than its parent.
    blocks: BTreeMap<u64, Arc<Block>>,
    /// The blocks whose parents are missing, by parent and ID.
    orphans: BTreeMap<(u64, u64), Arc<Block>>,
    /// The current chain, by height. It starts with the genesis block or the checkpoint.
    chain: Vec<Arc<Block>>,
    /// The payee of each coin that the chain spends, and the height of the payment.
    spent: BTreeMap<u64, (i64, u64)>,
    digest: u64,
    /// The validators against which the chain has evidence.
    pub(crate) slashed: BTreeSet<NodeId>,
    /// The first payment that was seen of each coin that the chain does not spend.
    pub(crate) pending: BTreeMap<u64, i64>,
    /// The clients that wait for a coin's payment to be confirmed.
    waiting: Vec<(RequestId, u64)>,
}

fn hash((coin, payee): Payment) -> u64 {
    Seed(coin).decide(&[payee as u64]).bits()
}

impl Ledger {
    pub(crate) fn new(nodes: u16) -> Ledger {
        let genesis = Arc::new(Block {
            height: 0,
            author: NodeId(0),
            payments: Vec::new(),
            evidence: Vec::new(),
            slot: 0,
            id: 0,
            parent: 0,
        });
        Ledger {
            nodes,
            blocks: [(0, genesis.clone())].into(),
            orphans: BTreeMap::new(),
            chain: vec![genesis],
            spent: BTreeMap::new(),
            digest: 0,
            slashed: BTreeSet::new(),
            pending: BTreeMap::new(),
            waiting: Vec::new(),
        }
    }

    pub(crate) fn tip(&self) -> &Arc<Block> {
        &self.chain[self.chain.len() - 1]
    }

    pub(crate) fn block(&self, id: u64) -> Option<&Arc<Block>> {
        self.blocks.get(&id)
    }

    /// The part of the chain from a height on.
    pub(crate) fn chain_from(&self, height: u64) -> &[Arc<Block>] {
        self.chain.get(height.saturating_sub(self.chain[0].height) as usize..).unwrap_or_default()
    }

    /// The parent of a block in the tree. The oldest block is its own parent.
    pub(crate) fn parent(&self, block: &Block) -> Arc<Block> {
        self.blocks.get(&block.parent).unwrap_or(&self.chain[0]).clone()
    }

    pub(crate) fn insert(&mut self, block: Arc<Block>) {
        self.blocks.insert(block.id, block);
    }

    /// A new child of `parent`, with pending payments.
    pub(crate) fn extend(&self, parent: &Block, slot: u64, cx: &mut Cx) -> Block {
        let payments = self.pending.iter().take(MAX_PAYMENTS).map(|(coin, payee)| (*coin, *payee)).collect();
        Block {
            height: parent.height + 1,
            author: cx.me,
            payments,
            evidence: Vec::new(),
            slot,
            id: cx.random().bits(),
            parent: parent.id,
        }
    }

    /// Sends a message to all nodes, including this one.
    pub(crate) fn broadcast(&self, message: &Message, cx: &mut Cx) {
        peers(self.nodes, cx.me).chain([cx.me]).for_each(|node| cx.send(node, message.clone()));
    }

    /// Handles a message. Returns the records that the caller must persist, with parents before their children.
    pub(crate) fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) -> Vec<Record> {
        match message {
            Message::Payment((coin, payee)) if !self.spent.contains_key(&coin) => {
                _ = self.pending.entry(coin).or_insert(payee)
            }
            Message::Missing(id) if self.blocks.get(&id).is_none_or(|block| block.id == self.chain[0].id) => {
                cx.reply(from, Message::Checkpoint(self.checkpoint(cx)));
            }
            Message::Missing(id) => {
                let ancestors = std::iter::successors(self.blocks.get(&id).cloned(), |block| Some(self.parent(block)));
                let mut blocks: Vec<_> =
                    ancestors.take_while(|block| block.id != self.chain[0].id).take(MAX_BATCH).collect();
                blocks.reverse();
                cx.reply(from, Message::Blocks(blocks));
            }
            Message::Blocks(blocks) => {
                let is_orphan = |block: &&Arc<Block>| {
                    block.height > self.chain[0].height && !self.blocks.contains_key(&block.parent)
                };
                if let Some(oldest) = blocks.first().filter(is_orphan) {
                    cx.reply(from, Message::Missing(oldest.parent));
                }
                return self.connect(blocks).into_iter().map(Record::Block).collect();
            }
            // The sender has a longer chain, and no longer has the blocks that lead to it.
            Message::Checkpoint(checkpoint)
                if checkpoint.block.height > self.chain[0].height
                    && !self.blocks.contains_key(&checkpoint.block.id)
                    && self.orphans.values().any(|orphan| orphan.height > self.tip().height) =>
            {
                return vec![Record::Checkpoint(checkpoint)];
            }
            _ => {}
        }
        Vec::new()
    }

    fn connect(&mut self, mut stack: Vec<Arc<Block>>) -> Vec<Arc<Block>> {
        stack.reverse();
        let mut connected = Vec::new();
        while let Some(block) = stack.pop() {
            match self.blocks.get(&block.parent) {
                None => {
                    // A full pool starts again, because its blocks may never connect.
                    if self.orphans.len() == MAX_ORPHANS {
                        self.orphans.clear();
                    }
                    self.orphans.insert((block.parent, block.id), block);
                }
                Some(parent) if parent.height + 1 == block.height && !self.blocks.contains_key(&block.id) => {
                    let children = self.orphans.range((block.id, 0)..=(block.id, u64::MAX));
                    stack.extend(children.map(|(_, child)| child.clone()));
                    self.orphans.retain(|(parent, _), _| *parent != block.id);
                    self.insert(block.clone());
                    connected.push(block);
                }
                _ => {}
            }
        }
        connected
    }

    /// Makes a block of the tree the tip. Returns the height of the last block that the old and the new chain share.
    pub(crate) fn switch_to(&mut self, mut block: Arc<Block>) -> u64 {
        let mut branch = Vec::new();
        while self.chain_from(block.height).first().is_none_or(|own| own.id != block.id) {
            let parent = self.parent(&block);
            branch.push(std::mem::replace(&mut block, parent));
        }
        for undone in self.chain.split_off((block.height - self.chain[0].height) as usize + 1) {
            for (coin, payee) in undone.payments.iter().copied() {
                if self.spent.get(&coin) == Some(&(payee, undone.height)) {
                    self.spent.remove(&coin);
                    self.digest ^= hash((coin, payee));
                    self.pending.insert(coin, payee);
                }
            }
        }
        for added in branch.into_iter().rev() {
            for (coin, payee) in added.payments.iter().copied() {
                self.pending.remove(&coin);
                self.spent.entry(coin).or_insert_with(|| {
                    self.digest ^= hash((coin, payee));
                    (payee, added.height)
                });
            }
            self.slashed.extend(added.evidence.iter().map(|evidence| evidence.validator));
            self.chain.push(added);
        }
        block.height
    }

    /// Forgets the blocks below the last `keep` of the chain, once there are as many again. Returns whether it did.
    pub(crate) fn prune(&mut self, keep: usize) -> bool {
        if self.chain.len() < 2 * keep {
            return false;
        }
        self.chain.drain(..self.chain.len() - keep);
        let blocks = self.blocks_by_height();
        self.blocks = [(self.chain[0].id, self.chain[0].clone())].into();
        for block in blocks.into_iter().filter(|block| block.height > self.chain[0].height) {
            self.blocks.extend(self.blocks.contains_key(&block.parent).then_some((block.id, block)));
        }
        true
    }

    /// All blocks. Those of the chain come first at their heights, so that a replay prefers them.
    fn blocks_by_height(&self) -> Vec<Arc<Block>> {
        let mut blocks: Vec<Arc<Block>> = self.blocks.values().cloned().collect();
        blocks.sort_by_key(|block| 2 * block.height + u64::from(self.chain_from(block.height).first() != Some(block)));
        blocks
    }

    fn checkpoint(&self, cx: &Cx) -> Checkpoint {
        let block = self.chain[0].clone();
        let mut spent = self.spent.clone();
        spent.retain(|_, (_, height)| *height + u64::from(cx.has_bug("checkpoint-omits-own-block")) <= block.height);
        Checkpoint { block, spent, slashed: self.slashed.clone() }
    }

    pub(crate) fn restore(&mut self, Checkpoint { block, spent, slashed }: Checkpoint) {
        self.digest = spent.iter().fold(0, |digest, (coin, (payee, _))| digest ^ hash((*coin, *payee)));
        self.pending.retain(|coin, _| !spent.contains_key(coin));
        (self.blocks, self.chain, self.spent, self.slashed) =
            ([(block.id, block.clone())].into(), vec![block], spent, slashed);
        self.orphans.clear();
    }

    pub(crate) fn snapshot(&self, cx: &Cx) -> Vec<Record> {
        let blocks = self.blocks_by_height().into_iter().skip(1).map(Record::Block);
        [Record::Checkpoint(self.checkpoint(cx))].into_iter().chain(blocks).collect()
    }

    /// Handles a client's request, and leaves a payment to [`confirm`](Self::confirm).
    pub(crate) fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        match request.op.name() {
            "pay" => {
                let coin = request.key()?;
                let payee = request.op.value.as_int()?;
                self.broadcast(&Message::Payment((coin, payee)), cx);
                self.waiting.push((id, coin));
            }
            "ledger" => {
                let entry =
                    |(coin, (payee, _)): (&u64, &(i64, u64))| Value::Vector(vec![(*coin).into(), (*payee).into()]);
                cx.ok(id, Value::Vector(self.spent.iter().map(entry).collect()));
            }
            _ => return None,
        }
        Some(())
    }

    /// Tells waiting clients the payee of their coins, once `depth` blocks confirm the payment, counting its own.
    pub(crate) fn confirm(&mut self, depth: u64, cx: &mut Cx) {
        let length = self.tip().height + 1;
        self.waiting.retain(|(request, coin)| {
            if let Some((payee, _)) = self.spent.get(coin).filter(|(_, height)| height + depth <= length) {
                cx.ok(*request, *payee);
            }
            cx.is_open(*request)
        });
    }

    pub(crate) fn progress(&self) -> (u64, u64) {
        (self.spent.len() as u64, self.digest)
    }
}
