//! Encodes and decodes the control messages between the controller and the processes that it starts.

use std::ffi::OsString;
use std::net::SocketAddr;

use duress_core::history::{Op, Outcome, Process, Value};
use duress_node_runtime::client_host::{Command, Completion};
use duress_real_run::{ClientReport, TargetError};
use duress_target_api::{CallCompletion, NodeId, RequestOrigin};
use smol_str::SmolStr;

/// The arguments that start this executable in one of its internal roles.
pub(super) fn arguments(command: &str, config: String) -> Vec<OsString> {
    vec![command.into(), "--config".into(), config.into(), "--control-fd".into(), "3".into()]
}

/// Encodes a control message.
pub(super) fn payload(message: &impl serde::Serialize) -> Vec<u8> {
    postcard::to_allocvec(message).expect("plain data can be encoded")
}

pub(super) fn decode<T: serde::de::DeserializeOwned>(frame: &[u8]) -> Result<T, TargetError> {
    postcard::from_bytes(frame)
        .map_err(|e| TargetError(format!("malformed control frame of {} bytes: {e}", frame.len())))
}

/// The frame that makes a client host invoke an operation.
pub(super) fn invoke(call: u64, process: Process, sequence: u64, op: &Op, first: usize) -> Vec<u8> {
    let origin = RequestOrigin { client: process.0, sequence };
    payload(&Command::Perform { call, origin, op: op.clone(), first: NodeId(first as u16) })
}

/// The frame that gives a client host a node's new address.
pub(super) fn moved(node: usize, address: SocketAddr) -> Vec<u8> {
    payload(&Command::Moved { node: NodeId(node as u16), address })
}

/// The frame that gives a client host the protected resource's response.
pub(super) fn resource_answer(call: u64, refused: Option<&str>) -> Vec<u8> {
    payload(&Command::ResourceAnswer { call, refused: refused.map(SmolStr::from) })
}

/// Decodes a frame from a client host.
pub(super) fn client_report(frame: &[u8]) -> Result<ClientReport, TargetError> {
    let local_result = |call, error: Option<SmolStr>| ClientReport::Done {
        call,
        outcome: if error.is_some() { Outcome::Fail } else { Outcome::Ok },
        result: Value::Nil,
        error,
        node: None,
        term: None,
    };
    Ok(match decode::<Completion>(frame)? {
        Completion::Called { call, outcome } => {
            let CallCompletion { outcome, result, error, node, term } = outcome.into();
            let node = node.map(|node| usize::from(node.0));
            ClientReport::Done { call, outcome, result, error, node, term }
        }
        Completion::Refused { call, error } => local_result(call, Some(error)),
        Completion::Written { call, refused } => local_result(call, refused),
        Completion::Write { call, lock, token } => ClientReport::ResourceWrite { call, lock, token },
    })
}
