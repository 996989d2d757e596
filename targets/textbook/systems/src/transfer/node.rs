//! The sender, the routers and the destination.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Blob, Caller, Cx, Measurement, Request, Shared, System};
use serde::{Deserialize, Serialize};

use crate::transfer::target::{self, Config};

const PACKET_SIZE: usize = 64;
/// The number of times that a router retransmits a packet before it gives up.
const MAX_RETRANSMISSIONS: u32 = 1_000;
const SENDER: NodeId = NodeId(0);

/// A file and the number of a packet in it.
type PacketId = (u64, u8);

/// The sender, a router or the destination.
#[derive(Clone, Debug, Hash)]
pub struct FileTransfer {
    config: Shared<Config>,
    /// The packets that this node retransmits until they are acknowledged.
    unacknowledged: BTreeMap<PacketId, Blob>,
    /// On the sender, the files in transfer.
    requests: BTreeMap<u64, RequestId>,
    /// On a router that acknowledges, the packets that it has accepted.
    accepted: BTreeSet<PacketId>,
    /// On the destination, the packets on disk.
    stored: BTreeMap<PacketId, Blob>,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Packet {
        id: PacketId,
        data: Blob,
        is_repeated: bool,
    },
    Ack(PacketId),
    /// Reads a file directly from the destination.
    Read(u64),
    File(Option<Blob>),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    /// A router passes a packet on.
    Forward(Message),
    /// A packet, and the number of its transmissions so far.
    Transmit(PacketId, u32),
    Read(RequestId),
}

impl FileTransfer {
    fn file_size(&self) -> usize {
        usize::from(self.config.packets) * PACKET_SIZE
    }

    /// Sends a packet towards the destination, or an acknowledgement towards the sender.
    fn send_on_link(&self, message: Message, cx: &mut Cx<Self>) {
        let next = if matches!(message, Message::Ack(_)) { cx.me.0.wrapping_sub(1) } else { cx.me.0 + 1 };
        if !cx.random().chance(self.config.loss) && next <= self.config.hops {
            cx.send(NodeId(next), message);
        }
    }

    /// The sender reports 0 for each packet, and the destination 1 if its first copy arrives.
    fn measure_first_copy(&self, (file, number): PacketId, arrived: bool, cx: &mut Cx<Self>) {
        if self.config.is_end_to_end {
            let sample = Measurement::new("arrives-without-retransmission", u8::from(arrived).into());
            let expected = (1.0 - self.config.loss).powi(self.config.hops.into());
            cx.measure(sample.max_of(file << 8 | u64::from(number)).expected(expected));
        }
    }

    fn transmit(&mut self, id: PacketId, transmissions: u32, cx: &mut Cx<Self>) {
        let is_wanted = match cx.me {
            SENDER => self.requests.get(&id.0).is_some_and(|request| cx.is_open(*request)),
            _ => transmissions <= MAX_RETRANSMISSIONS,
        };
        if !is_wanted {
            self.requests.remove(&id.0);
            self.unacknowledged.remove(&id);
        } else if let Some(data) = self.unacknowledged.get(&id).cloned() {
            self.send_on_link(Message::Packet { id, data, is_repeated: transmissions > 0 }, cx);
            cx.set_alarm(self.config.retransmit_after(), Continuation::Transmit(id, transmissions + 1));
        }
    }

    fn acknowledged(&mut self, id @ (file, _): PacketId, cx: &mut Cx<Self>) {
        self.unacknowledged.remove(&id);
        if self.unacknowledged.range((file, 0)..=(file, u8::MAX)).next().is_none() {
            self.requests.remove(&file).into_iter().for_each(|request| cx.ok(request, Value::Nil));
        }
    }
}

impl System for FileTransfer {
    type Config = Config;
    type Message = Message;
    type Record = (PacketId, Blob);
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, _me: NodeId) -> Self {
        FileTransfer {
            config: config.into(),
            unacknowledged: BTreeMap::new(),
            requests: BTreeMap::new(),
            accepted: BTreeSet::new(),
            stored: BTreeMap::new(),
        }
    }

    fn apply(&mut self, (id, data): (PacketId, Blob)) {
        self.stored.insert(id, data);
    }

    fn recover(&mut self, record @ ((file, number), _): (PacketId, Blob), cx: &Cx<Self>) {
        if number == 0 || self.stored.contains_key(&(file, number - 1)) || !cx.has_bug("recovery-stops-at-gap") {
            self.apply(record);
        }
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx<Self>) -> Option<()> {
        let file = request.key()?;
        match request.op.name() {
            "store" => {
                let contents = Blob::expand(request.op.value.as_int()?, self.file_size());
                self.requests.insert(file, id);
                for (data, number) in contents.0.chunks(PACKET_SIZE).zip(0..) {
                    self.unacknowledged.insert((file, number), Blob(data.to_vec()));
                    self.measure_first_copy((file, number), false, cx);
                    self.transmit((file, number), 0, cx);
                }
            }
            "fetch" => cx.call(self.config.destination(), Message::Read(file), Continuation::Read(id)),
            _ => return None,
        }
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx<Self>) {
        let is_end_to_end = self.config.is_end_to_end;
        match message {
            Message::Packet { id, data, is_repeated } if cx.me == self.config.destination() => {
                if !is_repeated {
                    self.measure_first_copy(id, true, cx);
                }
                if is_repeated && cx.has_bug("retransmission-not-logged") {
                    self.apply((id, data));
                } else if !self.stored.contains_key(&id) {
                    self.persist((id, data), cx);
                }
                self.send_on_link(Message::Ack(id), cx);
            }
            Message::Packet { .. } if is_end_to_end => {
                cx.set_alarm(self.config.hop_time, Continuation::Forward(message))
            }
            Message::Packet { id, data, .. } => {
                if self.accepted.insert(id) {
                    self.unacknowledged.insert(id, data);
                    cx.set_alarm(self.config.hop_time, Continuation::Transmit(id, 0));
                }
                self.send_on_link(Message::Ack(id), cx);
            }
            Message::Ack(_) if is_end_to_end && cx.me != SENDER => self.send_on_link(message, cx),
            Message::Ack(id) => self.acknowledged(id, cx),
            Message::Read(file) => {
                let packets =
                    (0..self.config.packets).map(|number| Some(self.stored.get(&(file, number))?.0.as_slice()));
                cx.reply(
                    from,
                    Message::File(packets.collect::<Option<Vec<_>>>().map(|packets| Blob(packets.concat()))),
                );
            }
            Message::File(_) => {}
        }
    }

    fn replied(&mut self, then: Continuation, _peer: NodeId, reply: Option<Message>, cx: &mut Cx<Self>) {
        let Continuation::Read(request) = then else { return };
        match reply {
            Some(Message::File(file)) => {
                cx.ok(request, file.map_or(Value::Nil, |file| file.fold(self.file_size()).into()))
            }
            _ => cx.fail(request, "unavailable"),
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx<Self>) {
        match then {
            Continuation::Forward(packet) => self.send_on_link(packet, cx),
            Continuation::Transmit(id, transmissions) => self.transmit(id, transmissions, cx),
            Continuation::Read(_) => {}
        }
    }
}
