//! Reads the resource usage of a running process, and sets its limits.
//!
//! Only soft limits are changed, so that they can be restored without privileges.
#![expect(unsafe_code, reason = "no safe wrapper sets the limits of another process")]

use std::collections::BTreeSet;
use std::fs;
use std::io;

use duress_deploy_api::Resource;
use duress_deploy_api::guest::INIT_NAME;
use duress_linux::procfs;
use nix::errno::Errno;
use procfs_core::FromBufRead;
use procfs_core::process::{LimitValue, Limits, Status};

fn rlimit_id(resource: Resource) -> libc::__rlimit_resource_t {
    match resource {
        Resource::Memory => libc::RLIMIT_DATA,
        Resource::Descriptors => libc::RLIMIT_NOFILE,
    }
}

/// The process that runs a node's program: `pid`, or its oldest child if it is the init of a container.
pub fn program_of(pid: u32) -> u32 {
    if procfs::name(pid as i32).as_bytes() != INIT_NAME.to_bytes() {
        return pid;
    }
    let children = procfs::read(pid as i32, &format!("task/{pid}/children"));
    children.split(' ').next().unwrap_or_default().parse().unwrap_or(pid)
}

/// A process's current usage of a resource.
pub fn used(pid: u32, resource: Resource) -> io::Result<u64> {
    match resource {
        Resource::Memory => data_size(pid),
        Resource::Descriptors => Ok(descriptors(pid)?.len() as u64),
    }
}

/// The limit that leaves `spare` above the current usage.
pub fn with_spare(pid: u32, resource: Resource, spare: u64) -> io::Result<u64> {
    match resource {
        Resource::Memory => Ok(data_size(pid)?.saturating_add(spare)),
        // A new descriptor gets the lowest number that is free.
        Resource::Descriptors => {
            let open = descriptors(pid)?;
            let mut free = 0;
            let numbers = (0..u64::MAX).take_while(|fd| {
                free += u64::from(!open.contains(fd));
                free <= spare
            });
            Ok(numbers.last().map_or(0, |last| last + 1))
        }
    }
}

/// Sets the soft limit, capped at the hard limit, and returns the previous value.
pub fn set(pid: u32, resource: Resource, limit: u64) -> io::Result<u64> {
    let mut old = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the pointer is to a live rlimit; a null pointer means that nothing is set.
    Errno::result(unsafe { libc::prlimit(pid as i32, rlimit_id(resource), std::ptr::null(), &raw mut old) })?;
    let new = libc::rlimit { rlim_cur: limit.min(old.rlim_max), rlim_max: old.rlim_max };
    // SAFETY: both pointers are to live rlimits.
    Errno::result(unsafe { libc::prlimit(pid as i32, rlimit_id(resource), &raw const new, &raw mut old) })?;
    Ok(old.rlim_cur)
}

/// The current soft limit according to `/proc`, or `u64::MAX` if there is none.
pub fn soft_limit(pid: u32, resource: Resource) -> io::Result<u64> {
    let limits: Limits = parse(pid, "limits")?;
    let limit = match resource {
        Resource::Memory => limits.max_data_size,
        Resource::Descriptors => limits.max_open_files,
    };
    Ok(match limit.soft_limit {
        LimitValue::Unlimited => u64::MAX,
        LimitValue::Value(value) => value,
    })
}

fn data_size(pid: u32) -> io::Result<u64> {
    // A process that has exited has no `VmData`.
    let kilobytes = parse::<Status>(pid, "status")?.vmdata.ok_or(io::ErrorKind::NotFound)?;
    Ok(kilobytes << 10)
}

/// Parses a file in `/proc/PID`. Unlike `from_file`, this keeps the kernel's error code and accepts a process name
/// that is not UTF-8.
fn parse<T: FromBufRead>(pid: u32, file: &str) -> io::Result<T> {
    let bytes = fs::read(format!("/proc/{pid}/{file}"))?;
    T::from_buf_read(String::from_utf8_lossy(&bytes).as_bytes()).map_err(io::Error::other)
}

fn descriptors(pid: u32) -> io::Result<BTreeSet<u64>> {
    let entries = fs::read_dir(format!("/proc/{pid}/fd"))?;
    Ok(entries.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limits_of_this_process_are_known() {
        let own = std::process::id();
        for resource in [Resource::Memory, Resource::Descriptors] {
            let used = used(own, resource).expect("/proc");
            let limit = soft_limit(own, resource).expect("/proc");
            assert!(0 < used && used <= limit, "{resource:?}: {used} of {limit}");
            // Setting the current limit changes nothing.
            assert_eq!(set(own, resource, limit).expect("prlimit"), limit);
            assert_eq!(soft_limit(own, resource).expect("/proc"), limit);
        }
        assert!(with_spare(own, Resource::Descriptors, 3).expect("/proc") >= 3);
    }
}
