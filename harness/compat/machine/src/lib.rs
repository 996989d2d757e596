//! The released names of `duress-machine`. New code uses `duress_target_api`.

pub use duress_target_api::released::{Machine, Protocol};
pub use duress_target_api::{
    CallCompletion as Ended, ClockReading as Reading, CompactingJournal as ShortJournal, Effect, Effects, Input,
    Journal, ModelHints as Explored, NodeId, Observation, Reply, RequestId, RequestOrigin as Asker, Role, RoleName,
    Status, Tamper, Tampering, TestNetwork as Network, TimerDelay as Pace,
};

/// The client side of a call: redirects, timeouts and retries.
pub mod client {
    pub use duress_target_api::client::{Action, Answer, Call, Disposition, Event, Outcome, RetryPolicy as Policy};
}

/// The byte format of the write-ahead log.
pub mod wal {
    pub use duress_target_api::wal::{
        Encode, EncodeError, HEADER, LogCorruption as Damage, MAX_RECORD, Recovered, Tail, encode, encode_whole,
        recover, recover_unchecked,
    };
}
