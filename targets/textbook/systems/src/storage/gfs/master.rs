//! The master: chunk locations, failure detection, re-replication and garbage collection.
//!
//! To change a chunk's replicas, the master seals one current replica, installs its contents on the new ones under a
//! higher version, and commits. An append needs all replicas, so none succeeds between the sealing and the commit.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use duress_target_api::NodeId;
use duress_textbook_common::{Caller, Measurement, Shared};

use super::message::{ChunkId, Continuation, Cx, Handle, Message, Outage, Record, Repair};
use super::target::Config;

#[derive(Clone, Debug, Hash)]
pub(super) struct Master {
    config: Shared<Config>,
    chunks: BTreeMap<ChunkId, Chunk>,
    /// For each chunkserver, the time of its latest heartbeat and the number of its chunks repaired since.
    servers: Vec<(Duration, u32)>,
}

#[derive(Clone, Debug, Default, Hash)]
struct Chunk {
    version: u32,
    /// The highest version that a repair has used. Appends may be blocked while it exceeds `version`.
    reserved: u32,
    replicas: Vec<NodeId>,
    committed_at: Duration,
    is_in_repair: bool,
    /// The replicas that have lost their copy.
    emptied: BTreeSet<NodeId>,
    /// Without version checks, the former replicas that still have a copy.
    former: BTreeSet<NodeId>,
}

impl Master {
    pub(super) fn new(config: Shared<Config>) -> Master {
        Master { servers: vec![(Duration::ZERO, 0); config.servers.into()], config, chunks: BTreeMap::new() }
    }

    pub(super) fn apply(&mut self, record: &Record) {
        match record {
            Record::Reserved(handle) => self.chunks.entry(handle.id).or_default().reserved = handle.version,
            Record::Committed(Handle { id, version }, replicas) => {
                let version = *version;
                let replicas = replicas.clone();
                self.chunks.insert(*id, Chunk { version, reserved: version, replicas, ..Chunk::default() });
            }
            _ => {}
        }
    }

    pub(super) fn snapshot(&self) -> Vec<Record> {
        let records = self.chunks.iter().flat_map(|(&id, chunk)| {
            let committed = Record::Committed(Handle { id, version: chunk.version }, chunk.replicas.clone());
            [committed, Record::Reserved(Handle { id, version: chunk.reserved })]
        });
        records.collect()
    }

    fn persist(&mut self, record: Record, cx: &mut Cx) {
        self.apply(&record);
        cx.log(record);
    }

    /// Gives every chunkserver a full lease to report in.
    pub(super) fn start(&mut self, cx: &Cx) {
        self.servers.fill((cx.now.monotonic, 0));
    }

    fn is_live(&self, server: NodeId, cx: &Cx) -> bool {
        cx.now.monotonic < self.servers[usize::from(server.0)].0 + self.config.lease
    }

    /// The replicas that are live and have their copy.
    fn survivors(&self, chunk: &Chunk, cx: &Cx) -> Vec<NodeId> {
        chunk.replicas.iter().copied().filter(|node| self.is_live(*node, cx) && !chunk.emptied.contains(node)).collect()
    }

    /// The survivors, and as many other live servers as the chunk needs.
    fn placement(&self, id: ChunkId, mut replicas: Vec<NodeId>, cx: &Cx) -> Vec<NodeId> {
        let servers = u64::from(self.config.servers);
        let in_turn = (0..servers).map(|step| NodeId(((id.0 % servers + u64::from(id.1) + step) % servers) as u16));
        let others = in_turn.filter(|node| self.is_live(*node, cx) && !replicas.contains(node));
        replicas.extend(others.take(self.config.replicas.saturating_sub(replicas.len())).collect::<Vec<_>>());
        replicas
    }

    /// Repairs one chunk that needs it. The last chunk of a file comes first, because it blocks appends.
    pub(super) fn tick(&mut self, cx: &mut Cx) {
        let needs_repair = |(id, chunk): &(&ChunkId, &Chunk)| {
            let survivors = self.survivors(chunk, cx);
            let is_repairable = !chunk.is_in_repair && (chunk.version == 0 || !survivors.is_empty());
            let is_damaged = chunk.reserved > chunk.version || survivors != chunk.replicas;
            is_repairable && (is_damaged || self.placement(**id, survivors, cx) != chunk.replicas)
        };
        let damaged = self.chunks.iter().filter(needs_repair).map(|(id, _)| *id);
        if let Some(id) = damaged.min_by_key(|id| self.chunks.contains_key(&(id.0, id.1 + 1))) {
            self.repair(id, cx);
        }
    }

    fn repair(&mut self, id: ChunkId, cx: &mut Cx) {
        let chunk = &self.chunks[&id];
        let current = Handle { id, version: chunk.version };
        let next = Handle { id, version: chunk.reserved + 1 };
        let survivors = self.survivors(chunk, cx);
        let source = cx.random().pick(&survivors).copied();
        let outage = chunk.replicas.iter().find(|node| !self.is_live(**node, cx)).copied().map(|failed| {
            let (last_heartbeat, repairs) = &mut self.servers[usize::from(failed.0)];
            *repairs += 1;
            Outage { last_heartbeat: *last_heartbeat, repairs: *repairs }
        });
        let repair = Repair { chunk: next, replicas: self.placement(id, survivors, cx), outage };
        if repair.replicas.is_empty() {
            return;
        }
        self.persist(Record::Reserved(next), cx);
        self.chunks.entry(id).or_default().is_in_repair = true;
        match source {
            Some(source) => {
                cx.call(source, Message::Seal { chunk: current, next: next.version }, Continuation::Repair(repair))
            }
            None => self.sealed(repair, Some(Message::Contents(Vec::new())), cx),
        }
    }

    pub(super) fn sealed(&mut self, repair: Repair, reply: Option<Message>, cx: &mut Cx) {
        let Some(Message::Contents(records)) = reply else { return self.installed(repair, false, cx) };
        let calls =
            repair.replicas.iter().map(|node| (*node, Message::Install(repair.chunk, records.clone()))).collect();
        cx.call_all(calls, Continuation::Repair(repair));
    }

    pub(super) fn installed(&mut self, Repair { chunk, replicas, outage }: Repair, succeeded: bool, cx: &mut Cx) {
        if succeeded {
            self.persist(Record::Committed(chunk, replicas), cx);
        }
        let state = self.chunks.entry(chunk.id).or_default();
        (state.is_in_repair, state.committed_at) = (false, cx.now.monotonic);
        if let Some(Outage { last_heartbeat, repairs }) = outage.filter(|_| succeeded) {
            // The first repair starts half an interval after the lease has expired, on average.
            let expected = self.config.lease + self.config.repair_every * (2 * repairs - 1) / 2;
            let [taken, expected] = [cx.now.monotonic - last_heartbeat, expected].map(|time| time.as_secs_f64() * 1e3);
            let sample = Measurement::new("re-replication-ms", taken).expected(expected);
            cx.measure(sample.max_of(last_heartbeat.as_micros() as u64));
        }
    }

    pub(super) fn heartbeat(&mut self, from: Caller, held: Vec<Handle>, cx: &mut Cx) {
        let server = from.node;
        let now = cx.now.monotonic;
        let Some(state) = self.servers.get_mut(usize::from(server.0)) else { return };
        *state = (now, 0);
        let held: BTreeMap<ChunkId, u32> = held.into_iter().map(|chunk| (chunk.id, chunk.version)).collect();
        let mut stale = Vec::new();
        for (id, chunk) in self.chunks.iter_mut() {
            match (chunk.replicas.contains(&server), held.get(id).copied()) {
                // A heartbeat that predates the commit need not list the chunk.
                (true, None) if now > chunk.committed_at + self.config.lease => _ = chunk.emptied.insert(server),
                (false, Some(_)) if !self.config.checks_versions => _ = chunk.former.insert(server),
                (false, Some(version)) if version < chunk.version => stale.push(Handle { id: *id, version }),
                _ => {}
            }
        }
        cx.reply(from, Message::Renewed(stale));
    }

    /// Replies with a file's chunks, after adding one if an append needs it. While appends are blocked, there is no
    /// reply to one, and the caller retransmits.
    pub(super) fn locate(&mut self, from: Caller, file: u64, min_index: Option<u32>, cx: &mut Cx) {
        let length = self.chunks.range((file, 0)..=(file, u32::MAX)).count() as u32;
        if min_index.is_some_and(|index| index >= length) {
            self.chunks.entry((file, length)).or_default();
            self.repair((file, length), cx);
        }
        let chunks = self.chunks.range((file, 0)..=(file, u32::MAX));
        if min_index.is_none()
            || chunks.clone().next_back().is_some_and(|(_, last)| last.version == last.reserved.max(1))
        {
            let locate = |(&id, chunk): (&ChunkId, &Chunk)| {
                let replicas = chunk.replicas.iter().chain(chunk.former.iter().filter(|_| min_index.is_none()));
                (Handle { id, version: chunk.version }, replicas.copied().collect())
            };
            cx.reply(from, Message::Located(chunks.filter(|(_, chunk)| chunk.version > 0).map(locate).collect()));
        }
    }
}
