//! Stands between the simulator and the nodes of a case, to skew their wall clocks and to pad values.

use std::fmt::Debug;

use duress_core::history::{Op, Process};
use duress_core::seed::Seed;
use duress_machine_sim::{Digest, Done, Effect, ErasedNodes, Input, Logs, Store, ValueHandle};
use duress_target_api::client::{Disposition, Outcome, RetryPolicy};
use duress_target_api::wal::{LogCorruption, Recovered};
use duress_target_api::{ClockReading, NodeId, Status, Tamper};

use crate::Case;
use crate::padding::Padding;
use crate::wall_clocks::WallClocks;

/// Calls `simulate` with `nodes` under the wall clocks and the value sizes of `case`.
pub fn in_environment<T>(
    case: &Case,
    nodes: &mut dyn ErasedNodes,
    simulate: impl FnOnce(&mut dyn ErasedNodes) -> T,
) -> T {
    match (case.wall_clocks, Padding::of(&case.scenario, case.seed())) {
        (None, None) => simulate(nodes),
        (clocks, padding) => simulate(&mut Environment { nodes, seed: case.seed().derive("wall"), clocks, padding }),
    }
}

/// It has no state of its own, so rewinding the nodes rewinds it too.
struct Environment<'a> {
    nodes: &'a mut dyn ErasedNodes,
    seed: Seed,
    clocks: Option<WallClocks>,
    padding: Option<Padding>,
}

impl Environment<'_> {
    fn read(&self, node: NodeId, now: ClockReading) -> ClockReading {
        self.clocks.map_or(now, |clocks| clocks.skew(self.seed, node, now))
    }
}

impl Store for Environment<'_> {
    fn copy(&mut self, handle: &ValueHandle) -> ValueHandle {
        self.nodes.copy(handle)
    }

    fn free(&mut self, handle: ValueHandle) {
        self.nodes.free(handle);
    }

    fn size(&self, handle: &ValueHandle) -> usize {
        self.nodes.size(handle)
    }

    fn show(&self, handle: &ValueHandle) -> &dyn Debug {
        self.nodes.show(handle)
    }
}

impl Logs for Environment<'_> {
    fn encode(&self, record: &ValueHandle, synced: u64, bytes: &mut Vec<u8>) {
        self.nodes.encode(record, synced, bytes);
    }

    fn read_log(&mut self, bytes: &[u8]) -> Result<Recovered<ValueHandle>, LogCorruption> {
        self.nodes.read_log(bytes)
    }
}

impl ErasedNodes for Environment<'_> {
    fn reset(&mut self, nodes: usize) {
        self.nodes.reset(nodes);
    }

    fn save(&mut self) -> bool {
        self.nodes.save()
    }

    fn restore(&mut self) {
        self.nodes.restore();
    }

    fn create(&mut self, node: NodeId, generation: u32) {
        self.nodes.create(node, generation);
    }

    fn start(
        &mut self,
        node: NodeId,
        log: &mut dyn ExactSizeIterator<Item = &ValueHandle>,
        now: ClockReading,
        effects: &mut Vec<Effect>,
    ) {
        self.nodes.start(node, log, self.read(node, now), effects);
    }

    fn step(&mut self, node: NodeId, input: Input, now: ClockReading, digest: &mut Digest, effects: &mut Vec<Effect>) {
        self.nodes.step(node, input, self.read(node, now), digest, effects);
    }

    fn end(&mut self, node: NodeId) {
        self.nodes.end(node);
    }

    fn tamper(&mut self, node: NodeId, tamper: Tamper, seed: Seed) {
        self.nodes.tamper(node, tamper, seed);
    }

    fn tampered(&self, node: NodeId) -> (u64, u64) {
        self.nodes.tampered(node)
    }

    fn should_deliver(
        &mut self,
        node: NodeId,
        from: NodeId,
        message: &ValueHandle,
        now: ClockReading,
        waited: bool,
    ) -> bool {
        self.nodes.should_deliver(node, from, message, self.read(node, now), waited)
    }

    fn status(&self, node: NodeId, now: ClockReading) -> Option<Status> {
        self.nodes.status(node, self.read(node, now))
    }

    fn show_timer(&self, node: NodeId, timer: u32) -> &dyn Debug {
        self.nodes.show_timer(node, timer)
    }

    fn request(&mut self, process: Process, sequence: u64, op: &Op) -> Option<ValueHandle> {
        let padded = self.padding.and_then(|padding| padding.pad(op));
        self.nodes.request(process, sequence, padded.as_ref().unwrap_or(op))
    }

    fn disposition(&self, response: &ValueHandle, digest: &mut Digest) -> Disposition {
        self.nodes.disposition(response, digest)
    }

    fn completion(&mut self, op: &Op, outcome: Outcome<ValueHandle>) -> Done {
        let mut done = self.nodes.completion(op, outcome);
        if let Some(padding) = self.padding {
            padding.verify(&mut done.result);
        }
        done
    }

    fn policy(&self) -> RetryPolicy {
        self.nodes.policy()
    }

    fn sticky(&self) -> bool {
        self.nodes.sticky()
    }

    fn has_log(&self) -> bool {
        self.nodes.has_log()
    }
}
