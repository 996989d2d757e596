//! Applies a service's `ulimits` on the backends that have no engine to do so.

use std::collections::BTreeMap;
use std::io::{self, Write};
use std::os::unix::process::CommandExt;
use std::process::Command;

use duress_deploy_api::container::Ulimit;
use nix::sys::resource::{RLIM_INFINITY, Resource, getrlimit, setrlimit};
use serde::{Deserialize, Serialize};

/// The limits that a service's processes get, by name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct ProcessLimits(BTreeMap<String, [u64; 2]>);

impl ProcessLimits {
    /// The limits that apply on `backend`, which is `None` under an engine. Only a privileged process could exceed its
    /// own hard limit, so a higher value is lowered, with a line in the node's log.
    pub(super) fn new(ulimits: &BTreeMap<String, Ulimit>, backend: Option<&str>) -> io::Result<ProcessLimits> {
        let mut limits = ProcessLimits::default();
        let Some(backend) = backend else { return Ok(limits) };
        for (name, limit) in ulimits {
            let Some(resource) = resource(name).filter(|_| applies(name, *limit, backend)) else { continue };
            let (_, ceiling) = getrlimit(resource)?;
            let soft = kernel_value(limit.soft);
            let hard = kernel_value(limit.hard);
            if hard > ceiling {
                let _ = writeln!(io::stderr(), "duress: ulimits.{name} is lowered to {ceiling}, the host's hard limit");
            }
            limits.0.insert(name.clone(), [soft.min(ceiling), hard.min(ceiling)]);
        }
        Ok(limits)
    }

    /// Sets the limits just before `command` is executed.
    #[expect(unsafe_code, reason = "`Command` has no method for resource limits")]
    pub(super) fn assign_to(&self, command: &mut Command) {
        for (name, &[soft, hard]) in &self.0 {
            let Some(resource) = resource(name) else { continue };
            // SAFETY: the closure makes one system call, and allocates nothing.
            unsafe { command.pre_exec(move || Ok(setrlimit(resource, soft, hard)?)) };
        }
    }
}

/// Whether a limit takes effect on `local` or `sim`.
pub(crate) fn applies(name: &str, limit: Ulimit, backend: &str) -> bool {
    /// The kernel counts the threads of all nodes together, so a lower limit could fail a service that keeps to it.
    const MIN_PROCESSES: u64 = 8192;
    match name {
        // The model of users keeps its state in this limit, which Linux does not enforce.
        "locks" => false,
        "nproc" => kernel_value(limit.soft) >= MIN_PROCESSES,
        // These limits count real time, or let the real machine write core files.
        "cpu" | "rttime" => backend != "sim" || limit.soft < 0,
        "core" => backend != "sim" || limit.soft == 0,
        _ => true,
    }
}

/// Whether a soft limit is higher than an unprivileged process on this machine can set it.
pub(crate) fn exceeds_machine(name: &str, limit: Ulimit) -> bool {
    let Some(resource) = resource(name) else { return false };
    getrlimit(resource).is_ok_and(|(_, ceiling)| kernel_value(limit.soft) > ceiling)
}

fn kernel_value(limit: i64) -> u64 {
    u64::try_from(limit).unwrap_or(RLIM_INFINITY)
}

fn resource(name: &str) -> Option<Resource> {
    Some(match name {
        "core" => Resource::RLIMIT_CORE,
        "cpu" => Resource::RLIMIT_CPU,
        "data" => Resource::RLIMIT_DATA,
        "fsize" => Resource::RLIMIT_FSIZE,
        "memlock" => Resource::RLIMIT_MEMLOCK,
        "msgqueue" => Resource::RLIMIT_MSGQUEUE,
        "nice" => Resource::RLIMIT_NICE,
        "nofile" => Resource::RLIMIT_NOFILE,
        "nproc" => Resource::RLIMIT_NPROC,
        "rss" => Resource::RLIMIT_RSS,
        "rtprio" => Resource::RLIMIT_RTPRIO,
        "rttime" => Resource::RLIMIT_RTTIME,
        "sigpending" => Resource::RLIMIT_SIGPENDING,
        "stack" => Resource::RLIMIT_STACK,
        _ => return None,
    })
}
