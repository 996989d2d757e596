//! Duplicate calls that arrive immediately, after a restart, or after the client's next call.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_rpc::{Config, DedupStorage, Record, Request, RpcServer};
use duress_target_api::client::Disposition;
use duress_target_api::{ClockReading, Effect, Effects, Input, Machine, NodeId, Reply, RequestId, RequestOrigin};

const NOW: ClockReading = ClockReading { wall: Duration::ZERO, monotonic: Duration::ZERO };

struct Server {
    machine: RpcServer,
    log: Vec<Record>,
}

impl Server {
    fn new(remembers: DedupStorage, log: Vec<Record>) -> Server {
        let mut server = Server { machine: RpcServer::new(&Config { remembers }, NodeId(0)), log: log.clone() };
        server.step(Input::Started { recovered: log });
        server
    }

    fn step(&mut self, input: Input<RpcServer>) -> Option<Reply> {
        let mut effects = Effects::default();
        self.machine.step(input, NOW, &mut effects);
        let mut reply = None;
        for effect in effects.drain().collect::<Vec<_>>() {
            match effect {
                Effect::Append { record } => self.log.push(record),
                Effect::Sync => reply = self.step(Input::Durable { through: u64::MAX }).or(reply),
                Effect::Respond { response, .. } => reply = Some(response),
                _ => {}
            }
        }
        reply
    }

    fn call(&mut self, sequence: u64, op: Op) -> Reply {
        let origin = RequestOrigin { client: 1, sequence };
        self.step(Input::Request { id: RequestId(0), request: Request { who: origin, op } })
            .expect("the server responds")
    }

    fn count(&mut self) -> Value {
        self.call(100, Op::on(Function::Read, "c", Value::Nil)).result
    }
}

fn increment() -> Op {
    Op::on(Function::named("increment"), "c", 1)
}

#[test]
fn deduplication_depends_on_storage() {
    for (remembers, repeated, restarted) in
        [(DedupStorage::Disk, 1, 1), (DedupStorage::Memory, 1, 2), (DedupStorage::Nothing, 2, 2)]
    {
        let mut server = Server::new(remembers, Vec::new());
        let first = server.call(1, increment());
        assert_eq!(server.call(1, increment()), first);
        assert_eq!(server.count(), Value::Int(repeated), "{remembers:?}, repeated");

        let mut server = Server::new(remembers, Vec::new());
        server.call(1, increment());
        let mut server = Server::new(remembers, server.log);
        server.call(1, increment());
        assert_eq!(server.count(), Value::Int(restarted), "{remembers:?}, after a restart");
    }
}

#[test]
fn superseded_call_is_not_executed() {
    let mut server = Server::new(DedupStorage::Disk, Vec::new());
    server.call(1, increment());
    server.call(2, increment());
    assert_eq!(server.call(1, increment()).disposition, Disposition::Unknown);
    assert_eq!(server.count(), Value::Int(2));
}
