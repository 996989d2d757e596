//! The `limits` key: timeouts and resource bounds of a run.

use std::time::Duration;

use duress_core::plugin::{Opt, Opts, PluginCatalog};
use serde_yaml::Value;

use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::origin::Origin;
use crate::plugin_options::OptionReader;
use crate::yaml::{map_of_set, optional, time};
use crate::{Heal, KnownFinding, Target};

const MAX_EVENTS: u64 = 50_000_000;

/// The resource limits and service requirements of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct Limits {
    /// With fewer successful operations than this the verdict is unknown.
    pub min_ok: u64,
    /// The minimum availability during the main phase, in percent. Not checked by default.
    pub min_available: Option<f64>,
    /// The maximum latency of a successful operation. Not checked by default.
    pub max_latency: Option<Duration>,
    /// The maximum average number of node messages per operation. Not checked by default.
    pub max_messages: Option<f64>,
    /// How long the target may take to answer again when everything is healed.
    pub recovery: Duration,
    /// The order of healing. By default a run heals everything at once, and a hunt chooses per run if the target has a
    /// [quorum](Target::quorum).
    pub heal: Option<Heal>,
    /// The length of a round, after which all faults are healed and the target must recover. By default the main phase
    /// is one round.
    pub round: Option<Duration>,
    /// How long checking may take.
    pub check_time: Duration,
    /// How much memory checking may take, in MiB.
    pub check_memory_mb: u64,
    /// The maximum number of history events. Reaching it ends the workload.
    pub history_events: u64,
    /// The violations that do not fail a hunt or a suite. A file has them under its own top-level key.
    pub known_findings: Vec<KnownFinding>,
}

/// The declarations from which limits are read and documented.
pub(crate) static LIMITS: &[Opt] = &[
    Opt::integer(
        "min_ok",
        0..=MAX_EVENTS,
        10,
        "The minimum number of successful operations. With fewer, the verdict is unknown.",
    ),
    Opt::percent(
        "min_available",
        0.0,
        "The minimum availability during the main phase. A run below it is invalid. Not checked by default.",
    )
    .unset(),
    Opt::millis(
        "max_latency",
        1..=3_600_000,
        1_000,
        "The maximum latency of a successful operation in the main phase. A run above it is invalid. Not \
         checked by default.",
    )
    .unset(),
    Opt::number(
        "max_messages",
        0.0..=1e9,
        30.0,
        "The maximum average number of messages that nodes send per operation. A run above it is invalid. Not \
         checked by default.",
    )
    .unset(),
    Opt::millis(
        "recovery",
        1_000..=3_600_000,
        20_000,
        "The time within which the target must respond after all faults are healed.",
    ),
    Opt::choice(
        "heal",
        &[("all", "heal all nodes at once"), ("quorum", "heal one quorum first, which must serve on its own")],
        "The order of healing after the main phase. By default a run uses `all` and a hunt tries both.",
    )
    .unset(),
    Opt::millis(
        "round",
        1_000..=86_400_000,
        10_000,
        "Divides the main phase into rounds of this length. After each, all faults are healed and the target must \
         recover. By default there is one round.",
    )
    .unset(),
    Opt::millis(
        "check_time",
        1_000..=86_400_000,
        60_000,
        "The time limit for checking. If it is reached, the verdict is unknown.",
    ),
    Opt::integer("check_memory_mb", 16..=1 << 20, 2_048, "The memory limit for checking, in MiB."),
    Opt::integer(
        "history_events",
        1_000..=MAX_EVENTS,
        MAX_EVENTS,
        "The maximum number of history events. Reaching it ends the main phase.",
    ),
];

impl Default for Limits {
    fn default() -> Limits {
        Limits::from_options(&Opts::defaults(LIMITS))
    }
}

impl Limits {
    /// Builds limits from validated options.
    fn from_options(options: &Opts) -> Limits {
        Limits {
            min_ok: options.integer("min_ok"),
            min_available: options.maybe_number("min_available"),
            max_latency: options.maybe_duration("max_latency"),
            max_messages: options.maybe_number("max_messages"),
            recovery: options.duration("recovery"),
            heal: match options.get("heal") {
                duress_core::plugin::Value::Name(name) => {
                    Heal::ALL.iter().find(|(known, _)| known == name).map(|(_, heal)| *heal)
                }
                _ => None,
            },
            round: options.maybe_duration("round"),
            check_time: options.duration("check_time"),
            check_memory_mb: options.integer("check_memory_mb"),
            history_events: options.integer("history_events"),
            known_findings: Vec::new(),
        }
    }

    pub(crate) fn read(
        mut fields: Fields<'_>,
        target: &Target,
        plugins: &PluginCatalog<'_>,
        origin: Origin,
    ) -> Result<Limits, Problem> {
        let reader = OptionReader { plugin: "limits", options: LIMITS, facts: None, bugs: Vec::new(), plugins, origin };
        let options = reader.read(&mut fields)?;
        fields.finish("limits")?;
        if let Some(field) = fields.get("heal").and_then(Field::non_null).filter(|_| origin == Origin::User) {
            read_heal(&field, target, plugins)?;
        }
        Ok(Limits::from_options(&options))
    }

    pub(crate) fn write(&self) -> Value {
        map_of_set([
            ("min_ok", self.min_ok.into()),
            ("min_available", optional(self.min_available)),
            ("max_latency", optional(self.max_latency.map(time))),
            ("max_messages", optional(self.max_messages)),
            ("recovery", time(self.recovery)),
            ("heal", optional(self.heal.map(Heal::name))),
            ("round", optional(self.round.map(time))),
            ("check_time", time(self.check_time)),
            ("check_memory_mb", self.check_memory_mb.into()),
            ("history_events", self.history_events.into()),
        ])
    }
}

fn read_heal(field: &Field<'_>, target: &Target, plugins: &PluginCatalog<'_>) -> Result<Heal, Problem> {
    let heal = field.choice(Heal::ALL)?;
    if heal == Heal::Quorum && target.quorum().is_none() {
        let kind = target.kind();
        let nodes = target.nodes();
        let message = format!(
            "{}: this {kind} target of {nodes} nodes does not guarantee availability with nodes down",
            field.path
        );
        let default_facts =
            |plugin: &&&'static dyn duress_core::plugin::Target| plugin.facts(&Opts::defaults(plugin.options()));
        let with_quorum =
            plugins.targets.iter().find(|plugin| default_facts(plugin).is_ok_and(|facts| facts.quorum.is_some()));
        let example = with_quorum.map_or_else(String::new, |plugin| format!(", such as {}", plugin.name()));
        return Err(field
            .problem(message)
            .suggest(format!("remove `heal`, or choose a target with a quorum{example}")));
    }
    Ok(heal)
}
