//! UDP probes that measure the links of the hosts' own network.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::Arc;
use std::thread;
use std::time::Duration;

use duress_deploy_api::links::BurstSpec;
use duress_local::PROBE_PORT;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use crate::protocol::ProbeArrival;
use crate::time::now;

/// The number of probes sent between pauses. They must fit in a socket buffer.
const BATCH_SIZE: u32 = 32;
/// The pause that lets receivers catch up.
const PAUSE: Duration = Duration::from_millis(1);
/// Exceeds the size of any burst, so further arrivals are not ours.
const MAX_ARRIVALS: usize = 1 << 18;

/// The header of a probe. The rest is padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct ProbeHeader {
    magic: [u8; 8],
    burst_id: u64,
    from: usize,
    sequence: u32,
    /// The send time, by the sender's clock.
    sent_at: i64,
}

const MAGIC: [u8; 8] = *b"duress-u";

/// The ID of the burst being recorded, and its arrivals.
type BurstArrivals = Mutex<(u64, Vec<ProbeArrival>)>;

/// A host's socket for sending and receiving probes.
#[derive(Debug)]
pub(crate) struct ProbeSocket {
    socket: UdpSocket,
    arrivals: Arc<BurstArrivals>,
}

impl ProbeSocket {
    /// Binds the probe port and starts receiving.
    ///
    /// # Errors
    /// If the address is not local, or the port is in use.
    pub(crate) fn new(address: Ipv4Addr) -> io::Result<ProbeSocket> {
        let socket = UdpSocket::bind((address, PROBE_PORT))?;
        let listening = socket.try_clone()?;
        let arrivals = Arc::<BurstArrivals>::default();
        let shared = arrivals.clone();
        // This thread runs until the agent exits.
        thread::spawn(move || listen(&listening, &shared));
        Ok(ProbeSocket { socket, arrivals })
    }

    /// Sends a burst to each address. A probe that fails to send counts as lost.
    pub(crate) fn send_burst(&self, burst_id: u64, from: usize, to: &[Ipv4Addr], spec: &BurstSpec) {
        let mut bytes = vec![0; spec.size];
        let mut sent = 0;
        for sequence in 0..spec.count {
            for other in to {
                let datagram = ProbeHeader { magic: MAGIC, burst_id, from, sequence, sent_at: now() };
                // The header fits in the smallest allowed probe.
                let _ = postcard::to_slice(&datagram, &mut bytes);
                let _ = self.socket.send_to(&bytes, (*other, PROBE_PORT));
                sent += 1;
                if sent % BATCH_SIZE == 0 {
                    thread::sleep(PAUSE);
                }
            }
            thread::sleep(spec.every);
        }
    }

    /// Returns the arrivals of the previous burst, and starts recording the given one.
    pub(crate) fn take_arrivals(&self, burst_id: u64) -> Vec<ProbeArrival> {
        std::mem::replace(&mut *self.arrivals.lock(), (burst_id, Vec::new())).1
    }
}

fn listen(socket: &UdpSocket, arrivals: &BurstArrivals) {
    let mut buffer = [0; 1 << 11];
    loop {
        // Errors refer to earlier sends, for example to a closed port.
        let Ok((length, _)) = socket.recv_from(&mut buffer) else { continue };
        let Ok((datagram, _)) = postcard::take_from_bytes::<ProbeHeader>(&buffer[..length]) else { continue };
        let ProbeHeader { magic, burst_id, from, sequence, sent_at } = datagram;
        let mut arrivals = arrivals.lock();
        if magic == MAGIC && burst_id == arrivals.0 && arrivals.1.len() < MAX_ARRIVALS {
            arrivals.1.push(ProbeArrival { from, sequence, latency_nanos: now() - sent_at });
        }
    }
}
