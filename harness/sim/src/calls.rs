//! Requests and responses in transit between client hosts and nodes, modelled on HTTP keep-alive connections.

use crate::erased::Held;
use crate::event::{ClientInput, Event, NodeInput};
use crate::link_faults::Fate;
use crate::network::{CONNECT, RESEND_CLIENT};
use crate::slot::Seat;
use crate::state::Running;

impl Running<'_> {
    /// Sends an attempt's request to a node.
    pub(crate) fn ask(&mut self, seat: u32, node: usize, within: u64) {
        let nodes = self.plan.course.nodes.len();
        let state = &mut self.s.seats[seat as usize];
        let (client, attempt) = (state.session.client, state.attempt);
        let Some(doing) = &mut state.doing else { return };
        doing.waiting = true;
        let host = nodes + client;
        let (forth, back) = (self.s.links.open(host, node), self.s.links.open(node, host));
        let (up, life) = (self.s.nodes[node].up(), self.s.nodes[node].life);
        let idle = &mut self.s.idle[client * nodes + node];
        let kept = idle.count > 0 && ((up && idle.life == life) || !(forth && back));
        if kept {
            idle.count -= 1;
            let life = idle.life;
            let Some(request) = self.asked(seat, node, life) else { return };
            return self.send_request_again(node as u16, seat, attempt, life, 0, request);
        }
        // The host has reset all connections to earlier incarnations.
        idle.count = 0;
        let gives_up = within.min(CONNECT);
        if !self.s.links.passes(host, node) || !back {
            return self.after(gives_up, Event::Client { seat, attempt, input: ClientInput::NotSent });
        }
        let way = self.latency(host, node);
        let fate = self.meet_handshake(host, node);
        if fate.reset {
            return self.after(2 * way, Event::Client { seat, attempt, input: ClientInput::NotSent });
        }
        // A lost handshake is retransmitted only after a second.
        if fate.lost || 2 * way + fate.later > gives_up {
            return self.after(gives_up, Event::Client { seat, attempt, input: ClientInput::NotSent });
        }
        if !up {
            return self.after(2 * way, Event::Client { seat, attempt, input: ClientInput::NotSent });
        }
        let Some(request) = self.asked(seat, node, life) else { return };
        if !self.s.nodes[node].wants.connects() {
            // The kernel accepts the connection and the request, but the process never sees them.
            return self.fleet.free(request);
        }
        // The handshake takes one round trip before the request is sent.
        let made = 2 * way + fate.later;
        let link = self.s.links.link(host, node);
        let number = if self.s.links.harms.none() { 0 } else { self.s.links.number(link) };
        let fate = self.meet(link, number, Some(&request));
        if fate.reset || fate.damaged {
            self.fleet.free(request);
            return self.client_lost(seat, attempt, made + 2 * way);
        }
        if fate.lost {
            let resend = Event::Resend { to: node as u16, seat, attempt, life, tries: 1, request };
            return self.after(made + RESEND_CLIENT[0], resend);
        }
        let input = NodeInput::Request { life, seat, attempt, request };
        self.after(made + way + fate.later, Event::Node { node: node as u16, input });
    }

    /// Records that the attempt is connected to an incarnation of a node. Returns the request to send.
    fn asked(&mut self, seat: u32, node: usize, life: u32) -> Option<Held> {
        let doing = self.s.seats[seat as usize].doing.as_mut()?;
        doing.asked = Some((node, life));
        Some(self.fleet.copy(doing.request.as_ref()?))
    }

    /// Transmits a request on a connection. If the link is cut, the kernel retransmits it later, even after the client
    /// has given up.
    pub(crate) fn send_request_again(&mut self, to: u16, seat: u32, attempt: u32, life: u32, tries: u8, request: Held) {
        let host = self.plan.course.nodes.len() + self.s.seats[seat as usize].session.client;
        if self.s.links.passes(host, usize::from(to)) {
            let (takes, fate) = self.travel(host, usize::from(to), &request);
            if fate.reset || fate.damaged {
                // A checksum detects the corruption, and the connection is closed.
                self.fleet.free(request);
                return self.client_lost(seat, attempt, 2 * takes);
            }
            if !fate.lost {
                let input = NodeInput::Request { life, seat, attempt, request };
                return self.after(takes, Event::Node { node: to, input });
            }
        }
        if let Some(pause) = resend_pause(tries) {
            self.after(pause, Event::Resend { to, seat, attempt, life, tries: tries + 1, request });
        } else {
            self.fleet.free(request);
        }
    }

    /// The latency and the fate of a packet between a client host and a node.
    fn travel(&mut self, from: usize, to: usize, what: &Held) -> (u64, Fate) {
        let takes = self.latency(from, to);
        if self.s.links.harms.none() {
            return (takes, Fate::default());
        }
        let link = self.s.links.link(from, to);
        let number = self.s.links.number(link);
        let fate = self.meet(link, number, Some(what));
        (takes + fate.later, fate)
    }

    /// Transmits a response on a connection, with the same retransmissions as a request.
    pub(crate) fn send_answer(&mut self, from: u16, seat: u32, attempt: u32, tries: u8, response: Held) {
        // An abandoned attempt has closed its connection.
        let waiting = |seat: &&Seat| seat.attempt & 0xffff == attempt & 0xffff;
        let Some(state) = self.s.seats.get(seat as usize).filter(waiting) else {
            return self.fleet.free(response);
        };
        let (client, attempt) = (state.session.client, state.attempt);
        let host = self.plan.course.nodes.len() + client;
        if self.s.links.passes(usize::from(from), host) {
            let (takes, fate) = self.travel(usize::from(from), host, &response);
            if fate.reset || fate.damaged {
                self.fleet.free(response);
                return self.client_lost(seat, attempt, takes);
            }
            if !fate.lost {
                return self.after(takes, Event::Client { seat, attempt, input: ClientInput::Answer(response) });
            }
        }
        if let Some(pause) = resend_pause(tries) {
            self.after(pause, Event::ResendAnswer { from, seat, attempt, tries: tries + 1, response });
        } else {
            self.fleet.free(response);
        }
    }

    /// Resets the connection of a request whose receiving process has exited or been replaced.
    pub(crate) fn refuse_connection(&mut self, node: u16, seat: u32, attempt: u32) {
        let host = self.plan.course.nodes.len() + self.s.seats[seat as usize].session.client;
        if self.s.links.passes(usize::from(node), host) {
            let takes = self.latency(usize::from(node), host);
            self.client_lost(seat, attempt, takes);
        }
    }

    /// Resets the connections of all reachable clients that wait for a node that has exited.
    pub(crate) fn reset_attempts(&mut self, node: u16) {
        for seat in 0..self.s.seats.len() {
            let state = &self.s.seats[seat];
            let asked = state.doing.as_ref().and_then(|doing| doing.asked);
            if asked.is_some_and(|(asked, _)| asked == usize::from(node)) {
                self.refuse_connection(node, seat as u32, state.attempt);
            }
        }
    }

    fn client_lost(&mut self, seat: u32, attempt: u32, after: u64) {
        self.after(after, Event::Client { seat, attempt, input: ClientInput::Lost });
    }
}

/// The delay before the next retransmission after `tries` earlier ones.
fn resend_pause(tries: u8) -> Option<u64> {
    let at = *RESEND_CLIENT.get(usize::from(tries))?;
    let before = tries.checked_sub(1).map_or(0, |before| RESEND_CLIENT[usize::from(before)]);
    Some(at - before)
}
