//! Any program as a target: `target: {kind: exec, …}`.
//!
//! A scenario says how a node is started, how one sees that it is ready and what role it has, and who asks
//! it: a program of the user's that speaks JSON lines, or HTTP as declared.
//!
//! - [`fill`] fills placeholders in, [`options`] is what can be said, [`plan`] reads it and finds mistakes.
//! - [`start`] is how a node's programs are started.
//! - [`attendant`] watches one node, from beside it; [`look`] is how it looks.
//! - [`clients`] asks the nodes.
//! - [`compose`] takes nodes from a Compose file.
//! - [`maelstrom`] is for nodes that were written for that tool.
//! - [`starts`] are scenarios to begin from.
//!
//! Nothing here knows where the hosts come from or what is done to them.

mod attendant;
mod clients;
mod compose;
mod fill;
mod kit;
mod look;
mod maelstrom;
mod options;
mod plan;
mod sidecars;
mod start;
mod starts;

use duress_adapter::Kit;

/// The targets of this crate.
pub static KITS: &[&'static dyn Kit] = &[&kit::Exec, &compose::Compose, &maelstrom::Maelstrom];
