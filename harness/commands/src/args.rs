//! Arguments shared by several commands: the scenario, run options and report options.

use std::path::{Path, PathBuf};

use clap::Args;
use duress_report::text::shell_word;
use duress_scenario::Options;

use crate::backends;

pub(crate) const RUN_EXAMPLES: &str = "\
Examples:
  # Five Paxos nodes for 30 s, under partitions, kills and pauses
  duress run
  duress run --duration 10s --faults loss,clock-jump,power-loss --nodes 3
  duress run --target primary-backup --set target.failover=timeout
  # A scenario file, in the deterministic simulator
  duress run examples/quorum-r1w1.yaml --backend sim --seed 7
  # The Compose project in this directory, with its own tests
  duress run . --backend sim --test e2e-tests

Options override the scenario file. --set accepts any scenario key by its dotted path. The history, logs and
HTML report are stored in duress-runs/SCENARIO/TIMESTAMP/.";

// The scenario to run: a file, options, or both.
#[derive(Clone, Debug, Default, Args)]
pub(crate) struct ScenarioArgs {
    /// A scenario file, or the file or directory of a Compose project; without one, the scenario is built from the options
    pub(crate) scenario: Option<PathBuf>,
    /// The system under test; see `list targets` [default: the first one listed, unless the current directory has a
    /// Compose project or a scenario]
    #[arg(long, value_name = "KIND")]
    pub(crate) target: Option<String>,
    /// Plant a bug in the target, to test that it is detected; see `list bugs`
    #[arg(long, value_name = "NAME")]
    pub(crate) bug: Option<String>,
    /// Override a scenario key, such as target.read_quorum=1; may be repeated
    #[arg(long = "set", value_name = "KEY=VALUE")]
    pub(crate) set: Vec<String>,
    /// The workload: register, lock, queue, bank, … (`list workloads`) [default: the first that the target supports]
    #[arg(long, value_name = "KIND")]
    pub(crate) workload: Option<String>,
    /// Fault kinds to schedule from the seed: loss, power-loss, clock-jump, … (`duress list faults`), or none [default:
    /// partition, kill, pause]
    #[arg(long, value_name = "KINDS", value_delimiter = ',')]
    pub(crate) faults: Option<Vec<String>>,
    /// The checkers to apply, such as queue,session; see `duress check --list-models` [default: the workload's own]
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    pub(crate) checkers: Option<Vec<String>>,
    /// Number of nodes [default: the target's; see `list targets`]
    #[arg(long, value_name = "N")]
    pub(crate) nodes: Option<String>,
    /// Number of concurrent client processes [default: 10]
    #[arg(long, value_name = "N")]
    pub(crate) concurrency: Option<String>,
    /// Total operations per second [default: unlimited]
    #[arg(long, value_name = "N")]
    pub(crate) rate: Option<String>,
    /// Seed for the operations and the fault schedule; a hunt uses consecutive seeds starting here [default: random,
    /// printed]
    #[arg(long, value_name = "N", value_parser = seed)]
    pub(crate) seed: Option<u64>,
    /// Directory for stored runs
    #[arg(long = "runs-dir", value_name = "DIR", default_value = "duress-runs")]
    pub(crate) out: PathBuf,
    /// Print the results as JSON instead of a summary
    #[arg(long)]
    pub(crate) json: bool,
}

impl ScenarioArgs {
    /// The files that no output may replace.
    pub(crate) fn inputs(&self) -> Vec<&Path> {
        Vec::from_iter(self.scenario.as_deref())
    }

    /// These arguments as options for the scenario parser. `time` is the value of `--duration`.
    pub(crate) fn options(&self, time: Option<&str>) -> Options {
        Options {
            target: self.target.clone(),
            bug: self.bug.clone(),
            workload: self.workload.clone(),
            faults: self.faults.as_ref().map(|kinds| kinds.join(",")),
            checkers: self.checkers.as_ref().map(|names| names.join(",")),
            duration: time.map(str::to_string),
            nodes: self.nodes.clone(),
            concurrency: self.concurrency.clone(),
            rate: self.rate.clone(),
            seed: self.seed.map(|seed| seed.to_string()),
            set: self.set.clone(),
        }
    }
}

fn seed(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("expected a whole number from 0 to {}", u64::MAX))
}

#[derive(Debug, Args)]
pub(crate) struct RunArgs {
    #[command(flatten)]
    pub(crate) scenario_args: ScenarioArgs,
    /// Duration of the workload [default: 30s]
    #[arg(long = "duration", value_name = "DURATION")]
    pub(crate) time: Option<String>,
    /// Where to run; sim is the deterministic simulator (see `list backends`)
    #[arg(long, value_name = "NAME", default_value = backends::default(), value_parser = backends::any())]
    pub(crate) backend: String,
    /// Stop soon after a non-linearizable register operation, or after transactions that violate their isolation level
    #[arg(long)]
    pub(crate) stop_on_violation: bool,
    /// Capture all frames between hosts, with their delivery status, in the run's capture.pcapng for tshark and
    /// Wireshark
    #[arg(long)]
    pub(crate) pcap: bool,
    /// Write every operation and fault as a trace that ui.perfetto.dev opens
    #[arg(long, value_name = "FILE")]
    pub(crate) perfetto: Option<PathBuf>,
    #[command(flatten)]
    pub(crate) project: ProjectArgs,
    #[command(flatten)]
    pub(crate) reports: ReportArgs,
}

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Your own tests")]
pub(crate) struct ProjectArgs {
    /// Run this service as the tests, like `docker compose run`; they may fail under faults, and must pass after healing
    #[arg(long, value_name = "SERVICE", conflicts_with = "workload")]
    pub(crate) test: Option<String>,
    /// A service, or a quoted command for this machine, that checks the data at the end of every run
    #[arg(long, value_name = "SERVICE|COMMAND", conflicts_with = "workload")]
    pub(crate) audit: Option<String>,
    /// Start with this release, and upgrade to the current one under traffic: its Compose file or directory, or the image
    /// of a service; images may be repeated
    #[arg(long, value_name = "PATH|SERVICE=IMAGE")]
    pub(crate) previous: Vec<String>,
    /// Run this command as the tests, in the current directory and against the published ports; with --test, in that
    /// service; without a project, once in each run
    #[arg(last = true, value_name = "COMMAND")]
    pub(crate) command: Vec<String>,
}

impl ProjectArgs {
    /// These arguments as the end of a command line.
    pub(crate) fn words(&self) -> Vec<String> {
        let mut words = Vec::new();
        for (flag, value) in [("--test", &self.test), ("--audit", &self.audit)] {
            if let Some(value) = value {
                words.push(format!("{flag} {}", shell_word(value)));
            }
        }
        words.extend(self.previous.iter().map(|release| format!("--previous {}", shell_word(release))));
        if !self.command.is_empty() {
            words.push("--".into());
            words.extend(self.command.iter().map(|word| shell_word(word).to_string()));
        }
        words
    }
}

// The report files to write.
#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Reports")]
pub(crate) struct ReportArgs {
    /// Do not write the HTML report, report.html
    #[arg(long)]
    pub(crate) no_report: bool,
    /// Write JUnit XML, with a test case for each guarantee
    #[arg(long, value_name = "FILE")]
    pub(crate) junit: Option<PathBuf>,
    /// Write SARIF, which code hosts use to annotate the scenario with findings
    #[arg(long, value_name = "FILE")]
    pub(crate) sarif: Option<PathBuf>,
    /// Write a Markdown summary, for example for a pull request comment
    #[arg(long, value_name = "FILE")]
    pub(crate) markdown: Option<PathBuf>,
}
