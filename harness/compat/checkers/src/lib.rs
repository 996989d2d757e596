//! The released names of `duress-checkers`. New code uses `duress-checker-api`, `duress-catalog` and the other crates
//! in `checkers/`.

#![expect(missing_docs, reason = "the modules hold only re-exports")]

pub use duress_catalog::{all, certifies, configured as chosen, definitions as plugs, for_run as of_a_run, named};
pub use duress_checker_api::{
    Bar, Budget, Checker as Judge, Class, Coverage, DeadEnd, Drawing, FaultSpan, FilteredChecker as Part, Initial,
    Report, Results, Run, Settings, Span, Table, Verdict, check_all, run_checker as judge, unfinished,
};

pub mod engine {
    pub use duress_core::history::registers::{Action, History, Operation, PENDING};
    pub use duress_linearizability::engine::{KeyAnswer, KeySearch, Method, check, search};

    pub mod online {
        pub use duress_linearizability::engine::online::{Online, State, Violation};
    }

    pub mod verify {
        pub use duress_linearizability::engine::verify::{Flaw, verify};
    }
}

pub mod faults {
    pub use duress_health::faults::FaultsVerified as FaultsProven;
}

pub mod generate {
    pub use duress_synth::{
        AnomalyInfo as Named, GenerateError as Unfit, Generated, HistoryRequest as Request, Label, Labelled,
        RegisterAnomaly as Anomaly, RegisterOptions as Options, anomalies, imported, models, registers,
    };
}

pub mod kafka_read_back {
    pub use duress_invariants::kafka::KafkaReadBack;
}

pub mod linearizable {
    pub use duress_linearizability::registers::Linearizable;
}

pub mod log_patterns {
    pub use duress_health::log_patterns::{FAILURES, Log, NAME, OUT_OF_MEMORY, Search, check, without};
}

pub mod maelstrom {
    pub use duress_health::maelstrom::{checkers, has_final_reads};
}

pub mod models {
    pub use duress_catalog::models::{all, named};

    pub mod containers {
        pub use duress_catalog::models::check_packed;
        pub use duress_linearizability::models::containers::{Container, ContainerOp, ContainerRet, Discipline};
    }

    pub mod counter {
        pub use duress_linearizability::models::counter::{Counter, CounterOp, CounterRet};
    }

    pub mod forward {
        #[cfg(not(feature = "stateright"))]
        pub use duress_linearizability::search::forward::search;
        #[cfg(feature = "stateright")]
        pub use duress_linearizability::stateright::forward_search as search;
    }

    pub mod kv {
        pub use duress_linearizability::models::kv::{KvOp, KvRet, Text};
    }

    pub mod locks {
        pub use duress_checker_api::operation::{acquires, token};
        pub use duress_linearizability::models::locks::{Discipline, Lock, LockOp, LockRet};
    }

    pub mod log {
        pub use duress_linearizability::models::log::{Log, LogOp, LogRet};
    }

    pub mod multi_register {
        pub use duress_linearizability::models::multi_register::{MultiRegister, ReadResults as Seen, Step};
    }

    pub mod registers {
        pub use duress_linearizability::registers::{
            PackedVerdict as Long, check_packed as plain, explain_packed as told,
        };
    }

    pub mod set {
        pub use duress_linearizability::models::set::{Set, SetOp, SetRet};
    }

    pub mod transactions {
        pub use duress_checker_api::isolation::ISOLATION;
        pub use duress_isolation::checker::{
            AnomalyRecord, SetTransactionChecker as Sets, TransactionChecker as Transactions, anomalies, plain,
        };
    }

    pub mod versioned {
        pub use duress_linearizability::models::versioned::{Versioned, VersionedOp, VersionedRet};
    }
}

pub mod mutex {
    pub use duress_checker_api::LockOp;
    pub use duress_invariants::locks::MutualExclusion;
}

pub mod node_ends {
    pub use duress_health::crashes::UnexpectedExits as NodeEnds;
}

pub mod register {
    pub use duress_checker_api::RegisterOp;
    pub use duress_linearizability::models::register::{Register, RegisterRet};
}

pub mod service_level {
    pub use duress_health::service_level::ServiceLevel;
}

pub mod set {
    pub use duress_invariants::sets::Set;
}

pub mod split_brain {
    pub use duress_invariants::split_brain::SplitBrain;
}

pub mod stats {
    pub use duress_health::stats::{Stats, outage};
}

pub mod transactions {
    pub use duress_checker_api::isolation::{AnomalyName, KeyOrder, Level, Levels, Order, Phenomenon, model_names};
    pub use duress_isolation::{
        Anomaly, AnomalyEvidence as Evidence, AnomalyExplainer as Story, AnomalyExplanation as Told, Arrow,
        CycleEdge as Link, Decision, DependencyKind as Why, EdgeEvidence as Because, Effort,
        InvalidTransaction as Unfit, IsolationReport as Report, Limits, NONE, PLANTED, Planted, Read, Refuted, Reused,
        StepOp as What, Transaction, TransactionHistory as History, TransactionHistoryBuilder as Builder,
        TransactionKind as Kind, TransactionOutcome as End, TransactionStep as Step, Undecided,
        UndecidedReason as Doubt, Verdict, check, check_levels, decide, in_time, operations, read, read_any,
        read_numbers, replay, sets, verify, verify_within,
    };

    pub mod generate {
        pub use duress_isolation::generate::{Generated, LEVELS, Options, anomalies, generate};
    }

    pub mod notation {
        pub use duress_isolation::notation::{
            NotationInterner as Names, ParsedStep as Note, ParsedTransaction as Noted, history, parse,
        };
    }
}

pub mod wgl {
    pub use duress_checker_api::Limit;
    #[cfg(not(feature = "stateright"))]
    pub use duress_linearizability::search::wgl::search;
    pub use duress_linearizability::search::{Entry, Outcome};
    #[cfg(feature = "stateright")]
    pub use duress_linearizability::stateright::wgl_search as search;
}
