//! The RPC protocol between the controller and an agent: requests, framing, heartbeats and resumption.

mod host_network;
mod request;
pub(crate) mod sidecar_logs;
pub(crate) mod stream;

pub(crate) use host_network::{NetworkRequest, PeerFlow, ProbeArrival};
pub(crate) use request::{AgentRequest, DiskRequest, ProcessRequest, encode_reply};
