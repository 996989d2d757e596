//! The model's side of direct delivery: which connections the kernel may carry itself, and the accounting for the messages
//! that it has delivered.

use duress_kernel::{Delivery, FileId, Route};

use super::packet::{Endpoint, Frame, Header, Segment, SegmentKind};
use super::{Model, Phase, SocketId};

impl Model {
    /// A frame of data from a connected socket to its peer.
    fn data_frame(&self, id: SocketId, payload: Vec<u8>) -> Option<Frame> {
        let socket = self.sockets.get(&id)?;
        let from = Endpoint { host: socket.host, address: socket.local };
        let segment = Segment { kind: SegmentKind::Data, ..Segment::default() };
        Some(Frame { from, to: socket.remote?, header: Header::Tcp(id.peer(), segment), payload })
    }

    /// The route of a socket whose peer has the file `peer`, if only latency could happen to a small write.
    pub(crate) fn direct_route(&self, id: SocketId, peer: FileId) -> Option<Route> {
        let sender = self.sockets.get(&id)?;
        let receiver = self.sockets.get(&id.peer())?;
        if !sender.is_open() || !receiver.is_open() {
            return None;
        }
        let sending = sender.connection.as_ref()?;
        let receiving = receiver.connection.as_ref()?;
        let position = sending.stream_end();
        // A message must not overtake the model's segments.
        if !receiving.has_received(position) {
            return None;
        }
        // With these quarters, the sender stays writable and the receiver does not become congested.
        let send_quarter = sender.options.buffer(libc::SO_SNDBUF) / 4;
        let receive_quarter = receiver.options.buffer(libc::SO_RCVBUF) / 4;
        if sending.unacknowledged() >= send_quarter as usize {
            return None;
        }
        let mut route = Route::new(peer, position);
        (route.latency, route.key) = self.wire.healthy_latency(&self.data_frame(id, Vec::new())?)?;
        route.link = [sender.host as u16, receiver.host as u16];
        route.window = send_quarter.min(sending.largest_segment() as u32);
        route.capacity = receive_quarter.saturating_sub(1);
        Some(route)
    }

    /// Adds a message that the kernel has delivered to the trace and to the counters of its link.
    pub(crate) fn record_delivery(&mut self, id: SocketId, delivery: &Delivery, payload: Vec<u8>) {
        let frame = self.data_frame(id, payload).expect("a socket with a route is connected");
        self.wire.record_arrival(delivery.sent, delivery.arrived, &frame);
    }

    /// Moves both ends of a connection past a message that the kernel has delivered. The link is healthy, so the
    /// acknowledgement cannot be lost, and takes effect at once.
    pub(crate) fn account_for(&mut self, id: SocketId, delivery: &Delivery) {
        self.advance(delivery.arrived);
        let receiver = self.sockets.get_mut(&id.peer()).and_then(|socket| socket.connection.as_mut());
        let receiver = receiver.expect("the peer of a socket with a route is connected");
        let acknowledgement = receiver.skip_delivered(self.now, delivery);
        // The receiver's keep-alive timer has moved.
        self.flush(id.peer());
        self.drive(id, |connection, now| connection.receive(now, acknowledgement, Vec::new()));
    }

    /// Marks all connections as changed, because a change of the links may start or end their routes.
    pub(crate) fn review_routes(&mut self) {
        for (id, socket) in &self.sockets {
            if socket.phase == Phase::Connected {
                self.changed.insert(*id);
            }
        }
    }
}
