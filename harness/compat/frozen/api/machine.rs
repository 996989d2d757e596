//! The public API of `duress_machine` at release bdcf270, generated from rustdoc JSON. Never edit this file.

macro_rules! paths { ($($root:ident)::+) => { const _: () = {
{ use $($root)::+::{Asker, Effect, Effects, Ended, Explored, Input, Journal, Machine, Network, NodeId, Observation,
    Pace, Protocol, Reading, Reply, RequestId, Role, RoleName, ShortJournal, Status, Tamper, Tampering, client, wal}; }
{ use $($root)::+::client::{Action, Answer, Call, Disposition, Event, Outcome, Policy}; }
{ use $($root)::+::wal::{Damage, Encode, EncodeError, HEADER, MAX_RECORD, Recovered, Tail, encode, encode_whole,
    recover, recover_unchecked}; }
}; } }
paths!(duress_machine);
paths!(duress::machine);

shape!(duress_machine::Asker: It { client, sequence });
call!(<M: duress_machine::Machine>(it: &duress_machine::Effect<M>) { use duress_machine::Effect as It; match it {
    It::Send { to, message } => {} It::SetTimer { timer, after } => {} It::CancelTimer { timer } => {} It::Append {
    record } => {} It::Rewrite { records } => {} It::Sync => {} It::Respond { id, response } => {} It::Observe(_) => {}
    It::Fence { node } => {} } });
members!([<M: duress_machine::Machine>()] <duress_machine::Effects<M>>: push send set_timer respond observe drain
    as_slice);
shape!(duress_machine::Ended: It { outcome, result, error, node, term });
call!(<M: duress_machine::Machine>(it: &duress_machine::Explored<M>) { use duress_machine::Explored as It; match it { It
    { tamed, paces, round, wound_up, message, timer } => {} } });
call!(<M: duress_machine::Machine>(it: &duress_machine::Input<M>) { use duress_machine::Input as It; match it {
    It::Started { recovered } => {} It::Message { from, message } => {} It::Timer(_) => {} It::Request { id, request }
    => {} It::Durable { through } => {} It::Fenced { node } => {} } });
call!(<M: duress_machine::Machine>(a0: &mut duress_machine::Journal<M>, a1: impl FnMut(&duress_machine::Effect<M>) ->
    bool) { <duress_machine::Journal<M>>::retain(a0, a1); });
members!([<M: duress_machine::Machine>()] <duress_machine::Journal<M>>: append rewrite when_durable sync durable written
    durable_position);
call!(<This: duress_machine::Machine>(_: &<This as duress_machine::Machine>::Config) {});
call!(<This: duress_machine::Machine>(_: &<This as duress_machine::Machine>::Message) {});
call!(<This: duress_machine::Machine>(_: &<This as duress_machine::Machine>::Record) {});
call!(<This: duress_machine::Machine>(_: &<This as duress_machine::Machine>::Timer) {});
call!(<This: duress_machine::Machine>(_: &<This as duress_machine::Machine>::Request) {});
call!(<This: duress_machine::Machine>(_: &<This as duress_machine::Machine>::Response) {});
members!([<This: duress_machine::Machine>()] <This as duress_machine::Machine>: new step status could_say decides
    read_log);
call!(<M: duress_machine::Machine>(it: &duress_machine::Network<M>) { use duress_machine::Network as It; match it { It {
    nodes, at, dead } => {} } });
call!(<M: duress_machine::Machine>(a0: &mut duress_machine::Network<M>, a1: impl IntoIterator<Item = (usize,
    duress_machine::Input<M>)>) { <duress_machine::Network<M>>::step(a0, a1); });
members!([<M: duress_machine::Machine>()] <duress_machine::Network<M>>: new now);
shape!(duress_machine::NodeId: It(_));
shape!(duress_machine::Observation: It::Status(_), It::Committed { index, digest }, It::Fact { what, value });
shape!(duress_machine::Pace: It::OnTime, It::Late);
members!([<This: duress_machine::Protocol>()] <This as duress_machine::Protocol>: target config request reply explored);
shape!(duress_machine::Reading: It { wall, monotonic });
shape!(duress_machine::Reply: It { disposition, result, error, node, term });
call!((a0: impl Into<duress_history::Value>) { <duress_machine::Reply>::ok(a0); });
call!((a0: duress_machine::client::Disposition, a1: impl Into<smol_str::SmolStr>) { <duress_machine::Reply>::refused(a0,
    a1); });
call!((a0: duress_machine::Reply, a1: duress_machine::NodeId, a2: impl Into<Option<u64>>) {
    <duress_machine::Reply>::by(a0, a1, a2); });
members!(<duress_machine::Reply>: wrong);
shape!(duress_machine::RequestId: It(_));
shape!(duress_machine::Role: It::Recovering, It::Follower, It::Candidate, It::Leader, It::Backup, It::Primary,
    It::Replica, It::Own(_));
members!(<duress_machine::Role>: leads may_serve name);
shape!(duress_machine::RoleName: It(_));
call!(<M: duress_machine::Machine>(a0: &mut duress_machine::ShortJournal<M>, a1: M::Record, a2: impl FnOnce() ->
    Vec<M::Record>, a3: &mut duress_machine::Effects<M>) { <duress_machine::ShortJournal<M>>::note(a0, a1, a2, a3); });
members!([<M: duress_machine::Machine>()] <duress_machine::ShortJournal<M>>: recovered);
shape!(duress_machine::Status: It { role, term, leader, commit_index, digest });
members!(<duress_machine::Status>: of);
shape!(duress_machine::Tamper: It { lies, stalls });
shape!(duress_machine::Tampering: It { forged, stalled, .. });
call!(<M: duress_machine::Machine>(a0: &mut duress_machine::Tampering, a1: &M, a2: duress_machine::NodeId, a3:
    M::Message) { <duress_machine::Tampering>::say::<M>(a0, a1, a2, a3); });
call!(<M: duress_machine::Machine<Response: duress_machine::client::Answer>>(a0: &mut duress_machine::Tampering, a1: &M,
    a2: (duress_machine::NodeId, &M::Message), a3: duress_machine::Reading, a4: bool) {
    <duress_machine::Tampering>::shows::<M>(a0, a1, a2, a3, a4); });
members!(<duress_machine::Tampering>: set stalls is_on);
call!(<A>(it: &duress_machine::client::Action<A>) { use duress_machine::client::Action as It; match it { It::Send { to,
    within } => {} It::Pause(_) => {} It::Done(_) => {} } });
members!([<This: duress_machine::client::Answer>()] <This as duress_machine::client::Answer>: disposition);
call!(<A>(a0: duress_machine::client::Policy, a1: u16, a2: duress_machine::NodeId, a3: std::time::Duration) {
    <duress_machine::client::Call>::start::<A>(a0, a1, a2, a3); });
call!(<A: duress_machine::client::Answer>(a0: &mut duress_machine::client::Call, a1: duress_machine::client::Event<A>,
    a2: std::time::Duration) { <duress_machine::client::Call>::on::<A>(a0, a1, a2); });
members!(<duress_machine::client::Call>: node attempts);
shape!(duress_machine::client::Disposition: It::Ok, It::Fail, It::Redirect(_), It::Retry, It::Unknown);
call!(<A>(it: &duress_machine::client::Event<A>) { use duress_machine::client::Event as It; match it { It::Answered(_)
    => {} It::NotSent => {} It::Lost => {} It::Paused => {} } });
call!(<A>(it: &duress_machine::client::Outcome<A>) { use duress_machine::client::Outcome as It; match it { It::Ok {
    answer, node } => {} It::Failed { answer } => {} It::Unknown { answer } => {} } });
shape!(duress_machine::client::Policy: It { timeout, attempt_timeout, max_attempts, backoff, exactly_once, roam });
shape!(duress_machine::wal::Damage: It::Middle { record, offset, next }, It::Undecodable { record, offset, reason });
members!([<This: duress_machine::wal::Encode>()] <This as duress_machine::wal::Encode>: encode);
shape!(duress_machine::wal::EncodeError: It::TooLong(_), It::Postcard(_));
call!(<R>(it: &duress_machine::wal::Recovered<R>) { use duress_machine::wal::Recovered as It; match it { It { records,
    length, tail } => {} } });
shape!(duress_machine::wal::Tail: It::Clean, It::Torn);
