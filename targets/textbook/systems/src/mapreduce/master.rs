//! The master: schedules tasks, repeats those of failed workers, and commits the output files.
//!
//! Only the files are durable. After a restart, a job continues when its client retransmits it.

use std::collections::BTreeMap;
use std::time::Duration;

use duress_target_api::NodeId;
use duress_textbook_common::{Caller, Measurement, Shared};

use crate::mapreduce::job::{Job, Lines};
use crate::mapreduce::message::{Attempt, Cx, Message, Output, Task};
use crate::mapreduce::target::Config;

/// The maximum number of unfinished jobs. Further ones wait until their clients retransmit them.
const MAX_JOBS: usize = 64;

#[derive(Clone, Debug, Hash)]
pub(crate) struct Master {
    config: Shared<Config>,
    /// The unfinished jobs, in order of submission.
    jobs: Vec<Progress>,
    workers: Vec<WorkerState>,
    /// The output files, by job and partition.
    files: BTreeMap<(u64, u16), Lines>,
}

#[derive(Clone, Debug, Hash)]
struct Progress {
    id: u64,
    job: Job,
    client: Caller,
    submitted: Duration,
    /// For each document, the worker that has its map output.
    mappers: Vec<Option<NodeId>>,
}

#[derive(Clone, Copy, Debug, Default, Hash)]
struct WorkerState {
    /// The worker is presumed dead from this time.
    alive_until: Duration,
    /// The assigned attempt, and the time by which a heartbeat must confirm it.
    attempt: Option<(Attempt, Duration)>,
}

impl Master {
    pub(crate) fn new(config: Shared<Config>) -> Master {
        let workers = vec![WorkerState::default(); config.workers.into()];
        Master { config, jobs: Vec::new(), workers, files: BTreeMap::new() }
    }

    pub(crate) fn append(&mut self, Output { job, partition, lines }: Output) {
        self.files.entry((job, partition)).or_default().extend(lines);
    }

    pub(crate) fn receive(&mut self, from: Caller, message: Message, cx: &mut Cx) {
        let deadline = cx.now.monotonic + self.config.worker_timeout;
        match message {
            Message::Submit(id, job) => {
                if self.jobs.len() < MAX_JOBS && self.jobs.iter().all(|known| known.id != id) {
                    let mappers = vec![None; job.documents.len()];
                    self.jobs.push(Progress { id, job, client: from, submitted: cx.now.monotonic, mappers });
                }
            }
            Message::Read(job) => {
                let lines = self.files.range((job, 0)..=(job, u16::MAX)).flat_map(|(_, lines)| lines.iter().cloned());
                return cx.reply(from, Message::Lines(lines.collect()));
            }
            Message::Heartbeat(running) => {
                let Some(worker) = self.workers.get_mut(usize::from(from.node.0)) else { return };
                worker.alive_until = deadline;
                worker.attempt.iter_mut().filter(|(own, _)| running.contains(own)).for_each(|(_, due)| *due = deadline);
                return;
            }
            Message::Mapped { job, document } => {
                self.mapper(job, document).into_iter().for_each(|mapper| *mapper = Some(from.node));
                self.complete(Attempt { job, task: Task::Map(document) }, from.node, cx);
            }
            Message::Failed(attempt, lost) => {
                for (document, failed) in lost {
                    self.mapper(attempt.job, document).and_then(|mapper| mapper.take_if(|node| *node == failed));
                }
                self.workers
                    .get_mut(usize::from(from.node.0))
                    .and_then(|worker| worker.attempt.take_if(|(own, _)| *own == attempt));
            }
            Message::Reduced(output) => {
                let attempt = Attempt { job: output.job, task: Task::Reduce(output.partition) };
                // A rename gives the file the output of one attempt. Direct writes give it that of every attempt.
                if !self.config.renames || !self.files.contains_key(&(output.job, output.partition)) {
                    let committed = self.files.range((output.job, 0)..=(output.job, u16::MAX)).count();
                    if committed + 1 < self.config.reducers.into() || !cx.has_bug("last-commit-not-logged") {
                        cx.log(output.clone());
                    }
                    self.append(output);
                }
                self.complete(attempt, from.node, cx);
            }
            _ => return,
        }
        self.schedule(cx);
    }

    fn mapper(&mut self, job: u64, document: u16) -> Option<&mut Option<NodeId>> {
        self.jobs.iter_mut().find(|progress| progress.id == job)?.mappers.get_mut(usize::from(document))
    }

    /// Frees the workers that run a completed task. A worker that is presumed dead gets no cancellation.
    fn complete(&mut self, attempt: Attempt, winner: NodeId, cx: &mut Cx) {
        for (node, worker) in (0..).map(NodeId).zip(&mut self.workers) {
            if worker.attempt.take_if(|(own, _)| *own == attempt).is_some() && node != winner {
                cx.send(node, Message::Cancel(attempt));
            }
        }
    }

    /// The unfinished tasks of a job's current phase. Empty if the job has finished.
    fn open_tasks(&self, progress: &Progress) -> Vec<Attempt> {
        let unwritten =
            (0..self.config.reducers).filter(|partition| !self.files.contains_key(&(progress.id, *partition)));
        let unmapped = (0..=u16::MAX).zip(&progress.mappers).filter(|(_, mapper)| mapper.is_none());
        let tasks: Vec<Task> = match unwritten.clone().count() > 0 && progress.mappers.contains(&None) {
            true => unmapped.map(|(document, _)| Task::Map(document)).collect(),
            false => unwritten.map(Task::Reduce).collect(),
        };
        tasks.into_iter().map(|task| Attempt { job: progress.id, task }).collect()
    }

    /// Ends finished jobs, and gives each idle worker a task that is not running or, failing that, a backup task.
    pub(crate) fn schedule(&mut self, cx: &mut Cx) {
        let now = cx.now.monotonic;
        self.workers.iter_mut().for_each(|worker| _ = worker.attempt.take_if(|(_, due)| *due <= now));
        let mut open = Vec::new();
        for progress in std::mem::take(&mut self.jobs) {
            let tasks = self.open_tasks(&progress);
            if tasks.is_empty() {
                self.finish(&progress, cx);
            } else {
                open.extend(tasks);
                self.jobs.push(progress);
            }
        }
        for copies in 0..=usize::from(self.config.runs_backups) {
            for attempt in &open {
                let is_idle = |worker: &WorkerState| worker.attempt.is_none() && now < worker.alive_until;
                let Some(idle) = self.workers.iter().position(is_idle) else { return };
                let running =
                    self.workers.iter().filter(|worker| worker.attempt.is_some_and(|(own, _)| own == *attempt));
                if running.count() == copies {
                    self.assign(*attempt, NodeId(idle as u16), cx);
                }
            }
        }
    }

    fn assign(&mut self, attempt @ Attempt { job, task }: Attempt, worker: NodeId, cx: &mut Cx) {
        let Some(progress) = self.jobs.iter().find(|progress| progress.id == job) else { return };
        let program = progress.job.program;
        let message = match task {
            Task::Map(document) => {
                Message::Map { job, document, program, text: progress.job.documents[usize::from(document)].clone() }
            }
            Task::Reduce(partition) => Message::Reduce {
                job,
                partition,
                program,
                mappers: progress.mappers.iter().flatten().copied().collect(),
            },
        };
        self.workers[usize::from(worker.0)].attempt = Some((attempt, cx.now.monotonic + self.config.worker_timeout));
        cx.send(worker, message);
    }

    fn finish(&self, progress: &Progress, cx: &mut Cx) {
        // Rounding removes the message latencies. A retransmission of a finished job takes no time.
        let task_times = (cx.now.monotonic - progress.submitted).div_duration_f64(self.config.task_time).round();
        if task_times > 0.0 {
            let expected = self.config.expected_task_times(progress.mappers.len());
            cx.measure(Measurement::new("task-times-per-job", task_times).expected(expected));
        }
        cx.reply(progress.client, Message::Finished);
    }
}
