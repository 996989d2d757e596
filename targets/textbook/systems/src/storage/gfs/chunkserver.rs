//! A chunkserver: stores chunks, and orders the appends of those whose primary it is.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_textbook_common::{Caller, Shared};

use super::message::{ChunkId, Continuation, Cx, Handle, Message, Record};
use super::target::Config;

#[derive(Clone, Debug, Hash)]
pub(super) struct Chunkserver {
    config: Shared<Config>,
    chunks: BTreeMap<ChunkId, Replica>,
    /// The node may act as a primary until this time.
    lease_until: Duration,
}

#[derive(Clone, Debug, Default, Hash)]
struct Replica {
    version: u32,
    /// Writes and installations of lower versions are refused.
    sealed: u32,
    records: BTreeMap<u64, i64>,
}

impl Replica {
    fn contents(&self) -> Message {
        Message::Contents(self.records.iter().map(|(offset, record)| (*offset, *record)).collect())
    }
}

impl Chunkserver {
    pub(super) fn new(config: Shared<Config>) -> Chunkserver {
        Chunkserver { config, chunks: BTreeMap::new(), lease_until: Duration::ZERO }
    }

    pub(super) fn apply(&mut self, record: &Record) {
        match *record {
            Record::Sealed(chunk) => self.chunks.entry(chunk.id).or_default().sealed = chunk.version,
            Record::Installed(Handle { id, version }, ref records) => {
                self.chunks
                    .insert(id, Replica { version, sealed: version, records: records.iter().copied().collect() });
            }
            Record::Written { id, offset, record } => {
                _ = self.chunks.entry(id).or_default().records.insert(offset, record)
            }
            Record::Deleted(id) => _ = self.chunks.remove(&id),
            Record::Reserved(_) | Record::Committed(..) => {}
        }
    }

    pub(super) fn snapshot(&self) -> Vec<Record> {
        let records = self.chunks.iter().flat_map(|(&id, replica)| {
            let contents = replica.records.clone().into_iter().collect();
            [
                Record::Installed(Handle { id, version: replica.version }, contents),
                Record::Sealed(Handle { id, version: replica.sealed }),
            ]
        });
        records.collect()
    }

    fn persist(&mut self, record: Record, cx: &mut Cx) {
        self.apply(&record);
        cx.log(record);
    }

    pub(super) fn heartbeat(&self, cx: &mut Cx) {
        let held = self.chunks.iter().map(|(id, replica)| Handle { id: *id, version: replica.version }).collect();
        cx.call(self.config.master(), Message::Heartbeat(held), Continuation::Heartbeat(cx.now.monotonic));
    }

    /// Counts the lease from the heartbeat, so that it ends here before it does on the master.
    pub(super) fn renewed(&mut self, sent_at: Duration, stale: Vec<Handle>, cx: &mut Cx) {
        self.lease_until = self.lease_until.max(sent_at + self.config.lease);
        for chunk in stale {
            if self.chunks.get(&chunk.id).is_some_and(|replica| replica.version == chunk.version) {
                self.persist(Record::Deleted(chunk.id), cx);
            }
        }
    }

    fn writable(&self, chunk: Handle) -> Option<&Replica> {
        self.chunks.get(&chunk.id).filter(|replica| replica.version == chunk.version && replica.sealed <= chunk.version)
    }

    fn readable(&self, chunk: Handle) -> Option<&Replica> {
        self.chunks.get(&chunk.id).filter(|replica| replica.version >= chunk.version || !self.config.checks_versions)
    }

    /// Handles a call. Returns `None` to refuse it.
    pub(super) fn serve(&mut self, from: Caller, message: Message, cx: &mut Cx) -> Option<()> {
        let reply = match message {
            Message::Append { chunk, record, replicas } => {
                let replica = self.writable(chunk).filter(|_| cx.now.monotonic < self.lease_until)?;
                let offset = replica.records.keys().next_back().map_or(0, |last| last.saturating_add(1));
                if offset >= self.config.chunk_size {
                    cx.reply(from, Message::Full);
                    return Some(());
                }
                self.persist(Record::Written { id: chunk.id, offset, record }, cx);
                let secondaries = replicas.into_iter().filter(|node| *node != cx.me);
                let writes = secondaries.map(|node| (node, Message::Write { chunk, offset, record })).collect();
                cx.call_all(writes, Continuation::Replicate(from));
                return Some(());
            }
            Message::Write { chunk, offset, record } => {
                self.writable(chunk)?;
                self.persist(Record::Written { id: chunk.id, offset, record }, cx);
                Message::Done
            }
            Message::Read(chunk) => self.readable(chunk)?.contents(),
            Message::Seal { chunk, next } => {
                let replica = self.readable(chunk)?;
                let contents = replica.contents();
                let version = replica.sealed.max(next);
                self.persist(Record::Sealed(Handle { version, ..chunk }), cx);
                contents
            }
            Message::Install(chunk, records) => {
                let (version, sealed) = self.chunks.get(&chunk.id).map_or((0, 0), |own| (own.version, own.sealed));
                (chunk.version >= sealed).then_some(())?;
                if chunk.version > version {
                    self.persist(Record::Installed(chunk, records), cx);
                }
                Message::Done
            }
            _ => return Some(()),
        };
        cx.reply(from, reply);
        Some(())
    }
}
