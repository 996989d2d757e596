//! `Machine` and `Protocol` with the bounds of release 0.1.0, as exported by `duress-machine`.
//!
//! Generic code written against that release relies on the supertraits, such as `Clone`. Blanket impls connect
//! these traits to the current ones. The orphan rule keeps those impls from living in the compatibility crate.

use std::fmt::Debug;
use std::hash::Hash;

use duress_core::history::Op;
use duress_core::plugin::{Opts, Target};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::client::Answer;
use crate::{ClockReading, Effects, Input, ModelHints, NodeId, Reply, RequestOrigin, Role, Status, wal};

/// [`crate::Machine`] with the bounds that model checking needs.
pub trait Machine: Clone + Eq + Hash + Debug + Send + Sized + 'static {
    /// See [`crate::Machine::Config`].
    type Config: Clone + Debug + Send + Sync;
    /// See [`crate::Machine::Message`].
    type Message: Clone + Ord + Hash + Debug + Serialize + DeserializeOwned + Send + Sync;
    /// See [`crate::Machine::Record`].
    type Record: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + Send + Sync;
    /// See [`crate::Machine::Timer`].
    type Timer: Copy + Ord + Hash + Debug + Send + Sync;
    /// See [`crate::Machine::Request`].
    type Request: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + Send;
    /// See [`crate::Machine::Response`].
    type Response: Clone + Eq + Hash + Debug + Serialize + DeserializeOwned + Send;

    /// See [`crate::Machine::new`].
    fn new(config: &Self::Config, me: NodeId) -> Self;

    /// See [`crate::Machine::step`].
    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>);

    /// See [`crate::Machine::status`].
    fn status(&self, now: ClockReading) -> Status {
        let _ = now;
        Status::from_role(Role::Replica)
    }

    /// See [`crate::Machine::could_say`].
    fn could_say(&self, message: &Self::Message) -> bool {
        let _ = message;
        true
    }

    /// See [`crate::Machine::decides`].
    fn decides(message: &Self::Message) -> bool {
        let _ = message;
        false
    }

    /// See [`crate::Machine::read_log`].
    fn read_log(config: &Self::Config, bytes: &[u8]) -> Result<wal::Recovered<Self::Record>, wal::LogCorruption> {
        let _ = config;
        wal::recover(bytes)
    }
}

#[diagnostic::do_not_recommend]
impl<M: Machine> crate::Machine for M {
    type Config = <M as Machine>::Config;
    type Message = <M as Machine>::Message;
    type Record = <M as Machine>::Record;
    type Timer = <M as Machine>::Timer;
    type Request = <M as Machine>::Request;
    type Response = <M as Machine>::Response;

    fn new(config: &Self::Config, me: NodeId) -> Self {
        <M as Machine>::new(config, me)
    }

    fn step(&mut self, input: Input<Self>, now: ClockReading, effects: &mut Effects<Self>) {
        <M as Machine>::step(self, input, now, effects)
    }

    fn status(&self, now: ClockReading) -> Status {
        <M as Machine>::status(self, now)
    }

    fn could_say(&self, message: &Self::Message) -> bool {
        <M as Machine>::could_say(self, message)
    }

    fn decides(message: &Self::Message) -> bool {
        <M as Machine>::decides(message)
    }

    fn read_log(config: &Self::Config, bytes: &[u8]) -> Result<wal::Recovered<Self::Record>, wal::LogCorruption> {
        <M as Machine>::read_log(config, bytes)
    }
}

/// [`crate::Protocol`] with the bounds that model checking needs.
pub trait Protocol: Machine<Config: Serialize + DeserializeOwned, Response: Answer> + Sync {
    /// See [`crate::Protocol::target`].
    fn target() -> &'static dyn Target;

    /// See [`crate::Protocol::config`].
    fn config(options: &Opts, seed: u64) -> Self::Config;

    /// See [`crate::Protocol::request`].
    fn request(who: RequestOrigin, op: &Op) -> Option<Self::Request>;

    /// See [`crate::Protocol::reply`].
    fn reply(op: &Op, response: &Self::Response) -> Reply;

    /// See [`crate::Protocol::explored`].
    fn explored() -> ModelHints<Self> {
        ModelHints::default()
    }
}

#[diagnostic::do_not_recommend]
impl<P: Protocol> crate::Protocol for P {
    fn target() -> &'static dyn Target {
        <P as Protocol>::target()
    }

    fn config(options: &Opts, seed: u64) -> Self::Config {
        <P as Protocol>::config(options, seed)
    }

    fn request(who: RequestOrigin, op: &Op) -> Option<Self::Request> {
        <P as Protocol>::request(who, op)
    }

    fn reply(op: &Op, response: &Self::Response) -> Reply {
        <P as Protocol>::reply(op, response)
    }

    fn explored() -> ModelHints<Self> {
        <P as Protocol>::explored()
    }
}
