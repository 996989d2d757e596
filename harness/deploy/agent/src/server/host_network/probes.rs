//! Datagrams that hosts send each other on their own network, to see what becomes of them.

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

/// So many are sent before others get a turn: few enough for a socket's buffer.
const BURST: u32 = 32;
/// How long that turn is.
const PAUSE: Duration = Duration::from_millis(1);
/// More than are ever sent in a volley; whatever comes beyond that is somebody else's.
const MOST: usize = 1 << 18;

/// What a datagram says; the rest of it is empty.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Datagram {
    ours: [u8; 8],
    volley: u64,
    from: usize,
    shot: u32,
    /// When it was sent, by the clock there.
    at: i64,
}

const OURS: [u8; 8] = *b"duress-u";

/// The volley that is listened to, and what has come of it.
type Heard = Mutex<(u64, Vec<Arrival>)>;

/// Where a host sends datagrams from, and hears those of others.
#[derive(Debug)]
pub(crate) struct Probes {
    socket: UdpSocket,
    heard: Arc<Heard>,
}

impl Probes {
    /// At this address of the host.
    ///
    /// # Errors
    /// If it isn't the host's, or somebody else has the port.
    pub(crate) fn new(address: Ipv4Addr) -> io::Result<Probes> {
        let socket = UdpSocket::bind((address, PROBE_PORT))?;
        let (listening, heard) = (socket.try_clone()?, Arc::<Heard>::default());
        let hears = heard.clone();
        // As long as there is an agent.
        thread::spawn(move || listen(&listening, &hears));
        Ok(Probes { socket, heard })
    }

    /// Sends all shots to each of these hosts. What can't be sent counts as sent.
    pub(crate) fn fire(&self, volley: u64, from: usize, to: &[Ipv4Addr], shots: &Shots) {
        let mut bytes = vec![0; shots.size];
        let mut sent = 0;
        for shot in 0..shots.count {
            for other in to {
                let datagram = Datagram { ours: OURS, volley, from, shot, at: now() };
                // There is room for it in the smallest.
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

    /// What has come of the last volley. From now on this one is listened to.
    pub(crate) fn hear(&self, volley: u64) -> Vec<Arrival> {
        std::mem::replace(&mut *lock(&self.heard), (volley, Vec::new())).1
    }
}

fn listen(socket: &UdpSocket, heard: &Heard) {
    let mut buffer = [0; 1 << 11];
    loop {
        // An error is about what was sent before: nobody may have been there.
        let Ok((length, _)) = socket.recv_from(&mut buffer) else { continue };
        let Ok((datagram, _)) = postcard::take_from_bytes::<Datagram>(&buffer[..length]) else { continue };
        let Datagram { ours, volley, from, shot, at } = datagram;
        let mut heard = lock(heard);
        if ours == OURS && volley == heard.0 && heard.1.len() < MOST {
            heard.1.push(Arrival { from, shot, took: now() - at });
        }
    }
}
