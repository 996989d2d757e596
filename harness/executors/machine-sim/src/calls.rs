//! Requests and responses in transit between client hosts and nodes, modelled on HTTP keep-alive connections.

use crate::erased::ValueHandle;
use crate::event::{ClientInput, Event, NodeInput};
use crate::link_faults::PacketFate;
use crate::network::{CONNECT_TIMEOUT, RESEND_CLIENT};
use crate::slot::ClientSlot;
use crate::state::ActiveRun;

impl ActiveRun<'_> {
    /// Sends an attempt's request to a node.
    pub(crate) fn send_request(&mut self, slot: u32, node: usize, timeout: u64) {
        let nodes = self.plan.config.nodes.len();
        let state = &mut self.s.slots[slot as usize];
        let client = state.session.client;
        let attempt = state.attempt;
        let Some(pending) = &mut state.pending else { return };
        pending.waiting = true;
        let host = nodes + client;
        let forward = self.s.links.open(host, node);
        let back = self.s.links.open(node, host);
        let up = self.s.nodes[node].up();
        let incarnation = self.s.nodes[node].incarnation;
        let idle = &mut self.s.idle[client * nodes + node];
        let reused = idle.count > 0 && ((up && idle.incarnation == incarnation) || !(forward && back));
        if reused {
            idle.count -= 1;
            let incarnation = idle.incarnation;
            let Some(request) = self.attach_connection(slot, node, incarnation) else { return };
            return self.transmit_request(node as u16, slot, attempt, incarnation, 0, request);
        }
        // The host has reset all connections to earlier incarnations.
        idle.count = 0;
        let connect_timeout = timeout.min(CONNECT_TIMEOUT);
        if !self.s.links.passes(host, node) || !back {
            return self.after(connect_timeout, Event::Client { slot, attempt, input: ClientInput::NotSent });
        }
        let one_way = self.latency(host, node);
        let fate = self.handshake_fate(host, node);
        if fate.reset {
            return self.after(2 * one_way, Event::Client { slot, attempt, input: ClientInput::NotSent });
        }
        // A lost handshake is retransmitted only after a second.
        if fate.lost || 2 * one_way + fate.extra_delay > connect_timeout {
            return self.after(connect_timeout, Event::Client { slot, attempt, input: ClientInput::NotSent });
        }
        if !up {
            return self.after(2 * one_way, Event::Client { slot, attempt, input: ClientInput::NotSent });
        }
        let Some(request) = self.attach_connection(slot, node, incarnation) else { return };
        if !self.s.nodes[node].process_faults.reserve_descriptor() {
            // The kernel accepts the connection and the request, but the process never sees them.
            return self.machines.free(request);
        }
        // The handshake takes one round trip before the request is sent.
        let handshake = 2 * one_way + fate.extra_delay;
        let link = self.s.links.link(host, node);
        let number = if self.s.links.faults.is_empty() { 0 } else { self.s.links.number(link) };
        let fate = self.packet_fate(link, number, Some(&request));
        if fate.reset || fate.damaged {
            self.machines.free(request);
            return self.client_lost(slot, attempt, handshake + 2 * one_way);
        }
        if fate.lost {
            let resend = Event::Resend { to: node as u16, slot, attempt, incarnation, tries: 1, request };
            return self.after(handshake + RESEND_CLIENT[0], resend);
        }
        let input = NodeInput::Request { incarnation, slot, attempt, request };
        self.after(handshake + one_way + fate.extra_delay, Event::Node { node: node as u16, input });
    }

    /// Records that the attempt is connected to an incarnation of a node. Returns the request to send.
    fn attach_connection(&mut self, slot: u32, node: usize, incarnation: u32) -> Option<ValueHandle> {
        let pending = self.s.slots[slot as usize].pending.as_mut()?;
        pending.peer = Some((node, incarnation));
        Some(self.machines.copy(pending.request.as_ref()?))
    }

    /// Transmits a request on a connection. If the link is cut, the kernel retransmits it later, even after the client
    /// has given up.
    pub(crate) fn transmit_request(
        &mut self,
        to: u16,
        slot: u32,
        attempt: u32,
        incarnation: u32,
        tries: u8,
        request: ValueHandle,
    ) {
        let host = self.plan.config.nodes.len() + self.s.slots[slot as usize].session.client;
        if self.s.links.passes(host, usize::from(to)) {
            let (delay, fate) = self.travel(host, usize::from(to), &request);
            if fate.reset || fate.damaged {
                // A checksum detects the corruption, and the connection is closed.
                self.machines.free(request);
                return self.client_lost(slot, attempt, 2 * delay);
            }
            if !fate.lost {
                let input = NodeInput::Request { incarnation, slot, attempt, request };
                return self.after(delay, Event::Node { node: to, input });
            }
        }
        if let Some(pause) = resend_pause(tries) {
            self.after(pause, Event::Resend { to, slot, attempt, incarnation, tries: tries + 1, request });
        } else {
            self.machines.free(request);
        }
    }

    /// The latency and the fate of a packet between a client host and a node.
    fn travel(&mut self, from: usize, to: usize, payload: &ValueHandle) -> (u64, PacketFate) {
        let delay = self.latency(from, to);
        if self.s.links.faults.is_empty() {
            return (delay, PacketFate::default());
        }
        let link = self.s.links.link(from, to);
        let number = self.s.links.number(link);
        let fate = self.packet_fate(link, number, Some(payload));
        (delay + fate.extra_delay, fate)
    }

    /// Transmits a response on a connection, with the same retransmissions as a request.
    pub(crate) fn transmit_response(&mut self, from: u16, slot: u32, attempt: u32, tries: u8, response: ValueHandle) {
        // An abandoned attempt has closed its connection.
        let waiting = |slot: &&ClientSlot| slot.attempt & 0xffff == attempt & 0xffff;
        let Some(state) = self.s.slots.get(slot as usize).filter(waiting) else {
            return self.machines.free(response);
        };
        let client = state.session.client;
        let attempt = state.attempt;
        let host = self.plan.config.nodes.len() + client;
        if self.s.links.passes(usize::from(from), host) {
            let (delay, fate) = self.travel(usize::from(from), host, &response);
            if fate.reset || fate.damaged {
                self.machines.free(response);
                return self.client_lost(slot, attempt, delay);
            }
            if !fate.lost {
                return self.after(delay, Event::Client { slot, attempt, input: ClientInput::Answer(response) });
            }
        }
        if let Some(pause) = resend_pause(tries) {
            let boot = self.s.nodes[usize::from(from)].boot;
            self.after(pause, Event::ResendResponse { from, boot, slot, attempt, tries: tries + 1, response });
        } else {
            self.machines.free(response);
        }
    }

    /// Resets the connection of a request whose receiving process has exited or been replaced.
    pub(crate) fn refuse_connection(&mut self, node: u16, slot: u32, attempt: u32) {
        let host = self.plan.config.nodes.len() + self.s.slots[slot as usize].session.client;
        if self.s.links.passes(usize::from(node), host) {
            let delay = self.latency(usize::from(node), host);
            self.client_lost(slot, attempt, delay);
        }
    }

    /// Resets the connections of all reachable clients that wait for a node that has exited.
    pub(crate) fn reset_attempts(&mut self, node: u16) {
        for slot in 0..self.s.slots.len() {
            let state = &self.s.slots[slot];
            let peer = state.pending.as_ref().and_then(|pending| pending.peer);
            if peer.is_some_and(|(peer, _)| peer == usize::from(node)) {
                self.refuse_connection(node, slot as u32, state.attempt);
            }
        }
    }

    fn client_lost(&mut self, slot: u32, attempt: u32, after: u64) {
        self.after(after, Event::Client { slot, attempt, input: ClientInput::Lost });
    }
}

/// The delay before the next retransmission after `tries` earlier ones.
fn resend_pause(tries: u8) -> Option<u64> {
    let at = *RESEND_CLIENT.get(usize::from(tries))?;
    let before = tries.checked_sub(1).map_or(0, |before| RESEND_CLIENT[usize::from(before)]);
    Some(at - before)
}
