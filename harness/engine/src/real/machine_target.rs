//! Adapts state machines to a real run, by translating their control messages to history events.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;

use duress_core::history::{Fact, Host, NodeReport, Op, Process};
use duress_core::plugin::TargetFacts;
use duress_core::seed::Seed;
use duress_fault::{HostFault, tampered};
use duress_node_runtime::NodeConfig;
use duress_node_runtime::client_host::ClientHostConfig;
use duress_node_runtime::control::{NodeCommand, RuntimeMessage};
use duress_real_run::{
    AddressChange, ClientReport, MembershipPlan, NodeMessage, NodeState, ProcessPlan, Tampered, Target, TargetError,
};
use duress_scenario::Scenario;
use duress_target_api::client::RetryPolicy;
use duress_target_api::{MembershipChange, NodeId, Observation, Status, Tamper};
use smol_str::{SmolStr, ToSmolStr};

use super::control_frames::{arguments, client_report, decode, invoke, moved, payload, resource_answer};
use crate::{Engine, Failure};

/// Node-to-node traffic.
const PEER_PORT: u16 = 7400;
/// The client API.
const HTTP_PORT: u16 = 8400;

/// A cluster of machines.
pub(super) struct MachineTarget {
    target: SmolStr,
    config: serde_json::Value,
    facts: TargetFacts,
    names: Vec<Host>,
    policy: RetryPolicy,
    /// Whether the target supports membership changes.
    reconfigures: bool,
}

impl MachineTarget {
    /// The target of a scenario. Its random settings derive from `seed`.
    pub(super) fn new(
        engine: &Engine,
        scenario: &Scenario,
        seed: Seed,
        policy: RetryPolicy,
    ) -> Result<MachineTarget, Failure> {
        let target = &scenario.target;
        let machines = engine.target_of(scenario)?.machines();
        let machines =
            machines.ok_or_else(|| Failure::Usage(format!("the {} target has no state machines", target.kind())))?;
        Ok(MachineTarget {
            target: target.kind().into(),
            config: machines.config(target.options(), seed.0),
            facts: target.facts().clone(),
            names: target.facts().names(),
            policy,
            reconfigures: target.administration().membership,
        })
    }

    fn node_process(
        &self,
        node: usize,
        addresses: &[Ipv4Addr],
        data_dir: &Path,
        generation: u32,
    ) -> Result<ProcessPlan, TargetError> {
        let peers = socket_addresses(&addresses[..self.names.len()], PEER_PORT);
        let http_peers = socket_addresses(&addresses[..self.names.len()], HTTP_PORT);
        process(
            "node",
            &NodeConfig {
                id: NodeId(node as u16),
                // Identify the cluster by name, because its addresses may change.
                cluster: Some(self.target.to_string()),
                http: http_peers[node],
                peers,
                http_peers,
                data_dir: data_dir.to_path_buf(),
                target: self.target.to_string(),
                config: self.config.clone(),
                generation,
            },
        )
    }

    fn name(&self, node: NodeId) -> Host {
        self.names.get(usize::from(node.0)).cloned().unwrap_or_else(|| node.to_smolstr())
    }

    fn report(&self, node: usize, status: Status) -> NodeReport {
        NodeReport {
            node: self.name(NodeId(node as u16)),
            role: Some(status.role.to_smolstr()),
            leads: status.role.leads(),
            term: Some(status.term),
            leader: status.leader.map(|leader| self.name(leader)),
            index: Some(status.commit_index),
            digest: Some(status.digest),
        }
    }
}

fn socket_addresses(addresses: &[Ipv4Addr], port: u16) -> Vec<SocketAddr> {
    addresses.iter().map(|address| SocketAddr::from((*address, port))).collect()
}

/// A process of this same program with a JSON configuration and a control channel at descriptor 3.
fn process(command: &str, config: &impl serde::Serialize) -> Result<ProcessPlan, TargetError> {
    let config = serde_json::to_string(config).map_err(|e| TargetError(format!("cannot configure {command}: {e}")))?;
    Ok(ProcessPlan::this_program(arguments(command, config)))
}

impl Target for MachineTarget {
    fn node(&self, node: usize, addresses: &[Ipv4Addr], data_dir: &Path) -> Result<ProcessPlan, TargetError> {
        self.node_process(node, addresses, data_dir, 0)
    }

    fn incarnation(
        &self,
        node: usize,
        addresses: &[Ipv4Addr],
        data_dir: &Path,
        state: &NodeState,
    ) -> Result<ProcessPlan, TargetError> {
        self.node_process(node, addresses, data_dir, state.joins)
    }

    fn membership(&self) -> Option<MembershipPlan> {
        self.reconfigures.then(MembershipPlan::default)
    }

    fn membership_op(&self, node: usize, add: bool, state: &NodeState) -> Option<Op> {
        Some(MembershipChange { node: NodeId(node as u16), generation: state.joins, add }.to_op())
    }

    fn client_host(&self, addresses: &[Ipv4Addr]) -> Result<ProcessPlan, TargetError> {
        let nodes = socket_addresses(&addresses[..self.facts.serving_nodes().into()], HTTP_PORT);
        process("client", &ClientHostConfig { nodes, policy: self.policy })
    }

    fn node_message(&self, node: usize, frame: &[u8]) -> Result<Option<NodeMessage>, TargetError> {
        Ok(match decode::<RuntimeMessage>(frame)? {
            RuntimeMessage::Ready => Some(NodeMessage::Ready),
            RuntimeMessage::Status { status, .. } | RuntimeMessage::Observation(Observation::Status(status)) => {
                Some(NodeMessage::Report(self.report(node, status)))
            }
            RuntimeMessage::Observation(Observation::Committed { index, digest }) => {
                Some(NodeMessage::Report(NodeReport {
                    node: self.name(NodeId(node as u16)),
                    role: None,
                    leads: false,
                    term: None,
                    leader: None,
                    index: Some(index),
                    digest: Some(digest),
                }))
            }
            RuntimeMessage::Observation(Observation::Fact { what, value }) => {
                Some(NodeMessage::Fact(Fact { node: self.name(NodeId(node as u16)), what, value }))
            }
            RuntimeMessage::Sent { messages, bytes } => Some(NodeMessage::Sent { messages, bytes: Some(bytes) }),
            RuntimeMessage::Tampered { order, forged, stalled } => {
                Some(NodeMessage::Tampered(Tampered { order, forged, stalled }))
            }
            RuntimeMessage::Fence { node } => Some(NodeMessage::Fence(usize::from(node.0))),
        })
    }

    fn moved(&self, node: usize, addresses: &[Ipv4Addr]) -> Option<AddressChange> {
        let id = NodeId(node as u16);
        let address = *addresses.get(node)?;
        let [peer, http] = [PEER_PORT, HTTP_PORT].map(|port| SocketAddr::from((address, port)));
        Some(AddressChange {
            for_nodes: Some(payload(&NodeCommand::Moved { node: id, peer, http })),
            for_clients: moved(node, http),
        })
    }

    fn tamper(&self, order: u64, faults: &[HostFault], seed: Seed) -> Option<Vec<u8>> {
        let (lies, stalls) = tampered(faults);
        let tamper = Tamper { lies: lies.parts(), stalls };
        Some(payload(&NodeCommand::Tamper { order, tamper, seed: seed.0 }))
    }

    fn fenced(&self, node: usize) -> Vec<u8> {
        payload(&NodeCommand::Fenced { node: NodeId(node as u16) })
    }

    fn invoke(&self, call: u64, process: Process, sequence: u64, op: &Op, first: usize) -> Vec<u8> {
        invoke(call, process, sequence, op, first)
    }

    fn resource_answer(&self, call: u64, refused: Option<&str>) -> Vec<u8> {
        resource_answer(call, refused)
    }

    fn client_report(&self, frame: &[u8]) -> Result<ClientReport, TargetError> {
        client_report(frame)
    }

    fn sticky(&self) -> bool {
        self.facts.sticky
    }

    fn has_log(&self) -> bool {
        self.facts.has_log
    }
}
