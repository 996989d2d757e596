//! Ways to spread information to many nodes.
//!
//! - [`Gossip`] spreads updates like an epidemic.
//! - [`Swim`] detects failures, and spreads the news on its probes.
//! - [`PubSub`] routes events through a broker.

mod epidemic;
mod pubsub;
mod swim;

pub use epidemic::Gossip;
pub use pubsub::PubSub;
pub use swim::Swim;
