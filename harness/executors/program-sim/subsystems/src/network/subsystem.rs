//! Connects the network to the supervisor.

use duress_core::seed::Seed;
use duress_supervisor::{Call, Context, Errno, Nanos, Outcome, Rule, Subsystem, Tid};

use crate::network::bridge::Bridge;
use crate::network::model::{Model, Packet};
use crate::network::{calls, control};

type Tap = Box<dyn FnMut(&Packet)>;

/// The subsystem that simulates IP sockets. It must precede the subsystem that makes reads and writes wait.
pub struct Network {
    bridge: Bridge,
    taps: Vec<Tap>,
}

impl Network {
    /// Creates a network with only the controller's host.
    ///
    /// # Errors
    /// If the process is out of descriptors.
    pub fn new(seed: u64) -> std::io::Result<Network> {
        Ok(Network { bridge: Bridge::new(Model::new(Seed(seed)))?, taps: Vec::new() })
    }

    /// Passes every packet to `tap`. This does not change the run.
    pub fn add_tap(&mut self, tap: Tap) {
        self.taps.push(tap);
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
        calls::handle(&mut self.bridge, cx, call).map_err(|failure| Errno(failure.0))
    }

    fn control(&mut self, cx: &mut Context, _: Tid, request: &[u8]) -> Result<Vec<u8>, Errno> {
        self.settle(cx);
        duress_supervisor::control::serve(request, |request| control::serve(&mut self.bridge.model, request))
    }

    fn next_deadline(&self) -> Option<Nanos> {
        self.bridge.model.next_event()
    }

    fn settle(&mut self, cx: &mut Context) {
        if let Err(error) = self.bridge.synchronize(cx.now()) {
            cx.abort(format!("the virtual network failed: {error}"));
        }
        let wire = &mut self.bridge.model.wire;
        for packet in std::mem::take(&mut wire.trace) {
            if !packet.dropped {
                let [from, to] = [&packet.from, &packet.to].map(|(name, _)| wire.host(name).unwrap_or(0) as u32);
                cx.message(from, to, &packet.payload);
            }
            self.taps.iter_mut().for_each(|tap| tap(&packet));
        }
    }
}
