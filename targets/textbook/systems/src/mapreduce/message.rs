//! The messages, log records and continuations of the master and the workers.

use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::Context;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::mapreduce::job::{Job, Lines, Program};

pub(crate) type Cx = Context<Message, Output, Continuation>;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) enum Task {
    Map(u16),
    Reduce(u16),
}

/// A task of a job. A worker runs at most one attempt of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Attempt {
    pub(crate) job: u64,
    pub(crate) task: Task,
}

/// The result of a reduce task.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Output {
    pub(crate) job: u64,
    pub(crate) partition: u16,
    pub(crate) lines: Lines,
}

#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub enum Message {
    Submit(u64, Job),
    Finished,
    Read(u64),
    Lines(Lines),
    /// The attempts that the sender is running.
    Heartbeat(Vec<Attempt>),
    Map {
        job: u64,
        document: u16,
        program: Program,
        text: SmolStr,
    },
    Mapped {
        job: u64,
        document: u16,
    },
    /// A reduce task, with the worker that has each document's map output.
    Reduce {
        job: u64,
        partition: u16,
        program: Program,
        mappers: Vec<NodeId>,
    },
    Fetch {
        job: u64,
        document: u16,
        partition: u16,
    },
    /// The receiver of a `Fetch` does not have the map output.
    Missing,
    /// The sender gave up, because it could not fetch these documents' map outputs from these workers.
    Failed(Attempt, Vec<(u16, NodeId)>),
    Reduced(Output),
    Cancel(Attempt),
}

#[derive(Clone, Hash)]
pub enum Continuation {
    Request(RequestId),
    Shuffle(Attempt, Program, Vec<NodeId>),
    /// An attempt's working time, and its result.
    Work(Attempt, Lines),
}
