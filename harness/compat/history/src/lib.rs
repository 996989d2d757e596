//! The released names of `duress-history`. New code uses `duress_core::history` and `duress_formats`.

pub use duress_core::history::{
    Client, Completion, Conventions, Event, EventKind, Evidence, Fact, FailureSemantics as Failed, FaultEvent,
    Function, Header, Host, Invocation, KnownEffect as Known, Malformed, Moment, NilRead, NodeReport, Op, Operation,
    Outcome, PROBE_KEY_PREFIX as PROBES, Phase, Process, Sample, Stage, Time, Value, kills, operations, takes_down,
};

/// Readers and writers for the history formats of other tools.
pub mod formats {
    pub use duress_core::history::syntax::{MAX_DEPTH, MAX_DIGITS};
    pub use duress_core::history::{
        Conventions, ConvertedEvents as Converted, FailureSemantics as Failed, Format, Function,
        ImportMetadata as Account, ImportNote as Remark, Imported, KnownEffect as Known, Moment, NemesisEntry, NilRead,
        Operation, ProcessName as Name, Value,
    };
    pub use duress_formats::{
        Columns, ConversionLoss as Loss, Field, Keys, MAX_ENTRY, Options, Order, ReadError, detect,
        is_history_directory, losses, merge, open_directory, read, read_again, read_from, states_conventions, write,
    };

    /// Packed histories.
    pub mod compact {
        pub use duress_core::history::packed::{
            CompactHistory as Compact, Counts, OperationOutline as Outline, Row, Table, Verb,
        };
        pub use duress_formats::compact::{Reopen, read};
    }

    /// The fast path.
    pub mod plain {
        pub use duress_core::history::packed::{
            HistorySubset as Part, NumericHistory as Plain, NumericOperations as Numbers, Row, Table, Verb,
        };
        pub use duress_formats::fast_path::{Text, on_keys, read};
    }
}

/// The stored form of a history: JSON Lines.
pub mod jsonl {
    pub use duress_core::history::jsonl::{MAX_LINE, ReadError, StoredHistory as Stored, event, read, write};
}

/// Observations of external programs.
pub mod observed {
    pub use duress_core::history::observed::{ROLE_POLLS, SHARD, SidecarExit};
}

/// Numeric histories of registers.
pub mod registers {
    pub use duress_core::history::registers::{Action, History, Operation, PENDING};
}

/// Numeric histories of transactions.
pub mod transactions {
    pub use duress_core::history::transactions::{History, NIL, OPEN, Step, StepAction as What, Transaction, value};
}
