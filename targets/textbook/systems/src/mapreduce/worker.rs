//! A worker: runs the tasks that the master assigns, and serves its map outputs.

use std::collections::VecDeque;

use duress_target_api::NodeId;
use duress_textbook_common::{Caller, Shared};

use crate::mapreduce::job::{self, Lines, Program};
use crate::mapreduce::message::{Attempt, Continuation, Cx, Message, Output, Task};
use crate::mapreduce::target::Config;

/// The number of recent map outputs that a worker keeps. The master repeats a map task whose output is gone.
const MAX_MAP_OUTPUTS: usize = 2_048;

#[derive(Clone, Debug, Hash)]
pub(crate) struct Worker {
    config: Shared<Config>,
    running: Vec<Attempt>,
    map_outputs: VecDeque<(Attempt, Lines)>,
}

impl Worker {
    pub(crate) fn new(config: Shared<Config>) -> Worker {
        Worker { config, running: Vec::new(), map_outputs: VecDeque::new() }
    }

    pub(crate) fn heartbeat(&self, cx: &mut Cx) {
        cx.send(self.config.master(), Message::Heartbeat(self.running.clone()));
    }

    /// Returns false if the attempt is running already.
    fn begin(&mut self, attempt: Attempt) -> bool {
        let is_new = !self.running.contains(&attempt);
        self.running.extend(is_new.then_some(attempt));
        is_new
    }

    /// Returns false if the attempt was cancelled.
    fn end(&mut self, attempt: Attempt) -> bool {
        self.running.iter().position(|running| *running == attempt).map(|at| self.running.remove(at)).is_some()
    }

    pub(crate) fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        match message {
            Message::Map { job, document, program, text } => {
                let attempt = Attempt { job, task: Task::Map(document) };
                if self.begin(attempt) {
                    cx.set_alarm(
                        self.config.task_time_of(cx.me),
                        Continuation::Work(attempt, program.map(document, &text)),
                    );
                }
            }
            Message::Reduce { job, partition, program, mappers } => {
                let attempt = Attempt { job, task: Task::Reduce(partition) };
                if self.begin(attempt) {
                    let fetch =
                        |(mapper, document): (&NodeId, u16)| (*mapper, Message::Fetch { job, document, partition });
                    let fetches = mappers.iter().zip(0..=u16::MAX).map(fetch).collect();
                    cx.call_all(fetches, Continuation::Shuffle(attempt, program, mappers));
                }
            }
            Message::Fetch { job, document, partition } => {
                let wanted = Attempt { job, task: Task::Map(document) };
                let reply = self.map_outputs.iter().rfind(|(attempt, _)| *attempt == wanted).map(|(_, pairs)| {
                    let own = pairs.iter().filter(|(word, _)| job::partition(word, self.config.reducers) == partition);
                    Message::Lines(own.cloned().collect())
                });
                cx.reply(from, reply.unwrap_or(Message::Missing));
            }
            Message::Cancel(attempt) => _ = self.end(attempt),
            _ => {}
        }
    }

    /// Continues a reduce task with the replies of its mappers.
    pub(crate) fn reduce(
        &mut self,
        attempt: Attempt,
        program: Program,
        mappers: &[NodeId],
        replies: Vec<Option<Message>>,
        cx: &mut Cx,
    ) {
        let mut pairs = Vec::new();
        let mut lost = Vec::new();
        for ((reply, mapper), document) in replies.into_iter().zip(mappers).zip(0..=u16::MAX) {
            match reply {
                Some(Message::Lines(lines)) => pairs.extend(lines),
                Some(Message::Missing) if cx.has_bug("lost-map-output-taken-as-empty") => {}
                _ => lost.push((document, *mapper)),
            }
        }
        if lost.is_empty() {
            cx.set_alarm(self.config.task_time_of(cx.me), Continuation::Work(attempt, program.reduce(pairs)));
        } else if self.end(attempt) {
            cx.send(self.config.master(), Message::Failed(attempt, lost));
        }
    }

    pub(crate) fn finish(&mut self, attempt: Attempt, lines: Lines, cx: &mut Cx) {
        if !self.end(attempt) {
            return;
        }
        let report = match attempt.task {
            Task::Reduce(partition) => Message::Reduced(Output { job: attempt.job, partition, lines }),
            Task::Map(document) => {
                if self.map_outputs.len() == MAX_MAP_OUTPUTS {
                    self.map_outputs.pop_front();
                }
                self.map_outputs.push_back((attempt, lines));
                Message::Mapped { job: attempt.job, document }
            }
        };
        cx.send(self.config.master(), report);
    }
}
