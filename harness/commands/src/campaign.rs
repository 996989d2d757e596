//! `duress campaign`: runs the shards of a command on Slurm or Kubernetes.

mod submit;

use std::path::PathBuf;
use std::process::ExitCode;

use clap::builder::{PossibleValuesParser, TypedValueParser};
use clap::{Args, Subcommand};
use duress_campaign::batch::{BatchEngine, Campaign, EngineKind, Kubernetes, Record, Slurm, Status};
use duress_campaign::shards::ranges;
use duress_checker_api::text;
use duress_engine::{Failure, exit, program, scenario};
use duress_hunt::statistics::grouped;
use duress_report::text::shell_path;

use crate::args::ReportArgs;
use crate::{console, json, merge, report_files};

pub(crate) const EXAMPLES: &str = "\
Examples:
  duress campaign submit /shared/paxos --engine slurm --shards 100 \\
    -- hunt paxos.yaml --runs 100000000 --keep-going
  duress campaign submit /shared/nightly --engine kubernetes --shards 8 \\
    --image example.org/duress:1 --volume-claim shared \\
    -- suite /shared/nightly/suite.yaml
  duress campaign status /shared/paxos
  duress campaign collect /shared/paxos --wait 12h --junit junit.xml

The engine retries a shard that was killed or had an infrastructure failure, and the shard resumes from its
checkpoint. A shard with a verdict is never retried. Submit the same command again to resume a campaign that was
cancelled or ran out of retries. See `duress explain campaigns`.";

#[derive(Debug, Subcommand)]
pub(crate) enum CampaignCommand {
    /// Submit a hunt, suite or matrix as a job with one task per shard
    #[command(after_help = EXAMPLES)]
    Submit(Box<submit::SubmitArgs>),
    /// Count the finished, running, waiting and stopped shards
    Status(CampaignArgs),
    /// Merge the results so far, and exit with their verdict
    Collect(CollectArgs),
    /// End the job, and keep the shards' checkpoints
    Cancel(CampaignArgs),
}

#[derive(Debug, Args)]
pub(crate) struct CampaignArgs {
    /// The campaign's directory, which this machine and all nodes share
    #[arg(value_name = "DIR")]
    directory: PathBuf,
    /// The batch engine; only `submit` requires it
    #[arg(long, value_name = "ENGINE", value_parser = PossibleValuesParser::new(["slurm", "kubernetes"]).map(kind))]
    engine: Option<EngineKind>,
    /// The configuration file of kubectl [default: kubectl's]
    #[arg(long, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
    /// The context in kubectl's configuration [default: the current one]
    #[arg(long, value_name = "NAME")]
    context: Option<String>,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    json: bool,
}

fn kind(name: String) -> EngineKind {
    if name == "slurm" { EngineKind::Slurm } else { EngineKind::Kubernetes }
}

#[derive(Debug, Args)]
pub(crate) struct CollectArgs {
    #[command(flatten)]
    campaign: CampaignArgs,
    /// First wait up to this long for the job to end
    #[arg(long, value_name = "DURATION")]
    wait: Option<String>,
    #[command(flatten)]
    reports: ReportArgs,
}

/// Refuses the first of these options that was given, because it belongs to the engine `owner`.
fn refuse(options: &[(&str, bool)], owner: EngineKind) -> Result<(), Failure> {
    match options.iter().find(|(_, given)| *given) {
        Some((flag, _)) => Err(Failure::Usage(format!("{flag} applies only to --engine {owner}"))),
        None => Ok(()),
    }
}

impl CampaignArgs {
    fn kubernetes(&self, record: &Record) -> Kubernetes {
        let kubeconfig = self.kubeconfig.clone();
        let context = self.context.clone();
        Kubernetes { kubeconfig, context, namespace: record.namespace.clone(), ..Kubernetes::default() }
    }

    /// The engine of a recorded job.
    fn engine(&self, record: &Record) -> Result<Box<dyn BatchEngine>, Failure> {
        if let Some(other) = self.engine.filter(|engine| *engine != record.engine) {
            let directory = self.directory.display();
            let engine = record.engine;
            return Err(Failure::Usage(format!("--engine {other}: the campaign in {directory} uses {engine}")));
        }
        if record.engine == EngineKind::Kubernetes {
            return Ok(Box::new(self.kubernetes(record)));
        }
        let options = [("--kubeconfig", self.kubeconfig.is_some()), ("--context", self.context.is_some())];
        refuse(&options, EngineKind::Kubernetes).map(|()| Box::new(Slurm::default()) as _)
    }

    fn open(&self) -> Result<(Campaign, Record, Box<dyn BatchEngine>), Failure> {
        let campaign = Campaign::new(&self.directory)?;
        let missing = || format!("{} has no campaign.json; start with `campaign submit`", self.directory.display());
        let record = campaign.record()?.ok_or_else(|| Failure::Usage(missing()))?;
        let engine = self.engine(&record)?;
        Ok((campaign, record, engine))
    }
}

fn output(campaign: &Campaign, record: &Record) -> json::CampaignOutput {
    json::CampaignOutput {
        engine: record.engine.to_string(),
        job: record.job.clone(),
        directory: campaign.path().display().to_string(),
        shards: record.shards,
        definition: None,
        status: None,
    }
}

pub(crate) fn campaign(command: &CampaignCommand) -> Result<ExitCode, Failure> {
    match command {
        CampaignCommand::Submit(args) => submit::submit(args).map(|()| ExitCode::SUCCESS),
        CampaignCommand::Status(args) => status(args).map(|()| ExitCode::SUCCESS),
        CampaignCommand::Collect(args) => collect(args),
        CampaignCommand::Cancel(args) => cancel(args).map(|()| ExitCode::SUCCESS),
    }
}

fn status(args: &CampaignArgs) -> Result<(), Failure> {
    let (campaign, record, engine) = args.open()?;
    let Status { finished, running, waiting, stopped, results, failed } = campaign.status(&*engine, &record)?;
    if args.json {
        let status = Some(json::CampaignStatusRow { finished, running, waiting, stopped, results, failed });
        console::json(None, &json::CampaignOutput { status, ..output(&campaign, &record) });
        return Ok(());
    }
    println!("Job {} on {}", record.job, record.engine);
    println!("Shards: {finished} finished, {running} running, {waiting} waiting, {} stopped", stopped.len());
    println!("Results so far: {}, of which {} failed", grouped(results), grouped(failed));
    if !stopped.is_empty() {
        println!("\nStopped shards: {}. To resume them, submit the same command again.", ranges(&stopped));
        match record.engine {
            EngineKind::Slurm => console::print_path("Logs", &campaign.logs()),
            EngineKind::Kubernetes => println!("Logs: kubectl logs --selector job-name={}", record.job),
        }
    }
    Ok(())
}

fn collect(args: &CollectArgs) -> Result<ExitCode, Failure> {
    report_files::begin(&args.reports, None, &Vec::from_iter(args.campaign.kubeconfig.as_deref()))?;
    let limit = args.wait.as_ref().map(|text| scenario::duration("--wait", text)).transpose()?;
    let (campaign, record, engine) = args.campaign.open()?;
    if let Some(limit) = limit
        && !record.wait(&*engine, limit, &|failure| eprintln!("warning: {failure}; trying again"))?
    {
        eprintln!("warning: job {} is still active at the end of --wait", record.job);
    }
    let Some(merged) = campaign.collect(&record)? else {
        let missing = (1..=record.shards).collect();
        let output = json::MergeOutput { shards: record.shards, missing, ..json::MergeOutput::unknown() };
        if args.campaign.json {
            console::json(None, &output);
        } else {
            println!("{}; see `{} campaign status {}`", output.headline, program::name(), shell_path(campaign.path()));
        }
        return Ok(ExitCode::from(exit::UNKNOWN));
    };
    merge::report(merged, &campaign.runs(), &args.reports, args.campaign.json)
}

fn cancel(args: &CampaignArgs) -> Result<(), Failure> {
    let (campaign, record, engine) = args.open()?;
    let active = engine.queue(&record.job, record.shards)?.active.len();
    engine.cancel(&record.job)?;
    if args.json {
        console::json(None, &output(&campaign, &record));
    } else {
        println!(
            "Cancelled job {}, in which {active} of {} {} active.",
            record.job,
            text::count(record.shards as usize, "shard"),
            text::pluralize(active, "was", "were")
        );
    }
    Ok(())
}
