//! MapReduce (J. Dean and S. Ghemawat, "MapReduce: Simplified Data Processing on Large Clusters", 2004), with the fault
//! tolerance of section 3.3 and the backup tasks of section 3.6.
//!
//! A job has one map task per document, and a fixed number of reduce tasks. Map outputs stay in their workers' memory.
//! The master, `m1`, schedules the tasks and also stores the output files.

mod job;
mod master;
mod message;
mod target;
mod worker;

use std::sync::Arc;
use std::time::Duration;

use duress_core::history::Value;
use duress_core::plugin::{Opts, Target};
use duress_core::seed::Seed;
use duress_target_api::{NodeId, RequestId};
use duress_textbook_common::{Caller, Request, Shared, System};

use self::job::Job;
use self::master::Master;
use self::message::{Continuation, Cx, Message, Output};
use self::target::Config;
use self::worker::Worker;

const HEARTBEATS_PER_TIMEOUT: u32 = 4;

/// A worker, or the master.
#[derive(Clone, Debug, Hash)]
pub struct MapReduce {
    config: Shared<Config>,
    role: Role,
}

#[derive(Clone, Debug, Hash)]
enum Role {
    Master(Master),
    Worker(Worker),
}

impl System for MapReduce {
    type Config = Config;
    type Message = Message;
    type Record = Output;
    type Continuation = Continuation;

    const TARGET: &'static dyn Target = &target::TARGET;

    fn configure(options: &Opts, _seed: Seed) -> Config {
        Config::new(options)
    }

    fn new(config: Arc<Config>, me: NodeId) -> Self {
        let config = Shared::from(config);
        let role = match me == config.master() {
            true => Role::Master(Master::new(config.clone())),
            false => Role::Worker(Worker::new(config.clone())),
        };
        MapReduce { config, role }
    }

    fn apply(&mut self, output: Output) {
        if let Role::Master(master) = &mut self.role {
            master.append(output);
        }
    }

    fn tick(&mut self, cx: &mut Cx) -> Option<Duration> {
        match &mut self.role {
            Role::Master(master) => master.schedule(cx),
            Role::Worker(worker) => worker.heartbeat(cx),
        }
        Some(self.config.worker_timeout / HEARTBEATS_PER_TIMEOUT)
    }

    fn request(&mut self, id: RequestId, request: &Request, cx: &mut Cx) -> Option<()> {
        let message = match request.op.name() {
            "submit" => Message::Submit(request.key()?, Job::from_value(&request.op.value)?),
            "output" => Message::Read(request.key()?),
            _ => return None,
        };
        cx.call_within(cx.request_timeout(), self.config.master(), message, Continuation::Request(id));
        Some(())
    }

    fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        match &mut self.role {
            Role::Master(master) => master.receive(from, message, cx),
            Role::Worker(worker) => worker.receive(from, message, cx),
        }
    }

    fn replied(&mut self, then: Continuation, _peer: NodeId, reply: Option<Message>, cx: &mut Cx) {
        let Continuation::Request(request) = then else { return };
        match reply {
            Some(Message::Finished) => cx.ok(request, Value::Nil),
            Some(Message::Lines(lines)) => cx.ok(request, job::to_value(lines)),
            _ => cx.time_out(request),
        }
    }

    fn gathered(&mut self, then: Continuation, replies: Vec<Option<Message>>, cx: &mut Cx) {
        if let (Role::Worker(worker), Continuation::Shuffle(attempt, program, mappers)) = (&mut self.role, then) {
            worker.reduce(attempt, program, &mappers, replies, cx);
        }
    }

    fn alarm(&mut self, then: Continuation, cx: &mut Cx) {
        if let (Role::Worker(worker), Continuation::Work(attempt, lines)) = (&mut self.role, then) {
            worker.finish(attempt, lines, cx);
        }
    }
}
