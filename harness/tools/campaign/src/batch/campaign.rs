//! A campaign's shared directory, and the record of its job.

use std::hash::{BuildHasher, RandomState};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use duress_engine::{Failure, files};
use serde::{Deserialize, Serialize};

use crate::batch::job::{BatchEngine, EngineKind, Reply};
use crate::shards::{Inputs, Merged, Shard};

const RECORD: &str = "campaign.json";
const VERSION: u32 = 1;
const NAME_PREFIX: &str = "duress-";
/// The interval between queries of the engine is a tenth of the time waited so far, within these bounds.
const POLL_INTERVALS: (Duration, Duration) = (Duration::from_millis(500), Duration::from_secs(30));
/// The number of failed queries in a row that ends a wait. With the backoff between them, they span 8 minutes.
const MAX_FAILED_QUERIES: u32 = 20;

/// The latest submission. Other users may be able to write it, so it names no program and no configuration file, and
/// its command is only ever compared.
#[derive(Debug, Deserialize, Serialize)]
pub struct Record {
    #[serde(rename = "duress_campaign")]
    version: u32,
    pub engine: EngineKind,
    /// The name of the job. Engines reuse job numbers, but this name is unique.
    pub job: String,
    /// The Kubernetes namespace, unless it is the context's default.
    pub namespace: Option<String>,
    /// The number of shards.
    pub shards: u32,
    /// The sharded command, as the user gave it.
    pub command: Vec<String>,
    /// The seed that was drawn because the command has none.
    pub seed: Option<u64>,
    /// The scenario and programs of a hunt or a matrix, as the submitting machine saw them. Version 0.2 recorded none.
    #[serde(default)]
    pub inputs: Option<Inputs>,
}

impl Record {
    /// The record of a new job.
    pub fn new(engine: EngineKind, namespace: Option<String>, shards: u32, command: Vec<String>) -> Record {
        let job = format!("{NAME_PREFIX}{:012x}", RandomState::new().hash_one(()) >> 16);
        Record { version: VERSION, engine, job, namespace, shards, command, seed: None, inputs: None }
    }

    /// The reason why this job cannot continue from the results of an `earlier` one.
    pub(super) fn difference(&self, earlier: &Record) -> Option<String> {
        if (&self.command, self.shards) != (&earlier.command, earlier.shards) {
            return Some("another command or number of shards".into());
        }
        let difference = self.inputs.as_ref()?.difference(earlier.inputs.as_ref()?)?;
        Some(format!("other inputs: {difference}"))
    }

    fn validate(&self) -> Result<(), String> {
        let is_ours = |digits: &str| digits.len() == 12 && digits.bytes().all(|byte| byte.is_ascii_hexdigit());
        if self.version != VERSION {
            Err(format!("duress_campaign: version {} is not supported, only {VERSION}", self.version))
        } else if !self.job.strip_prefix(NAME_PREFIX).is_some_and(is_ours) {
            Err(format!("job: expected {NAME_PREFIX} and 12 hexadecimal digits"))
        } else if !(1..=Shard::MAX_COUNT).contains(&self.shards) {
            Err(format!("shards: expected 1 to {}", Shard::MAX_COUNT))
        } else {
            Ok(())
        }
    }
}

/// The progress of a campaign. Each shard is finished, running, waiting or stopped.
#[derive(Debug, Default)]
pub struct Status {
    /// The number of finished shards.
    pub finished: u32,
    /// The number of unfinished shards that are running.
    pub running: u32,
    /// The number of unfinished shards that the engine will start or retry.
    pub waiting: u32,
    /// The unfinished shards that the engine will not start again.
    pub stopped: Vec<u32>,
    /// The number of runs, suite entries or matrix combinations so far.
    pub results: u64,
    /// The number of those with a violation.
    pub failed: u64,
}

/// The directory that the shards and the submitting machine share.
#[derive(Debug)]
pub struct Campaign(PathBuf);

impl Campaign {
    /// The campaign in `directory`, which need not exist.
    pub fn new(directory: &Path) -> Result<Campaign, Failure> {
        let absolute = std::path::absolute(directory);
        absolute.map(Campaign).map_err(|e| Failure::Usage(format!("cannot resolve {}: {e}", directory.display())))
    }

    /// The absolute path.
    pub fn path(&self) -> &Path {
        &self.0
    }

    /// The directory of the result files.
    pub fn shards(&self) -> PathBuf {
        self.0.join("shards")
    }

    /// The directory of the stored runs.
    pub fn runs(&self) -> PathBuf {
        self.0.join("runs")
    }

    /// The directory of Slurm's logs.
    pub fn logs(&self) -> PathBuf {
        self.0.join("logs")
    }

    /// The record. `None` if nothing has been submitted.
    pub fn record(&self) -> Result<Option<Record>, Failure> {
        let path = self.0.join(RECORD);
        let invalid = |problem: String| Failure::Usage(format!("{}: {problem}", path.display()));
        if !exists(&path)? {
            return Ok(None);
        } else if !path.is_file() {
            return Err(invalid("not a regular file".into()));
        }
        let record: Record = serde_json::from_slice(&files::read(&path)?).map_err(|e| invalid(e.to_string()))?;
        record.validate().map_err(invalid).map(|()| Some(record))
    }

    /// The result files so far.
    pub(super) fn result_files(&self) -> Result<Vec<PathBuf>, Failure> {
        if exists(&self.shards())? { crate::shards::result_files(&self.shards()) } else { Ok(Vec::new()) }
    }

    /// Merges the results so far. `None` if there are none.
    pub fn collect(&self, record: &Record) -> Result<Option<Merged>, Failure> {
        let files = self.result_files()?;
        let Some(first) = files.first() else { return Ok(None) };
        let merged = crate::shards::merge(&files)?;
        if merged.count != record.shards {
            let file = first.display();
            let count = merged.count;
            let expected = record.shards;
            return Err(Failure::Usage(format!("{file}: one of {count} shards, but the campaign has {expected}")));
        }
        Ok(Some(merged))
    }

    /// Records a job and submits it. Returns the engine's reply.
    pub fn submit(&self, engine: &dyn BatchEngine, record: &Record, definition: &str) -> Result<Reply, Failure> {
        let failed = |e| Failure::infrastructure(&format!("cannot write to {}", self.0.display()), e);
        let logs = (record.engine == EngineKind::Slurm).then(|| self.logs());
        [self.shards(), self.runs()].into_iter().chain(logs).try_for_each(std::fs::create_dir_all).map_err(failed)?;
        // Only the nodes see their own binary and programs, so an earlier result counts once its shard has confirmed it.
        self.result_files()?.iter().try_for_each(|file| crate::shards::reopen(file))?;
        // The record comes first, so that a job can be cancelled even if the reply is lost.
        let json = serde_json::to_string_pretty(record).map_err(std::io::Error::from);
        json.and_then(|json| files::replace(&self.0.join(RECORD), (json + "\n").as_bytes())).map_err(failed)?;
        engine.submit(definition)
    }

    /// The progress of the recorded job.
    pub fn status(&self, engine: &dyn BatchEngine, record: &Record) -> Result<Status, Failure> {
        // The queue comes first: a shard that ends in between has then written its file.
        let queue = engine.queue(&record.job, record.shards)?;
        let mut status = Status::default();
        for shard in (1..=record.shards).filter_map(|index| Shard::new(index, record.shards)) {
            let path = self.shards().join(format!("{}.json", shard.name()));
            let state = exists(&path)?.then(|| crate::shards::read(&path)).transpose()?;
            let (results, failed) = state.as_ref().map_or((0, 0), |state| state.result.progress());
            status.results += results;
            status.failed += failed;
            if state.is_some_and(|state| state.finished) {
                status.finished += 1;
            } else if queue.active.contains(&shard.index()) {
                status.waiting += 1;
            } else {
                status.stopped.push(shard.index());
            }
        }
        status.running = queue.running.min(status.waiting);
        status.waiting -= status.running;
        Ok(status)
    }
}

/// Whether a path exists. An error, as from a file server, must not make a campaign look empty.
fn exists(path: &Path) -> Result<bool, Failure> {
    path.try_exists().map_err(|e| Failure::infrastructure(&format!("cannot read {}", path.display()), e))
}

impl Record {
    /// Fails while the job has active tasks, which would write to the same files as those of a new job.
    pub fn require_ended(&self, engine: &dyn BatchEngine) -> Result<(), Failure> {
        match engine.queue(&self.job, self.shards)?.active.is_empty() {
            true => Ok(()),
            false => Err(Failure::Usage(format!("job {} is still active; wait for it, or cancel it first", self.job))),
        }
    }

    /// Waits until the job has no active tasks, and returns whether that happened within `limit`. A busy or restarting
    /// engine fails some queries, so `warn` receives the first failure of a series and the wait continues.
    pub fn wait(&self, engine: &dyn BatchEngine, limit: Duration, warn: &dyn Fn(&Failure)) -> Result<bool, Failure> {
        let began = Instant::now();
        let mut failures = 0;
        let mut has_answered = false;
        loop {
            let queue = engine.queue(&self.job, self.shards);
            let left = limit.saturating_sub(began.elapsed());
            match queue {
                Ok(queue) if queue.active.is_empty() => return Ok(true),
                Ok(_) => (failures, has_answered) = (0, true),
                Err(failure) if failures + 1 == MAX_FAILED_QUERIES || left.is_zero() && !has_answered => {
                    return Err(failure);
                }
                Err(failure) => {
                    failures += 1;
                    if failures == 1 {
                        warn(&failure);
                    }
                }
            }
            if left.is_zero() {
                return Ok(false);
            }
            let interval = (began.elapsed() / 10).max(POLL_INTERVALS.0 * (1 << failures));
            std::thread::sleep(interval.min(POLL_INTERVALS.1).min(left));
        }
    }
}
