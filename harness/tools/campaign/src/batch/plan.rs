//! Turns a command into the job that runs its shards.

use std::path::{Component, Path, PathBuf};

use duress_engine::{Failure, scenario};
use duress_scenario::Scenario;

use crate::batch::campaign::{Campaign, Record};
use crate::batch::job::{EngineKind, Job};
use crate::shards::Inputs;

/// The facts about a command that a campaign needs before submitting its shards.
#[derive(Default)]
pub struct Preflight {
    /// The scenario or suite file.
    pub file: Option<PathBuf>,
    /// The scenario of a hunt or a matrix.
    pub scenario: Option<Scenario>,
    /// Whether the shards run real processes or simulated programs.
    pub starts_processes: bool,
    /// Whether the shards need a common seed and have none.
    pub needs_seed: bool,
    /// Whether the shards run a guided search and have no common corpus.
    pub needs_corpus: bool,
    /// Whether the command would start one thread for each core that it can see.
    pub needs_jobs: bool,
}

/// The program and the limits of a campaign's tasks.
pub struct Resources {
    /// The Duress binary on the nodes. Default: this one on Slurm, and `duress` in an image.
    pub program: Option<String>,
    /// The maximum number of tasks at a time. Default: all.
    pub parallelism: Option<u32>,
    /// The number of CPUs of each task.
    pub cpus: u16,
    /// The memory of each task, in bytes.
    pub memory: Option<u64>,
    /// The maximum number of retries of each task.
    pub retries: u32,
}

impl Campaign {
    /// Adds the inputs and the seed to a new record, and returns its job. The same command with the same inputs resumes
    /// the campaign, and any other is refused once there are results.
    pub fn plan(&self, record: &mut Record, preflight: &Preflight, resources: &Resources) -> Result<Job, Failure> {
        let previous = self.record()?;
        // A suite has no inputs, because its shards rerun each entry that has changed.
        if let Some(scenario) = &preflight.scenario {
            let runs_this_binary = record.engine == EngineKind::Slurm && resources.program.is_none();
            let inputs = if runs_this_binary { Inputs::new("campaign")? } else { Inputs::default() };
            let inputs = inputs.with_optional("the seed", scenario.seed);
            record.inputs = Some(inputs.with_programs(scenario, preflight.file.as_deref()));
        }
        let difference = previous.as_ref().map_or_else(|| Some("another command".into()), |old| record.difference(old));
        if let Some(difference) = &difference
            && !self.result_files()?.is_empty()
        {
            let directory = self.path().display();
            return Err(Failure::Usage(format!("{directory} has the results of {difference}; use a new directory")));
        }
        let resumed_seed = previous.filter(|_| difference.is_none()).and_then(|old| old.seed);
        record.seed = preflight.needs_seed.then(|| resumed_seed.unwrap_or_else(scenario::fresh_seed));
        self.job(record, preflight, resources)
    }

    fn job(&self, record: &Record, preflight: &Preflight, resources: &Resources) -> Result<Job, Failure> {
        let failed = |e| Failure::infrastructure("cannot find the current executable or directory", e);
        let program = match (&resources.program, record.engine) {
            (Some(program), _) => program.clone(),
            (None, EngineKind::Slurm) => text(&std::env::current_exe().map_err(failed)?)?,
            (None, EngineKind::Kubernetes) => "duress".into(),
        };
        let mut command = [&[program], &record.command[..]].concat();
        let trailing = command.split_off(command.iter().position(|word| word == "--").unwrap_or(command.len()));
        let options = [
            ("--seed", record.seed.map(|seed| seed.to_string())),
            // A node may show all of its cores to a task that owns only some.
            ("--jobs", preflight.needs_jobs.then(|| resources.cpus.to_string())),
            ("--corpus", preflight.needs_corpus.then(|| text(&self.path().join("corpus"))).transpose()?),
            ("--runs-dir", Some(text(&self.runs())?)),
            ("--shard-dir", Some(text(&self.shards())?)),
        ];
        command.extend(options.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?])).flatten());
        command.extend(["--resume", "--defer-verdict"].map(String::from));
        Ok(Job {
            name: record.job.clone(),
            command,
            trailing,
            working_directory: text(&std::env::current_dir().map_err(failed)?)?,
            log_directory: text(&self.logs())?,
            shards: record.shards,
            parallelism: resources.parallelism.unwrap_or(record.shards),
            cpus: resources.cpus,
            memory: resources.memory,
            retries: resources.retries,
        })
    }

    /// The path at which pods mount `volume`, by default the campaign's directory. It must hold all that they read.
    pub fn shared_volume(&self, volume: Option<&Path>, preflight: &Preflight) -> Result<String, Failure> {
        let volume = normalized(volume.unwrap_or(self.path()))?;
        for path in [Some(self.path()), preflight.file.as_deref()].into_iter().flatten() {
            if !normalized(path)?.starts_with(&volume) {
                let path = path.display();
                let volume = volume.display();
                return Err(Failure::Usage(format!(
                    "pods cannot read {path}, which is outside the shared volume {volume}; move it, or set --volume-path"
                )));
            }
        }
        text(&volume)
    }
}

/// The absolute path without `..`, as a pod resolves it. Pods do not have this machine's symbolic links.
fn normalized(path: &Path) -> Result<PathBuf, Failure> {
    let absolute = std::path::absolute(path);
    let absolute = absolute.map_err(|e| Failure::Usage(format!("cannot resolve {}: {e}", path.display())))?;
    let mut normalized = PathBuf::new();
    for component in absolute.components() {
        match component {
            Component::ParentDir => drop(normalized.pop()),
            other => normalized.push(other),
        }
    }
    Ok(normalized)
}

fn text(path: &Path) -> Result<String, Failure> {
    let invalid = || Failure::Usage(format!("a job cannot contain the path {}, which is not UTF-8", path.display()));
    path.to_str().map(String::from).ok_or_else(invalid)
}
