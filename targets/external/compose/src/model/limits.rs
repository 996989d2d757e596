//! Reads the keys that limit a service's resources and privileges.

use std::collections::BTreeMap;

use duress_deploy_api::container::{ContainerLimit, Ulimit};

use super::ComposeDiagnostics;
use duress_compose_file::field::{Field, is_name};
use duress_compose_file::yaml::Result;

/// Linux capabilities, in the order of their numbers.
#[rustfmt::skip]
const CAPABILITIES: [&str; 41] = [
    "CHOWN", "DAC_OVERRIDE", "DAC_READ_SEARCH", "FOWNER", "FSETID", "KILL", "SETGID", "SETUID", "SETPCAP",
    "LINUX_IMMUTABLE", "NET_BIND_SERVICE", "NET_BROADCAST", "NET_ADMIN", "NET_RAW", "IPC_LOCK", "IPC_OWNER", "SYS_MODULE",
    "SYS_RAWIO", "SYS_CHROOT", "SYS_PTRACE", "SYS_PACCT", "SYS_ADMIN", "SYS_BOOT", "SYS_NICE", "SYS_RESOURCE", "SYS_TIME",
    "SYS_TTY_CONFIG", "MKNOD", "LEASE", "AUDIT_WRITE", "AUDIT_CONTROL", "SETFCAP", "MAC_OVERRIDE", "MAC_ADMIN", "SYSLOG",
    "WAKE_ALARM", "BLOCK_SUSPEND", "AUDIT_READ", "PERFMON", "BPF", "CHECKPOINT_RESTORE",
];

/// Capabilities that the kernel checks against the host's user namespace, where a node has none.
#[rustfmt::skip]
const HOST_CAPABILITIES: [&str; 11] = [
    "ALL", "BPF", "IPC_LOCK", "LINUX_IMMUTABLE", "PERFMON", "SYSLOG", "SYS_MODULE", "SYS_NICE", "SYS_RAWIO", "SYS_RESOURCE",
    "SYS_TIME",
];

#[rustfmt::skip]
const ULIMITS: [&str; 15] = [
    "core", "cpu", "data", "fsize", "locks", "memlock", "msgqueue", "nice", "nofile", "nproc", "rss", "rtprio", "rttime",
    "sigpending", "stack",
];

/// Reads a resource limit into options for the container engine. Returns false if `key` is not one.
pub(super) fn read(key: &str, field: &Field<'_>, options: &mut BTreeMap<ContainerLimit, String>) -> Result<bool> {
    let size = || -> Result<_> {
        let unlimited = field.optional_text()?.filter(|text| text == "-1");
        Ok(if unlimited.is_some() { unlimited } else { field.bytes()?.map(|bytes| bytes.to_string()) })
    };
    let integer = || field.convert("a whole number", |text| Some(text.parse::<i64>().ok()?.to_string()));
    let matching = |expected: &str, others: &str| {
        field.convert(expected, |text| {
            text.chars().all(|c| c.is_ascii_digit() || others.contains(c)).then(|| text.into())
        })
    };
    let (limit, value) = match key {
        "mem_limit" => (ContainerLimit::Memory, size()?),
        "memswap_limit" => (ContainerLimit::MemorySwap, size()?),
        "mem_reservation" => (ContainerLimit::MemoryReservation, size()?),
        "mem_swappiness" => (ContainerLimit::MemorySwappiness, integer()?),
        "cpus" => (ContainerLimit::Cpus, matching("a number of CPUs", ".")?),
        "cpuset" => (ContainerLimit::CpuSet, matching("a list of CPUs such as 0-2,4", "-,")?),
        "cpu_shares" => (ContainerLimit::CpuShares, integer()?),
        "cpu_quota" => (ContainerLimit::CpuQuota, integer()?),
        "cpu_period" => (ContainerLimit::CpuPeriod, integer()?),
        "pids_limit" => (ContainerLimit::Processes, integer()?),
        "oom_score_adj" => (ContainerLimit::OomScoreAdjustment, integer()?),
        _ => return Ok(false),
    };
    options.extend(value.filter(|value| !value.is_empty()).map(|value| (limit, value)));
    Ok(true)
}

/// Reads `ulimits`.
pub(super) fn ulimits(field: &Field<'_>) -> Result<BTreeMap<String, Ulimit>> {
    field.allow(&ULIMITS)?;
    let number = |field: &Field<'_>| field.parse::<i64>("a number")?.ok_or_else(|| field.error("is required"));
    let mut ulimits = BTreeMap::new();
    for (name, limit) in field.attributes()? {
        let (soft, hard) = if limit.is_text() {
            (number(&limit)?, number(&limit)?)
        } else {
            limit.allow(&["soft", "hard"])?;
            (number(&limit.at("soft"))?, number(&limit.at("hard"))?)
        };
        if hard >= 0 && !(0..=hard).contains(&soft) {
            return Err(limit.error("the soft limit exceeds the hard limit"));
        }
        ulimits.insert(name.into(), Ulimit::new(soft, hard));
    }
    Ok(ulimits)
}

/// Reads `deploy.resources`.
pub(super) fn read_resources(
    field: &Field<'_>,
    options: &mut BTreeMap<ContainerLimit, String>,
    report: &mut ComposeDiagnostics,
) -> Result<()> {
    field.allow(&["limits", "reservations"])?;
    let limits = field.at("limits");
    let reservations = field.at("reservations");
    limits.allow(&["cpus", "memory", "pids"])?;
    for (key, equivalent) in [("cpus", "cpus"), ("memory", "mem_limit"), ("pids", "pids_limit")] {
        read(equivalent, &limits.at(key), options)?;
    }
    for (key, field) in reservations.attributes()? {
        match key {
            "memory" => drop(read("mem_reservation", &field, options)?),
            "cpus" => report.ignore("deploy.resources.reservations.cpus"),
            "devices" | "generic_resources" => field.unsupported("nodes have no access to the host's devices")?,
            _ => return Err(field.unknown_key(key, &["cpus", "memory"])),
        }
    }
    Ok(())
}

/// The capabilities in a service's `cap_drop` and not in its `cap_add`. A node has all others, in its own user namespace.
pub(super) fn dropped_capabilities(
    name: &str,
    service: &Field<'_>,
    report: &mut ComposeDiagnostics,
) -> Result<Vec<u8>> {
    let known = |text: &str| {
        let text = text.to_uppercase();
        CAPABILITIES.into_iter().chain(["ALL"]).find(|known| *known == text.trim_start_matches("CAP_"))
    };
    let names = |key| -> Result<Vec<&str>> {
        service.at(key).list()?.iter().filter_map(|item| item.convert("a capability", known).transpose()).collect()
    };
    let added = names("cap_add")?;
    let dropped = names("cap_drop")?;
    for capability in added.iter().filter(|capability| HOST_CAPABILITIES.contains(capability)) {
        report.differs(name, &format!("`cap_add: {capability}` grants no privileges over the host's kernel"));
    }
    let is_dropped = |name: &str| !added.contains(&name) && (dropped.contains(&name) || dropped.contains(&"ALL"));
    Ok((0..).zip(CAPABILITIES).filter(|(_, name)| is_dropped(name)).map(|(number, _)| number).collect())
}

/// Reads `sysctls`, which may name only settings of the node's own namespaces.
pub(super) fn sysctls(field: &Field<'_>) -> Result<Vec<(String, String)>> {
    let setting = |(name, value): (&str, Field<'_>)| {
        let prefixes = ["net.", "fs.mqueue.", "kernel.msg", "kernel.sem", "kernel.shm"];
        if !prefixes.iter().any(|prefix| name.starts_with(prefix)) || !is_name(name) {
            return value.unsupported("the setting is not specific to a container");
        }
        Ok((name.to_owned(), value.text()?))
    };
    field.map()?.into_iter().map(setting).collect()
}

/// Reads `security_opt`, and returns whether it has `no-new-privileges`.
pub(super) fn no_new_privileges(field: &Field<'_>) -> Result<bool> {
    let mut found = false;
    for option in field.list()? {
        match option.text()?.replace('=', ":").as_str() {
            "no-new-privileges" | "no-new-privileges:true" => found = true,
            "no-new-privileges:false" | "label:disable" => {}
            "seccomp:unconfined" | "apparmor:unconfined" | "systempaths:unconfined" => {}
            _ => option.unsupported("injecting faults needs an unconfined container")?,
        }
    }
    Ok(found)
}
