//! Generic code that relies on the released bounds of `Machine` and `Protocol`. Compiling is the test.
#![expect(dead_code, reason = "these items are only type-checked")]

use std::fmt::Debug;
use std::hash::Hash;

use duress_kit::{AsMachines, Kit, Machines};
use duress_machine::{Effect, Effects, Input, Journal, Machine, Network, Protocol, Reading, ShortJournal, Tampering};
use serde::Serialize;

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct State<M: Machine>(M, Input<M>, Effect<M>, Effects<M>, Journal<M>, ShortJournal<M>);

fn state_is_a_value<M: Machine>(state: State<M>) -> impl Clone + Debug + Eq + Hash + Send {
    state
}

fn associated_types_are_ordered<M: Machine>(message: M::Message, timer: M::Timer) -> impl Ord + Sync {
    (message, timer)
}

fn records_are_values<M: Machine>(record: M::Record) -> impl Eq + Hash + Serialize {
    record
}

fn machine_is_cloneable<M: Machine>(config: &M::Config) -> M {
    Network::<M>::new(config, 1).nodes[0].clone()
}

fn protocol_can_be_tampered_with<P: Protocol>(machine: &P, input: Input<P>, now: Reading) -> Option<P::Message> {
    let Input::Message { from, message } = input else { return None };
    Tampering::default().shows(machine, (from, &message), now, false).then_some(message)
}

fn protocol_has_an_adapter<P: Protocol>() -> impl Kit + AsMachines {
    Machines::<P>::new()
}
