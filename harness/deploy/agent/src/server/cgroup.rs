//! How much a control group lets its processes have, as the kernel tells those who are in it.

use std::fs;

use duress_deploy_api::Size;

/// That of the container that this is called in.
pub(crate) fn size() -> Size {
    let read = |path: &str| fs::read_to_string(format!("/sys/fs/cgroup/{path}")).ok();
    let number = |path: &str| read(path)?.trim().parse::<u64>().ok();
    // The second version of control groups has one file for both figures of processors, the first has two.
    let memory = number("memory.max").or_else(|| number("memory/memory.limit_in_bytes"));
    let both = read("cpu.max").and_then(|text| {
        let (quota, period) = text.trim().split_once(' ')?;
        Some((quota.parse::<u64>().ok()?, period.parse().ok()?))
    });
    let cpu = both.or_else(|| Some((number("cpu/cpu.cfs_quota_us")?, number("cpu/cpu.cfs_period_us")?)));
    Size {
        memory_mb: memory.map(|bytes| bytes.div_ceil(1 << 20)),
        cpu_millis: cpu.map(|(quota, period)| (quota * 1000).div_ceil(period.max(1))),
    }
}
