//! The public API of `duress_checkers::transactions` at release bdcf270, generated from rustdoc JSON. Never edit this file.

shape!(duress_checkers::transactions::Anomaly: It { phenomenon, order, count, evidence });
members!(<duress_checkers::transactions::Anomaly>: name level);
shape!(duress_checkers::transactions::Because: It::Overwrote { earlier, later, seen_by }, It::Read { version },
    It::Missed { seen, missed }, It::Session, It::RealTime, It::Forced { by, version });
members!(<duress_checkers::transactions::Because>: why);
members!(<duress_checkers::transactions::Builder>: new key version step list elements end committed len is_empty
    finish);
shape!(duress_checkers::transactions::Doubt: It::OutOfTime, It::NoTimes, It::Unordered);
shape!(duress_checkers::transactions::End: It::Committed, It::Aborted, It::Unknown);
shape!(duress_checkers::transactions::Evidence: It::Cycle(_), It::Read { reader, version }, It::Pair { first, second,
    key }, It::Together(_));
members!(<duress_checkers::transactions::Evidence>: transactions);
shape!(duress_checkers::transactions::History: It { kind, transactions, elements, keys, writer, key_of, sessions, timed,
    commits, .. });
members!(<duress_checkers::transactions::History>: steps len is_empty micro_operations shows_something list
    committed_before precedes);
shape!(duress_checkers::transactions::Kind: It::ListAppend, It::Register);
shape!(duress_checkers::transactions::Level: It::ReadUncommitted, It::ReadCommitted, It::CursorStability,
    It::MonotonicAtomicView, It::ReadAtomic, It::ConsistentView, It::SnapshotIsolation, It::Serializable,
    It::SessionMonotonicAtomicView, It::SessionReadAtomic, It::Causal, It::ParallelSnapshotIsolation,
    It::SessionSnapshotIsolation, It::SessionSerializable, It::StrongSnapshotIsolation, It::StrictSerializable);
members!(<duress_checkers::transactions::Level>: ALL name named about order rank implied implying);
members!(<duress_checkers::transactions::Levels>: ALL of is_empty has or iter strongest weakest);
shape!(duress_checkers::transactions::Limits: It { until });
shape!(duress_checkers::transactions::Link: It { from, to, because });
shape!(duress_checkers::transactions::Order: It::Free, It::Session, It::RealTime);
shape!(duress_checkers::transactions::Phenomenon: It::GarbageRead, It::DuplicateElements, It::IncompatibleOrder,
    It::Internal, It::G1a, It::DirtyUpdate, It::G1b, It::LostUpdate, It::NonRepeatableRead, It::NonMonotonicView,
    It::FracturedRead, It::CausalityViolation, It::G0, It::G1c, It::GSingle, It::GNonadjacent, It::G2Item,
    It::NoVersionOrder, It::NoSnapshots, It::NoSerialOrder);
members!(<duress_checkers::transactions::Phenomenon>: ALL name about level);
shape!(duress_checkers::transactions::Planted: It { name, about, violates, transactions });
call!(<'h>(it: &duress_checkers::transactions::Read<'h>) { use duress_checkers::transactions::Read as It; match it { It
    { history, .. } => {} } });
members!(<duress_checkers::transactions::Read<'_>>: of_sets);
shape!(duress_checkers::transactions::Refuted: It(_));
shape!(duress_checkers::transactions::Report: It { holds, violated, anomalies, committed, order, doubt });
shape!(duress_checkers::transactions::Reused: It { version, first, again });
shape!(duress_checkers::transactions::Step: It { key, what });
members!([<'a, 'h>(_: duress_checkers::transactions::Story<'a, 'h>)] <duress_checkers::transactions::Story<'a, 'h>>: new
    draw tell);
shape!(duress_checkers::transactions::Told: It { headline, lines, transactions });
shape!(duress_checkers::transactions::Transaction: It { session, end, invoked, completed });
shape!(duress_checkers::transactions::Unfit: It { operation, why });
shape!(duress_checkers::transactions::What: It::Write(_), It::Read(_), It::List { from, length }, It::Unseen);
shape!(duress_checkers::transactions::Why: It::Write, It::Read, It::Anti, It::Session, It::RealTime, It::Forced,
    It::Via);
shape!(duress_checkers::transactions::generate::Generated: It { history, planted });
shape!(duress_checkers::transactions::generate::Options: It { kind, level, transactions, clients, keys, writes_per_key,
    steps, reads, skew, aborted, indeterminate, commits, anomaly });
members!(<duress_checkers::transactions::notation::Names>: steps);
shape!(duress_checkers::transactions::notation::Note: It::Write(_, _), It::Read(_, _));
shape!(duress_checkers::transactions::notation::Noted: It { session, begin, end, outcome, steps });
