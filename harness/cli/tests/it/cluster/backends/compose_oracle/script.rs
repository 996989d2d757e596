//! The queries for a project. `tests/programs/compose/queries.c` answers them.
//!
//! A script waits for each state before it examines that state, so replies do not depend on the machine's load.

use super::project::{GATEWAY, Health, JOB, Project, Service};

/// The phases of a run: before the kill, until the victim starts again, and afterwards.
pub(super) const PHASES: [&str; 3] = ["started", "outage", "healed"];

pub(super) struct Step {
    pub(super) phase: &'static str,
    /// A line for the probe's client.
    pub(super) line: String,
    /// For a query that measures a delay, the length of that delay on an infinitely fast machine.
    pub(super) delay_ms: Option<u64>,
}

struct Script<'a> {
    project: &'a Project,
    phase: &'static str,
    steps: Vec<Step>,
}

pub(super) fn steps(project: &Project) -> Vec<Step> {
    if !project.can_start() {
        return Vec::new();
    }
    let [first, second] = &project.servers;
    let (victim, survivor) = if project.victim == 0 { (first, second) } else { (second, first) };
    let mut script = Script { project, phase: "started", steps: Vec::new() };
    if project.has_unawaited_check() {
        script.query(&format!("count {} healthy", first.name));
    }
    script.await_replicas(first, first.replicas);
    script.await_replicas(second, second.replicas);
    script.gateway();
    script.start_order();
    for (service, peer) in [(first, second), (second, first)] {
        script.process(service);
        script.files(service);
        script.names(service, peer);
        script.connectivity(service, peer);
        script.published_ports(service);
        script.delays(service);
    }
    script.write_files(victim);
    script.query_in(survivor, "read /app/new");
    if let Some(health) = first.health {
        let checks_until_healthy = first.replicas * (health.failures + 1);
        script.query(&format!("happened {} check {} => yes", first.name, checks_until_healthy + 1));
    }

    script.phase = "outage";
    script.await_replicas(victim, victim.replicas - 1);
    script.names(survivor, victim);
    script.published_ports(victim);

    script.phase = "healed";
    script.await_replicas(victim, victim.replicas);
    script.process(victim);
    script.files(victim);
    script.names(survivor, victim);
    script.published_ports(victim);
    script.exit(survivor);
    for name in [GATEWAY, JOB, first.name, second.name] {
        script.query(&format!("count {name} start"));
    }
    script.steps
}

impl Script<'_> {
    fn send(&mut self, address: &str, port: u64, query: &str) {
        self.steps.push(Step { phase: self.phase, line: format!("{address} {port} {query}"), delay_ms: None });
    }

    fn query(&mut self, query: &str) {
        self.send("127.0.0.1", self.project.port, query);
    }

    fn query_in(&mut self, service: &Service, query: &str) {
        self.query(&format!("in {} {query}", service.name));
    }

    fn measure(&mut self, service: &Service, events: &str, delay_ms: u64) {
        self.query(&format!("delay {events} of {}", service.name));
        self.steps.last_mut().unwrap().delay_ms = Some(delay_ms);
    }

    fn await_replicas(&mut self, service: &Service, count: u64) {
        let names = if count == 0 { "unknown name".into() } else { vec![service.name; count as usize].join(" | ") };
        // A connection to a container that is going away can hang, so the name has to change first.
        self.query(&format!("resolve {} => {names}", service.name));
        self.query_in(service, &format!("name => {names}"));
    }

    fn gateway(&mut self) {
        self.send("::1", self.project.port, "name");
        // The image's `EXPOSE` publishes nothing.
        self.send("127.0.0.1", 7000, "name");
        self.query(&format!("resolve {JOB}"));
        for path in ["/dev/stdout", "/dev/stderr", "/proc/1/fd/1", "/proc/self/fd/2"] {
            self.query(&format!("write {path}"));
        }
    }

    fn start_order(&mut self) {
        let [first, second] = &self.project.servers;
        if self.project.job.is_some() {
            self.query(&format!("after exit {JOB} 0 starts {}", first.name));
        }
        if first.health.is_some() && !self.project.has_unawaited_check() {
            self.query(&format!("after healthy {} {} starts {}", first.name, first.replicas - 1, second.name));
        } else if self.project.condition.is_some() && self.project.job.is_some() {
            // Two processes that are started in order can still run in any order, so this uses the job before both.
            self.query(&format!("after exit {JOB} 0 starts {}", second.name));
        }
    }

    fn process(&mut self, service: &Service) {
        for query in ["pid", "session", "proc", "orphans", "streams", "write /dev/stderr", "nofile", "descriptor 5000"]
        {
            self.query_in(service, query);
        }
        self.query_in(service, "sigterm");
    }

    fn files(&mut self, service: &Service) {
        for directory in ["/scratch", "/private", "/app", "/state"] {
            self.query_in(service, &format!("stat {directory}"));
            self.query_in(service, &format!("mount {directory}"));
            self.query_in(service, &format!("read {directory}/new"));
        }
        for query in ["read /app/file", "mount /app/file", "read /app/modules/file"] {
            self.query_in(service, query);
        }
    }

    fn write_files(&mut self, service: &Service) {
        // After a restart, Docker's tmpfs has the mode 755, so only its owner can write. That difference is listed.
        if service.keys["user"].is_null() || service.keys["tmpfs"] != "/scratch" {
            self.query_in(service, "write /scratch/new");
        }
        for directory in ["/app", "/state"] {
            self.query_in(service, &format!("write {directory}/new"));
        }
        self.query_in(service, "write /private/other");
    }

    fn names(&mut self, service: &Service, peer: &Service) {
        let project = &self.project.name;
        let name = peer.name;
        let mut names = vec![name.to_owned(), name.to_uppercase(), service.name.into(), GATEWAY.into(), "extra".into()];
        for suffix in ["-default", "-back", "-host", &format!(".{project}_back")] {
            names.push(format!("{name}{suffix}"));
        }
        names.push(format!("{project}-{name}-1"));
        names.extend(peer.keys["container_name"].as_str().map(str::to_owned));
        // Docker answers from only one of a container's networks.
        if service.networks.len() == 1 {
            names.push("any".into());
        }
        for name in names {
            self.query_in(service, &format!("resolve {name}"));
        }
        for query in ["dns-a", "dns-ipv6", "grep /etc/hosts"] {
            self.query_in(service, &format!("{query} {name}"));
        }
        self.query_in(service, &format!("grep /etc/hosts {}-host", service.name));
        self.query_in(service, "grep /etc/resolv.conf 127.0.0.11");
        self.query_in(service, "grep /etc/resolv.conf ndots:0");
    }

    fn connectivity(&mut self, service: &Service, peer: &Service) {
        let shares_network = service.networks.iter().any(|network| peer.networks.contains(network));
        let timeout_ms = if shares_network { 10_000 } else { 200 };
        self.query_in(service, &format!("reach {} {timeout_ms}", peer.name));
    }

    fn published_ports(&mut self, service: &Service) {
        let Some(port) = service.published else { return };
        for offset in 0..3 {
            self.send("127.0.0.1", port + offset, "name");
        }
        self.send("::1", port, "name");
    }

    fn delays(&mut self, service: &Service) {
        // The events of replicas interleave.
        if service.replicas > 1 {
            return;
        }
        for crash in 0..service.crashes {
            self.measure(service, &format!("exit {crash} start {}", crash + 1), 100 << crash);
        }
        let Some(Health { interval_ms, start_interval_ms, has_start_period, failures, .. }) = service.health else {
            return;
        };
        // The default of `start_interval` depends on Docker's version.
        if has_start_period && start_interval_ms.is_none() {
            return;
        }
        let interval_ms = start_interval_ms.unwrap_or(interval_ms);
        self.measure(service, "start 0 check 0", interval_ms);
        for check in 0..failures {
            self.measure(service, &format!("checked {check} check {}", check + 1), interval_ms);
        }
    }

    fn exit(&mut self, service: &Service) {
        let status = self.project.exit_status;
        let restarts = match service.restart {
            "no" => false,
            "on-failure" => status != 0,
            "on-failure:2" => status != 0 && service.crashes < 2,
            _ => true,
        };
        self.query_in(service, &format!("exit {status}"));
        if restarts {
            self.query(&format!("count {} listen => {}", service.name, 2 * service.replicas));
            self.await_replicas(service, service.replicas);
        } else {
            self.await_replicas(service, 0);
            // This outlasts the back-off of a restart that should not happen.
            self.query(&format!("reach {} 600", service.name));
        }
    }
}
