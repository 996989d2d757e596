//! The name server that Docker embeds in each container (RFC 1035). It lists the running containers of the same networks.
//!
//! A node's monitor serves it, and ends with the service. So a lock that the monitor holds shows that the service runs.

use std::fs::File;
use std::io::{self, Read, Write};
use std::net::{IpAddr, Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::AsRawFd;
use std::time::Duration;

use nix::sys::socket::{AddressFamily, SockFlag, SockType, SockaddrIn, bind, setsockopt, socket, sockopt};
use serde::{Deserialize, Serialize};
use simple_dns::rdata::{PTR, RData};
use simple_dns::{CLASS, Name, OPCODE, Packet, PacketFlag, RCODE, ResourceRecord, TYPE};

use super::Marker;
use crate::model::DNS_PORT;

pub(crate) const RESOLVER_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 11);
/// Docker's time to live, in seconds, and its time limit for another server.
const TTL: u32 = 600;
const FORWARD_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_MESSAGE_BYTES: usize = 4096;
/// Further queries for other servers are dropped.
const MAX_FORWARDED: usize = 64;

/// The names that one container can resolve.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Zone {
    pub(crate) own_node: String,
    pub(crate) records: Vec<Record>,
    /// The servers for all other names.
    pub(crate) forwarders: Vec<IpAddr>,
}

/// One container in a [`Zone`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Record {
    pub(crate) node: String,
    pub(crate) names: Vec<String>,
    /// The result of a reverse lookup.
    pub(crate) reverse_name: String,
    /// Its address when the zone was made.
    pub(crate) address: Ipv4Addr,
    /// Whether that is an `ipv4_address`, which never changes.
    pub(crate) is_static: bool,
}

/// Lets a node's names resolve for as long as the returned file is open.
pub(super) fn register(node: &str, address: Ipv4Addr) -> io::Result<File> {
    let path = Marker::Address.path(node);
    let partial = path.with_extension("next-address");
    let mut file = File::create(&partial)?;
    file.write_all(&address.octets())?;
    file.lock()?;
    std::fs::rename(partial, path)?;
    Ok(file)
}

impl Zone {
    /// Answers queries on a thread, until the process ends.
    pub(super) fn start(self) -> io::Result<()> {
        let descriptor = socket(AddressFamily::Inet, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
        // The monitor of the previous incarnation may still be ending.
        setsockopt(&descriptor, sockopt::ReuseAddr, &true)?;
        bind(descriptor.as_raw_fd(), &SockaddrIn::from(SocketAddrV4::new(RESOLVER_ADDRESS, DNS_PORT)))?;
        std::thread::Builder::new().spawn(move || self.serve(&descriptor.into()))?;
        Ok(())
    }

    fn serve(&self, socket: &UdpSocket) {
        std::thread::scope(|scope| {
            let mut buffer = [0; MAX_MESSAGE_BYTES];
            let mut turn = 0;
            let mut forwarded: Vec<std::thread::ScopedJoinHandle<'_, ()>> = Vec::new();
            loop {
                let Ok((length, client)) = socket.recv_from(&mut buffer) else { continue };
                let Ok(query) = Packet::parse(&buffer[..length]) else { continue };
                let Some(response) = self.respond(&query, &mut turn) else { continue };
                if response.rcode() != RCODE::NameError || self.forwarders.is_empty() {
                    send(socket, &response, client);
                    continue;
                }
                forwarded.retain(|thread| !thread.is_finished());
                if forwarded.len() < MAX_FORWARDED {
                    let query = buffer[..length].to_vec();
                    forwarded.push(scope.spawn(move || self.forward(&query, &response, socket, client)));
                }
            }
        })
    }

    /// Relays the reply of the first server that has one, or else sends `fallback`.
    fn forward(&self, query: &[u8], fallback: &Packet<'_>, socket: &UdpSocket, client: SocketAddr) {
        for server in &self.forwarders {
            if let Ok(reply) = exchange(query, *server) {
                // The client may be gone.
                let _ = socket.send_to(&reply, client);
                return;
            }
        }
        send(socket, fallback, client);
    }

    /// `None` unless the message is a query with one question. `turn` rotates the replicas.
    fn respond(&self, query: &Packet<'_>, turn: &mut usize) -> Option<Packet<'static>> {
        let [question] = &query.questions[..] else { return None };
        if query.opcode() != OPCODE::StandardQuery || query.has_flags(PacketFlag::RESPONSE) {
            return None;
        }
        let question = question.clone().into_owned();
        let mut response = Packet::new_reply(query.id());
        response.set_flags(PacketFlag::RECURSION_AVAILABLE);
        if query.has_flags(PacketFlag::RECURSION_DESIRED) {
            response.set_flags(PacketFlag::RECURSION_DESIRED);
        }
        let mut found = self.look_up(&question.qname.to_string());
        if found.is_empty() {
            *response.rcode_mut() = RCODE::NameError;
        }
        found.retain(|(kind, _)| question.qtype == (*kind).into());
        if found.len() > 1 {
            let first = *turn % found.len();
            found.rotate_left(first);
            *turn += 1;
        }
        for (_, data) in found {
            response.answers.push(ResourceRecord::new(question.qname.clone(), CLASS::IN, TTL, data));
        }
        response.questions.push(question);
        Some(response)
    }

    fn look_up(&self, name: &str) -> Vec<(TYPE, RData<'static>)> {
        let reversed = name.strip_suffix(".in-addr.arpa").and_then(|digits| digits.parse::<Ipv4Addr>().ok());
        let mut found = Vec::new();
        for record in &self.records {
            if let Some(reversed) = reversed {
                if self.current_address(record) == Some(reversed.to_bits().swap_bytes().into()) {
                    found.push((TYPE::PTR, RData::PTR(PTR(Name::new_unchecked(&record.reverse_name).into_owned()))));
                }
            } else if record.names.iter().any(|known| known.eq_ignore_ascii_case(name))
                && let Some(address) = self.current_address(record)
            {
                found.push((TYPE::A, RData::A(address.into())));
            }
        }
        found
    }

    /// `None` if the container has stopped.
    fn current_address(&self, record: &Record) -> Option<Ipv4Addr> {
        if record.node == self.own_node {
            return Some(record.address);
        }
        // Under Docker, a lookup races with the first start. That race is not a fault, so the lookup always wins here.
        let Ok(mut file) = File::open(Marker::Address.path(&record.node)) else { return Some(record.address) };
        if file.try_lock_shared().is_ok() {
            return None;
        }
        let mut octets = [0; 4];
        file.read_exact(&mut octets).ok()?;
        Some(if record.is_static { record.address } else { octets.into() })
    }
}

fn send(socket: &UdpSocket, response: &Packet<'_>, client: SocketAddr) {
    if let Ok(bytes) = response.build_bytes_vec_compressed() {
        // The client may be gone.
        let _ = socket.send_to(&bytes, client);
    }
}

fn exchange(query: &[u8], server: IpAddr) -> io::Result<Vec<u8>> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_read_timeout(Some(FORWARD_TIMEOUT))?;
    socket.connect((server, DNS_PORT))?;
    socket.send(query)?;
    let mut reply = vec![0; MAX_MESSAGE_BYTES];
    let length = socket.recv(&mut reply)?;
    reply.truncate(length);
    Ok(reply)
}
