//! The fabric: a userspace Ethernet switch that connects the hosts of a target and injects link faults.
//!
//! Every node and client host has a veth pair, whose other end is a *port* of the switch. One thread reads frames from
//! the ports and forwards each by its destination address. Each directed link has a [`Rule`], applied per frame as a
//! pure function of the seed: partitions, flapping, loss, delays with several distributions, reordering, duplication,
//! corruption, rate limits, black holes for large packets, and TCP resets. This needs no iptables, nft, tc or netem,
//! and no privilege outside the interfaces' namespace.
//!
//! - [`Fabric`] starts and stops the switch. [`FabricLinks`] sets rules and reads [`LinkCounters`]. [`decide`] is the pure
//!   per-frame decision.
//! - A [`FlowRule`] adds faults to one TCP or UDP port of a link, or resets connections at a byte limit.
//! - [`FabricOptions::capture`] writes every frame to a pcapng file, annotated with injected faults and rule changes.
//! - A [`Tunnel`] tunnels an interface's frames to or from another machine.
//! - [`Prober`] measures connectivity and link quality ([`BurstResult`]), as evidence that a rule took effect.
//!
//! The caller must set up the interfaces as follows:
//!
//! - Bring both ends up, the switch's end first. A veth that is up before its peer drops frames until a kernel worker
//!   notices the peer. The switch works around this, but a host cannot.
//! - Give the switch's end no address and disable IPv6 on it, so that it sends nothing itself.
//! - Add permanent ARP entries to every host. ARP needs both directions, so it would soon turn a one-way partition into
//!   a two-way one.
//! - Call [`Fabric::start`] in the network namespace of the switch's ends. Sockets stay in their namespace, so the
//!   thread may leave it afterwards.
//!
//! The fabric does not depend on targets, IP addressing or schedules.

mod active;
mod burst;
mod capture;
mod connections;
mod counter;
mod delay;
mod forward;
mod frame;
mod links;
mod matrix;
mod options;
mod packet;
mod port;
mod priority;
mod probe;
mod quota;
mod rule;
mod shaper;
mod socket;
mod source_port;
mod switch;
mod tunnel;

pub use active::{ActiveFlow, ActiveRule, FrameRule};
pub use burst::{BurstResult, BurstSpec};
pub use capture::CaptureStats;
pub use frame::GROUP_ROUTES;
pub use links::{FabricLinks, FlowRule, LinkCounters};
pub use matrix::{ConnectivityMatrix, LinkMismatch};
pub use options::FabricOptions;
pub use port::PortId;
pub use probe::{PROBE_PORT, PROBE_WAIT, Prober};
pub use rule::{
    ALL, DelayDistribution, Delivery, DropCause, FrameAction, FrameInfo, Link, PayloadFlip, Rule, decide, loses_reply,
};
pub use shaper::Shaper;
pub use source_port::SourcePort;
pub use switch::{Fabric, FabricError, PortSpec};
pub use tunnel::{Tunnel, destination_address};
