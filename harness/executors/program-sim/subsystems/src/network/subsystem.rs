//! Connects the network to the supervisor.

use std::cell::RefCell;
use std::rc::Rc;

use duress_core::seed::Seed;
use duress_supervisor::{Call, Context, Errno, FileId, Host, Nanos, Outcome, Rule, Subsystem, Tid};

use crate::network::bridge::Bridge;
use crate::network::model::{Model, Packet};
use crate::network::{calls, control, tables};
use crate::syscalls::SocketTables;

type Tap = Box<dyn FnMut(&Packet)>;

/// The subsystem that simulates IP sockets. It must precede the other subsystems that handle reads and writes.
pub struct Network {
    bridge: Rc<RefCell<Bridge>>,
    taps: Vec<Tap>,
}

impl Network {
    /// Creates a network with only the controller's host.
    pub fn new(seed: u64) -> Network {
        Network { bridge: Rc::new(RefCell::new(Bridge::new(Model::new(Seed(seed))))), taps: Vec::new() }
    }

    /// Passes every packet to `tap`. This does not change the run.
    pub fn add_tap(&mut self, tap: Tap) {
        self.taps.push(tap);
    }

    /// The network's part of `/proc`.
    pub fn tables(&self) -> Rc<dyn SocketTables> {
        self.bridge.clone()
    }

    /// Passes the packets in the model's trace to the message hash and the taps.
    fn publish_packets(&mut self, cx: &mut Context) {
        let wire = &mut self.bridge.borrow_mut().model.wire;
        for packet in std::mem::take(&mut wire.trace) {
            if !packet.dropped {
                let [from, to] = [&packet.from, &packet.to].map(|(name, _)| wire.host(name).unwrap_or(0) as u32);
                cx.message(packet.time, from, to, &packet.payload);
            }
            for tap in &mut self.taps {
                tap(&packet);
            }
        }
    }
}

impl SocketTables for RefCell<Bridge> {
    fn text(&self, cx: &mut Context, host: Host, name: &str) -> Option<String> {
        let mut bridge = self.borrow_mut();
        bridge.synchronize(cx).ok()?;
        Some(tables::text(name, bridge.model.wire.address(host as usize), &bridge.rows(host as usize)))
    }

    fn inode(&self, placeholder: (u64, u64)) -> Option<u64> {
        self.borrow().inode(placeholder)
    }

    fn server(&self, file: FileId) -> Option<(duress_deploy_api::Host, u16)> {
        let bridge = self.borrow();
        bridge.model.server_of(bridge.entry(file)?.id)
    }
}

impl Subsystem for Network {
    fn name(&self) -> &'static str {
        control::SUBSYSTEM
    }

    fn rules(&self) -> Vec<Rule> {
        calls::rules()
    }

    fn syscall(&mut self, cx: &mut Context, call: &Call) -> Result<Outcome, Errno> {
        calls::handle(&mut self.bridge.borrow_mut(), cx, call)
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        self.settle(cx);
        let mut bridge = self.bridge.borrow_mut();
        let reply = duress_supervisor::control::serve(request, |request| control::serve(&mut bridge.model, request));
        // No message may be delivered directly once a fault has started.
        bridge.synchronize(cx)?;
        reply
    }

    fn delivered(&mut self, cx: &mut Context) {
        self.bridge.borrow_mut().report_deliveries(cx);
        self.publish_packets(cx);
    }

    fn next_deadline(&self) -> Option<Nanos> {
        self.bridge.borrow().model.next_noticeable_event()
    }

    fn settle(&mut self, cx: &mut Context) {
        if let Err(error) = self.bridge.borrow_mut().exchange(cx) {
            cx.abort(format!("the virtual network failed: {error}"));
        }
        self.publish_packets(cx);
    }

    fn finish(&mut self, cx: &mut Context) {
        self.publish_packets(cx);
    }
}
