//! The released names of `duress-machine`. New code uses `duress_target_api`.

pub use duress_target_api::released::{Machine, Protocol};
pub use duress_target_api::{
    Asker, Effect, Effects, Ended, Explored, Input, Journal, Network, NodeId, Observation, Pace, Reading, Reply,
    RequestId, Role, RoleName, ShortJournal, Status, Tamper, Tampering,
};

/// The client side of a call: redirects, timeouts and retries.
pub mod client {
    pub use duress_target_api::client::{Action, Answer, Call, Disposition, Event, Outcome, Policy};
}

/// The byte format of the write-ahead log.
pub mod wal {
    pub use duress_target_api::wal::{
        Damage, Encode, EncodeError, HEADER, MAX_RECORD, Recovered, Tail, encode, encode_whole, recover,
        recover_unchecked,
    };
}
