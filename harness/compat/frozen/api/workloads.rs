//! The public API of `duress_workloads` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{ALL, Chosen, FinalOp, Generator, Next, PROBES, Size, Slot, Small, Workload, append_log, bank,
    client, consensus, counter, echo, judged_by, kafka, limit, lock, multi_register, named, plugs, pn_counter, probe,
    queue, register, set, set_removes, transactions, unique_ids}; }
{ use $($root)::+::append_log::{Plug}; }
{ use $($root)::+::bank::{Plug}; }
{ use $($root)::+::client::{Begin, ClientMachine, Leases, Resource, Write, at_work, work}; }
{ use $($root)::+::consensus::{Plug}; }
{ use $($root)::+::counter::{Plug}; }
{ use $($root)::+::echo::{Plug}; }
{ use $($root)::+::kafka::{Plug}; }
{ use $($root)::+::limit::{OpLimit, Stagger, TimeLimit}; }
{ use $($root)::+::lock::{Lock, Options, Plug}; }
{ use $($root)::+::multi_register::{Plug}; }
{ use $($root)::+::pn_counter::{Plug}; }
{ use $($root)::+::queue::{Plug}; }
{ use $($root)::+::register::{Mix, Options, Plug}; }
{ use $($root)::+::set::{Plug, Set}; }
{ use $($root)::+::set_removes::{Plug}; }
{ use $($root)::+::transactions::{Plug}; }
{ use $($root)::+::unique_ids::{Plug}; }
}; } }
paths!(duress_workloads);
paths!(duress::workloads);

shape!(duress_workloads::Chosen: It { workload, options });
members!(<duress_workloads::Chosen>: new generator judges judges_of);
shape!(duress_workloads::FinalOp: It { node, op });
members!([<This: duress_workloads::Generator>()] <This as duress_workloads::Generator>: next completed finale);
shape!(duress_workloads::Next: It::Op(_), It::Wait(_), It::Done);
shape!(duress_workloads::Size: It { nodes, concurrency, time });
shape!(duress_workloads::Slot: It { index, process });
shape!(duress_workloads::Small: It { names, usual, op, promise, broken, judge });
members!([<This: duress_workloads::Workload>()] <This as duress_workloads::Workload>: generator judges judges_of small);
shape!(duress_workloads::append_log::Plug: It);
shape!(duress_workloads::bank::Plug: It);
shape!(duress_workloads::client::Begin: It::Ask, It::Work(_), It::Refuse(_));
members!([<This: duress_workloads::client::ClientMachine>()] <This as duress_workloads::client::ClientMachine>: reset
    begin worked learn);
members!(<duress_workloads::client::Resource>: new write);
shape!(duress_workloads::client::Write: It { lock, token });
shape!(duress_workloads::consensus::Plug: It);
shape!(duress_workloads::counter::Plug: It);
shape!(duress_workloads::echo::Plug: It);
shape!(duress_workloads::kafka::Plug: It);
members!([<G: duress_workloads::Generator>()] <duress_workloads::limit::OpLimit<G>>: new);
members!([<G: duress_workloads::Generator>()] <duress_workloads::limit::Stagger<G>>: new);
members!([<G: duress_workloads::Generator>()] <duress_workloads::limit::TimeLimit<G>>: new);
members!(<duress_workloads::lock::Lock>: new);
shape!(duress_workloads::lock::Options: It { locks, lease, renewal, hold, work });
shape!(duress_workloads::lock::Plug: It);
shape!(duress_workloads::multi_register::Plug: It);
shape!(duress_workloads::pn_counter::Plug: It);
shape!(duress_workloads::queue::Plug: It);
shape!(duress_workloads::register::Mix: It { read, write, cas });
shape!(duress_workloads::register::Options: It { keys, ops_per_key, prefix, mix });
shape!(duress_workloads::register::Plug: It);
shape!(duress_workloads::set::Plug: It);
members!(<duress_workloads::set::Set>: new);
shape!(duress_workloads::set_removes::Plug: It);
shape!(duress_workloads::transactions::Plug: It::Lists, It::Registers, It::Skewed);
shape!(duress_workloads::unique_ids::Plug: It);
