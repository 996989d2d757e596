//! Reads a cgroup's memory and CPU limits from inside it.

use std::fs;

use duress_deploy_api::HostSize;

/// The limits of the current container.
pub(crate) fn limits() -> HostSize {
    let read = |path: &str| fs::read_to_string(format!("/sys/fs/cgroup/{path}")).ok();
    let number = |path: &str| read(path)?.trim().parse::<u64>().ok();
    // cgroup v2 stores the CPU quota and period in one file, v1 in two.
    let memory = number("memory.max").or_else(|| number("memory/memory.limit_in_bytes"));
    let cpu_v2 = read("cpu.max").and_then(|text| {
        let (quota, period) = text.trim().split_once(' ')?;
        Some((quota.parse::<u64>().ok()?, period.parse().ok()?))
    });
    let cpu = cpu_v2.or_else(|| Some((number("cpu/cpu.cfs_quota_us")?, number("cpu/cpu.cfs_period_us")?)));
    HostSize {
        memory_mb: memory.map(|bytes| bytes.div_ceil(1 << 20)),
        cpu_millis: cpu.map(|(quota, period)| (quota * 1000).div_ceil(period.max(1))),
    }
}
