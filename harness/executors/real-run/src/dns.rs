//! Serves the hosts' names over DNS (RFC 1035).
//!
//! Each host has a caching resolver on its loopback interface, as a node of Kubernetes or a machine with systemd-resolved
//! has. Link faults therefore do not affect lookups, and a host keeps an old address until its own copy expires.

mod resolvers;

use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use duress_core::history::Host;
use duress_deploy_api::Deployment;
use duress_fault::LookupFailure;
use parking_lot::Mutex;
use simple_dns::rdata::{PTR, RData};
use simple_dns::{CLASS, Name, OPCODE, Packet, PacketFlag, RCODE, ResourceRecord, TYPE};
use tokio::net::UdpSocket;

pub(crate) use self::resolvers::Resolvers;
use crate::{RunError, tasks};

/// The size of the largest query that is read whole. A name has at most 255 bytes.
const MAX_QUERY_BYTES: usize = 1232;

/// Starts the resolvers of all hosts. They end with the runtime.
pub(crate) fn start(site: &dyn Deployment, ttl: Duration) -> Result<Arc<Mutex<Resolvers>>, RunError> {
    let resolvers = Arc::new(Mutex::new(Resolvers::new(ttl)));
    for (host, socket) in site.redirect_lookups()? {
        site.address(&host).inspect(|address| resolvers.lock().set_address(&host, *address));
        socket.set_nonblocking(true)?;
        tasks::spawn(serve(resolvers.clone(), host, UdpSocket::from_std(socket)?));
    }
    Ok(resolvers)
}

async fn serve(resolvers: Arc<Mutex<Resolvers>>, host: Host, socket: UdpSocket) {
    let mut query = [0; MAX_QUERY_BYTES];
    loop {
        // A panic ends the run as a failure of the harness, so the target is not blamed for a dead resolver.
        let (length, client) = socket.recv_from(&mut query).await.expect("an unconnected UDP socket can receive");
        let response = respond(&mut resolvers.lock(), &host, &query[..length]);
        if let Some(response) = response {
            // The client may be gone.
            _ = socket.send_to(&response, client).await;
        }
    }
}

/// `None` if the datagram is not a query with one question, or is to time out.
fn respond(resolvers: &mut Resolvers, host: &Host, query: &[u8]) -> Option<Vec<u8>> {
    let query = Packet::parse(query).ok()?;
    let is_query = query.opcode() == OPCODE::StandardQuery && !query.has_flags(PacketFlag::RESPONSE);
    let (true, [question]) = (is_query, &query.questions[..]) else { return None };
    let name = question.qname.to_string().to_ascii_lowercase();
    let asks_for = |kind: TYPE| question.qtype == kind.into();
    let records = match reversed_address(&name) {
        Some(address) => resolvers.name_of(host, address).map(|name| {
            let pointer = RData::PTR(PTR(Name::new_unchecked(&name).into_owned()));
            asks_for(TYPE::PTR).then_some((pointer, Duration::ZERO))
        }),
        None => resolvers
            .address_of(host, &name, Instant::now())
            .map(|(address, ttl)| asks_for(TYPE::A).then_some((RData::A(address.into()), ttl))),
    };
    let mut response = Packet::new_reply(query.id());
    response.set_flags(PacketFlag::RECURSION_AVAILABLE);
    if query.has_flags(PacketFlag::RECURSION_DESIRED) {
        response.set_flags(PacketFlag::RECURSION_DESIRED);
    }
    response.questions.push(question.clone());
    match records {
        // The time is rounded down, so that a program's own cache does not outlast the resolver's.
        Ok(record) => response.answers.extend(
            record
                .map(|(data, ttl)| ResourceRecord::new(question.qname.clone(), CLASS::IN, ttl.as_secs() as u32, data)),
        ),
        Err(LookupFailure::Timeout) => return None,
        Err(LookupFailure::NoSuchName) => *response.rcode_mut() = RCODE::NameError,
        Err(_) => *response.rcode_mut() = RCODE::ServerFailure,
    }
    response.build_bytes_vec().ok()
}

/// The address that a name under `in-addr.arpa` stands for.
fn reversed_address(name: &str) -> Option<Ipv4Addr> {
    Some(name.strip_suffix(".in-addr.arpa")?.parse::<Ipv4Addr>().ok()?.to_bits().swap_bytes().into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_query_is_answered_or_dropped() {
        const QUERY: &[u8] = b"\x12\x34\x01\x20\0\x01\0\0\0\0\0\x01\x03Db1\0\0\x01\0\x01\0\0\x29\x04\xd0\0\0\0\0\0\0";
        let mut resolvers = Resolvers::new(Duration::from_secs(5));
        let host = Host::from("n1");
        resolvers.set_address(&"db1".into(), Ipv4Addr::new(10, 86, 0, 2));
        assert!(respond(&mut resolvers, &host, QUERY).unwrap().ends_with(&[0, 0, 0, 5, 0, 4, 10, 86, 0, 2]));
        for at in 0..QUERY.len() {
            assert_eq!(respond(&mut resolvers, &host, &QUERY[..at]), None);
            for byte in 0..=u8::MAX {
                let damaged = [&QUERY[..at], &[byte], &QUERY[at + 1..]].concat();
                assert!(respond(&mut resolvers, &host, &damaged).is_none_or(|response| response[..2] == damaged[..2]));
            }
        }
    }
}
