//! Tests each prerequisite of the local backend in a throwaway child, and reports missing ones with a remedy.

mod attempt;

use std::fmt;

use nix::errno::Errno;

use crate::advice;
use attempt::{PreflightStep, StepOutcome};

/// One prerequisite of the local backend or of some faults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PreflightCheck {
    /// A description of the prerequisite.
    pub name: &'static str,
    /// The feature that needs it.
    pub needed_for: &'static str,
    /// Whether only some faults need it.
    pub optional: bool,
    /// Whether the prerequisite is met.
    pub ok: bool,
    /// The kernel's error message; empty if `ok`.
    pub missing: String,
    /// The remedy; empty if `ok`.
    pub fix: String,
}

/// The results of the preflight checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Preflight {
    /// The checks in execution order. Checks that depend on a failed one are omitted.
    pub checks: Vec<PreflightCheck>,
}

impl Preflight {
    /// Whether the local backend works on this machine.
    pub fn ok(&self) -> bool {
        self.checks.iter().all(|check| check.ok || check.optional)
    }

    /// Why FUSE file systems, which disk faults need, cannot be mounted in a sandbox, and the remedy.
    pub fn fuse_problem(&self) -> Option<String> {
        match self.checks.iter().find(|check| check.name == name(PreflightStep::Fuse)) {
            Some(check) if check.ok => None,
            Some(check) if check.fix.is_empty() => Some(check.missing.clone()),
            Some(check) => Some(format!("{}. {}", check.missing, check.fix)),
            None => Some(self.to_string()),
        }
    }
}

impl fmt::Display for Preflight {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for check in &self.checks {
            if check.ok {
                writeln!(f, "ok       {}", check.name)?;
            } else {
                let state = if check.optional { "optional" } else { "MISSING " };
                writeln!(f, "{state} {}: {}", check.name, check.missing)?;
                if !check.fix.is_empty() {
                    writeln!(f, "         {}.", check.fix)?;
                }
            }
        }
        Ok(())
    }
}

/// Tests the prerequisites of the local backend. Each check is a real attempt in temporary namespaces; kernel settings
/// are read only to improve the advice.
pub fn preflight() -> Preflight {
    let checks = attempt::run().into_iter().map(|StepOutcome { step, result }| check(step, result.err())).collect();
    Preflight { checks }
}

fn check(step: PreflightStep, refused: Option<Errno>) -> PreflightCheck {
    PreflightCheck {
        name: name(step),
        needed_for: if step == PreflightStep::Fuse { "disk faults" } else { "every run" },
        optional: step == PreflightStep::Fuse,
        ok: refused.is_none(),
        missing: refused.map(|errno| errno.desc().into()).unwrap_or_default(),
        fix: refused.map(|errno| fix(step, errno)).unwrap_or_default(),
    }
}

fn name(step: PreflightStep) -> &'static str {
    match step {
        PreflightStep::Namespaces => "user, mount, PID, network, UTS and IPC namespaces",
        PreflightStep::Users => "mapping users into a user namespace",
        PreflightStep::PrivateMounts => "private mounts",
        PreflightStep::Proc => "a fresh /proc",
        PreflightStep::HostName => "host names",
        PreflightStep::PacketSocket => "packet sockets (AF_PACKET)",
        PreflightStep::WholeFrames => "packet sockets with segmentation offload (PACKET_VNET_HDR)",
        PreflightStep::Veth => "veth pairs",
        PreflightStep::HostNamespace => "a network namespace for each host",
        PreflightStep::ProcessHandles => "process handles (pidfd) and close_range",
        PreflightStep::Fuse => "FUSE file systems in the sandbox",
        PreflightStep::Finished => "completion of the checks",
    }
}

fn fix(step: PreflightStep, errno: Errno) -> String {
    match step {
        PreflightStep::Namespaces | PreflightStep::Users | PreflightStep::HostNamespace => {
            advice::user_namespace(errno)
        }
        PreflightStep::PrivateMounts | PreflightStep::HostName => advice::inside(errno),
        PreflightStep::Proc => advice::mount_proc(errno),
        PreflightStep::PacketSocket => advice::packet_socket(errno),
        PreflightStep::WholeFrames => match errno {
            Errno::ENOPROTOOPT | Errno::EINVAL => "Linux 4.20 or later is needed".into(),
            other => advice::inside(other),
        },
        PreflightStep::Veth => advice::veth(errno),
        PreflightStep::Fuse => advice::fuse(errno),
        PreflightStep::ProcessHandles => match errno {
            Errno::ENOSYS | Errno::EINVAL => "Linux 5.11 or later is needed".into(),
            other => advice::inside(other),
        },
        PreflightStep::Finished => {
            "The test process was killed, either by a security policy (seccomp) or by the out-of-memory killer".into()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reports_missing_prerequisite_with_remedy() {
        let bad = Preflight {
            checks: vec![
                check(PreflightStep::Namespaces, None),
                check(PreflightStep::PacketSocket, Some(Errno::EAFNOSUPPORT)),
            ],
        };
        assert!(!bad.ok());
        let report = bad.to_string();
        assert!(report.contains("ok       user, mount"), "{report}");
        assert!(report.contains("MISSING  packet sockets (AF_PACKET): Address family not supported"), "{report}");
        assert!(report.contains("modprobe af_packet"), "{report}");
        assert!(bad.fuse_problem().is_some(), "it was not tried");
    }

    #[test]
    fn optional_prerequisites_do_not_fail_preflight() {
        let checks = |fuse| vec![check(PreflightStep::Namespaces, None), check(PreflightStep::Fuse, fuse)];
        let with = Preflight { checks: checks(None) };
        assert!(with.ok() && with.fuse_problem().is_none());
        for (errno, advice) in [(Errno::EACCES, "chmod"), (Errno::ENOENT, "modprobe fuse"), (Errno::EPERM, "")] {
            let without = Preflight { checks: checks(Some(errno)) };
            assert!(without.ok(), "{without}");
            let reason = without.fuse_problem().expect("FUSE is unavailable");
            assert!(reason.contains(errno.desc()) && reason.contains(advice), "{reason}");
            assert!(without.to_string().contains("optional FUSE"), "{without}");
        }
    }

    #[test]
    fn every_refusal_of_a_namespace_has_advice() {
        for errno in [Errno::EPERM, Errno::EACCES, Errno::ENOSPC, Errno::EUSERS, Errno::EINVAL, Errno::ENOSYS] {
            assert!(!fix(PreflightStep::Namespaces, errno).is_empty(), "{errno}");
        }
    }
}
