//! Runs the cases of `cases.c` under the supervisor, with the real kernel as the oracle.
#![cfg(all(target_os = "linux", target_arch = "x86_64"))]

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use duress_supervisor::{Config, End, Report, Rule, Subsystem, run};
use duress_testkit::requires;
use tempfile::{NamedTempFile, TempPath};

/// Passes every call that the supervisor does not handle, except the unimplemented `tuxcall`.
struct Passthrough;

impl Subsystem for Passthrough {
    fn name(&self) -> &'static str {
        "passthrough"
    }

    fn rules(&self) -> Vec<Rule> {
        (0..500).filter(|&number| number != libc::SYS_tuxcall).map(Rule::Pass).collect()
    }
}

fn compile() -> TempPath {
    let program = NamedTempFile::new().unwrap().into_temp_path();
    assert!(Command::new("cc").args(["tests/cases.c", "-pthread", "-o"]).arg(&program).status().unwrap().success());
    program
}

/// The stop hash is cleared, since thread IDs repeat only in a new PID namespace.
fn simulate(case: &str, config: Config) -> Report {
    let config = Config { args: vec![case.into()], time_limit: Some(1_000_000_000), ..config };
    Report { stop_hash: 0, ..run(config, vec![Box::new(Passthrough)]).unwrap() }
}

#[requires("ptrace")]
#[test]
fn programs_behave_as_on_linux_and_repeat_without_the_shim() {
    let program = compile();
    let seeded = |case, seed| simulate(case, Config { seed, ..Config::new(&program) });
    for case in [
        "mutex",
        "priority-mutex",
        "shared-futexes",
        "restart",
        "suspend",
        "synchronous-signals",
        "job-control",
        "spawn",
        "bad-arguments",
        "exec-in-thread",
        "main-exits-first",
        "spin",
        "nested-spins",
        "scanning-spin",
    ] {
        assert!(Command::new(&program).arg(case).status().unwrap().success(), "{case} on Linux");
        for seed in 0..2 {
            let report = seeded(case, seed);
            assert_eq!(report.end, End::Exited(0), "{case}, seed {seed}");
            let without_shim = simulate(case, Config { seed, shim: false, ..Config::new(&program) });
            assert_eq!(Report { shim_calls: 0, ..report }, without_shim, "{case}, seed {seed}");
        }
    }
    let schedules: BTreeSet<_> = (0..5).map(|seed| seeded("mutex", seed).virtual_time).collect();
    assert!(schedules.len() > 1, "the seed does not change the schedule");
}

#[requires("ptrace")]
#[test]
fn each_kind_of_call_site_is_patched() {
    let program = compile();
    for case in ["site-after-mov", "site-before-cmp", "site-near-padding"] {
        let report = simulate(case, Config::new(&program));
        assert!(report.end == End::Exited(0) && report.shim_calls >= 90, "{case}: {report:?}");
    }
}

#[requires("ptrace")]
#[test]
fn long_computation_leaves_no_trace() {
    let program = compile();
    for case in ["computation", "optional-lock"] {
        assert_eq!(simulate(case, Config::new(&program)), simulate("nothing", Config::new(&program)), "{case}");
    }
}

#[requires("ptrace")]
#[test]
fn hangs_and_unsupported_calls_abort_with_their_cause() {
    let program = compile();
    for (case, cause) in
        [("counting-spin", "at address 0x"), ("deadlock", "waits in pause"), ("unsupported", "tuxcall")]
    {
        let end = simulate(case, Config { spin_limit: Duration::from_millis(100), ..Config::new(&program) }).end;
        assert!(matches!(&end, End::Aborted(reason) if reason.to_string().contains(cause)), "{case}: {end:?}");
    }
    let end = simulate("storm", Config { stop_burst: 10_000, ..Config::new(&program) }).end;
    assert!(
        matches!(&end, End::Aborted(reason) if reason.cause == duress_program_sim_api::AbortCause::CallStorm),
        "{end:?}"
    );
}
