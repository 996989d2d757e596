//! The oracle for verdicts on services: a server that misbehaves in a known way.
//!
//! A seed draws a workload, a protocol, a behaviour, its moment and some faults. The right verdict and the number of
//! findings follow from the draw alone. `DURESS_ORACLE_SEEDS=0..2000` replaces the seeds of a test.

mod workloads;

use std::ops::Range;

use duress_core::seed::Seed;
use serde_json::{Value, json};

use self::Behaviour::*;
use self::workloads::{WORKLOADS, Workload};
use super::{Workspace, oracle_seeds, root, stored_results};

/// The lengths of the main phase and of the recovery limit, in seconds.
const DURATION: f64 = 3.0;
const RECOVERY: f64 = 2.0;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Behaviour {
    Healthy,
    /// Refuses one kind of operation for good.
    Refuse,
    Hang,
    /// Two of three nodes refuse it for good.
    RefusePartly,
    /// Refuses it until half of the recovery limit has passed.
    RecoverLate,
    /// Needs several recovery limits to carry the updates out.
    DrainSlowly,
    /// Needs longer than a run waits.
    DrainTooSlowly,
    /// Acknowledges updates, and drops them.
    Lose,
    Repeat,
    /// Runs some jobs only long after the recovery limit, as a queue does after its visibility timeout.
    DeliverLate,
    /// Runs them at once, and again then.
    RepeatLate,
    /// Keeps the keys of leases for good.
    NeverExpire,
    ExitCleanly,
    /// Exits once with an error status.
    Exit,
    /// Fails an assertion once.
    Assert,
    /// Fails it again at every start.
    CrashLoop,
    IgnoreSignals,
    NeverStart,
}

/// The behaviours that need no operation.
const OF_PROCESSES: &[Behaviour] = &[Healthy, ExitCleanly, Exit, Assert, CrashLoop, IgnoreSignals, NeverStart];

/// The right result of a draw.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Expected {
    Valid,
    /// Valid, with a note that has these words.
    Excused(&'static str),
    /// One finding.
    Violation,
    /// Unknown, and one finding in a simulated hunt.
    Outage,
    Draining,
    SetupMistake,
}

#[derive(Debug)]
struct Draw {
    workload: &'static Workload,
    uses_resp: bool,
    behaviour: Behaviour,
    operation: &'static str,
    /// In seconds since the server's first start. Faults come later.
    moment: f64,
    restart: Option<&'static str>,
    faults: Vec<Value>,
}

impl Draw {
    /// Successive seeds go through all workloads.
    fn new(seed: u64) -> Draw {
        let decide = |topic: &str| Seed(seed).derive(topic).decide(&[]);
        let workload = &WORKLOADS[seed as usize % WORKLOADS.len()];
        let is_of_process = workload.behaviours.is_empty() || decide("family").chance(0.3);
        let behaviour =
            *decide("behaviour").pick(if is_of_process { OF_PROCESSES } else { workload.behaviours }).unwrap();
        let operation = match behaviour {
            Refuse | Hang | RecoverLate => decide("operation").pick(workload.operations),
            _ => workload.operations.first(),
        };
        let mut faults = Vec::new();
        for (topic, at) in [("first fault", 1_800), ("second fault", 2_600)] {
            let kind = *decide(topic).pick(&[None, Some("kill"), Some("pause"), Some("shutdown")]).unwrap();
            let kind = match behaviour {
                IgnoreSignals if faults.is_empty() => Some("shutdown"),
                // Only a fault gives a queue a reason to deliver a job again.
                DeliverLate | RepeatLate if faults.is_empty() => Some("kill"),
                _ => kind,
            };
            faults.extend(kind.map(|kind| json!({"at": format!("{at}ms"), "duration": "250ms", kind: "n1"})));
        }
        Draw {
            workload,
            uses_resp: workload.has_resp && decide("protocol").chance(0.5),
            behaviour,
            operation: operation.copied().unwrap_or("none"),
            moment: 1.1 + 0.3 * decide("moment").unit(),
            restart: *decide("restart").pick(&[None, Some("no"), Some("on-failure"), Some("always")]).unwrap(),
            faults,
        }
    }

    /// Whether the run gives missing jobs two minutes.
    fn awaits_redelivery(&self) -> bool {
        matches!(self.workload.name, "job-queue" | "at-most-once") && !self.faults.is_empty()
    }

    fn takes_minutes(&self) -> bool {
        match self.behaviour {
            RepeatLate | NeverExpire => true,
            DrainTooSlowly | Lose => self.awaits_redelivery(),
            _ => false,
        }
    }

    fn expected(&self) -> Expected {
        match (self.behaviour, self.workload.name) {
            (Healthy | RecoverLate | DrainSlowly | DeliverLate, _) => Expected::Valid,
            // Only the user knows whether a definite refusal of a custom operation is an answer.
            (Refuse, "custom") if self.uses_resp && self.operation == "add" => Expected::Excused("refused every"),
            (Refuse, "commands") => Expected::Violation,
            (Refuse | RefusePartly | Hang, _) | (Lose, "at-most-once") => Expected::Outage,
            (DrainTooSlowly, _) if self.awaits_redelivery() => Expected::Valid,
            (DrainTooSlowly, _) => Expected::Draining,
            (Repeat, "job-queue") => Expected::Excused("the guarantee allows"),
            (ExitCleanly, _) if self.restart == Some("always") => Expected::Excused("was restarted"),
            (IgnoreSignals, _) => Expected::Excused("was killed"),
            (Lose | Repeat | RepeatLate | NeverExpire | ExitCleanly | Exit | Assert | CrashLoop, _) => {
                Expected::Violation
            }
            (NeverStart, _) => Expected::SetupMistake,
        }
    }

    fn scenario(&self) -> Value {
        let mode = match self.behaviour {
            Healthy => "healthy",
            Refuse | RecoverLate => "refuse",
            RefusePartly => "refuse-partly",
            Hang => "hang",
            DrainSlowly => "drain-slowly",
            DrainTooSlowly => "drain-too-slowly",
            Lose => "lose",
            Repeat => "repeat",
            DeliverLate => "deliver-late",
            RepeatLate => "repeat-late",
            NeverExpire => "never-expire",
            ExitCleanly => "exit-cleanly",
            Exit => "exit",
            Assert => "assert",
            CrashLoop => "crash-loop",
            IgnoreSignals => "ignore-signals",
            NeverStart => "never-start",
        };
        let until = if self.behaviour == RecoverLate { DURATION + RECOVERY / 2.0 } else { f64::INFINITY };
        let server = root().join("harness/cli/tests/programs/misbehaving/server.py");
        let name = self.workload.name;
        let from = self.moment.to_string();
        let until = until.to_string();
        let mut scenario = json!({
            "target": {
                "kind": "exec",
                "nodes": if self.behaviour == RefusePartly { 3 } else { 1 },
                "command": ["python3", "-SB", server, name, mode, self.operation, from, until, "{address}", "{n1}"],
                "port": 8000,
                "ready": {"tcp": 8000, "within": "5s"},
                "stop": {"within": "100ms"},
            },
            "duration": format!("{DURATION}s"),
            "limits": {"recovery": format!("{RECOVERY}s")},
            "faults": if self.faults.is_empty() { json!("none") } else { json!(self.faults) },
        });
        if let Some(policy) = self.restart {
            scenario["target"]["restart"] = policy.into();
        }
        self.workload.configure(&mut scenario, self.uses_resp);
        scenario
    }
}

/// Describes how `run` or `hunt` differs from the right result.
fn compare(draw: &Draw, seed: u64, backend: &str) -> Result<(), String> {
    let here = Workspace::new();
    let expected = draw.expected();
    let scenario = draw.scenario();
    let wrong = |command: &str, actual: String| {
        Err(format!("seed {seed}: {command} is not {expected:?}: {actual}\n{scenario}"))
    };
    here.write("case.yaml", &serde_yaml::to_string(&scenario).unwrap());
    let options = format!("case.yaml --backend {backend} --seed {seed} --no-report --json");

    let (code, _) = here.run(&format!("run {options}"));
    let results = if code == 255 { Value::Null } else { stored_results(&here.latest("case")) };
    let is_unmet =
        |kind: &str| results["unmet"].as_array().unwrap().iter().any(|one| one["obligation"]["kind"] == kind);
    let is_right = match expected {
        Expected::Valid => code == 0,
        Expected::Excused(words) => code == 0 && results["caveats"].to_string().contains(words),
        Expected::Violation => code == 1,
        Expected::Outage => code == 2 && is_unmet("recovery"),
        Expected::Draining => code == 2 && is_unmet("drained") && !is_unmet("recovery"),
        Expected::SetupMistake => code == 254 && results["verdict"] == "unknown",
    };
    if !is_right {
        return wrong("run", format!("exit {code}, {} {}", results["violations"], results["unmet"]));
    }

    let (code, hunt) = here.run(&format!("hunt {options} --runs 1 --jobs 1 --shrink 0s --confirm 1"));
    let findings = hunt["findings"].as_array().into_iter().flatten();
    let findings: Vec<String> = findings.map(|one| format!("{} {}", one["property"], one["signature"])).collect();
    let right = match expected {
        Expected::Valid | Expected::Excused(_) => (0, 0),
        Expected::Violation => (1, 1),
        Expected::Outage if backend == "sim" => (1, 1),
        Expected::Outage | Expected::Draining => (2, 0),
        Expected::SetupMistake => (254, 0),
    };
    if (code, findings.len()) != right {
        return wrong("hunt", format!("exit {code}, {findings:?} {}", hunt["reasons"]));
    }
    Ok(())
}

/// Compares the draws of these seeds with their right results.
pub(crate) fn check_draws(backend: &str, seeds: Range<u64>) {
    let mut wrong = Vec::new();
    for seed in oracle_seeds(seeds) {
        let draw = Draw::new(seed);
        if backend != "sim" && draw.takes_minutes() {
            continue;
        }
        if let Err(difference) = compare(&draw, seed, backend) {
            println!("{difference}");
            wrong.push(seed);
        }
    }
    assert!(wrong.is_empty(), "wrong verdicts with the seeds {wrong:?}");
}

/// Compares one chosen behaviour with its right result, in the simulator and with a kill.
pub(crate) fn check_behaviour(workload: &str, behaviour: Behaviour, operation: &'static str) {
    let faults = vec![json!({"at": "1800ms", "duration": "250ms", "kill": "n1"})];
    let workload = WORKLOADS.iter().find(|one| one.name == workload).unwrap();
    let draw = Draw { workload, operation, behaviour, faults, uses_resp: false, ..Draw::new(0) };
    assert_eq!(compare(&draw, 0, "sim"), Ok(()));
}
