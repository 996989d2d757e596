//! The adapter for state machines.

use std::marker::PhantomData;
#[cfg(feature = "runtime")]
use std::os::unix::net::UnixStream;

#[cfg(feature = "model-check")]
use duress_core::plugin::TargetFacts;
use duress_core::plugin::{Opts, Target};
use duress_machine_sim::{Clients, ErasedNodes, TypedNodes};
#[cfg(feature = "model-check")]
use duress_model_check::ModelNodes;
#[cfg(feature = "runtime")]
use duress_node_runtime::{NodeConfig, NodeError};
use duress_target_api::{CloneFn, ModelCheckable, Protocol};

#[cfg(feature = "model-check")]
use crate::capabilities::NotModelCheckable;
use crate::capabilities::{MachineAdapter, SimulatedTarget, TargetAdapter};

/// The [`TargetAdapter`] for a state machine.
pub struct Machines<P>(PhantomData<fn() -> P>);

impl<P> Machines<P> {
    /// Registers `P`, which must be [`ModelCheckable`].
    #[expect(clippy::new_without_default, reason = "adapters are statics")]
    pub const fn new() -> Machines<P> {
        Machines(PhantomData)
    }

    /// Registers a [`Protocol`] that need not be `Clone`, `Debug`, `Eq`, `Hash` or `Sync`.
    ///
    /// The target runs in the simulator and as real processes. Model checking and the `adversary` fault are
    /// unavailable, because both copy the machine.
    pub const fn without_model_checking() -> OpaqueMachines<P> {
        OpaqueMachines(PhantomData)
    }
}

impl<P: ModelCheckable> TargetAdapter for Machines<P> {
    fn target(&self) -> &'static dyn Target {
        P::target()
    }

    fn machines(&self) -> Option<&dyn MachineAdapter> {
        Some(self)
    }
}

impl<P: ModelCheckable> MachineAdapter for Machines<P> {
    fn config(&self, options: &Opts, seed: u64) -> serde_json::Value {
        config_json::<P>(options, seed)
    }

    #[cfg(feature = "runtime")]
    fn run_node(&self, config: NodeConfig, control: Option<UnixStream>) -> Result<(), NodeError> {
        duress_node_runtime::run_node(config, control, Some(P::clone))
    }

    #[cfg(feature = "model-check")]
    fn explored(
        &self,
        options: &Opts,
        facts: &TargetFacts,
        seed: u64,
    ) -> Result<Box<dyn ModelNodes>, NotModelCheckable> {
        Ok(Box::new(duress_model_check::TypedModelNodes::<P>::new(&P::config(options, seed), facts)))
    }

    fn simulated(&self) -> Box<dyn SimulatedTarget> {
        Box::new(NodeCache { last: None, clone: Some(P::clone) })
    }
}

/// The adapter for a machine whose state cannot be copied or compared. See [`Machines::without_model_checking`].
pub struct OpaqueMachines<P>(PhantomData<fn() -> P>);

impl<P: Protocol> TargetAdapter for OpaqueMachines<P> {
    fn target(&self) -> &'static dyn Target {
        P::target()
    }

    fn machines(&self) -> Option<&dyn MachineAdapter> {
        Some(self)
    }
}

impl<P: Protocol> MachineAdapter for OpaqueMachines<P> {
    fn config(&self, options: &Opts, seed: u64) -> serde_json::Value {
        config_json::<P>(options, seed)
    }

    #[cfg(feature = "runtime")]
    fn run_node(&self, config: NodeConfig, control: Option<UnixStream>) -> Result<(), NodeError> {
        duress_node_runtime::run_node::<P>(config, control, None)
    }

    #[cfg(feature = "model-check")]
    fn explored(&self, _: &Opts, _: &TargetFacts, _: u64) -> Result<Box<dyn ModelNodes>, NotModelCheckable> {
        Err(NotModelCheckable { target: P::target().name() })
    }

    fn simulated(&self) -> Box<dyn SimulatedTarget> {
        Box::new(NodeCache::<P> { last: None, clone: None })
    }

    fn is_cloneable(&self) -> bool {
        false
    }
}

fn config_json<P: Protocol>(options: &Opts, seed: u64) -> serde_json::Value {
    serde_json::to_value(P::config(options, seed)).expect("a configuration is plain data")
}

/// Caches the nodes of the previous run for reuse.
struct NodeCache<P: Protocol> {
    last: Option<TypedNodes<P, Clients>>,
    clone: CloneFn<P>,
}

impl<P: Protocol> SimulatedTarget for NodeCache<P> {
    fn nodes(&mut self, options: &Opts, seed: u64, clients: Clients) -> &mut dyn ErasedNodes {
        let config = P::config(options, seed);
        match &mut self.last {
            Some(nodes) => {
                nodes.configure(config, clients);
                nodes
            }
            empty => empty.insert(TypedNodes::with_clone_fn(config, clients, self.clone)),
        }
    }
}
