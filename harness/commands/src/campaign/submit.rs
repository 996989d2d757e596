//! `duress campaign submit`: validates a command, and submits its shards.

use std::path::PathBuf;

use clap::{Args, Parser};
use duress_campaign::batch::{
    BatchEngine, Campaign, EngineKind, Kubernetes, PodOptions, Preflight, Record, Reply, Resources, Slurm,
};
use duress_campaign::shards::Shard;
use duress_engine::{Failure, program};
use duress_report::text::shell_path;
use duress_secrets::secrets::Secrets;

use super::{CampaignArgs, output, refuse};
use crate::check::input::size;
use crate::{console, hunt, json, suite, validate};

/// The options that the campaign sets for each shard, and those that all shards would apply to the same file.
const RESERVED: &str =
    "--shard --shard-dir --defer-verdict --resume --runs-dir --json --junit --sarif --markdown --bisect --";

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
    let campaign = Campaign::new(&args.campaign.directory)?;
    let preflight = preflight(args)?;
    let mut record = Record::new(kind, args.pods.namespace.clone(), args.shards, args.command.clone());
    let engine = engine(args, &campaign, &record, &preflight)?;
    let SubmitArgs { parallelism, cpus, memory, retries, .. } = *args;
    let resources = Resources { program: args.program.clone(), parallelism, cpus, memory, retries };
    let definition = engine.definition(&campaign.plan(&mut record, &preflight, &resources)?)?;
    let mut reply = None;
    if !args.dry_run {
        if let Some(previous) = campaign.record()? {
            previous.require_ended(&*args.campaign.engine(&previous)?)?;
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

/// Validates the command here, so that a mistake does not wait in a queue and then fail every shard.
fn preflight(args: &SubmitArgs) -> Result<Preflight, Failure> {
    let is_reserved = |word: &&String| RESERVED.split(' ').any(|flag| word.split('=').next() == Some(flag));
    if let Some(word) = args.command.iter().take_while(|word| *word != "--").find(is_reserved) {
        return Err(Failure::Usage(format!(
            "remove {word} from the command: the campaign controls the shards' files, and `campaign collect` reports"
        )));
    }
    if let Some(secret) = Secrets::in_arguments(&args.command).distinctive().next() {
        return Err(Failure::Usage(format!(
            "the command has a secret ({}), which the scheduler would show to other users; move it to the scenario or to \
             a .env file",
            secret.origin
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
    let mount_path = campaign.shared_volume(volume_path.as_deref(), preflight)?;
    if preflight.starts_processes && !privileged {
        eprintln!(
            "warning: real processes and simulated programs need namespaces, which most clusters deny to an ordinary \
             container; add --privileged"
        );
    }
    let user = (nix::unistd::getuid().as_raw(), nix::unistd::getgid().as_raw());
    let pods = PodOptions { image, volume_claim: volume_claim.clone(), mount_path, privileged: *privileged, user };
    Ok(Box::new(Kubernetes { pods, ..args.campaign.kubernetes(record) }))
}
