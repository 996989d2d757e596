//! Reads and writes fault parameters: the keys other than those that select hosts or links.
//!
//! The same keys appear in a scripted fault, next to `links` or `hosts`, and in a plan, where they apply to all faults of
//! that kind.

use std::time::Duration;

use duress_core::plugin::duration;
use duress_deploy_api::traps::MAX_EXECUTIONS;
use duress_fault::{
    AdminFault, Checksum, ClockChange, Clocks, DataFault, DelayDistribution, DiskFault, DiskModel, DiskScope, Effect,
    HostFault, Kind, LinkFault, LookupFailure, Nanos, Preemption, Share,
};
use serde_yaml::Value;

use super::admin;
use crate::document;
use crate::error::Problem;
use crate::fields::{Field, Fields};
use crate::yaml::time;

const MAX_DELAY: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const MS: Duration = Duration::from_millis(1);
/// The maximum clock jump, in either direction.
const MAX_JUMP: Duration = Duration::from_secs(10 * 365 * 24 * 3600);

const SHAPES: &[(&str, DelayDistribution)] = &[
    ("constant", DelayDistribution::Constant),
    ("uniform", DelayDistribution::Uniform),
    ("normal", DelayDistribution::Normal),
    ("pareto", DelayDistribution::Pareto),
];
const CHECKSUMS: &[(&str, Checksum)] = &[("wrong", Checksum::Wrong), ("right", Checksum::Right)];
const MODELS: &[(&str, DiskModel)] = &[("ext4", DiskModel::Ext4), ("posix", DiskModel::Posix)];
const CLOCKS: &[(&str, Clocks)] = &[("wall", Clocks::Wall), ("monotonic", Clocks::Monotonic), ("all", Clocks::All)];

/// An example of a kind's required parameters; `None` if it has none.
pub(crate) fn example(kind: Kind) -> Option<&'static str> {
    Some(match kind {
        Kind::Delay => "by: 100ms",
        Kind::Loss | Kind::Duplicate | Kind::Corrupt => "share: 5%",
        Kind::Reorder => "share: 5%, by: 10ms",
        Kind::Bandwidth => "rate: 1mbit",
        Kind::BlackHole => "above: 576",
        Kind::Flap => "every: 200ms",
        Kind::Slow => "share: 10%",
        Kind::CrashLoop => "every: 20ms",
        Kind::Memory => "headroom: 1MB",
        Kind::Descriptors => "spare: 1",
        Kind::ClockJump => "by: -500ms",
        Kind::ClockRate => "by: 500ppm",
        Kind::ClockStrobe => "by: 200ms, every: 10ms",
        Kind::SlowDisk | Kind::Adversary => "by: 20ms",
        Kind::LostReply => "share: 20%",
        Kind::Preempt => "code: pthread_mutex_lock, by: 5ms",
        Kind::Byzantine => "share: 30%",
        Kind::Action => "name: compact",
        Kind::Restore => "age: 3s",
        Kind::Upgrade => "to: v2",
        _ => return None,
    })
}

/// Reads the effect of a fault of this kind. `owner` is the map that contains the fields.
pub(crate) fn read<'a>(kind: Kind, fields: &mut Fields<'a>, owner: &Field<'a>) -> Result<Effect, Problem> {
    let mut keys = ParameterReader { kind, fields, owner };
    let us = Duration::from_micros(1);
    Ok(match kind {
        Kind::Partition => Effect::Links(LinkFault::Cut),
        Kind::Reset => Effect::Links(match keys.fields.get("after") {
            None => LinkFault::Reset,
            Some(after) => LinkFault::ResetAfter { bytes: byte_count(&after)? },
        }),
        Kind::Delay => Effect::Links(keys.delay()?),
        Kind::Loss => Effect::Links(LinkFault::Loss(keys.share()?)),
        Kind::Duplicate => Effect::Links(LinkFault::Duplicate(keys.share()?)),
        Kind::Reorder => {
            let share = keys.share()?;
            let by = keys.required("by")?;
            Effect::Links(LinkFault::Reorder { share, by: by.duration(us..=MAX_DELAY)? })
        }
        Kind::Corrupt => {
            let share = keys.share()?;
            let checksum = keys.fields.get("checksum");
            let checksum = checksum.map_or(Ok(Checksum::Wrong), |field| field.choice(CHECKSUMS))?;
            Effect::Links(LinkFault::Corrupt { share, checksum })
        }
        Kind::Bandwidth => Effect::Links(LinkFault::Bandwidth { rate: bits(&keys.required("rate")?)? }),
        Kind::BlackHole => {
            Effect::Links(LinkFault::BlackHole { above: keys.required("above")?.integer(100..=65_000)? as u32 })
        }
        Kind::Flap => Effect::Links(LinkFault::Flap { every: keys.required("every")?.duration(MS..=HOUR)? }),
        Kind::Kill => Effect::Hosts(HostFault::Kill),
        Kind::Shutdown => Effect::Hosts(HostFault::Shutdown),
        Kind::Pause => Effect::Hosts(HostFault::Stop),
        Kind::Stall => Effect::Hosts(HostFault::StallThread),
        Kind::LostReply => Effect::Hosts(HostFault::LostReply(keys.share()?)),
        Kind::Failover => Effect::Hosts(HostFault::Failover),
        Kind::Recreate => Effect::Hosts(HostFault::Recreate),
        Kind::DnsFailure => {
            let how =
                keys.fields.get("how").map(|field| field.choice(&LookupFailure::ALL.map(|how| (how.name(), how))));
            Effect::Hosts(HostFault::DnsFailure(how.transpose()?.unwrap_or_default()))
        }
        Kind::Preempt => Effect::Hosts(HostFault::Preempt(keys.preemption()?)),
        Kind::Suspend => Effect::Hosts(HostFault::Suspend),
        Kind::NewAddress => Effect::Hosts(HostFault::NewAddress),
        Kind::Slow => Effect::Hosts(HostFault::Slow(keys.share()?)),
        Kind::CrashLoop => Effect::Hosts(HostFault::CrashLoop { every: keys.required("every")?.duration(MS..=HOUR)? }),
        Kind::Memory => Effect::Hosts(HostFault::Memory { headroom: bytes(&keys.required("headroom")?)? }),
        Kind::Descriptors => {
            Effect::Hosts(HostFault::Descriptors { spare: keys.required("spare")?.integer(0..=1_000_000)? as u32 })
        }
        Kind::ClockJump => {
            let by = signed(&keys.required("by")?)?;
            keys.clock(ClockChange::Jump(by))?
        }
        Kind::ClockRate => {
            let by = rate(&keys.required("by")?)?;
            keys.clock(ClockChange::Rate(by))?
        }
        Kind::ClockStrobe => {
            let by = signed(&keys.required("by")?)?;
            let every = keys.required("every")?.duration(MS..=HOUR)?;
            keys.clock(ClockChange::Strobe { by, every })?
        }
        Kind::ClockFreeze => keys.clock(ClockChange::Freeze)?,
        Kind::PowerLoss => {
            let [torn, reorder, model] = ["torn", "reorder", "model"].map(|key| keys.fields.get(key));
            Effect::Hosts(HostFault::PowerLoss {
                torn: torn.map_or(Ok(false), |field| field.flag())?,
                reorder: reorder.map_or(Ok(false), |field| field.flag())?,
                model: model.map_or(Ok(DiskModel::default()), |field| field.choice(MODELS))?,
            })
        }
        Kind::SlowDisk => {
            let by = keys.required("by")?.duration(MS..=MAX_DELAY)?;
            keys.disk(DiskFault::Slow(by))?
        }
        Kind::FullDisk => keys.disk(DiskFault::Full)?,
        Kind::ReadOnlyDisk => keys.disk(DiskFault::ReadOnly)?,
        Kind::SyncFails => keys.disk(DiskFault::SyncFails)?,
        Kind::SyncLies => keys.disk(DiskFault::SyncLies)?,
        Kind::BitFlip => admin::lasting_bit_flip(keys.fields)?
            .map_or(Effect::Hosts(HostFault::Disk(DiskFault::BitFlip)), Effect::Admin),
        Kind::ReadError => keys.disk(DiskFault::ReadError)?,
        Kind::WriteError => keys.disk(DiskFault::WriteError)?,
        Kind::Byzantine => Effect::Hosts(HostFault::Lie(keys.share()?)),
        Kind::Adversary => Effect::Hosts(HostFault::Stall(keys.required("by")?.duration(MS..=MAX_DELAY)?)),
        Kind::Action => Effect::Admin(admin::action(keys.fields, owner)?),
        Kind::AddNode => Effect::Admin(AdminFault::AddNode),
        Kind::RemoveNode => Effect::Admin(AdminFault::RemoveNode),
        Kind::ReplaceNode => Effect::Admin(AdminFault::ReplaceNode),
        Kind::Wipe => Effect::Admin(AdminFault::Data(DataFault::Wipe)),
        Kind::Restore => Effect::Admin(admin::restore(&keys.required("age")?)?),
        Kind::Upgrade => Effect::Admin(admin::named(kind, &keys.required("to")?)?),
        Kind::Damage => Effect::Admin(admin::damage(keys.fields.get("files"), keys.fields.get("how"))?),
    })
}

/// Refuses power losses that name different disk models: a disk has one model for the whole run.
pub(crate) fn check_one_model<'a>(faults: impl IntoIterator<Item = (HostFault, &'a Field<'a>)>) -> Result<(), Problem> {
    let mut models = faults.into_iter().filter_map(|(fault, field)| Some((fault.disk_model()?, field)));
    let Some((first, _)) = models.next() else { return Ok(()) };
    models.find(|(model, _)| *model != first).map_or(Ok(()), |(_, field)| {
        let problem = field.problem("the power losses mix the disk models ext4 (the default) and posix");
        Err(problem.suggest("give every power-loss of the scenario the same `model`"))
    })
}

struct ParameterReader<'k, 'f> {
    kind: Kind,
    fields: &'k mut Fields<'f>,
    owner: &'k Field<'f>,
}

impl<'f> ParameterReader<'_, 'f> {
    fn required(&mut self, key: &'static str) -> Result<Field<'f>, Problem> {
        // Register `clocks` first, so that it is not reported as unknown when `key` is missing.
        if self.kind.name().starts_with("clock-") {
            let _ = self.fields.get("clocks");
        }
        self.fields.get(key).ok_or_else(|| {
            let problem = self.owner.problem(format!("{} is missing `{key}`", self.owner.path));
            problem.suggest(format!("write `{}`", example(self.kind).unwrap_or(key)))
        })
    }

    fn share(&mut self) -> Result<Share, Problem> {
        let field = self.required("share")?;
        let expected = "a fraction such as 5% or 0.05";
        let text = field.text(expected)?;
        let number = match text.strip_suffix('%') {
            Some(percent) => percent.trim_end().parse::<f64>().map(|percent| percent / 100.0),
            None => text.parse::<f64>(),
        };
        let ppm = number.ok().map(|share| (share * 1e6).round()).filter(|ppm| (1.0..=1e6).contains(ppm));
        ppm.map(|ppm| Share::ppm(ppm as u32)).ok_or_else(|| {
            field.problem(format!("{} must be {expected}, from 0.0001% to 100%, not {}", field.path, field.describe()))
        })
    }

    /// Reads the optional `files` and `share` of a disk fault.
    fn disk(&mut self, fault: DiskFault) -> Result<Effect, Problem> {
        let files = self.fields.get("files");
        let share = self.fields.get("share");
        let read_glob = |field: Field<'f>| {
            let text = admin::glob(&field)?;
            let invalid = |error: glob::PatternError| format!("{} is not a valid glob: {}", field.path, error.msg);
            glob::Pattern::new(text).map(|_| text).map_err(|error| field.problem(invalid(error)))
        };
        let files = files.map(read_glob).transpose()?;
        let share = if share.is_some() { self.share()? } else { Share::ALL };
        Ok(Effect::Hosts(HostFault::disk(fault, DiskScope::new(files, share))))
    }

    fn preemption(&mut self) -> Result<Preemption, Problem> {
        let share = self.fields.get("share");
        let nth = self.fields.get("nth");
        let code = self.fields.get("code");
        let within = self.fields.get("within");
        let by = self.required("by")?.duration(Duration::from_micros(1)..=Preemption::MAX_HOLD)?;
        let within = within.as_ref().map(|field| field.short_text("the name of a function")).transpose()?;
        let preemption = match (code, within) {
            (None, Some(function)) => Preemption::within(function, by),
            _ => Preemption::at(self.required("code")?.short_text("the name of a function")?, by).or_within(within),
        };
        match (share, nth) {
            (None, None) => Ok(preemption),
            (Some(_), None) => Ok(preemption.with_share(self.share()?)),
            (None, Some(nth)) => Ok(preemption.only(nth.integer(1..=MAX_EXECUTIONS.into())? as u32)),
            (Some(_), Some(nth)) => {
                Err(nth.problem(format!("{} has both `share` and `nth`", self.owner.path)).suggest("remove one"))
            }
        }
    }

    fn delay(&mut self) -> Result<LinkFault, Problem> {
        let by = self.required("by")?.duration(MS..=MAX_DELAY)?;
        let jitter = self.fields.get("jitter");
        let shape = self.fields.get("shape");
        match (jitter, shape) {
            (None, None) => Ok(LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant }),
            (Some(jitter), shape) => {
                let shape = shape.map_or(Ok(DelayDistribution::Uniform), |field| field.choice(SHAPES))?;
                let time = jitter.duration(Duration::ZERO..=MAX_DELAY)?;
                if (shape == DelayDistribution::Constant) != time.is_zero() {
                    let problem = jitter.problem(format!("{} does not match `shape`", jitter.path));
                    return Err(
                        problem.suggest("use a positive jitter with uniform, normal or pareto, or omit both keys")
                    );
                }
                if shape == DelayDistribution::Uniform && time > by {
                    let problem = jitter.problem(format!("{} must not exceed `by`", jitter.path));
                    return Err(problem.suggest("a larger uniform jitter would make delays negative"));
                }
                Ok(LinkFault::Delay { by, jitter: time, shape })
            }
            (None, Some(shape)) => match shape.choice(SHAPES)? {
                DelayDistribution::Constant => {
                    Ok(LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant })
                }
                _ => Err(shape.problem("this shape needs `jitter`").suggest("write `jitter: 20ms`")),
            },
        }
    }

    fn clock(&mut self, change: ClockChange) -> Result<Effect, Problem> {
        let field = self.fields.get("clocks");
        let clocks = field.as_ref().map_or(Ok(Clocks::Wall), |field| field.choice(CLOCKS))?;
        let back = match change {
            ClockChange::Jump(by) | ClockChange::Strobe { by, .. } => by < 0,
            ClockChange::Rate(_) | ClockChange::Freeze => false,
        };
        // A strobe goes back every time.
        let back = back || matches!(change, ClockChange::Strobe { .. });
        match field {
            Some(field) if back && clocks != Clocks::Wall => {
                let problem = field.problem("monotonic clocks never run backwards");
                Err(problem.suggest("jump forward, or use `clocks: wall`"))
            }
            _ => Ok(Effect::Hosts(HostFault::Clock { clocks, change })),
        }
    }
}

/// A time with a sign, in nanoseconds.
fn signed(field: &Field<'_>) -> Result<Nanos, Problem> {
    let expected = "an offset such as 500ms or -2s, up to ten years";
    let text = field.text(expected)?;
    let (sign, rest) = match text.strip_prefix('-') {
        Some(rest) => (-1, rest),
        None => (1, text.strip_prefix('+').unwrap_or(text)),
    };
    let time = duration::parse(rest).filter(|time| *time <= MAX_JUMP && time.as_micros() > 0);
    let nanos = time.and_then(|time| Nanos::try_from(time.as_micros() * 1_000).ok());
    nanos.map(|nanos| sign * nanos).ok_or_else(|| field.mismatch(expected))
}

/// Reads a clock drift such as `500ppm`, `-200ppm` or `1.05x`, in parts per million.
fn rate(field: &Field<'_>) -> Result<i32, Problem> {
    let expected = "a rate such as 500ppm, -200ppm or 1.05x, from half to double speed";
    let text = field.text(expected)?;
    let ppm = match (text.strip_suffix("ppm"), text.strip_suffix('x')) {
        (Some(ppm), _) => ppm.trim_end().parse::<f64>().ok(),
        (_, Some(times)) => times.trim_end().parse::<f64>().ok().map(|times| (times - 1.0) * 1e6),
        _ => None,
    };
    let ppm = ppm.map(f64::round).filter(|ppm| (-500_000.0..=1_000_000.0).contains(ppm) && *ppm != 0.0);
    ppm.map(|ppm| ppm as i32).ok_or_else(|| field.mismatch(expected))
}

/// Splits a number from its unit.
fn with_unit(text: &str, units: &[(&str, u64)]) -> Option<u64> {
    let split = text.find(|c: char| c.is_ascii_alphabetic())?;
    let (number, unit) = text.split_at(split);
    let (_, scale) = units.iter().find(|(name, _)| name.eq_ignore_ascii_case(unit))?;
    number.trim_end().parse::<u64>().ok()?.checked_mul(*scale)
}

const BITS: &[(&str, u64)] = &[("gbit", 1_000_000_000), ("mbit", 1_000_000), ("kbit", 1_000), ("bit", 1)];
const BYTES: &[(&str, u64)] = &[("GB", 1 << 30), ("MB", 1 << 20), ("KB", 1 << 10), ("B", 1)];

/// Bits per second.
fn bits(field: &Field<'_>) -> Result<u64, Problem> {
    let expected = "a bit rate such as 1mbit or 64kbit, from 8kbit to 100gbit";
    let rate = with_unit(field.text(expected)?, BITS).filter(|rate| (8_000..=100_000_000_000).contains(rate));
    rate.ok_or_else(|| field.mismatch(expected))
}

fn bytes(field: &Field<'_>) -> Result<u64, Problem> {
    let expected = "a size such as 512KB or 8MB, up to 64GB";
    let size = with_unit(field.text(expected)?, BYTES).filter(|size| *size <= 64 << 30);
    size.ok_or_else(|| field.mismatch(expected))
}

/// A positive number of bytes, with or without a unit.
fn byte_count(field: &Field<'_>) -> Result<u64, Problem> {
    let expected = "a number of bytes such as 4096 or 4KB, from 1 to 1GB";
    let text = field.text(expected)?;
    let count = text.parse().ok().or_else(|| with_unit(text, BYTES));
    count.filter(|count| (1..=1 << 30).contains(count)).ok_or_else(|| field.mismatch(expected))
}

/// Reads an effect in a plan: a map of parameters, the name of an action or a variant, or the `by` of a delay.
pub(crate) fn read_planned(kind: Kind, field: &Field<'_>) -> Result<Effect, Problem> {
    if let (Kind::Action | Kind::Upgrade, document::Value::Scalar { .. }) = (kind, &field.node.value) {
        return admin::named(kind, field).map(Effect::Admin);
    }
    if let (Kind::Delay, document::Value::Scalar { .. }) = (kind, &field.node.value) {
        let by = field.duration(MS..=MAX_DELAY)?;
        return Ok(Effect::Links(LinkFault::Delay { by, jitter: Duration::ZERO, shape: DelayDistribution::Constant }));
    }
    let expected = format!("a map such as {{{}}}", example(kind).unwrap_or(""));
    let mut fields = field.fields(&expected)?;
    let effect = read(kind, &mut fields, field)?;
    fields.finish(&format!("the {kind} fault"))?;
    Ok(effect)
}

fn name_of<T: PartialEq>(names: &[(&'static str, T)], value: &T) -> Value {
    names.iter().find(|(_, other)| other == value).map_or(Value::Null, |(name, _)| Value::from(*name))
}

fn unit(value: u64, units: &[(&str, u64)]) -> Value {
    let fits = units.iter().find(|(_, scale)| value > 0 && value.is_multiple_of(*scale));
    fits.map_or_else(
        || Value::from(format!("0{}", units[units.len() - 1].0)),
        |(name, scale)| Value::from(format!("{}{name}", value / scale)),
    )
}

fn write_signed(nanos: Nanos) -> Value {
    let sign = if nanos < 0 { "-" } else { "" };
    Value::from(format!("{sign}{}", duration::format(Duration::from_nanos(nanos.unsigned_abs()))))
}

/// Writes the parameters of an effect.
pub(crate) fn write(effect: &Effect) -> Vec<(&'static str, Value)> {
    let share = |share: Share| ("share", Value::from(share.to_string()));
    match effect {
        Effect::Admin(fault) => admin::write(fault),
        Effect::Links(fault) => match fault {
            LinkFault::Cut | LinkFault::Reset => Vec::new(),
            LinkFault::ResetAfter { bytes } => vec![("after", (*bytes).into())],
            LinkFault::Delay { by, shape: DelayDistribution::Constant, .. } => vec![("by", time(*by))],
            LinkFault::Delay { by, jitter, shape } => {
                vec![("by", time(*by)), ("jitter", time(*jitter)), ("shape", name_of(SHAPES, shape))]
            }
            LinkFault::Loss(value) | LinkFault::Duplicate(value) => vec![share(*value)],
            LinkFault::Reorder { share: value, by } => vec![share(*value), ("by", time(*by))],
            LinkFault::Corrupt { share: value, checksum } => {
                vec![share(*value), ("checksum", name_of(CHECKSUMS, checksum))]
            }
            LinkFault::Bandwidth { rate } => vec![("rate", unit(*rate, BITS))],
            LinkFault::BlackHole { above } => vec![("above", (*above).into())],
            LinkFault::Flap { every } => vec![("every", time(*every))],
        },
        Effect::Hosts(fault) => match fault {
            HostFault::Kill | HostFault::Shutdown | HostFault::Stop | HostFault::Suspend | HostFault::NewAddress => {
                Vec::new()
            }
            HostFault::Slow(value) | HostFault::Lie(value) | HostFault::LostReply(value) => vec![share(*value)],
            HostFault::DnsFailure(how) => vec![("how", how.name().into())],
            HostFault::Preempt(preemption) => {
                let mut keys = Vec::from_iter(preemption.code.map(|code| ("code", code.into())));
                keys.extend(preemption.within.map(|function| ("within", function.into())));
                keys.push(("by", time(preemption.by)));
                match preemption.nth {
                    Some(nth) => keys.push(("nth", nth.into())),
                    None if preemption.share < Share::ALL => keys.push(share(preemption.share)),
                    None => {}
                }
                keys
            }
            HostFault::CrashLoop { every } => vec![("every", time(*every))],
            HostFault::Memory { headroom } => vec![("headroom", unit(*headroom, BYTES))],
            HostFault::Descriptors { spare } => vec![("spare", (*spare).into())],
            HostFault::Clock { clocks, change } => {
                let mut keys = match change {
                    ClockChange::Jump(by) => vec![("by", write_signed(*by))],
                    ClockChange::Rate(ppm) => vec![("by", Value::from(format!("{ppm}ppm")))],
                    ClockChange::Strobe { by, every } => vec![("by", write_signed(*by)), ("every", time(*every))],
                    ClockChange::Freeze => Vec::new(),
                };
                keys.push(("clocks", name_of(CLOCKS, clocks)));
                keys
            }
            HostFault::PowerLoss { torn, reorder, model } => {
                let mut keys = vec![("torn", (*torn).into())];
                keys.extend(reorder.then(|| ("reorder", true.into())));
                keys.extend((*model != DiskModel::default()).then(|| ("model", name_of(MODELS, model))));
                keys
            }
            HostFault::Disk(DiskFault::Slow(by)) | HostFault::Stall(by) => vec![("by", time(*by))],
            HostFault::Disk(_) | HostFault::StallThread | HostFault::Failover | HostFault::Recreate => Vec::new(),
            HostFault::ScopedDisk(fault, scope) => {
                let mut keys = write(&Effect::Hosts(HostFault::Disk(*fault)));
                keys.extend(scope.files.map(|glob| ("files", glob.into())));
                keys.extend((scope.share < Share::ALL).then(|| share(scope.share)));
                keys
            }
        },
    }
}
