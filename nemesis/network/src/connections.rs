//! Tracks the open TCP connections, so that a reset also reaches idle ones. No I/O.

use std::collections::BTreeMap;

use crate::packet::stream::Header;

/// Further connections are reset only when they send.
const MAX_CONNECTIONS: usize = 1 << 18;

/// One end of a connection: a port of the fabric and a TCP port.
pub(crate) type End = (usize, u16);

#[derive(Default)]
pub(crate) struct Connection {
    /// The latest segment that each end has sent.
    pub(crate) latest: [Option<Header>; 2],
    has_finished: [bool; 2],
    /// The position of the end that has connected.
    client: usize,
}

/// The connections by their ends, in ascending order.
#[derive(Default)]
pub(crate) struct Connections(BTreeMap<[End; 2], Connection>);

/// The key of a segment's connection, and the position of its sender there.
fn locate(from: usize, to: usize, [source, destination]: [u16; 2]) -> ([End; 2], usize) {
    let sender = (from, source);
    let receiver = (to, destination);
    if sender < receiver { ([sender, receiver], 0) } else { ([receiver, sender], 1) }
}

impl Connections {
    /// Takes any frame that is not dropped.
    pub(crate) fn observe(&mut self, from: usize, to: usize, frame: &[u8]) {
        let Some(header) = Header::parse(frame) else { return };
        let (key, sender) = locate(from, to, header.ports());
        if header.opens() && self.0.len() < MAX_CONNECTIONS {
            self.0.insert(key, Connection { client: sender, ..Connection::default() });
        } else if let Some(connection) = self.0.get_mut(&key) {
            connection.has_finished[sender] |= header.finishes();
            connection.latest[sender] = Some(header);
            if header.aborts() || connection.has_finished == [true; 2] {
                self.0.remove(&key);
            }
        }
    }

    /// Whether a frame has data from the end that accepted its connection.
    pub(crate) fn is_reply(&self, from: usize, to: usize, frame: &[u8]) -> bool {
        Header::parse(frame).filter(Header::has_data).is_some_and(|header| {
            let (key, sender) = locate(from, to, header.ports());
            self.0.get(&key).is_some_and(|connection| connection.client != sender)
        })
    }

    /// Forgets the connection of a segment. Returns whether it was open.
    pub(crate) fn remove(&mut self, from: usize, to: usize, frame: &[u8]) -> bool {
        Header::parse(frame).is_some_and(|header| self.0.remove(&locate(from, to, header.ports()).0).is_some())
    }

    /// Removes the connections that a listener has answered and that meet a condition.
    pub(crate) fn take_if(&mut self, condition: impl Fn([End; 2]) -> bool) -> Vec<([End; 2], Connection)> {
        self.0.extract_if(.., |ends, open| open.latest.iter().any(Option::is_some) && condition(*ends)).collect()
    }
}
