//! Probe bursts. Their datagrams meet the same rules as the programs' traffic, but on a copy of the links, so a burst
//! takes no virtual time and never delays the next fault.

use std::time::Duration;

use duress_deploy_api::links::{BurstResult, BurstSpec};
use duress_network::PROBE_PORT;

use super::packet::{Endpoint, Frame, Header};
use super::wire::{Wire, nanos};

const MAX_COUNT: u32 = 100_000;

impl Wire {
    /// Sends a burst over each link from the time `now`, optionally from a given source port. The links' counters
    /// include its datagrams afterwards.
    pub(crate) fn burst(
        &mut self,
        now: u64,
        links: &[(usize, usize)],
        spec: BurstSpec,
        port: Option<u16>,
    ) -> Vec<BurstResult> {
        let count = spec.count.min(MAX_COUNT);
        let payload = vec![0; spec.size.clamp(48, 1472)];
        let send_time = |number: u32| now + nanos(spec.every.saturating_mul(number));
        let mut copy = self.without_frames();
        for number in 0..count {
            for (link, &(from, to)) in links.iter().enumerate() {
                let end = |host, port| Endpoint { host, address: (self.address(host), port).into() };
                let from = end(from, port.unwrap_or(PROBE_PORT));
                let to = end(to, PROBE_PORT);
                let header = Header::Probe { link, number };
                copy.send(send_time(number), Frame { from, to, header, payload: payload.clone() });
            }
        }
        let empty = BurstResult { sent: count, latencies: vec![None; count as usize], ..BurstResult::default() };
        let mut results = vec![empty; links.len()];
        let mut highest = vec![0; links.len()];
        while let Some(at) = copy.next_arrival().filter(|at| *at <= send_time(count) + nanos(spec.wait)) {
            let Some(Frame { header: Header::Probe { link, number }, payload: arrived, .. }) = copy.arrive() else {
                continue;
            };
            let result = &mut results[link];
            if arrived != payload {
                result.damaged += 1;
            } else if result.latencies[number as usize].is_some() {
                result.copies += 1;
            } else {
                result.latencies[number as usize] = Some(Duration::from_nanos(at - send_time(number)));
                result.overtaken += u32::from(highest[link] > number);
                result.took = Duration::from_nanos(at - now);
                highest[link] = highest[link].max(number);
            }
        }
        self.take_counters(copy);
        results
    }
}
