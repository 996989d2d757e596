//! The block tree, the current chain and the pending payments of a node, for any rule that chooses the chain.

use std::sync::Arc;

use duress_collections::SortedMap;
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

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub struct Block {
    pub(crate) height: u64,
    pub(crate) author: NodeId,
    pub(crate) payments: Vec<Payment>,
    /// The time slot, under proof of stake.
    pub(crate) slot: u64,
    /// Stands for the block's hash.
    pub(crate) id: u64,
    pub(crate) parent: u64,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Payment(Payment),
    /// Blocks of one branch, oldest first.
    Blocks(Vec<Arc<Block>>),
    /// Asks for a block and its ancestors.
    Missing(u64),
    Vote(u64),
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Record {
    Block(Arc<Block>),
    /// The node has voted in this slot.
    Voted(u64),
}

pub(crate) struct Ledger {
    nodes: u16,
    /// Invariant: the parent of each block is here too, and is one lower.
    blocks: SortedMap<u64, Arc<Block>>,
    /// The blocks whose parents are missing, by parent and ID.
    orphans: SortedMap<(u64, u64), Arc<Block>>,
    /// The current chain, by height. It starts with the genesis block.
    pub(crate) chain: Vec<Arc<Block>>,
    /// The payee of each coin that the chain spends, and the height of the payment.
    spent: SortedMap<u64, (i64, u64)>,
    digest: u64,
    /// The first payment that was seen of each coin that the chain does not spend.
    pub(crate) pending: SortedMap<u64, i64>,
    /// The clients that wait for a coin's payment to be confirmed.
    waiting: Vec<(RequestId, u64)>,
}

impl Ledger {
    pub(crate) fn new(nodes: u16) -> Ledger {
        let genesis = Arc::new(Block { height: 0, author: NodeId(0), payments: Vec::new(), slot: 0, id: 0, parent: 0 });
        Ledger {
            nodes,
            blocks: [(0, genesis.clone())].into(),
            orphans: SortedMap::new(),
            chain: vec![genesis],
            spent: SortedMap::new(),
            digest: 0,
            pending: SortedMap::new(),
            waiting: Vec::new(),
        }
    }

    pub(crate) fn tip(&self) -> &Arc<Block> {
        &self.chain[self.chain.len() - 1]
    }

    pub(crate) fn block(&self, id: u64) -> Option<&Arc<Block>> {
        self.blocks.get(&id)
    }

    /// The parent of a block in the tree. The genesis block is its own parent.
    pub(crate) fn parent(&self, block: &Block) -> Arc<Block> {
        self.blocks[&block.parent].clone()
    }

    pub(crate) fn insert(&mut self, block: Arc<Block>) {
        self.blocks.insert(block.id, block);
    }

    /// A new child of `parent`, with pending payments.
    pub(crate) fn extend(&self, parent: &Block, slot: u64, cx: &mut Cx) -> Block {
        let payments = self.pending.iter().take(MAX_PAYMENTS).map(|(coin, payee)| (*coin, *payee)).collect();
        Block { height: parent.height + 1, author: cx.me, payments, slot, id: cx.random().bits(), parent: parent.id }
    }

    /// Sends a message to all nodes, including this one.
    pub(crate) fn broadcast(&self, message: &Message, cx: &mut Cx) {
        peers(self.nodes, cx.me).chain([cx.me]).for_each(|node| cx.send(node, message.clone()));
    }

    /// Handles a message. Returns the blocks that it adds to the tree, parents first, which the caller must apply.
    pub(crate) fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) -> Vec<Arc<Block>> {
        match message {
            Message::Payment((coin, payee)) if !self.spent.contains_key(&coin) => {
                _ = self.pending.entry(coin).or_insert(payee)
            }
            Message::Missing(id) => {
                let ancestors = std::iter::successors(self.blocks.get(&id).cloned(), |block| Some(self.parent(block)));
                let mut blocks: Vec<_> = ancestors.take_while(|block| block.height > 0).take(MAX_BATCH).collect();
                blocks.reverse();
                cx.reply(from, Message::Blocks(blocks));
            }
            Message::Blocks(blocks) => {
                if let Some(oldest) = blocks.first().filter(|oldest| !self.blocks.contains_key(&oldest.parent)) {
                    cx.reply(from, Message::Missing(oldest.parent));
                }
                return self.connect(blocks);
            }
            Message::Payment(_) | Message::Vote(_) => {}
        }
        Vec::new()
    }

    fn connect(&mut self, mut stack: Vec<Arc<Block>>) -> Vec<Arc<Block>> {
        stack.reverse();
        let mut connected = Vec::new();
        while let Some(block) = stack.pop() {
            match self.blocks.get(&block.parent) {
                None if self.orphans.len() < MAX_ORPHANS => _ = self.orphans.insert((block.parent, block.id), block),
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
    pub(crate) fn switch_to(&mut self, mut block: Arc<Block>) -> usize {
        let mut branch = Vec::new();
        while self.chain.get(block.height as usize).is_none_or(|own| own.id != block.id) {
            let parent = self.parent(&block);
            branch.push(std::mem::replace(&mut block, parent));
        }
        let hash = |(coin, payee): Payment| Seed(coin).decide(&[payee as u64]).bits();
        for undone in self.chain.split_off(block.height as usize + 1) {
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
            self.chain.push(added);
        }
        block.height as usize
    }

    /// Handles a client's request, and leaves a payment to [`confirm`](Self::confirm).
    pub(crate) fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        match request.op.name() {
            "pay" => {
                let (coin, payee) = (request.key()?, request.op.value.as_int()?);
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
        let length = self.chain.len() as u64;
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
