//! UDP probes that measure the links of the hosts' own network.

use std::io;
use std::net::{Ipv4Addr, UdpSocket};
use std::sync::{Arc, Mutex};
use std::thread;
use std::time::Duration;

use duress_deploy_api::links::Shots;
use duress_local::PROBE_PORT;
use serde::{Deserialize, Serialize};

use crate::protocol::Arrival;
use crate::sync::lock;
use crate::time::now;

/// The number of probes sent between pauses. They must fit in a socket buffer.
const BURST: u32 = 32;
/// The pause that lets receivers catch up.
const PAUSE: Duration = Duration::from_millis(1);
/// Exceeds the size of any burst, so further arrivals are not ours.
const MOST: usize = 1 << 18;

/// The header of a probe. The rest is padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Datagram {
    ours: [u8; 8],
    volley: u64,
    from: usize,
    shot: u32,
    /// The send time, by the sender's clock.
    at: i64,
}

const OURS: [u8; 8] = *b"duress-u";

/// The ID of the burst being recorded, and its arrivals.
type Heard = Mutex<(u64, Vec<Arrival>)>;

/// A host's socket for sending and receiving probes.
#[derive(Debug)]
pub(crate) struct Probes {
    socket: UdpSocket,
    heard: Arc<Heard>,
}

impl Probes {
    /// Binds the probe port and starts receiving.
    ///
    /// # Errors
    /// If the address is not local, or the port is in use.
    pub(crate) fn new(address: Ipv4Addr) -> io::Result<Probes> {
        let socket = UdpSocket::bind((address, PROBE_PORT))?;
        let (listening, heard) = (socket.try_clone()?, Arc::<Heard>::default());
        let hears = heard.clone();
        // This thread runs until the agent exits.
        thread::spawn(move || listen(&listening, &hears));
        Ok(Probes { socket, heard })
    }

    /// Sends a burst to each address. A probe that fails to send counts as lost.
    pub(crate) fn fire(&self, volley: u64, from: usize, to: &[Ipv4Addr], shots: &Shots) {
        let mut bytes = vec![0; shots.size];
        let mut sent = 0;
        for shot in 0..shots.count {
            for other in to {
                let datagram = Datagram { ours: OURS, volley, from, shot, at: now() };
                // The header fits in the smallest allowed probe.
                let _ = postcard::to_slice(&datagram, &mut bytes);
                let _ = self.socket.send_to(&bytes, (*other, PROBE_PORT));
                sent += 1;
                if sent % BURST == 0 {
                    thread::sleep(PAUSE);
                }
            }
            thread::sleep(shots.every);
        }
    }

    /// Returns the arrivals of the previous burst, and starts recording the given one.
    pub(crate) fn hear(&self, volley: u64) -> Vec<Arrival> {
        std::mem::replace(&mut *lock(&self.heard), (volley, Vec::new())).1
    }
}

fn listen(socket: &UdpSocket, heard: &Heard) {
    let mut buffer = [0; 1 << 11];
    loop {
        // Errors refer to earlier sends, for example to a closed port.
        let Ok((length, _)) = socket.recv_from(&mut buffer) else { continue };
        let Ok((datagram, _)) = postcard::take_from_bytes::<Datagram>(&buffer[..length]) else { continue };
        let Datagram { ours, volley, from, shot, at } = datagram;
        let mut heard = lock(heard);
        if ours == OURS && volley == heard.0 && heard.1.len() < MOST {
            heard.1.push(Arrival { from, shot, took: now() - at });
        }
    }
}
