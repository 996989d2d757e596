//! Direct delivery: small writes on a healthy TCP connection reach the peer without a turn of the supervisor.
//!
//! The supervisor's TCP model stays in charge. It gives a socket a [`Route`] while nothing but latency could happen to its
//! bytes, and learns of each [`Delivery`] from a journal. The bytes of a message stay in the sender's output queue until
//! they arrive, so the model can take them back at any time and send them itself.

use super::{Kind, Queue};
use crate::Maybe::Nothing;
use crate::abi::READABLE;
use crate::shared::shared;
use crate::slab::{Id, List, Ranking, Slab};
use crate::{FileId, Kernel, Nanos, mix};

/// Further messages go through the model.
const MAX_IN_FLIGHT: usize = 256;
/// The length of the journal. Further messages go through the model, which empties it.
const MAX_DELIVERIES: usize = 1_024;

shared! {
    /// The permission to deliver a socket's writes directly.
    #[derive(Clone, Copy, Debug)]
    #[non_exhaustive]
    pub struct Route {
        /// The other end of the connection.
        pub peer: FileId,
        /// The largest number of bytes in flight.
        pub window: u32,
        /// The largest number of bytes that are in flight or that the peer has not read.
        pub capacity: u32,
        /// A message takes between this and twice this. Zero within a host.
        pub latency: Nanos,
        /// The numbers of the sending and of the receiving host.
        pub link: [u16; 2],
        /// The source of the latencies.
        pub key: u64,
        /// The position in the stream of the next byte to arrive.
        pub position: u64,
    }
}

impl Route {
    /// A route without latency, whose limits let nothing pass.
    pub fn new(peer: FileId, position: u64) -> Route {
        Route { peer, window: 0, capacity: 0, latency: 0, link: [0; 2], key: 0, position }
    }
}

shared! {
    /// A write that is in flight.
    #[derive(Clone, Copy)]
    struct Message {
        sender: FileId,
        link: [u16; 2],
        length: u32,
        sent: Nanos,
        due: Nanos,
    }
}

shared! {
    /// A write that has arrived.
    #[derive(Clone, Copy, Debug)]
    #[non_exhaustive]
    pub struct Delivery {
        /// The socket that was written to.
        pub sender: FileId,
        /// The number of bytes.
        pub length: u32,
        /// The number of bytes that the peer had yet to read afterwards.
        pub unread: u32,
        /// The time of the write.
        pub sent: Nanos,
        /// The time of the arrival.
        pub arrived: Nanos,
    }
}

shared! {
    /// The messages of all sockets.
    #[non_exhaustive]
    pub struct Messages {
        /// Whether the supervisor must see each delivery between hosts before another thread starts its turn.
        pub inspects_deliveries: bool,
        /// The number of deliveries so far.
        pub delivered: u64,
        /// Invariant: a socket with messages has a route, and they make up its whole output queue.
        in_flight: Slab<Message, MAX_IN_FLIGHT>,
        arrivals: Ranking<Message, MAX_IN_FLIGHT>,
        /// The deliveries that the model has yet to account for.
        journal: List<Delivery, MAX_DELIVERIES>,
        /// The number of those that have been reported. Reporting does not change a run, so it must not shorten the journal.
        reported: u32,
        /// The bytes of the others.
        payloads: Queue,
    }
}

impl Messages {
    /// The deliveries since the journal was cleared, in order.
    pub fn journal(&self) -> &[Delivery] {
        &self.journal
    }

    /// Forgets the deliveries, all of which must have been reported.
    pub fn clear_journal(&mut self) {
        assert!(!self.has_unreported(), "a delivery was never reported");
        self.journal.clear();
        self.reported = 0;
    }

    /// Whether [`Kernel::report_delivery`] has a result.
    pub fn has_unreported(&self) -> bool {
        (self.reported as usize) < self.journal.len()
    }

    /// Whether a socket has messages in flight.
    pub fn is_sending(&self, sender: FileId) -> bool {
        self.all().any(|message| message.sender == sender)
    }

    pub(crate) fn next_arrival(&self) -> Option<Nanos> {
        self.arrivals.first().map(|(due, _)| due)
    }

    fn all(&self) -> impl Iterator<Item = &Message> {
        self.in_flight.keys().filter_map(|id| self.in_flight.get(id))
    }

    fn remove(&mut self, id: Id<Message>) {
        self.arrivals.remove(self.in_flight[id].due, id);
        self.in_flight.remove(id);
    }

    /// Forgets a socket's messages. Their bytes stay in its output queue.
    pub(super) fn cancel(&mut self, sender: FileId) {
        for id in self.in_flight.keys() {
            if self.in_flight.get(id).is_some_and(|message| message.sender == sender) {
                self.remove(id);
            }
        }
    }
}

impl Kernel {
    fn route(&self, sender: FileId) -> Option<Route> {
        match self.files[sender].kind {
            Kind::Socket(socket) => socket.route.get(),
            _ => None,
        }
    }

    /// Sends the last `length` bytes of a socket's output queue, directly or through the model.
    pub(crate) fn transmit(&mut self, sender: FileId, length: u32) {
        if length > 0 && self.send_directly(sender, length).is_none() {
            self.leave_to_model(sender);
        }
    }

    /// Later writes must not overtake these bytes, so the socket loses its route.
    fn leave_to_model(&mut self, sender: FileId) {
        self.messages.cancel(sender);
        if let Kind::Socket(socket) = &mut self.files[sender].kind {
            socket.route = Nothing;
        }
        self.report_socket(sender);
    }

    fn send_directly(&mut self, sender: FileId, length: u32) -> Option<()> {
        let route = self.route(sender)?;
        let in_flight = self.files[sender].unsent();
        if in_flight > route.window as usize || in_flight + self.files[route.peer].unread() > route.capacity as usize {
            return None;
        }
        let mut message = Message { sender, link: route.link, length, sent: self.now, due: self.now };
        if route.latency == 0 {
            // An overdue event of the model may end the connection.
            return if self.now < self.alarm { self.deliver(message) } else { None };
        }
        let end = route.position + in_flight as u64;
        message.due += route.latency + mix(route.key, [end]) % route.latency;
        for earlier in self.messages.all() {
            if earlier.sender == sender {
                message.due = message.due.max(earlier.due + 1);
            } else if earlier.link == route.link {
                // A link keeps its order. Requests then often arrive together, which races between threads need.
                message.due = message.due.max(earlier.due);
            }
        }
        let id = self.messages.in_flight.insert(message)?;
        self.messages.arrivals.insert(message.due, id);
        Some(())
    }

    /// Delivers the messages that are due, and returns whether there were any.
    pub(crate) fn deliver_due_messages(&mut self) -> bool {
        let mut found = false;
        while let Some((due, id)) = self.messages.arrivals.first()
            && due <= self.now
        {
            found = true;
            let message = self.messages.in_flight[id];
            self.messages.remove(id);
            if self.deliver(message).is_none() {
                self.leave_to_model(message.sender);
            }
        }
        found
    }

    /// Moves a message to the peer's input queue. Returns `None` if that needs the supervisor.
    fn deliver(&mut self, Message { sender, length, sent, due, .. }: Message) -> Option<()> {
        let peer = self.route(sender).expect("a socket with a message has a route").peer;
        if self.files[peer].is_asynchronous || self.files[peer].is_closed() {
            return None;
        }
        let unread = self.files[peer].unread() as u32 + length;
        self.messages.journal.push(Delivery { sender, length, unread, sent, arrived: due })?;
        self.messages.delivered += 1;
        let mut output = self.files[sender].output;
        let mut input = self.files[peer].input;
        let mut payloads = self.messages.payloads;
        // A failure ends the simulation.
        let _ = self.transfer(&mut output, length as usize, [&mut input, &mut payloads]);
        (self.files[sender].output, self.files[peer].input, self.messages.payloads) = (output, input, payloads);
        if let Kind::Socket(socket) = &mut self.files[sender].kind
            && let Some(route) = socket.route.as_mut()
        {
            route.position += u64::from(length);
        }
        self.notify(peer, READABLE);
        Some(())
    }

    /// Returns the next delivery that has not been reported, and passes its bytes to `take` in pieces.
    pub fn report_delivery(&mut self, take: impl FnMut(&[u8])) -> Option<Delivery> {
        let delivery = *self.messages.journal.get(self.messages.reported as usize)?;
        self.messages.reported += 1;
        let mut payloads = self.messages.payloads;
        self.take(&mut payloads, delivery.length as usize, take);
        self.messages.payloads = payloads;
        Some(delivery)
    }
}
