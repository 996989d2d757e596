//! Generated projects behave on `local` and `sim`, for an ordinary user, as they do under `docker compose up`.
//!
//! `DURESS_ORACLE_SEEDS=0..300` replaces the seeds.

mod project;
mod runner;
mod script;

use std::ops::Range;
use std::sync::Mutex;

use duress_testkit::requires;

use self::project::Project;
use self::runner::{Observation, Runner};
use self::script::{PHASES, Step};
use crate::support::{oracle_seeds, share_machine};

/// A deliberate difference: Duress may reply `duress` where Docker replies `docker`.
struct Difference {
    /// A part of the text `PHASE: LINE on BACKEND`, or of `outcome` for the start of the project.
    query: &'static str,
    docker: &'static str,
    duress: &'static str,
}

/// `docs/compose.md` or `docs/images.md` lists each of these.
const DIFFERENCES: &[Difference] = &[
    // File permissions are not enforced.
    Difference { query: "write /private/", docker: "Permission denied", duress: "written" },
    // A mounted file belongs to the user who examines it.
    Difference { query: "stat /app", docker: "65534:65534", duress: "70:80" },
    Difference { query: "stat /app", docker: "65534:65534", duress: "0:0" },
    // The simulator also hides their exact mode, and does not report `noexec`.
    Difference { query: "stat /app on sim", docker: "65534:65534 40777", duress: "0:0 40755" },
    Difference { query: " on sim", docker: "noexec yes", duress: "noexec no" },
    // In the simulator, output goes to a regular file.
    Difference { query: "streams on sim", docker: "pipe pipe", duress: "other other" },
    // `local` has no IPv6.
    Difference { query: "name on local", docker: "gateway", duress: "Address not available" },
    Difference { query: "name on local", docker: "Connection refused", duress: "Address not available" },
    // The mode of a tmpfs comes from its options. runc copies that of an existing mount point, as after a restart.
    Difference { query: "stat /private", docker: "40751", duress: "41777" },
    Difference { query: "stat /scratch", docker: "40755", duress: "41777" },
    Difference { query: "stat /scratch", docker: "40755", duress: "40770" },
    // Separate networks hide each other's names, but not their dynamic addresses.
    Difference { query: " reach ", docker: "no", duress: "yes" },
    // The published port of a stopped container accepts connections, and closes them.
    Difference { query: "outage: 127.0.0.1", docker: "Connection refused", duress: "closed" },
    // Health checks stop once they pass.
    Difference { query: "happened db check", docker: "yes", duress: "no" },
    // An unhealthy dependency gets a warning, and more time.
    Difference { query: "outcome", docker: "failed, unhealthy", duress: "started, unhealthy" },
];

/// Projects mostly wait, so this many run at a time.
const WORKERS: usize = 4;

/// The simulated time that starting a process and noticing its exit may add to a delay.
const SIMULATED_OVERHEAD_MS: u64 = 90;

/// Load makes real delays longer, so only simulated ones have an upper bound.
fn is_on_time(step: &Step, expected_ms: u64, reply: &str, backend: &str) -> bool {
    let Ok(measured_ms) = reply.parse::<u64>() else { return false };
    if backend == "sim" {
        return measured_ms.abs_diff(expected_ms) <= SIMULATED_OVERHEAD_MS;
    }
    // A process can also record its own start late, which shortens the delay that follows.
    measured_ms >= expected_ms || step.line.contains("delay start")
}

fn agrees(step: &Step, docker: &str, duress: &str, backend: &str) -> bool {
    if let Some(delay_ms) = step.delay_ms {
        return is_on_time(step, delay_ms, docker, "docker") && is_on_time(step, delay_ms, duress, backend);
    }
    is_same_or_listed(&format!("{}: {} on {backend}", step.phase, step.line), docker, duress)
}

fn is_same_or_listed(query: &str, docker: &str, duress: &str) -> bool {
    for difference in DIFFERENCES {
        if query.contains(difference.query) && docker.replace(difference.docker, difference.duress) == duress {
            return true;
        }
    }
    duress == docker
}

/// The two streams of a container have no common order.
fn probe_lines(log: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = log.lines().filter(|line| line.starts_with("probe ")).collect();
    lines.sort_unstable();
    lines
}

fn compare(steps: &[&Step], docker: &Observation, duress: &Observation, backend: &str) -> Vec<String> {
    if !is_same_or_listed("outcome", docker.outcome(), duress.outcome()) {
        return vec![format!("Docker: {}; Duress: {}\n{}", docker.outcome(), duress.outcome(), duress.output)];
    }
    if docker.replies.is_empty() {
        return Vec::new();
    }
    let mut differences = Vec::new();
    for phase in PHASES {
        let mut replies = docker.replies[phase].lines().zip(duress.replies[phase].lines());
        for step in steps.iter().filter(|step| step.phase == phase) {
            let Some((expected, actual)) = replies.next() else {
                differences.push(format!("{phase}: a client stopped before `{}`", step.line));
                break;
            };
            if !agrees(step, expected, actual, backend) {
                differences.push(format!("{phase}: `{}`: Docker: {expected}; Duress: {actual}", step.line));
            }
        }
    }
    if probe_lines(&docker.gateway_log) != probe_lines(&duress.gateway_log) {
        differences.push(format!("log: Docker: {:?}; Duress: {:?}", docker.gateway_log, duress.gateway_log));
    }
    differences
}

/// Prints the unlisted differences of a project, and returns whether there were none.
fn check(runner: &Runner, project: &Project) -> bool {
    let script = script::steps(project);
    let mut steps: Vec<&Step> = script.iter().collect();
    let docker = runner.run_compose(project, &steps);
    assert_eq!(!docker.replies.is_empty(), project.can_start(), "{}\n{}", project.compose_file(), docker.output);
    let mut is_same = true;
    for backend in ["sim", "local"] {
        if backend == "local" {
            // A fault lasts a fixed time, which a real client can miss on a busy machine. The wait for a further health
            // check would last until its timeout.
            steps.retain(|step| step.phase != "outage" && !step.line.contains("happened"));
        }
        for difference in compare(&steps, &docker, &runner.run_duress(project, &steps, backend), backend) {
            println!("{} on {backend}: {difference}", project.name);
            is_same = false;
        }
    }
    if !is_same {
        println!("{}: {}", project.name, project.compose_file());
    }
    is_same
}

/// Takes seeds until none is left, and returns those with differences.
fn check_seeds(runner: &Runner, seeds: &Mutex<Range<u64>>) -> Vec<u64> {
    let supports_start_interval = runner.supports_start_interval();
    let mut failed = Vec::new();
    loop {
        let Some(seed) = seeds.lock().unwrap().next() else { return failed };
        if !check(runner, &Project::draw(seed, supports_start_interval)) {
            failed.push(seed);
        }
    }
}

#[requires("userns", "root", "x86_64", "dockerd", "docker", "docker-compose", "ip", "musl-gcc")]
#[test]
fn generated_projects_behave_as_under_docker_compose_as_root() {
    let _machine = share_machine();
    let runner = Runner::start();
    let seeds = Mutex::new(oracle_seeds(0..12));
    let mut failed = Vec::new();
    std::thread::scope(|scope| {
        for worker in [(); WORKERS].map(|()| scope.spawn(|| check_seeds(&runner, &seeds))) {
            failed.extend(worker.join().unwrap());
        }
    });
    assert!(failed.is_empty(), "differences from Docker Compose with the seeds {failed:?}");
}
