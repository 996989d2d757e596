//! Probe bursts. Their datagrams cross the same links as the programs' traffic.

use std::net::SocketAddrV4;
use std::time::Duration;

use duress_deploy_api::links::{BurstResult, BurstSpec};
use duress_network::PROBE_PORT;

use super::packet::{Endpoint, Frame, Header};
use super::wire::{Wire, nanos};

const MAX_COUNT: u32 = 100_000;

pub(super) struct Burst {
    links: Vec<(usize, usize)>,
    spec: BurstSpec,
    source_port: u16,
    began: u64,
    sent: u32,
    /// The datagrams that have not arrived intact, over all links.
    missing: usize,
    /// The highest number that has arrived on each link.
    highest: Vec<u32>,
    pub(super) results: Vec<BurstResult>,
}

impl Burst {
    pub(super) fn new(now: u64, links: Vec<(usize, usize)>, spec: BurstSpec, port: Option<u16>) -> Burst {
        let spec = BurstSpec { count: spec.count.min(MAX_COUNT), size: spec.size.clamp(48, 1472), ..spec };
        let result =
            BurstResult { sent: spec.count, latencies: vec![None; spec.count as usize], ..BurstResult::default() };
        Burst {
            spec,
            source_port: port.unwrap_or(PROBE_PORT),
            began: now,
            sent: 0,
            missing: links.len() * spec.count as usize,
            highest: vec![0; links.len()],
            results: vec![result; links.len()],
            links,
        }
    }

    fn send_time(&self, number: u32) -> u64 {
        self.began + nanos(self.spec.every.saturating_mul(number))
    }

    pub(super) fn next_send(&self) -> Option<u64> {
        (self.sent < self.spec.count).then(|| self.send_time(self.sent))
    }

    pub(super) fn is_over(&self, now: u64) -> bool {
        self.missing == 0 || now >= self.send_time(self.spec.count) + nanos(self.spec.wait)
    }

    /// Sends the next datagram over every link.
    pub(super) fn send(&mut self, now: u64, burst: u64, wire: &mut Wire) {
        for (link, &(from, to)) in self.links.iter().enumerate() {
            let end = |host, port| Endpoint { host, address: SocketAddrV4::new(wire.address(host), port) };
            let (from, to) = (end(from, self.source_port), end(to, PROBE_PORT));
            let header = Header::Probe { burst, link, number: self.sent };
            wire.send(now, Frame { from, to, header, payload: vec![0; self.spec.size] });
        }
        self.sent += 1;
    }

    pub(super) fn receive(&mut self, now: u64, link: usize, number: u32, payload: &[u8]) {
        let latency = Duration::from_nanos(now - self.send_time(number));
        let result = &mut self.results[link];
        if payload != vec![0; self.spec.size] {
            result.damaged += 1;
        } else if result.latencies[number as usize].is_some() {
            result.copies += 1;
        } else {
            result.latencies[number as usize] = Some(latency);
            result.overtaken += u32::from(self.highest[link] > number);
            result.took = Duration::from_nanos(now - self.began);
            self.highest[link] = self.highest[link].max(number);
            self.missing -= 1;
        }
    }
}
