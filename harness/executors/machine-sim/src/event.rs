//! The events of the simulation.

use duress_lifecycle::Stage;
use duress_scheduler::FaultTimer;

use crate::erased::ValueHandle;

/// A scheduled event. Nodes, client hosts and slots are identified by index. Events for an earlier incarnation of a
/// node are ignored.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    /// An input reaches a node.
    Node { node: u16, input: NodeInput },
    /// A throttled node gets CPU time to process its inbox.
    Wake { node: u16, incarnation: u32 },
    /// An input reaches a slot's client host.
    Client { slot: u32, attempt: u32, input: ClientInput },
    /// A request is retransmitted.
    Resend { to: u16, slot: u32, attempt: u32, incarnation: u32, tries: u8, request: ValueHandle },
    /// A response is retransmitted.
    ResendResponse { from: u16, boot: u32, slot: u32, attempt: u32, tries: u8, response: ValueHandle },
    /// A slot polls the generator.
    Slot { slot: u32 },
    /// A slot's operation has exceeded the harness timeout.
    OperationTimeout { slot: u32, operation: u64 },
    /// A probe retries.
    Probe { slot: u32 },
    /// The timer of a stalled or broken connection expires.
    Link { link: u32, epoch: u32 },
    /// A timer of the fault scheduler expires.
    SchedulerTimer(FaultTimer),
    /// An active fault acts on a host again.
    FaultTick { fault: u64, host: u16 },
    /// A client requests the pending membership change of a node.
    Reconfigure { node: u16 },
    /// A node's process has started.
    Started { node: u16, start: u32 },
    /// The controller fences `victim` on behalf of `requester`.
    Fence { requester: u16, incarnation: u32, victim: u16 },
    /// The main phase's time is up.
    MainOver,
    /// A phase's time is up.
    Deadline { stage: Stage },
    /// The nodes' logs are compared.
    Converge,
    /// A target without a log has had its time to converge.
    Settled,
    /// The pause before a round of repeated final reads has ended.
    RepeatReads,
    /// The pause before the next operation of the closing self-test has ended.
    SelfTest,
}

/// An input to a node.
#[derive(Clone, Debug)]
pub(crate) enum NodeInput {
    /// `incarnation` is the receiver's when the connection was made; 0 matches any.
    Message {
        from: u16,
        incarnation: u32,
        message: ValueHandle,
        /// The message arrived earlier and was stalled.
        waited: bool,
    },
    /// `generation` identifies the call that set the timer.
    Timer {
        incarnation: u32,
        generation: u32,
    },
    Synced {
        incarnation: u32,
        through: u64,
    },
    Request {
        incarnation: u32,
        slot: u32,
        attempt: u32,
        request: ValueHandle,
    },
    Fenced {
        incarnation: u32,
        victim: u16,
    },
}

/// An input to a client host for one attempt of a slot.
#[derive(Clone, Debug)]
pub(crate) enum ClientInput {
    /// The harness invokes an operation.
    Begin,
    Answer(ValueHandle),
    NotSent,
    Lost,
    /// The attempt's time may be up.
    Timeout,
    /// The pause before a retry is over.
    Paused,
    /// The work on a locked resource is done.
    WorkDone,
}
