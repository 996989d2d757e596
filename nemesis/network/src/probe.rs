//! Measures connectivity from inside the hosts.
//!
//! The prober has a UDP socket in every host's network namespace, so it measures each direction independently, without
//! replies. It does not know the rules; the caller compares the results with them.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{ControlMessageOwned, MsgFlags, recvmsg, setsockopt, sockopt::ReceiveTimestampns};
use nix::sys::time::TimeSpec;
use parking_lot::{Mutex, MutexGuard};

use crate::matrix::ConnectivityMatrix;
use crate::source_port::SourcePort;

/// The UDP port the sockets given to a [`Prober`] should be bound to.
pub const PROBE_PORT: u16 = 9471;

/// How long to wait for probes by default.
pub const PROBE_WAIT: Duration = Duration::from_millis(100);

/// Datagrams sent over each link, unless an earlier one has arrived by then.
const ATTEMPTS: usize = 3;

/// Time between the datagrams of a link: long enough for them not to be lost in one burst.
const SPACING: Duration = Duration::from_millis(2);

/// Datagrams read from one socket before the others get their turn.
const READS_PER_TURN: usize = 64;

/// Sends probes between hosts and records their arrival.
#[derive(Debug)]
pub struct Prober {
    names: Vec<String>,
    pub(crate) hosts: Vec<ProbedHost>,
    /// The number of the last round, which distinguishes late probes. The lock serializes rounds.
    round: Arc<Mutex<u64>>,
}

#[derive(Debug)]
pub(crate) struct ProbedHost {
    pub(crate) socket: UdpSocket,
    address: Mutex<SocketAddr>,
    /// Sends in place of `socket`, if set.
    sender: Option<SourcePort>,
}

impl ProbedHost {
    pub(crate) fn send_to(&self, payload: &[u8], to: SocketAddr) -> io::Result<usize> {
        match &self.sender {
            Some(sender) => sender.send_to(payload, to),
            None => self.socket.send_to(payload, to),
        }
    }

    /// The address of the host's probe socket.
    pub(crate) fn address(&self) -> SocketAddr {
        *self.address.lock()
    }
}

impl Prober {
    /// Creates a prober. Each host is given as its name, a socket in its network namespace bound to
    /// 0.0.0.0:[`PROBE_PORT`] (or any other port), and its address on the fabric.
    ///
    /// # Errors
    /// If non-blocking mode or receive timestamps cannot be enabled.
    pub fn new(sockets: Vec<(String, UdpSocket, Ipv4Addr)>) -> io::Result<Prober> {
        let mut names = Vec::with_capacity(sockets.len());
        let mut hosts = Vec::with_capacity(sockets.len());
        for (name, socket, address) in sockets {
            socket.set_nonblocking(true)?;
            setsockopt(&socket, ReceiveTimestampns, &true)?;
            let address = SocketAddr::from((address, socket.local_addr()?.port()));
            names.push(name);
            hosts.push(ProbedHost { socket, address: Mutex::new(address), sender: None });
        }
        // Avoid the round numbers of any earlier prober on the same hosts.
        let first = since_epoch().as_nanos() as u64;
        Ok(Prober { names, hosts, round: Arc::new(Mutex::new(first)) })
    }

    /// A prober for the same hosts that sends from another port. `senders` has one entry for each host, in order.
    ///
    /// # Errors
    /// If a socket cannot be duplicated.
    pub fn sending_from(&self, senders: Vec<SourcePort>) -> io::Result<Prober> {
        let host = |(host, sender): (&ProbedHost, SourcePort)| {
            Ok(ProbedHost {
                socket: host.socket.try_clone()?,
                address: Mutex::new(host.address()),
                sender: Some(sender),
            })
        };
        let hosts = self.hosts.iter().zip(senders).map(host).collect::<io::Result<_>>()?;
        Ok(Prober { names: self.names.clone(), hosts, round: self.round.clone() })
    }

    /// The names of the hosts, in the order given.
    pub fn hosts(&self) -> &[String] {
        &self.names
    }

    /// Updates the address of the host with the given index.
    pub fn set_address(&self, host: usize, address: Ipv4Addr) {
        if let Some(host) = self.hosts.get(host) {
            host.address.lock().set_ip(address.into());
        }
    }

    /// Probes every ordered pair of different hosts: [`probe`](Self::probe) of all links.
    pub fn matrix(&self, wait: Duration) -> ConnectivityMatrix {
        let n = self.hosts.len();
        let links: Vec<_> =
            (0..n).flat_map(|from| (0..n).filter(move |to| from != *to).map(move |to| (from, to))).collect();
        self.probe(&links, wait)
    }

    /// Probes the links `(from, to)`, given as host indices, with up to three datagrams each. Blocks until every link
    /// has delivered one, or until `wait` after the last send; `wait` should exceed the longest delay. Concurrent
    /// rounds are serialized.
    ///
    /// A probe that cannot be sent or read, for example without a route, counts as lost.
    ///
    /// # Panics
    /// If a link is not between two different hosts of this prober.
    pub fn probe(&self, links: &[(usize, usize)], wait: Duration) -> ConnectivityMatrix {
        let number = self.next_round();
        let mut round = Round::new(*number, ConnectivityMatrix::unreached(self.names.clone(), links));
        for attempt in 0..ATTEMPTS {
            for &(from, to) in links {
                if !round.matrix.reached(from, to) {
                    self.send(&mut round, from, to, attempt);
                }
            }
            let pause = if attempt + 1 == ATTEMPTS { wait } else { SPACING.min(wait) };
            if self.listen(&mut round, Instant::now() + pause) {
                break;
            }
        }
        round.matrix
    }

    /// Starts a new round. The guard holds its number and excludes other rounds.
    pub(crate) fn next_round(&self) -> MutexGuard<'_, u64> {
        let mut number = self.round.lock();
        *number = number.wrapping_add(1);
        number
    }

    fn send(&self, round: &mut Round, from: usize, to: usize, attempt: usize) {
        let datagram = Datagram { round: round.number, from, to, attempt };
        round.sent(&datagram, since_epoch());
        if let Err(error) = self.hosts[from].send_to(&datagram.encode(), self.hosts[to].address()) {
            tracing::debug!(from = self.names[from], to = self.names[to], %error, "cannot send a probe");
        }
    }

    /// Receives probes until the deadline. Returns `true` as soon as every link has delivered one.
    fn listen(&self, round: &mut Round, deadline: Instant) -> bool {
        let mut waited_on: Vec<_> =
            self.hosts.iter().map(|host| PollFd::new(host.socket.as_fd(), PollFlags::POLLIN)).collect();
        while round.missing > 0 {
            let left = deadline.saturating_duration_since(Instant::now());
            match ppoll(&mut waited_on, Some(TimeSpec::from_duration(left)), None) {
                // Poll once more after the deadline, in case this thread was descheduled.
                Ok(0) if left.is_zero() => return false,
                Ok(_) | Err(Errno::EINTR) => {}
                Err(error) => {
                    tracing::error!(%error, "cannot wait for probes");
                    return false;
                }
            }
            for (host, polled) in waited_on.iter().enumerate() {
                if polled.any() == Some(true) {
                    self.read(host, round);
                }
            }
        }
        true
    }

    fn read(&self, host: usize, round: &mut Round) {
        let mut buffer = [0; Datagram::SIZE + 1];
        let mut control = nix::cmsg_space!(TimeSpec);
        for _ in 0..READS_PER_TURN {
            let mut parts = [io::IoSliceMut::new(&mut buffer)];
            let socket = self.hosts[host].socket.as_raw_fd();
            let (length, stamp) = match recvmsg::<()>(socket, &mut parts, Some(&mut control), MsgFlags::MSG_DONTWAIT) {
                Ok(message) => (message.bytes, arrival(message.cmsgs())),
                Err(error) => {
                    if error != Errno::EAGAIN {
                        tracing::debug!(host = self.names[host], %error, "cannot read probes");
                    }
                    return;
                }
            };
            if let Some(datagram) = Datagram::decode(&buffer[..length]) {
                round.arrived(host, &datagram, stamp);
            }
        }
    }
}

/// A datagram's kernel receive timestamp, which excludes our own delay in reading it.
pub(crate) fn arrival(control: nix::Result<impl Iterator<Item = ControlMessageOwned>>) -> Duration {
    let stamp = control.ok().and_then(|mut messages| {
        messages.find_map(|message| match message {
            ControlMessageOwned::ScmTimestampns(stamp) => Some(Duration::from(stamp)),
            _ => None,
        })
    });
    stamp.unwrap_or_else(since_epoch)
}

/// The wall-clock time, which the kernel also uses for receive timestamps.
pub(crate) fn since_epoch() -> Duration {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default()
}

/// One round of probing.
struct Round {
    number: u64,
    /// The send time of each attempt, by link index.
    sent: Vec<[Option<Duration>; ATTEMPTS]>,
    matrix: ConnectivityMatrix,
    /// Links not reached yet.
    missing: usize,
}

impl Round {
    fn new(number: u64, matrix: ConnectivityMatrix) -> Round {
        let n = matrix.hosts().len();
        let missing = matrix.links().filter(|(from, to)| !matrix.reached(*from, *to)).count();
        Round { number, sent: vec![[None; ATTEMPTS]; n * n], matrix, missing }
    }

    fn sent(&mut self, datagram: &Datagram, at: Duration) {
        let index = datagram.from * self.matrix.hosts().len() + datagram.to;
        self.sent[index][datagram.attempt] = Some(at);
    }

    /// Notes a datagram that arrived at `host`, if this round sent it there.
    fn arrived(&mut self, host: usize, datagram: &Datagram, at: Duration) {
        let n = self.matrix.hosts().len();
        if datagram.round != self.number || datagram.to != host || datagram.from >= n || datagram.attempt >= ATTEMPTS {
            return;
        }
        if let Some(sent) = self.sent[datagram.from * n + datagram.to][datagram.attempt] {
            let first = self.matrix.record_arrival(datagram.from, datagram.to, at.saturating_sub(sent));
            self.missing -= usize::from(first);
        }
    }
}

/// The payload that identifies a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Datagram {
    round: u64,
    from: usize,
    to: usize,
    attempt: usize,
}

impl Datagram {
    const MAGIC: [u8; 8] = *b"duress-p";
    const SIZE: usize = 8 + 8 + 4 + 4 + 1;

    fn encode(&self) -> [u8; Datagram::SIZE] {
        let mut bytes = [0; Datagram::SIZE];
        bytes[..8].copy_from_slice(&Datagram::MAGIC);
        bytes[8..16].copy_from_slice(&self.round.to_le_bytes());
        bytes[16..20].copy_from_slice(&(self.from as u32).to_le_bytes());
        bytes[20..24].copy_from_slice(&(self.to as u32).to_le_bytes());
        bytes[24] = self.attempt as u8;
        bytes
    }

    /// Returns `None` if the bytes are not a probe.
    fn decode(bytes: &[u8]) -> Option<Datagram> {
        let bytes: &[u8; Datagram::SIZE] = bytes.try_into().ok()?;
        let word = |at: usize| u32::from_le_bytes([bytes[at], bytes[at + 1], bytes[at + 2], bytes[at + 3]]);
        (bytes[..8] == Datagram::MAGIC).then(|| Datagram {
            round: u64::from(word(8)) | u64::from(word(12)) << 32,
            from: word(16) as usize,
            to: word(20) as usize,
            attempt: usize::from(bytes[24]),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WAIT: Duration = Duration::from_secs(5);

    /// Hosts that are addresses of the loopback interface.
    fn prober(n: u8) -> Prober {
        let host = |i: u8| {
            let address = Ipv4Addr::new(127, 77, 0, i + 1);
            (format!("h{i}"), UdpSocket::bind((address, 0)).unwrap(), address)
        };
        Prober::new((0..n).map(host).collect()).unwrap()
    }

    #[test]
    fn open_links_are_reached_without_waiting() {
        let started = Instant::now();
        let matrix = prober(4).matrix(WAIT);
        assert_eq!(matrix.links().count(), 12);
        assert!(matrix.links().all(|(from, to)| matrix.reached(from, to)));
        assert!(matrix.latency(0, 1).unwrap() < WAIT);
        assert!(started.elapsed() < WAIT);
    }

    #[test]
    fn probes_only_the_requested_links() {
        let prober = prober(3);
        let matrix = prober.probe(&[(2, 0)], WAIT);
        assert!(matrix.reached(2, 0));
        assert_eq!(matrix.links().collect::<Vec<_>>(), [(2, 0)]);
        assert!(!matrix.probed(0, 2) && !matrix.reached(0, 2));
    }

    #[test]
    fn detects_a_dead_link_after_the_timeout() {
        let listener = UdpSocket::bind("127.77.1.1:0").unwrap();
        let deaf = UdpSocket::bind("127.77.1.2:0").unwrap();
        // Probes for the second host go to an unbound address.
        let prober = Prober::new(vec![
            ("listener".to_owned(), listener, Ipv4Addr::new(127, 77, 1, 1)),
            ("deaf".to_owned(), deaf, Ipv4Addr::new(127, 77, 1, 2)),
        ])
        .unwrap();
        prober.set_address(1, Ipv4Addr::new(127, 77, 1, 3));
        let wait = Duration::from_millis(30);
        let started = Instant::now();
        let matrix = prober.matrix(wait);
        assert!(started.elapsed() >= wait);
        assert!(!matrix.reached(0, 1) && matrix.reached(1, 0));
    }

    #[test]
    fn ignores_stray_datagrams() {
        let mut round = Round::new(7, ConnectivityMatrix::unreached(vec!["a".into(), "b".into()], &[(0, 1)]));
        let sent = Datagram { round: 7, from: 0, to: 1, attempt: 0 };
        round.sent(&sent, Duration::from_secs(1));
        let at = Duration::from_secs(2);
        for stray in [
            Datagram { round: 6, ..sent },
            Datagram { from: 1, ..sent },
            Datagram { from: 9, ..sent },
            Datagram { attempt: 1, ..sent },
            Datagram { attempt: 200, ..sent },
        ] {
            round.arrived(1, &stray, at);
        }
        round.arrived(0, &sent, at);
        assert!(round.missing == 1 && !round.matrix.reached(0, 1));
        round.arrived(1, &sent, at);
        round.arrived(1, &sent, at);
        assert_eq!((round.missing, round.matrix.latency(0, 1)), (0, Some(Duration::from_secs(1))));
    }

    #[test]
    fn datagrams_survive_their_encoding() {
        let datagram = Datagram { round: u64::MAX - 5, from: 3, to: 70_000, attempt: 2 };
        assert_eq!(Datagram::decode(&datagram.encode()), Some(datagram));
        assert_eq!(Datagram::decode(&datagram.encode()[1..]), None);
        assert_eq!(Datagram::decode(&[0; Datagram::SIZE]), None);
    }
}
