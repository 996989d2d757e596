//! The adapter for state machines.

use std::marker::PhantomData;
#[cfg(feature = "runtime")]
use std::os::unix::net::UnixStream;

#[cfg(feature = "model-check")]
use duress_core::plugin::Facts;
use duress_core::plugin::{Opts, Target};
#[cfg(feature = "model-check")]
use duress_model_check::Nodes;
#[cfg(feature = "runtime")]
use duress_runtime::{NodeConfig, NodeError};
use duress_sim::{Clients, Fleet, Typed};
use duress_target_api::Protocol;

use crate::capabilities::{AsMachines, Kit, Simulated};

/// The kit of a machine that is a target.
pub struct Machines<P>(PhantomData<fn() -> P>);

impl<P> Machines<P> {
    /// The kit of `P`.
    #[expect(clippy::new_without_default, reason = "kits are statics")]
    pub const fn new() -> Machines<P> {
        Machines(PhantomData)
    }
}

impl<P: Protocol> Kit for Machines<P> {
    fn target(&self) -> &'static dyn Target {
        P::target()
    }

    fn machines(&self) -> Option<&dyn AsMachines> {
        Some(self)
    }
}

impl<P: Protocol> AsMachines for Machines<P> {
    fn config(&self, options: &Opts, seed: u64) -> serde_json::Value {
        serde_json::to_value(P::config(options, seed)).expect("a configuration is plain data")
    }

    #[cfg(feature = "runtime")]
    fn run_node(&self, config: NodeConfig, control: Option<UnixStream>) -> Result<(), NodeError> {
        duress_runtime::run_node::<P>(config, control)
    }

    #[cfg(feature = "model-check")]
    fn explored(&self, options: &Opts, facts: &Facts, seed: u64) -> Box<dyn Nodes> {
        Box::new(duress_model_check::Machines::<P>::new(&P::config(options, seed), facts))
    }

    fn simulated(&self) -> Box<dyn Simulated> {
        Box::new(Fleets::<P>(None))
    }
}

/// The fleet of the last run, for the next.
struct Fleets<P: Protocol>(Option<Typed<P, Clients>>);

impl<P: Protocol> Simulated for Fleets<P> {
    fn fleet(&mut self, options: &Opts, seed: u64, clients: Clients) -> &mut dyn Fleet {
        let config = P::config(options, seed);
        match &mut self.0 {
            Some(fleet) => {
                fleet.configure(config, clients);
                fleet
            }
            empty => empty.insert(Typed::new(config, clients)),
        }
    }
}
