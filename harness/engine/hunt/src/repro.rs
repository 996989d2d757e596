//! The repro file, which holds every input of a run except the code.
//!
//! The file is untrusted. Unknown keys, out-of-range values and oversized lists are rejected.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;
use std::ops::RangeInclusive;
use std::time::Duration;

use duress_core::plugin::{PluginCatalog, duration};
use duress_core::text::shorten;
use duress_fault::{Host, Leeway};
use duress_machine_sim::{Clocks, Crash, Disk, Latency, Network, RandomizedMessages, TimedFault, Transport};
use duress_scenario::{Scenario, fault_to_yaml};
use serde::{Deserialize, Serialize};
use smol_str::SmolStr;
use thiserror::Error;

use crate::{Case, Envelope, Gap, Property, ReproKind, Selection, WallClocks};
use numbers::NumbersRow;
use triggers::TriggerRow;

mod numbers;
mod triggers;

/// A finding that can be repeated.
#[derive(Clone, Debug, PartialEq)]
pub struct Repro {
    /// The version of Duress that wrote it, and the commit where that is known.
    pub version: String,
    /// The violated property.
    pub property: Property,
    /// A one-sentence description of the violation.
    pub summary: String,
    /// The hash of everything that happens in the run.
    pub trace_hash: u64,
    /// The run.
    pub case: Case,
}

/// An invalid repro file.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("{file}: {problem}")]
pub struct ReproError {
    file: String,
    problem: String,
}

/// The version of the format.
const FORMAT: u32 = 2;
/// The maximum file size, in bytes.
const MAX_FILE_BYTES: usize = 1 << 20;
const MAX_FAULTS: usize = 1_000;
const MAX_NAMES: usize = 1_000;
const MAX_OPERATIONS: usize = 100_000;
const MAX_EVENTS: u64 = 20_000_000;
const DAY: Duration = Duration::from_secs(24 * 3600);
const SECOND: Duration = Duration::from_secs(1);

#[derive(Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
struct File {
    format: u32,
    duress: String,
    violates: String,
    summary: String,
    trace_hash: String,
    scenario: serde_yaml::Value,
    schedule: Vec<TimedRow>,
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
#[serde(deny_unknown_fields)]
pub(crate) struct TimedRow {
    number: u64,
    at: Span,
    duration: Span,
    /// As in a scenario.
    fault: serde_yaml::Value,
    /// The trigger.
    #[serde(default, skip_serializing_if = "Option::is_none")]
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
    limits: BTreeMap<usize, u64>,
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
    crash: CrashRow,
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

impl Repro {
    /// The repro as a file.
    pub fn to_yaml(&self) -> String {
        let case = &self.case;
        let scenario = serde_yaml::from_str(&case.bare_scenario().to_stored_yaml());
        let file = File {
            format: FORMAT,
            duress: self.version.clone(),
            violates: self.property.name().into(),
            summary: self.summary.clone(),
            trace_hash: format!("{:016x}", self.trace_hash),
            scenario: scenario.expect("a scenario's text is YAML"),
            schedule: case.schedule.iter().map(write_timed).collect(),
            operations: SelectionRow {
                limits: case.operations.limits.clone(),
                skipped: case.operations.skipped.iter().copied().collect(),
                gaps: case.operations.gaps.iter().map(|(&(slot, n), gap)| (slot, n, Span(gap.until), gap.ok)).collect(),
                without: case.operations.excluded_keys.iter().map(ToString::to_string).collect(),
            },
            network: write_network(&case.network),
            chance: write_chance(&case.chance),
            numbers: numbers::write(&case.numbering),
            disk: DiskRow {
                sync: write_latency(case.disk.sync),
                crash: match case.disk.crash {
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
        let body = serde_yaml::to_string(&file).expect("a repro can be written as YAML");
        let envelope = Envelope::new(ReproKind::Case, self.property.name().into(), self.version.clone());
        format!(
            "{envelope}\n\
             # Repro of a simulated run, written by Duress {}. To replay it (--trace prints every step):\n\
             #   duress replay THIS-FILE\n\
             {CHECKSUM}{:016x}\n\
             {body}",
            self.version,
            checksum(&body)
        )
    }

    /// Whether [`parse`](Repro::parse) accepts the size of the file. A long run that is only partly shrunk has long lists.
    pub fn fits_a_file(&self) -> bool {
        self.to_yaml().len() <= MAX_FILE_BYTES
    }

    /// Whether the file has changed since it was written, apart from comments. `None` if it has no checksum.
    pub fn is_edited(text: &str) -> Option<bool> {
        let written = text.lines().find_map(|line| line.strip_prefix(CHECKSUM).or(line.strip_prefix(OLD_CHECKSUM)))?;
        Some(u64::from_str_radix(written.trim(), 16).ok() != Some(checksum(text)))
    }

    /// Parses a repro file. `file` is the name for error messages.
    ///
    /// # Errors
    /// If the file is malformed or describes an impossible run.
    pub fn parse(bytes: &[u8], file: &str, plugins: &PluginCatalog<'_>) -> Result<Repro, ReproError> {
        let read = || {
            if bytes.len() > MAX_FILE_BYTES {
                return Err(format!("the file exceeds the limit of {} KiB for repro files", MAX_FILE_BYTES >> 10));
            }
            Envelope::parse(bytes).map_err(|problem| truncate(&problem))?;
            let text = std::str::from_utf8(bytes).map_err(|e| format!("the file is not valid UTF-8: {e}"))?;
            let file: File = duress_yaml::from_str(text).map_err(|e| truncate(&e.to_string()))?;
            file.check(plugins)
        };
        read().map_err(|problem: String| ReproError { file: file.into(), problem })
    }
}

/// The comment that holds a file's checksum.
const CHECKSUM: &str = "# checksum (detects edits): ";
/// The same comment in files written by version 0.1.
const OLD_CHECKSUM: &str = "# checksum of the lines below, by which an edited file is known: ";

/// A checksum of the lines that aren't comments.
fn checksum(text: &str) -> u64 {
    let mut digest = duress_machine_sim::Digest::default();
    for line in text.lines().filter(|line| !line.starts_with('#')) {
        digest.write(line.trim_end().as_bytes());
    }
    digest.finish()
}

/// Truncates an error message, which may quote arbitrarily long input.
pub(crate) fn truncate(message: &str) -> String {
    shorten(message, 500).into_owned()
}

type ParseResult<T> = Result<T, String>;

impl File {
    fn check(self, plugins: &PluginCatalog<'_>) -> ParseResult<Repro> {
        if self.format != FORMAT {
            return Err(format!(
                "unsupported repro format {}; this version of Duress reads format {FORMAT}",
                self.format
            ));
        }
        let name = |text: &str, field: &str, max_length: usize| {
            let fits = !text.is_empty() && text.len() <= max_length && !text.chars().any(char::is_control);
            if fits { Ok(text.to_owned()) } else { Err(format!("{field} must be a short string")) }
        };
        let scenario = serde_yaml::to_string(&self.scenario).map_err(|e| truncate(&e.to_string()))?;
        let scenario = Scenario::parse(&scenario, "embedded scenario", &[], plugins).map_err(|e| e.to_string())?;
        if scenario.seed.is_none() {
            return Err("the embedded scenario has no `seed`, so it cannot be replayed".into());
        }
        check_count("operations.skipped", self.operations.skipped.len(), MAX_OPERATIONS)?;
        check_count("operations.gaps", self.operations.gaps.len(), MAX_OPERATIONS)?;
        check_count("operations.without", self.operations.without.len(), MAX_OPERATIONS)?;
        check_count("operations.limits", self.operations.limits.len(), MAX_OPERATIONS)?;
        let hosts: BTreeSet<Host> = scenario.host_names().into_iter().collect();
        let schedule = read_schedule(&self.schedule, &hosts, &scenario, true)?;
        if !(1..=MAX_EVENTS).contains(&self.max_events) {
            return Err(format!("max_events must be from 1 to {MAX_EVENTS}"));
        }
        if self.clocks.drift_ppm > 500_000 {
            return Err("clocks.drift_ppm must be at most 500000".into());
        }
        let chance = read_chance(self.chance.as_ref(), &hosts)?;
        let hexadecimal = self.trace_hash.len() == 16 && self.trace_hash.bytes().all(|b| b.is_ascii_hexdigit());
        let trace_hash = hexadecimal.then(|| u64::from_str_radix(&self.trace_hash, 16).ok());
        let case = Case {
            schedule,
            operations: Selection {
                limits: self.operations.limits,
                skipped: self.operations.skipped.into_iter().collect(),
                gaps: self
                    .operations
                    .gaps
                    .into_iter()
                    .map(|(slot, n, Span(until), ok)| ((slot, n), Gap { until, ok }))
                    .collect(),
                excluded_keys: self.operations.without.into_iter().map(SmolStr::from).collect(),
            },
            network: read_network(&self.network)?,
            chance,
            numbering: numbers::read(self.numbers.as_ref(), &hosts)?,
            disk: Disk {
                sync: read_latency("disk.sync", &self.disk.sync)?,
                crash: match self.disk.crash {
                    CrashRow::Kill => Crash::Kill,
                    CrashRow::Power => Crash::Power,
                    CrashRow::Either => Crash::Either,
                },
                corruption: share("disk.corruption", self.disk.corruption)?,
            },
            clocks: Clocks { offset: self.clocks.offset.0, drift_ppm: self.clocks.drift_ppm },
            wall_clocks: self.clocks.wall.as_ref().map(read_wall_clocks).transpose()?,
            startup: read_latency("startup", &self.startup)?,
            fence_delay: self.fence_delay.as_ref().map(|row| read_latency("fence_delay", row)).transpose()?,
            max_events: self.max_events,
            counts_bytes: false,
            scenario,
        };
        Ok(Repro {
            version: name(&self.duress, "duress", 64)?,
            property: Property::stored(&name(&self.violates, "violates", 64)?, &case.scenario),
            summary: duress_logs::one_line(&self.summary, 1_000),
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
