//! Duplicate calls that arrive immediately, after a restart, or after the client's next call.

use std::time::Duration;

use duress_core::history::{Function, Op, Value};
use duress_rpc::{Calls, Config, Record, Remembers, Request};
use duress_target_api::client::Disposition;
use duress_target_api::{Asker, Effect, Effects, Input, Machine, NodeId, Reading, Reply, RequestId};

const NOW: Reading = Reading { wall: Duration::ZERO, monotonic: Duration::ZERO };

struct Server {
    machine: Calls,
    log: Vec<Record>,
}

impl Server {
    fn new(remembers: Remembers, log: Vec<Record>) -> Server {
        let mut server = Server { machine: Calls::new(&Config { remembers }, NodeId(0)), log: log.clone() };
        server.step(Input::Started { recovered: log });
        server
    }

    fn step(&mut self, input: Input<Calls>) -> Option<Reply> {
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
        let who = Asker { client: 1, sequence };
        self.step(Input::Request { id: RequestId(0), request: Request { who, op } }).expect("the server responds")
    }

    fn count(&mut self) -> Value {
        self.call(100, Op::on(Function::Read, "c", Value::Nil)).result
    }
}

fn increment() -> Op {
    Op::on(Function::named("increment"), "c", 1)
}

#[test]
fn what_is_remembered_is_done_once() {
    for (remembers, repeated, restarted) in
        [(Remembers::Disk, 1, 1), (Remembers::Memory, 1, 2), (Remembers::Nothing, 2, 2)]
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
fn a_call_that_comes_after_the_next_one_is_not_done_again() {
    let mut server = Server::new(Remembers::Disk, Vec::new());
    server.call(1, increment());
    server.call(2, increment());
    assert_eq!(server.call(1, increment()).disposition, Disposition::Unknown);
    assert_eq!(server.count(), Value::Int(2));
}
