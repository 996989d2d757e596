//! A directory service with iterative or recursive resolution (M. van Steen and A. S. Tanenbaum, "Distributed
//! Systems", third edition).
//!
//! Each object is on one server, and the directory, `d1`, keeps moving objects. A move increments the version of the
//! location. A server accepts only the version that it holds, so a node notices when its cached location is stale.

mod message;
mod target;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::{Function, Value};
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Blob, Caller, Cx, Measurement, Request, Shared, System, wire_size};
use smol_str::SmolStr;

use self::message::{Access, Location, Message, Object, Record};
use self::target::Config;

/// How often a request follows an object that has moved.
const MAX_ATTEMPTS: u8 = 8;
/// An allowance for everything but the object in the messages of one request, in bytes.
const MAX_HEADER_BYTES: usize = 96;

/// A server, or the directory.
#[derive(Clone, Debug, Hash)]
pub struct Directory {
    config: Shared<Config>,
    objects: BTreeMap<SmolStr, Object>,
    /// On the directory, the locations of the objects that have moved. On a server, a cache.
    locations: BTreeMap<SmolStr, Location>,
    /// The key that the directory was last asked for, which moves next.
    latest_key: Option<SmolStr>,
    migration: Option<(SmolStr, NodeId)>,
}

#[derive(Clone, Hash)]
pub struct Attempt {
    request: RequestId,
    access: Access,
    number: u8,
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Attempt(Attempt),
    /// The directory relays a reply. The number counts the bytes of the request, in and out.
    Relay(Caller, usize),
    Migration,
}

impl Directory {
    /// An integer becomes an object of full size. The model checker writes single letters.
    fn encode(&self, value: &Value) -> Option<Blob> {
        let letter = value.as_text().filter(|text| text.len() == 1).map(|text| Blob(text.as_bytes().into()));
        letter.or_else(|| Some(Blob::expand(value.as_int()?, self.config.object_size)))
    }

    fn decode(&self, data: &Blob) -> Value {
        let letter = str::from_utf8(&data.0).ok().filter(|text| text.len() == 1);
        letter.map_or_else(|| data.fold(self.config.object_size).into(), Value::from)
    }

    fn location(&self, key: &str) -> Location {
        self.locations.get(key).copied().unwrap_or_else(|| Location { server: self.config.home(key), version: 0 })
    }

    fn attempt(&mut self, attempt: Attempt, cx: &mut Cx<Self>) {
        let directory = self.config.directory();
        let access = attempt.access.clone();
        let (to, message) = match self.locations.get(&access.key) {
            _ if self.config.is_recursive => (directory, Message::Relay(access)),
            Some(cached) => (cached.server, Message::Access(access, cached.version)),
            None => (directory, Message::Locate(access.key)),
        };
        cx.call(to, message, Continuation::Attempt(attempt));
    }

    fn continue_attempt(&mut self, mut attempt: Attempt, reply: Option<Message>, cx: &mut Cx<Self>) {
        match reply {
            Some(Message::Done(data)) => cx.ok(attempt.request, data.map_or(Value::Nil, |data| self.decode(&data))),
            Some(Message::Located(location)) => {
                self.locations.insert(attempt.access.key.clone(), location);
                self.attempt(attempt, cx);
            }
            Some(Message::Moved) if attempt.number < MAX_ATTEMPTS => {
                self.locations.remove(&attempt.access.key);
                attempt.number += 1;
                self.attempt(attempt, cx);
            }
            _ => {
                self.locations.remove(&attempt.access.key);
                match attempt.access.write {
                    Some(_) => cx.time_out(attempt.request),
                    None => cx.fail(attempt.request, "unavailable"),
                }
            }
        }
    }

    /// The directory's entry for a key. During its migration there is none, and the caller retransmits.
    fn look_up(&mut self, key: &SmolStr) -> Option<Location> {
        self.latest_key = Some(key.clone());
        self.migration.as_ref().is_none_or(|(moving, _)| moving != key).then(|| self.location(key))
    }

    fn measure_traffic(&self, bytes: usize, cx: &mut Cx<Self>) {
        let payload = if self.config.is_recursive { 2 * self.config.object_size } else { 0 };
        cx.measure(Measurement::new("directory-bytes", bytes as f64).at_most((payload + MAX_HEADER_BYTES) as f64));
    }

    fn serve(&mut self, Access { key, write }: Access, version: u32, cx: &mut Cx<Self>) -> Message {
        let mut object = self.objects.get(&key).cloned().unwrap_or_default();
        if self.config.checks_versions && (object.has_moved || object.version != version) {
            return Message::Moved;
        }
        let Some((origin, data)) = write else { return Message::Done(object.data) };
        if !object.writes.iter().any(|write| write.client == origin.client && write.sequence >= origin.sequence) {
            object.writes.retain(|write| write.client != origin.client);
            object.writes.push(origin);
            self.persist(Record::Object(key, Object { data: Some(data), ..object }), cx);
        }
        Message::Done(None)
    }

    /// Starts or repeats the first step of the migration. Every step is idempotent.
    fn release(&self, cx: &mut Cx<Self>) {
        if let Some((key, _)) = &self.migration {
            let Location { server, version } = self.location(key);
            cx.call(server, Message::Release(key.clone(), version), Continuation::Migration);
        }
    }

    fn continue_migration(&mut self, reply: Option<Message>, cx: &mut Cx<Self>) {
        let Some((key, server)) = self.migration.clone() else { return };
        let version = self.location(&key).version + 1;
        match reply {
            Some(Message::Released(object)) => {
                let object = Object { version, has_moved: false, ..object };
                cx.call(server, Message::Install(key, object), Continuation::Migration);
            }
            Some(Message::Installed) => self.persist(Record::Moved(key, Location { server, version }), cx),
            _ => self.release(cx),
        }
    }
}

impl System for Directory {
    type Config = Config;
    type Message = Message;
    type Record = Record;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, seed: Seed) -> Config {
        Config::new(options, seed)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        Directory {
            config: config.into(),
            objects: BTreeMap::new(),
            locations: BTreeMap::new(),
            latest_key: None,
            migration: None,
        }
    }

    fn apply(&mut self, record: Record) {
        match record {
            Record::Object(key, object) => _ = self.objects.insert(key, object),
            Record::Moving(key, to) => self.migration = Some((key, to)),
            Record::Moved(key, location) => {
                self.locations.insert(key, location);
                self.migration = None;
            }
        }
    }

    fn snapshot(&self, cx: &Cx<Self>) -> Option<Vec<Record>> {
        let objects = self.objects.iter().map(|(key, object)| Record::Object(key.clone(), object.clone()));
        let locations = self.locations.iter().filter(|_| cx.me == self.config.directory());
        let locations = locations.map(|(key, location)| Record::Moved(key.clone(), *location));
        Some(objects.chain(locations).chain(self.migration.clone().map(|(key, to)| Record::Moving(key, to))).collect())
    }

    fn start(&mut self, cx: &mut Cx<Self>) {
        self.release(cx);
    }

    fn tick(&mut self, cx: &mut Cx<Self>) -> Option<Duration> {
        if cx.me != self.config.directory() {
            self.locations.clear();
            return Some(cx.random().between(self.config.cache_time / 2, self.config.cache_time));
        }
        if let (None, Some(key)) = (&self.migration, self.latest_key.clone()) {
            let servers = self.config.servers;
            let distance = 1 + cx.random().below(u64::from(servers) - 1) as u16;
            let to = NodeId((self.location(&key).server.0 + distance) % servers);
            self.persist(Record::Moving(key, to), cx);
            self.release(cx);
        }
        Some(self.config.move_every)
    }

    fn request(&mut self, id: RequestId, Request { op, origin }: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let write = match op.f {
            Function::Read => None,
            Function::Write => Some((*origin, self.encode(&op.value)?)),
            _ => return None,
        };
        self.attempt(Attempt { request: id, access: Access { key: op.key_text()?.clone(), write }, number: 1 }, cx);
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let size = wire_size(&message);
        match message {
            Message::Locate(key) => {
                let Some(reply) = self.look_up(&key).map(Message::Located) else { return };
                self.measure_traffic(size + wire_size(&reply), cx);
                cx.reply(from, reply);
            }
            Message::Relay(access) => {
                let Some(Location { server, version }) = self.look_up(&access.key) else { return };
                let request = Message::Access(access, version);
                let bytes = size + wire_size(&request);
                cx.call(server, request, Continuation::Relay(from, bytes));
            }
            Message::Access(access, version) => {
                let reply = self.serve(access, version, cx);
                cx.reply(from, reply);
            }
            Message::Release(key, version) => {
                let object = Object { has_moved: true, ..self.objects.get(&key).cloned().unwrap_or_default() };
                if object.version == version {
                    cx.log(Record::Object(
                        key.clone(),
                        Object { has_moved: !cx.has_bug("release-not-logged"), ..object.clone() },
                    ));
                    self.objects.insert(key, object.clone());
                    cx.reply(from, Message::Released(object));
                }
            }
            Message::Install(key, object) => {
                if self.objects.get(&key).is_none_or(|own| own.version < object.version) {
                    self.persist(Record::Object(key, object), cx);
                }
                cx.reply(from, Message::Installed);
            }
            Message::Located(_) | Message::Done(_) | Message::Moved | Message::Released(_) | Message::Installed => {}
        }
    }

    fn replied(&mut self, then: Continuation, _peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        match (then, reply) {
            (Continuation::Attempt(attempt), reply) => self.continue_attempt(attempt, reply, cx),
            (Continuation::Migration, reply) => self.continue_migration(reply, cx),
            (Continuation::Relay(caller, bytes), Some(reply)) => {
                self.measure_traffic(bytes + 2 * wire_size(&reply), cx);
                cx.reply(caller, reply);
            }
            (Continuation::Relay(..), None) => {}
        }
    }
}
