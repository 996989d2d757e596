//! `duress campaign submit`: validates a command, and submits its shards.

use std::path::{Component, Path, PathBuf};

use clap::{Args, Parser};
use duress_campaign::batch::{BatchEngine, Campaign, EngineKind, Job, Kubernetes, PodOptions, Record, Reply, Slurm};
use duress_campaign::shards::{Inputs, Shard};
use duress_engine::{Failure, program, scenario};
use duress_report::text::shell_path;

use super::{CampaignArgs, output, refuse};
use crate::check::input::size;
use crate::shard::Preflight;
use crate::{console, hunt, json, suite, validate};

/// The options that the campaign sets for each shard, and those that all shards would apply to the same file.
const RESERVED: &str = "--shard --partition --shard-dir --defer-verdict --resume --runs-dir --out --json --junit \
                        --sarif --markdown --bisect --";

#[derive(Debug, Args)]
pub(crate) struct SubmitArgs {
    #[command(flatten)]
    campaign: CampaignArgs,
    /// Number of shards
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(Shard::MAX_COUNT)))]
    shards: u32,
    /// Maximum number of shards at a time [default: all]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=i64::from(Shard::MAX_COUNT)))]
    parallelism: Option<u32>,
    /// CPUs for each shard
    #[arg(long, value_name = "N", default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=512))]
    cpus: u16,
    /// Memory for each shard, such as 2GiB [default: the engine's]
    #[arg(long, value_name = "SIZE", value_parser = size)]
    memory: Option<u64>,
    /// Retries of a shard that was killed, lost its node or had an infrastructure failure
    #[arg(long, value_name = "N", default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=100))]
    retries: u32,
    /// The Duress binary on the nodes [default: this one on Slurm, and `duress` in an image]
    #[arg(long, value_name = "PATH")]
    program: Option<String>,
    /// Print the script or manifest, and submit nothing
    #[arg(long)]
    dry_run: bool,
    /// The command to shard: hunt, suite or validate --matrix, with its arguments
    #[arg(last = true, required = true, value_name = "COMMAND")]
    command: Vec<String>,
    /// A further option of sbatch, such as --account=lab; may be repeated
    #[arg(long, value_name = "OPTION", allow_hyphen_values = true, help_heading = "Slurm")]
    sbatch_option: Vec<String>,
    #[command(flatten)]
    pods: PodArgs,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Kubernetes")]
struct PodArgs {
    /// The container image; required
    #[arg(long, value_name = "IMAGE")]
    image: Option<String>,
    /// The namespace of the job [default: the context's]
    #[arg(long, value_name = "NAME")]
    namespace: Option<String>,
    /// The PersistentVolumeClaim of the shared volume [default: a host path that all nodes share]
    #[arg(long, value_name = "NAME")]
    volume_claim: Option<String>,
    /// The path of the shared volume on this machine and in the pods [default: the campaign's directory]
    #[arg(long, value_name = "DIR")]
    volume_path: Option<PathBuf>,
    /// Run privileged containers, which real processes and simulated programs need
    #[arg(long)]
    privileged: bool,
}

#[derive(Parser)]
#[command(name = "duress", no_binary_name = true)]
enum Sharded {
    Hunt(Box<hunt::HuntArgs>),
    Suite(Box<suite::SuiteArgs>),
    Validate(Box<validate::ValidateArgs>),
}

pub(super) fn submit(args: &SubmitArgs) -> Result<(), Failure> {
    let missing = || Failure::Usage("add --engine slurm or --engine kubernetes".into());
    let kind = args.campaign.engine.ok_or_else(missing)?;
    let (campaign, preflight) = (Campaign::new(&args.campaign.directory)?, preflight(args)?);
    let mut record = Record::new(kind, args.pods.namespace.clone(), args.shards, args.command.clone());
    let engine = engine(args, &campaign, &record, &preflight)?;
    let previous = campaign.record()?;
    record.inputs = inputs(args, &preflight)?;
    let difference = previous.as_ref().map_or_else(|| Some("another command".into()), |old| record.difference(old));
    if let Some(difference) = &difference
        && !campaign.result_files()?.is_empty()
    {
        let directory = campaign.path().display();
        return Err(Failure::Usage(format!("{directory} has the results of {difference}; use a new directory")));
    }
    let resumed = previous.as_ref().filter(|_| difference.is_none());
    record.seed = preflight.needs_seed.then(|| resumed.and_then(|old| old.seed).unwrap_or_else(scenario::fresh_seed));
    let definition = engine.definition(&job(args, &campaign, &record, &preflight)?)?;
    let mut reply = None;
    if !args.dry_run {
        if let Some(old) = &previous
            && !args.campaign.engine(old)?.queue(&old.job, old.shards)?.active.is_empty()
        {
            return Err(Failure::Usage(format!("job {} is still active; wait for it, or cancel it first", old.job)));
        }
        let Reply { output, warnings, .. } = campaign.submit(&*engine, &record, &definition)?;
        warnings.lines().for_each(|line| eprintln!("{line}"));
        reply = Some(output);
    }
    match reply {
        _ if args.campaign.json => {
            console::json(None, &json::CampaignOutput { definition: Some(definition), ..output(&campaign, &record) });
        }
        None => console::write(definition.as_bytes()),
        Some(reply) => {
            let seed = record.seed.map(|seed| format!(", seed: {seed}")).unwrap_or_default();
            println!("{}\nJob name: {}, shards: {}{seed}", reply.trim(), record.job, record.shards);
            println!("Progress: {} campaign status {}", program::name(), shell_path(campaign.path()));
        }
    }
    Ok(())
}

/// The inputs that this machine can see. A suite has none, because its shards rerun each entry that has changed.
fn inputs(args: &SubmitArgs, preflight: &Preflight) -> Result<Option<Inputs>, Failure> {
    let Some(scenario) = &preflight.scenario else { return Ok(None) };
    let runs_this_binary = args.campaign.engine == Some(EngineKind::Slurm) && args.program.is_none();
    let inputs = if runs_this_binary { Inputs::new("campaign")? } else { Inputs::default() };
    Ok(Some(inputs.with_optional("the seed", scenario.seed).with_programs(scenario, preflight.file.as_deref())))
}

/// Validates the command here, so that a mistake does not wait in a queue and then fail every shard.
fn preflight(args: &SubmitArgs) -> Result<Preflight, Failure> {
    let is_reserved = |word: &&String| RESERVED.split(' ').any(|flag| word.split('=').next() == Some(flag));
    if let Some(word) = args.command.iter().find(is_reserved) {
        return Err(Failure::Usage(format!(
            "remove {word} from the command: the campaign controls the shards' files, and `campaign collect` reports"
        )));
    }
    if args.memory.is_some_and(|bytes| bytes < 1 << 20) {
        return Err(Failure::Usage("--memory is below 1 MiB; add a unit, as in 2GiB".into()));
    }
    let invalid = |error: clap::Error| {
        Failure::Usage(format!(
            "the command after `--` is invalid: {}",
            error.to_string().trim_start_matches("error: ").trim_end()
        ))
    };
    match Sharded::try_parse_from(&args.command).map_err(invalid)? {
        Sharded::Hunt(hunt) => hunt::preflight(&hunt, Shard::new(1, args.shards).expect("clap checks the range")),
        Sharded::Suite(suite) => suite::preflight(&suite),
        Sharded::Validate(validate) => validate::preflight(&validate),
    }
}

fn engine(
    args: &SubmitArgs,
    campaign: &Campaign,
    record: &Record,
    preflight: &Preflight,
) -> Result<Box<dyn BatchEngine>, Failure> {
    let PodArgs { image, namespace, volume_claim, volume_path, privileged } = &args.pods;
    if record.engine == EngineKind::Slurm {
        let given = [
            ("--image", image.is_some()),
            ("--namespace", namespace.is_some()),
            ("--volume-claim", volume_claim.is_some()),
            ("--volume-path", volume_path.is_some()),
            ("--privileged", *privileged),
            ("--kubeconfig", args.campaign.kubeconfig.is_some()),
            ("--context", args.campaign.context.is_some()),
        ];
        refuse(&given, EngineKind::Kubernetes)?;
        return Ok(Box::new(Slurm { options: args.sbatch_option.clone() }));
    }
    refuse(&[("--sbatch-option", !args.sbatch_option.is_empty())], EngineKind::Slurm)?;
    let image = image.clone().ok_or_else(|| Failure::Usage("--engine kubernetes needs --image".into()))?;
    let volume = normalized(volume_path.as_deref().unwrap_or(campaign.path()))?;
    for path in [Some(campaign.path()), preflight.file.as_deref()].into_iter().flatten() {
        if !normalized(path)?.starts_with(&volume) {
            let (path, volume) = (path.display(), volume.display());
            return Err(Failure::Usage(format!(
                "pods cannot read {path}, which is outside the shared volume {volume}; move it, or set --volume-path"
            )));
        }
    }
    if preflight.starts_processes && !privileged {
        eprintln!(
            "warning: real processes and simulated programs need namespaces, which most clusters deny to an ordinary \
             container; add --privileged"
        );
    }
    let user = (nix::unistd::getuid().as_raw(), nix::unistd::getgid().as_raw());
    let (volume_claim, mount_path) = (volume_claim.clone(), text(&volume)?);
    let pods = PodOptions { image, volume_claim, mount_path, privileged: *privileged, user };
    Ok(Box::new(Kubernetes { pods, ..args.campaign.kubernetes(record) }))
}

fn job(args: &SubmitArgs, campaign: &Campaign, record: &Record, preflight: &Preflight) -> Result<Job, Failure> {
    let failed = |e| Failure::infrastructure("cannot find the current executable or directory", e);
    let program = match (&args.program, record.engine) {
        (Some(program), _) => program.clone(),
        (None, EngineKind::Slurm) => text(&std::env::current_exe().map_err(failed)?)?,
        (None, EngineKind::Kubernetes) => "duress".into(),
    };
    let mut command = [&[program], &args.command[..]].concat();
    let options = [
        ("--seed", record.seed.map(|seed| seed.to_string())),
        // A node may show all of its cores to a task that owns only some.
        ("--jobs", preflight.needs_jobs.then(|| args.cpus.to_string())),
        ("--corpus", preflight.needs_corpus.then(|| text(&campaign.path().join("corpus"))).transpose()?),
        ("--runs-dir", Some(text(&campaign.runs())?)),
        ("--shard-dir", Some(text(&campaign.shards())?)),
    ];
    command.extend(options.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value?])).flatten());
    command.extend(["--resume", "--defer-verdict"].map(String::from));
    Ok(Job {
        name: record.job.clone(),
        command,
        working_directory: text(&std::env::current_dir().map_err(failed)?)?,
        log_directory: text(&campaign.logs())?,
        shards: args.shards,
        parallelism: args.parallelism.unwrap_or(args.shards),
        cpus: args.cpus,
        memory: args.memory,
        retries: args.retries,
    })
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
