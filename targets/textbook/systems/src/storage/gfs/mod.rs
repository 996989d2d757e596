//! A store after S. Ghemawat, H. Gobioff and S.-T. Leung, "The Google File System" (2003): leases, record append,
//! re-replication and stale replica detection.
//!
//! Every chunkserver also runs the client library, which is in this module. It caches the locations that the master,
//! `m1`, returns. That is safe for appends, which need every current replica. A read at a cached location can reach a
//! stale replica, so reads ask the master unless `cache_reads` is set.

mod chunkserver;
mod master;
mod message;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Measurement, Request, Shared, System};

use self::chunkserver::Chunkserver;
use self::master::Master;
use self::message::{Access, Continuation, Cx, Location, Message, Read, Record};
use self::target::Config;

const HEARTBEATS_PER_LEASE: u32 = 4;
/// The pause before a failed append is repeated.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// A chunkserver, or the master.
#[derive(Clone, Debug, Hash)]
pub struct Gfs {
    config: Shared<Config>,
    role: Role,
    /// The chunks of each file, and the time until which the entry is used.
    cache: BTreeMap<u64, (Vec<Location>, Duration)>,
}

#[derive(Clone, Debug, Hash)]
enum Role {
    Master(Master),
    Chunkserver(Chunkserver),
}

impl Gfs {
    fn access(&mut self, access: Access, cx: &mut Cx) {
        let may_use_cache = access.record.is_some() || self.config.caches_reads;
        match self.cache.get(&access.file).filter(|(_, until)| may_use_cache && cx.now.monotonic < *until) {
            Some((chunks, _)) => Gfs::use_locations(access, chunks.clone(), true, cx),
            None => {
                let message = Message::Locate { file: access.file, min_index: access.record.map(|_| access.min_index) };
                cx.call(self.config.master(), message, Continuation::Access(access));
            }
        }
    }

    fn use_locations(access: Access, mut chunks: Vec<Location>, is_cached: bool, cx: &mut Cx) {
        match (access.record, chunks.last().cloned()) {
            (None, _) => {
                chunks.reverse();
                Gfs::read(Read { access, chunks, records: Vec::new(), is_cached }, cx);
            }
            (Some(record), Some((chunk, replicas))) if !replicas.is_empty() => {
                cx.measure(Measurement::new("lookups-per-append", u8::from(!is_cached).into()));
                cx.call(
                    replicas[0],
                    Message::Append { chunk, record, replicas },
                    Continuation::Append(access, chunk.id.1),
                );
            }
            _ => cx.set_alarm(RETRY_DELAY, Continuation::Access(access)),
        }
    }

    /// Reads the next chunk from a random replica.
    fn read(mut read: Read, cx: &mut Cx) {
        match read.chunks.last_mut() {
            None => cx.ok(read.access.request, Value::Vector(read.records.into_iter().map(Value::Int).collect())),
            Some((_, replicas)) if replicas.is_empty() => cx.fail(read.access.request, "unavailable"),
            Some((chunk, replicas)) => {
                let replica = replicas.swap_remove(cx.random().below(replicas.len() as u64) as usize);
                cx.call(replica, Message::Read(*chunk), Continuation::Read(read));
            }
        }
    }

    fn continue_access(&mut self, then: Continuation, reply: Option<Message>, cx: &mut Cx) {
        match (then, reply) {
            (Continuation::Access(access), Some(Message::Located(chunks))) => {
                if !chunks.is_empty() && (access.record.is_some() || self.config.caches_reads) {
                    self.cache.insert(access.file, (chunks.clone(), cx.now.monotonic + self.config.cache_time));
                }
                Gfs::use_locations(access, chunks, false, cx);
            }
            (Continuation::Append(access, _), Some(Message::Done)) => cx.ok(access.request, Value::Nil),
            (Continuation::Append(access, index), Some(Message::Full)) => {
                self.cache.remove(&access.file);
                self.access(Access { min_index: index.saturating_add(1), ..access }, cx);
            }
            (Continuation::Access(access) | Continuation::Append(access, _), _) => {
                cx.set_alarm(RETRY_DELAY, Continuation::Access(access));
            }
            (Continuation::Read(mut read), Some(Message::Contents(records))) => {
                read.chunks.pop();
                // The file may go on in chunks that the cache lacks.
                if read.is_cached
                    && read.chunks.is_empty()
                    && records.last().is_some_and(|last| last.0 >= self.config.chunk_size - 1)
                {
                    return self.alarm(Continuation::Access(read.access), cx);
                }
                read.records.extend(records.into_iter().map(|(_, record)| record));
                Gfs::read(read, cx);
            }
            (Continuation::Read(read), _) => Gfs::read(read, cx),
            _ => {}
        }
    }
}

impl System for Gfs {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let config = Shared::from(config);
        let role = match me == config.master() {
            true => Role::Master(Master::new(config.clone())),
            false => Role::Chunkserver(Chunkserver::new(config.clone())),
        };
        Gfs { config, role, cache: BTreeMap::new() }
    }

    fn apply(&mut self, record: Record) {
        match &mut self.role {
            Role::Master(master) => master.apply(&record),
            Role::Chunkserver(server) => server.apply(&record),
        }
    }

    fn snapshot(&self, _cx: &Cx) -> Option<Vec<Record>> {
        Some(match &self.role {
            Role::Master(master) => master.snapshot(),
            Role::Chunkserver(server) => server.snapshot(),
        })
    }

    fn start(&mut self, cx: &mut Cx) {
        if let Role::Master(master) = &mut self.role {
            master.start(cx);
        }
    }

    fn tick(&mut self, cx: &mut Cx) -> Option<Duration> {
        match &mut self.role {
            Role::Master(master) => {
                master.tick(cx);
                Some(self.config.repair_every)
            }
            Role::Chunkserver(server) => {
                server.heartbeat(cx);
                // The jitter keeps the servers from reporting in step.
                let interval = self.config.lease / HEARTBEATS_PER_LEASE;
                Some(cx.random().between(interval / 2, interval))
            }
        }
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        let record = match request.op.name() {
            "insert" => Some(request.op.value.as_int()?),
            "list" => None,
            _ => return None,
        };
        self.access(Access { request: id, file: request.key()?, record, min_index: 0 }, cx);
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        match (&mut self.role, message) {
            (Role::Master(master), Message::Heartbeat(held)) => master.heartbeat(from, held, cx),
            (Role::Master(master), Message::Locate { file, min_index }) => master.locate(from, file, min_index, cx),
            (Role::Master(_), _) => {}
            (Role::Chunkserver(server), message) => {
                server.serve(from, message, cx).unwrap_or_else(|| cx.reply(from, Message::Refused));
            }
        }
    }

    fn replied(&mut self, then: Continuation, _peer: NodeId, reply: Option<Message>, cx: &mut Cx) {
        match (&mut self.role, then, reply) {
            (Role::Master(master), Continuation::Repair(repair), reply) => master.sealed(repair, reply, cx),
            (Role::Chunkserver(server), Continuation::Heartbeat(sent_at), Some(Message::Renewed(stale))) => {
                server.renewed(sent_at, stale, cx);
            }
            (_, then, reply) => self.continue_access(then, reply, cx),
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx) {
        let succeeded = replies.iter().all(|reply| matches!(reply, Some(Message::Done)));
        match (&mut self.role, then) {
            (Role::Master(master), Continuation::Repair(repair)) => master.installed(repair, succeeded, cx),
            (_, Continuation::Replicate(caller)) => {
                cx.reply(caller, if succeeded { Message::Done } else { Message::Refused })
            }
            _ => {}
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx) {
        if let Continuation::Access(access) = then
            && cx.is_open(access.request)
        {
            self.cache.remove(&access.file);
            self.access(access, cx);
        }
    }
}
