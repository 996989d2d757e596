//! Duplicate calls that arrive immediately, after a restart, or after the client's next call.

use duress_core::history::{Function, Op, Value};
use duress_target_api::client::Disposition;
use duress_target_api::{Reply, RequestOrigin};
use duress_textbook_algorithms::rpc::RpcServer;

use crate::cluster::Cluster;

fn increment(server: &mut Cluster<RpcServer>, sequence: u64) -> Reply {
    let id = server.submit_as(0, RequestOrigin { client: 1, sequence }, Op::on(Function::named("increment"), "c", 1));
    server.reply(id).expect("the server responds").clone()
}

fn count(server: &mut Cluster<RpcServer>) -> Value {
    server.call(0, Op::on(Function::Read, "c", Value::Nil)).unwrap().unwrap()
}

#[test]
fn deduplication_depends_on_storage() {
    for (remembers, repeated, restarted) in [("disk", 1, 1), ("memory", 1, 2), ("nothing", 2, 2)] {
        let mut server = Cluster::new(&format!("deduplication={remembers}"));
        assert_eq!(increment(&mut server, 1), increment(&mut server, 1));
        assert_eq!(count(&mut server), Value::Int(repeated), "{remembers}, repeated");

        let mut server = Cluster::new(&format!("deduplication={remembers}"));
        increment(&mut server, 1);
        server.restart(0);
        increment(&mut server, 1);
        assert_eq!(count(&mut server), Value::Int(restarted), "{remembers}, after a restart");
    }
}

#[test]
fn superseded_call_is_not_executed() {
    let mut server = Cluster::new("deduplication=disk");
    increment(&mut server, 1);
    increment(&mut server, 2);
    assert_eq!(increment(&mut server, 1).disposition, Disposition::Unknown);
    assert_eq!(count(&mut server), Value::Int(2));
}

#[test]
fn compaction_bounds_the_log_and_keeps_the_state() {
    let mut server = Cluster::new("compact_after=16");
    for sequence in 1..=1_000 {
        increment(&mut server, sequence);
        assert!(server.logs[0].len() <= 16, "{} records after {sequence} calls", server.logs[0].len());
    }
    server.restart(0);
    increment(&mut server, 1_000);
    assert_eq!(count(&mut server), Value::Int(1_000));
}
