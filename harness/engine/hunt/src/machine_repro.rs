//! The [repro](crate::Repro) of simulated state machines, which holds every input of a run except the code.
//!
//! The file is untrusted. Unknown keys, out-of-range values and oversized lists are rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;
use std::ops::RangeInclusive;
use std::time::Duration;

use duress_core::migration;
use duress_core::plugin::{PluginCatalog, duration};
use duress_core::text::shorten;
use duress_fault::{Host, Leeway};
use duress_machine_sim::{Clocks, Crash, Disk, Latency, Network, RandomizedMessages, TimedFault, Transport};
use duress_scenario::{Scenario, fault_to_yaml};
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;

use crate::repro::ReproError;
use crate::repro::{MAX_FILE_BYTES, truncate};
use crate::{Case, Gap, Property, Rate, Repro, ReproFinding, Selection, WallClocks};
use numbers::NumbersRow;
use triggers::TriggerRow;

mod numbers;
mod triggers;

/// A repro of state machines, as the simulator runs it.
#[derive(Clone, Debug, PartialEq)]
pub struct MachineRepro {
    /// The version of Duress that wrote it, and the commit where that is known.
    pub version: String,
    /// The violated property.
    pub property: Property,
    /// The kind of failure. Empty if the checker draws no distinction.
    pub signature: String,
    /// A one-sentence description of the violation.
    pub summary: String,
    /// The hash of everything that happens in the run.
    pub trace_hash: u64,
    /// How often nearby runs showed the violation, if that was measured.
    pub rate: Option<Rate>,
    /// The run.
    pub case: Case,
}

const MAX_FAULTS: usize = 1_000;
const MAX_NAMES: usize = 1_000;
const MAX_OPERATIONS: usize = 100_000;
const MAX_EVENTS: u64 = 20_000_000;
const DAY: Duration = Duration::from_secs(24 * 3600);
const SECOND: Duration = Duration::from_secs(1);

#[derive(Deserialize)]
struct File {
    finding: ReproFinding,
    faults: Vec<TimedRow>,
    recording: Recording,
    #[serde(flatten)]
    scenario: serde_yaml::Mapping,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Recording {
    /// [`Repro`] reads and writes the format.
    #[serde(rename = "format", skip_serializing)]
    _format: IgnoredAny,
    version: String,
    #[serde(default)]
    rate: Option<Rate>,
    machines: Inputs,
    /// It covers the other lines, so it is added last.
    #[serde(rename = "checksum", default, skip_serializing)]
    _checksum: IgnoredAny,
}

/// The inputs of a run beyond its scenario and its faults.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct Inputs {
    trace_hash: String,
    operations: SelectionRow,
    network: NetworkRow,
    /// The messages whose delivery is randomized. Default: all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    chance: Option<Vec<ChanceRow>>,
    /// The numbers of messages and syncs, by send time. Default: sequential numbers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    numbers: Option<Vec<NumbersRow>>,
    disk: DiskRow,
    clocks: ClocksRow,
    startup: LatencyRow,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    fence_delay: Option<LatencyRow>,
    max_events: u64,
}

/// The randomized messages of one link, as inclusive ranges of message numbers.
#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct ChanceRow {
    from: String,
    to: String,
    messages: Vec<(u64, u64)>,
}

#[derive(Deserialize, Serialize)]
pub(crate) struct TimedRow {
    number: u64,
    at: Span,
    duration: Span,
    /// The kind and its parameters, as in a scenario. Its parser refuses unknown keys.
    #[serde(flatten)]
    fault: serde_yaml::Value,
    /// The trigger.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "serde_yaml::with::singleton_map_recursive")]
    when: Option<TriggerRow>,
    /// The adjustment that is allowed if the fault matches no host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    leeway: Option<LeewayRow>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
enum LeewayRow {
    Time,
    TimeAndAim,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct SelectionRow {
    /// The slots whose operations end early, each with its number of operations.
    limits: Vec<(usize, u64)>,
    skipped: Vec<(usize, u64)>,
    /// Skipped operations that leave a gap: slot, index, end time, and whether they count as successful.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    gaps: Vec<(usize, u64, Span, bool)>,
    /// Keys that are left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    without: Vec<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct LatencyRow {
    low: Span,
    high: Span,
    spikes: f64,
    spike: Span,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct NetworkRow {
    latency: LatencyRow,
    spread: f64,
    datagrams: bool,
    loss: f64,
    duplicate: f64,
    reorder: f64,
    reorder_by: Span,
    /// Missing in files whose runs kept powered-off and suspended hosts on the network.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    silent_hosts: bool,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "kebab-case")]
enum CrashRow {
    Kill,
    Power,
    Either,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct DiskRow {
    sync: LatencyRow,
    on_kill: CrashRow,
    corruption: f64,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct ClocksRow {
    offset: Span,
    drift_ppm: u32,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    wall: Option<WallClocksRow>,
}

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct WallClocksRow {
    offset: Span,
    #[serde(default)]
    step_every: Option<Span>,
}

/// A duration, written to the nanosecond: `1s 500ms`.
pub(crate) struct Span(pub(crate) Duration);

impl Serialize for Span {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&duration::exact(self.0))
    }
}

impl<'de> Deserialize<'de> for Span {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Span, D::Error> {
        let text = String::deserialize(deserializer)?;
        let shown = shorten(&text, 40);
        let error = |field: &str| serde::de::Error::custom(format!("`{shown}` is {field}"));
        match duration::parse(&text) {
            None => Err(error("not a duration such as 1s or 250ms")),
            Some(duration) if duration > DAY => Err(error("longer than a day")),
            Some(duration) => Ok(Span(duration)),
        }
    }
}

impl MachineRepro {
    /// The repro as a file.
    pub fn to_repro(&self) -> Repro {
        let case = &self.case;
        let machines = Inputs {
            trace_hash: format!("{:016x}", self.trace_hash),
            operations: SelectionRow {
                limits: case.operations.limits.clone().into_iter().collect(),
                skipped: case.operations.skipped.iter().copied().collect(),
                gaps: case.operations.gaps.iter().map(|(&(slot, n), gap)| (slot, n, Span(gap.until), gap.ok)).collect(),
                without: case.operations.excluded_keys.iter().map(ToString::to_string).collect(),
            },
            network: write_network(&case.network),
            chance: write_chance(&case.chance),
            numbers: numbers::write(&case.numbering),
            disk: DiskRow {
                sync: write_latency(case.disk.sync),
                on_kill: match case.disk.crash {
                    Crash::Kill => CrashRow::Kill,
                    Crash::Power => CrashRow::Power,
                    Crash::Either => CrashRow::Either,
                },
                corruption: case.disk.corruption,
            },
            clocks: ClocksRow {
                offset: Span(case.clocks.offset),
                drift_ppm: case.clocks.drift_ppm,
                wall: case
                    .wall_clocks
                    .map(|wall| WallClocksRow { offset: Span(wall.offset), step_every: wall.step_every.map(Span) }),
            },
            startup: write_latency(case.startup),
            fence_delay: case.fence_delay.map(write_latency),
            // A run outside a hunt may have a higher limit than the parser accepts.
            max_events: case.max_events.min(MAX_EVENTS),
        };
        let recording = Recording {
            _format: IgnoredAny,
            version: self.version.clone(),
            rate: self.rate,
            machines,
            _checksum: IgnoredAny,
        };
        let finding = ReproFinding {
            property: self.property.name().into(),
            signature: self.signature.clone(),
            summary: self.summary.clone(),
            remarks: Vec::new(),
        };
        let mut scenario: serde_yaml::Mapping =
            serde_yaml::from_str(&case.bare_scenario().to_stored_yaml()).expect("a scenario's text is a map");
        let faults: Vec<TimedRow> = case.schedule.iter().map(write_timed).collect();
        scenario.insert("faults".into(), serde_yaml::to_value(faults).expect("a schedule is plain data"));
        let mut repro = Repro::new(&finding, scenario, &recording);
        repro.append("checksum", &format!("{:016x}", checksum(repro.as_str())));
        repro
    }

    /// Whether [`parse`](MachineRepro::parse) accepts the size of the file. A long run that is only partly shrunk has long lists.
    pub fn fits_a_file(&self) -> bool {
        self.to_repro().as_str().len() <= MAX_FILE_BYTES
    }

    /// Whether a file is as it was written, apart from comments. `None` if it has no checksum.
    pub fn matches_checksum(text: &str) -> Option<bool> {
        let starts = [[CHECKSUM].as_slice(), &migration::repro::CHECKSUM_COMMENTS].concat();
        let written = text.lines().find_map(|line| starts.iter().find_map(|start| line.strip_prefix(start)))?;
        Some(u64::from_str_radix(written.trim().trim_matches('"'), 16).ok() == Some(checksum(text)))
    }

    /// Parses a repro file. `file` is the name for error messages.
    ///
    /// # Errors
    /// If the file is malformed or describes an impossible run.
    pub fn parse(bytes: &[u8], file: &str, plugins: &PluginCatalog<'_>) -> Result<MachineRepro, ReproError> {
        let read = || {
            let repro = Repro::open(bytes)?.ok_or(ReproError::NoFinding)?;
            if !repro.is_of_machines() {
                return Err(ReproError::NotOfMachines);
            }
            repro.read::<File>()?.check(plugins).map_err(ReproError::Malformed)
        };
        read().map_err(|error| ReproError::InFile { file: file.into(), source: error.into() })
    }
}

/// The start of the line that holds a file's checksum.
const CHECKSUM: &str = "  checksum: ";

/// A checksum of the other lines that aren't comments.
fn checksum(text: &str) -> u64 {
    let mut digest = duress_machine_sim::Digest::default();
    for line in text.lines().filter(|line| !line.starts_with('#') && !line.starts_with(CHECKSUM)) {
        digest.write(line.trim_end().as_bytes());
    }
    digest.finish()
}

type ParseResult<T> = Result<T, String>;

impl File {
    fn check(self, plugins: &PluginCatalog<'_>) -> ParseResult<MachineRepro> {
        let File { finding, faults, recording: Recording { version, rate, machines: inputs, .. }, mut scenario } = self;
        scenario.insert("faults".into(), "none".into());
        let name = |text: &str, field: &str, max_length: usize| {
            let fits = !text.is_empty() && text.len() <= max_length && !text.chars().any(char::is_control);
            if fits { Ok(text.to_owned()) } else { Err(format!("{field} must be a short string")) }
        };
        let scenario = serde_yaml::to_string(&scenario).map_err(|e| truncate(&e.to_string()))?;
        let scenario = Scenario::parse(&scenario, "embedded scenario", &[], plugins).map_err(|e| e.to_string())?;
        if scenario.seed.is_none() {
            return Err("the embedded scenario has no `seed`, so it cannot be replayed".into());
        }
        check_count("operations.skipped", inputs.operations.skipped.len(), MAX_OPERATIONS)?;
        check_count("operations.gaps", inputs.operations.gaps.len(), MAX_OPERATIONS)?;
        check_count("operations.without", inputs.operations.without.len(), MAX_OPERATIONS)?;
        check_count("operations.limits", inputs.operations.limits.len(), MAX_OPERATIONS)?;
        let hosts: BTreeSet<Host> = scenario.host_names().into_iter().collect();
        let schedule = read_schedule(&faults, &hosts, &scenario, true)?;
        if !(1..=MAX_EVENTS).contains(&inputs.max_events) {
            return Err(format!("max_events must be from 1 to {MAX_EVENTS}"));
        }
        if inputs.clocks.drift_ppm > 500_000 {
            return Err("clocks.drift_ppm must be at most 500000".into());
        }
        let chance = read_chance(inputs.chance.as_ref(), &hosts)?;
        let hexadecimal = inputs.trace_hash.len() == 16 && inputs.trace_hash.bytes().all(|b| b.is_ascii_hexdigit());
        let trace_hash = hexadecimal.then(|| u64::from_str_radix(&inputs.trace_hash, 16).ok());
        let case = Case {
            schedule,
            operations: Selection {
                limits: inputs.operations.limits.into_iter().collect(),
                skipped: inputs.operations.skipped.into_iter().collect(),
                gaps: inputs
                    .operations
                    .gaps
                    .into_iter()
                    .map(|(slot, n, Span(until), ok)| ((slot, n), Gap { until, ok }))
                    .collect(),
                excluded_keys: inputs.operations.without.into_iter().map(SmolStr::from).collect(),
            },
            network: read_network(&inputs.network)?,
            chance,
            numbering: numbers::read(inputs.numbers.as_ref(), &hosts)?,
            disk: Disk {
                sync: read_latency("disk.sync", &inputs.disk.sync)?,
                crash: match inputs.disk.on_kill {
                    CrashRow::Kill => Crash::Kill,
                    CrashRow::Power => Crash::Power,
                    CrashRow::Either => Crash::Either,
                },
                corruption: share("disk.corruption", inputs.disk.corruption)?,
            },
            clocks: Clocks { offset: inputs.clocks.offset.0, drift_ppm: inputs.clocks.drift_ppm },
            wall_clocks: inputs.clocks.wall.as_ref().map(read_wall_clocks).transpose()?,
            startup: read_latency("startup", &inputs.startup)?,
            fence_delay: inputs.fence_delay.as_ref().map(|row| read_latency("fence_delay", row)).transpose()?,
            max_events: inputs.max_events,
            counts_bytes: false,
            scenario,
        };
        Ok(MachineRepro {
            version: name(&version, "recording.version", 64)?,
            property: Property::stored(&name(&finding.property, "finding.property", 64)?, &case.scenario),
            signature: duress_logs::one_line(&finding.signature, 1_000),
            summary: duress_logs::one_line(&finding.summary, 1_000),
            rate,
            trace_hash: trace_hash.flatten().ok_or("trace_hash must be 16 hexadecimal digits")?,
            case,
        })
    }
}

fn check_count(field: &str, count: usize, max: usize) -> ParseResult<()> {
    if count <= max { Ok(()) } else { Err(format!("{field} has {count} entries; the maximum is {max}")) }
}

fn share(field: &str, share: f64) -> ParseResult<f64> {
    if (0.0..=1.0).contains(&share) { Ok(share) } else { Err(format!("{field} must be from 0 to 1")) }
}

fn write_latency(latency: Latency) -> LatencyRow {
    let Latency { low, high, spikes, spike } = latency;
    LatencyRow { low: Span(low), high: Span(high), spikes, spike: Span(spike) }
}

fn read_latency(field: &str, row: &LatencyRow) -> ParseResult<Latency> {
    if row.low.0 > row.high.0 {
        return Err(format!("{field}.low must not exceed {field}.high"));
    }
    if row.high.0.saturating_add(row.spike.0) > 100 * SECOND {
        return Err(format!("{field} is longer than 100 s"));
    }
    let spikes = share(&format!("{field}.spikes"), row.spikes)?;
    Ok(Latency { low: row.low.0, high: row.high.0, spikes, spike: row.spike.0 })
}

fn read_wall_clocks(row: &WallClocksRow) -> ParseResult<WallClocks> {
    match row.step_every {
        Some(Span(Duration::ZERO)) => Err("clocks.wall.step_every must not be zero".into()),
        _ => Ok(WallClocks { offset: row.offset.0, step_every: row.step_every.as_ref().map(|every| every.0) }),
    }
}

fn write_network(network: &Network) -> NetworkRow {
    NetworkRow {
        latency: write_latency(network.latency),
        spread: network.spread,
        datagrams: network.transport == Transport::Datagram,
        loss: network.loss,
        duplicate: network.duplicate,
        reorder: network.reorder,
        reorder_by: Span(network.reorder_by),
        silent_hosts: network.silent_hosts,
    }
}

fn read_network(row: &NetworkRow) -> ParseResult<Network> {
    if !(1.0..=1_000.0).contains(&row.spread) {
        return Err("network.spread must be from 1 to 1000".into());
    }
    Ok(Network {
        latency: read_latency("network.latency", &row.latency)?,
        spread: row.spread,
        transport: if row.datagrams { Transport::Datagram } else { Transport::Stream },
        loss: share("network.loss", row.loss)?,
        duplicate: share("network.duplicate", row.duplicate)?,
        reorder: share("network.reorder", row.reorder)?,
        reorder_by: row.reorder_by.0,
        silent_hosts: row.silent_hosts,
    })
}

fn write_chance(chance: &RandomizedMessages) -> Option<Vec<ChanceRow>> {
    let RandomizedMessages::Only(links) = chance else { return None };
    let row = |((from, to), ranges): (&(Host, Host), &Vec<RangeInclusive<u64>>)| ChanceRow {
        from: from.to_string(),
        to: to.to_string(),
        messages: ranges.iter().map(|range| (*range.start(), *range.end())).collect(),
    };
    Some(links.iter().map(row).collect())
}

fn read_chance(rows: Option<&Vec<ChanceRow>>, hosts: &BTreeSet<Host>) -> ParseResult<RandomizedMessages> {
    let Some(rows) = rows else { return Ok(RandomizedMessages::All) };
    check_count("chance", rows.len(), MAX_NAMES)?;
    let mut links = BTreeMap::new();
    for (number, ChanceRow { from, to, messages }) in rows.iter().enumerate() {
        let host = |name: &String| {
            let unknown = || format!("chance[{number}]: unknown host `{}`", clip_name(name));
            hosts.get(name.as_str()).cloned().ok_or_else(unknown)
        };
        check_count(&format!("chance[{number}].messages"), messages.len(), MAX_NAMES)?;
        if let Some((first, last)) = messages.iter().find(|(first, last)| first > last) {
            return Err(format!("chance[{number}].messages: invalid range from {first} to {last}"));
        }
        let ranges = messages.iter().map(|(first, last)| *first..=*last).collect();
        if links.insert((host(from)?, host(to)?), ranges).is_some() {
            return Err(format!("chance[{number}]: duplicate link"));
        }
    }
    Ok(RandomizedMessages::Only(links))
}

pub(crate) fn write_timed(timed: &TimedFault) -> TimedRow {
    let fault = fault_to_yaml(&timed.fault);
    let when = timed.when.as_ref().map(TriggerRow::new);
    TimedRow {
        number: timed.number,
        at: Span(timed.at),
        duration: Span(timed.duration),
        fault,
        when,
        leeway: match timed.leeway {
            Leeway::None => None,
            Leeway::Time => Some(LeewayRow::Time),
            Leeway::TimeAndTarget => Some(LeewayRow::TimeAndAim),
        },
    }
}

/// Whether the case's faults would parse from a repro file. After shrinking, they may name hosts that no longer exist.
pub(crate) fn has_valid_faults(case: &Case) -> bool {
    let hosts = case.scenario.host_names().into_iter().collect();
    case.schedule.iter().map(write_timed).all(|row| {
        // Reading a file is lenient about faults that need more nodes, but a new file must not have any.
        let fits = serde_yaml::to_string(&row.fault).is_ok_and(|fault| case.scenario.fault(&fault, "fault").is_ok());
        fits && read_timed(&row, &hosts, &case.scenario, true).is_ok()
    })
}

fn clip_name(name: &str) -> String {
    name.chars().filter(|c| !c.is_control()).take(40).collect()
}

pub(crate) fn read_schedule(
    rows: &[TimedRow],
    hosts: &BTreeSet<Host>,
    scenario: &Scenario,
    for_machines: bool,
) -> ParseResult<Vec<TimedFault>> {
    check_count("schedule", rows.len(), MAX_FAULTS)?;
    if rows.iter().map(|row| row.number).collect::<BTreeSet<u64>>().len() < rows.len() {
        return Err("two faults in the schedule have the same number".into());
    }
    rows.iter().map(|row| read_timed(row, hosts, scenario, for_machines)).collect()
}

fn read_timed(
    row: &TimedRow,
    hosts: &BTreeSet<Host>,
    scenario: &Scenario,
    for_machines: bool,
) -> ParseResult<TimedFault> {
    let trigger = |when: &TriggerRow| when.read(hosts, scenario).map_err(|why| format!("fault {}: {why}", row.number));
    let fault = serde_yaml::to_string(&row.fault).map_err(|e| truncate(&e.to_string()))?;
    let fault =
        scenario.stored_fault(&fault, &format!("fault {}", row.number)).map_err(|e| truncate(&e.to_string()))?;
    let timed = TimedFault {
        number: row.number,
        at: row.at.0,
        duration: row.duration.0,
        fault,
        when: row.when.as_ref().map(trigger).transpose()?,
        leeway: match row.leeway {
            None => Leeway::None,
            Some(LeewayRow::Time) => Leeway::Time,
            Some(LeewayRow::TimeAndAim) => Leeway::TimeAndTarget,
        },
    };
    match duress_machine_sim::unsupported(&timed).filter(|_| for_machines) {
        Some(feature) => Err(format!("fault {}: the simulator does not support {feature}", row.number)),
        None => Ok(timed),
    }
}
