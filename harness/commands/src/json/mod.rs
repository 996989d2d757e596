//! The types that `--json` prints. `docs/schema/output.json` is generated from them, doc comments included.
//!
//! A field that is renamed or removed needs a new [`SCHEMA_VERSION`]. A field of type
//! `Option<Option<T>>` is absent in some modes of a command and nullable in the others.

mod clusters;
mod envelope;
#[cfg(test)]
mod generated_docs;
mod histories;
mod hunts;
mod runs;
mod shards;
mod simulation;
mod tools;
mod validation;

use serde::Serialize;

pub(crate) use clusters::*;
pub(crate) use envelope::*;
pub(crate) use histories::*;
pub(crate) use hunts::*;
pub(crate) use runs::*;
pub(crate) use shards::*;
pub(crate) use simulation::*;
pub(crate) use tools::*;
pub(crate) use validation::*;

/// The version in [`Envelope::schema`].
pub(crate) const SCHEMA_VERSION: u32 = 2;

/// The output of one command. Only the types listed below can be printed, so the schema is complete.
pub(crate) trait CommandOutput: Serialize {
    /// The value of [`Envelope::command`].
    const COMMAND: &'static str;
}

macro_rules! command_outputs {
    ($($command:literal => $output:ty,)*) => {
        $(impl CommandOutput for $output {
            const COMMAND: &'static str = $command;
        })*

        #[cfg(test)]
        fn command_schemas(generator: &mut schemars::SchemaGenerator) -> Vec<(&'static str, schemars::Schema)> {
            vec![$(($command, <$output as schemars::JsonSchema>::json_schema(generator))),*]
        }
    };
}

command_outputs! {
    "run" => RunOutput,
    "schedule" => ScheduleOutput,
    "conform" => ConformOutput,
    "suite" => SuiteOutput,
    "bisect" => BisectOutput,
    "hunt" => HuntReport,
    "shard" => ShardOutput,
    "merge" => MergeOutput,
    "campaign" => CampaignOutput,
    "replay" => ReplayOutput,
    "model" => ModelOutput,
    "validate" => ValidateOutput,
    "compare" => CompareOutput,
    "classify" => ClassifyOutput,
    "check" => CheckOutput,
    "generate" => GenerateOutput,
    "convert" => ConvertOutput,
    "reduce" => ReduceOutput,
    "up" => UpOutput,
    "down" => DownOutput,
    "ps" => PsOutput,
    "status" => StatusOutput,
    "ask" => OperationOutput,
    "load" => LoadOutput,
    "exec" => ExecOutput,
    "events" => EventsOutput,
    "logs" => LogsOutput,
    "fault" => FaultOutput,
    "heal" => HealOutput,
    "record" => RecordOutput,
    "bundle" => BundleOutput,
    "cleanup" => CleanupOutput,
    "clock" => ClockOutput,
    "diagram" => DiagramOutput,
    "doctor" => DoctorOutput,
    "explain" => ExplainOutput,
    "init" => InitOutput,
    "serve" => ServeOutput,
    "list" => ListOutput,
}

/// Converts an output to a JSON value, which sorts its keys.
pub(crate) fn to_value(output: &impl Serialize) -> serde_json::Value {
    serde_json::to_value(output).expect("outputs are plain data with string keys")
}
