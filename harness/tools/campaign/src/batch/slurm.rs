//! Slurm array jobs, through sbatch(1), squeue(1) and scancel(1).

use std::process::Command;

use duress_engine::Failure;
use duress_report::text::shell_word;

use crate::batch::client::call;
use crate::batch::job::{BatchEngine, Job, Queue, Reply, USAGE_EXIT_CODE};

/// The options that the script sets, or that would move the job out of the sight of squeue.
const RESERVED: &str = "array job-name requeue no-requeue output error chdir wrap wait test-only clusters \
                        cpus-per-task ntasks nodes mem";

/// The Slurm cluster that the client programs are configured for.
#[derive(Debug, Default)]
pub struct Slurm {
    /// Further options of sbatch, such as `--account=lab`.
    pub options: Vec<String>,
}

impl BatchEngine for Slurm {
    fn definition(&self, job: &Job) -> Result<String, Failure> {
        let Job { name, shards, parallelism, cpus, retries, .. } = job;
        self.options.iter().try_for_each(|option| check_option(option))?;
        check_cluster()?;
        let memory = job.memory.map(|bytes| format!("--mem={}M", bytes.div_ceil(1 << 20)));
        let options: String = self.options.iter().chain(&memory).map(|option| format!("#SBATCH {option}\n")).collect();
        let command = job.command.iter().map(|word| shell_word(word)).collect::<Vec<_>>().join(" ");
        let trailing: String = job.trailing.iter().map(|word| format!(" {}", shell_word(word))).collect();
        let [directory, logs] = [&job.working_directory, &job.log_directory].map(|path| shell_word(path));
        // The script opens the log itself, because sbatch expands `%` in file names. sbatch reads no directive after
        // the first command, so no argument can add one.
        Ok(format!(
            r#"#!/bin/sh
#SBATCH --job-name={name}
#SBATCH --array=1-{shards}%{parallelism}
#SBATCH --cpus-per-task={cpus}
#SBATCH --requeue
#SBATCH --output=/dev/null
{options}attempt=${{SLURM_RESTART_COUNT:-0}}
exec >>{logs}/"shard-$SLURM_ARRAY_TASK_ID-of-{shards}.log" 2>&1
# Slurm itself requeues the task after a node failure, without a limit.
[ "$attempt" -le {retries} ] || {{ echo "Giving up after $attempt attempts"; exit 254; }}
echo "Attempt $((attempt + 1)) on $SLURMD_NODENAME"
cd {directory} || exit 254
# A cancelled task lets its shard save a checkpoint, and is not requeued.
trap 'exit 143' TERM
{command} --shard "$SLURM_ARRAY_TASK_ID/{shards}"{trailing}
code=$?
echo "Exit code $code"
if [ "$code" -ne 0 ] && [ "$code" -ne {USAGE_EXIT_CODE} ] && [ "$attempt" -lt {retries} ]; then
    scontrol requeue "${{SLURM_ARRAY_JOB_ID}}_$SLURM_ARRAY_TASK_ID"
fi
exit "$code"
"#
        ))
    }

    fn submit(&self, definition: &str) -> Result<Reply, Failure> {
        let mut sbatch = Command::new("sbatch");
        // The environment overrides the script's directives, and the command line overrides the environment.
        sbatch.args(definition.lines().skip(1).map_while(|line| line.strip_prefix("#SBATCH ")));
        // `--wait` has no opposite. `#PBS` lines count even after the first command.
        call(sbatch.env_remove("SBATCH_WAIT").arg("--ignore-pbs"), definition)
    }

    fn queue(&self, name: &str, shards: u32) -> Result<Queue, Failure> {
        let mut squeue = unfiltered("squeue", "SQUEUE_");
        squeue.args(["--all", "--array", "--noheader", "--format=%K %T", &format!("--name={name}")]);
        parse_queue(&call(&mut squeue, "")?.output, shards)
    }

    fn cancel(&self, name: &str) -> Result<(), Failure> {
        call(unfiltered("scancel", "SCANCEL_").arg(format!("--name={name}")), "").map(drop)
    }
}

/// A client without the environment variables that would hide some tasks from it.
fn unfiltered(program: &str, prefix: &str) -> Command {
    let mut command = Command::new(program);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with(prefix)) {
        command.env_remove(name);
    }
    command
}

/// Accepts only options that are a single word on a directive line.
fn check_option(option: &str) -> Result<(), Failure> {
    let is_plain = |c: char| c.is_ascii_graphic() && !"\"'\\#".contains(c);
    let name = option.strip_prefix("--").and_then(|rest| rest.split('=').next()).unwrap_or_default();
    // sbatch accepts abbreviations.
    let problem = if name.is_empty() || !option.chars().all(is_plain) {
        "expected --NAME or --NAME=VALUE, without spaces, quotes, `#` or `\\`".to_owned()
    } else if let Some(reserved) = RESERVED.split(' ').find(|reserved| reserved.starts_with(name)) {
        format!("the campaign controls --{reserved}; see `campaign submit --help` for its own options")
    } else {
        return Ok(());
    };
    Err(Failure::Usage(format!("--sbatch-option {option}: {problem}")))
}

/// Refuses to submit to a cluster in which squeue and scancel would not look for the job.
fn check_cluster() -> Result<(), Failure> {
    match std::env::var_os("SBATCH_CLUSTERS").filter(|name| !name.is_empty()) {
        Some(name) if std::env::var_os("SLURM_CLUSTERS").as_ref() != Some(&name) => Err(Failure::Usage(format!(
            "SBATCH_CLUSTERS={} hides the job from squeue and scancel; unset it, or set SLURM_CLUSTERS to the same value \
             for every campaign command",
            name.display()
        ))),
        _ => Ok(()),
    }
}

fn parse_queue(output: &str, shards: u32) -> Result<Queue, Failure> {
    let mut queue = Queue::default();
    // With SLURM_CLUSTERS, each cluster has a heading.
    for line in output.lines().filter(|line| !line.is_empty() && !line.starts_with("CLUSTER: ")) {
        let task = line.trim().split_once(' ').and_then(|(index, state)| Some((index.parse().ok()?, state)));
        let (index, state) = task
            .filter(|(index, _)| (1..=shards).contains(index))
            .ok_or_else(|| Failure::Infrastructure(format!("squeue printed an unexpected line: {line:.200}")))?;
        queue.running += u32::from(queue.active.insert(index) && state == "RUNNING");
    }
    Ok(queue)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_cannot_add_lines_or_replace_ours() {
        for option in ["--account=lab", "--exclusive", "--time=1-00:00", "--mem-per-cpu=1G", "--nodelist=n[1-4]"] {
            assert!(check_option(option).is_ok(), "{option}");
        }
        for option in ["", "--", "-a1", "--comment=a b", "--comment=a\nrm", "--array=1", "--arr=1", "--no-requeue"] {
            assert!(check_option(option).is_err(), "{option}");
        }
    }

    #[test]
    fn an_unreadable_queue_is_not_an_empty_one() {
        let queue = parse_queue("3 PENDING\n1 RUNNING\n2 COMPLETING\n", 3).unwrap();
        assert_eq!(queue, Queue { active: [1, 2, 3].into(), running: 1 });
        assert!(parse_queue("N/A PENDING\n", 3).is_err() && parse_queue("4 RUNNING\n", 3).is_err());
    }
}
