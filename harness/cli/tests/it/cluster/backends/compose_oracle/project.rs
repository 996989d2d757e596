//! Draws a Compose project from a seed.
//!
//! Each project has a gateway, which joins all networks and passes the client's queries on to two servers.

use duress_core::seed::Seed;
use serde_json::{Value, json};

pub(super) const GATEWAY: &str = "gateway";
pub(super) const JOB: &str = "setup";

pub(super) struct Project {
    pub(super) name: String,
    /// The first of the project's host ports. Projects that run at the same time need different ones.
    pub(super) port: u64,
    /// The exit status of the job for which the first server waits.
    pub(super) job: Option<u8>,
    pub(super) servers: [Service; 2],
    /// The condition on the first server for which the second one waits.
    pub(super) condition: Option<&'static str>,
    /// The index of the server that is killed. The other one exits on request, with `exit_status`.
    pub(super) victim: usize,
    pub(super) exit_status: u8,
}

pub(super) struct Service {
    pub(super) name: &'static str,
    pub(super) replicas: u64,
    pub(super) networks: &'static [&'static str],
    /// Host ports from this one on lead to the server, to a port on its loopback interface, and to a closed port.
    pub(super) published: Option<u64>,
    pub(super) restart: &'static str,
    /// The number of starts that end at once.
    pub(super) crashes: u64,
    pub(super) health: Option<Health>,
    /// The keys that do not concern other services.
    pub(super) keys: Value,
}

#[derive(Clone, Copy)]
pub(super) struct Health {
    pub(super) interval_ms: u64,
    pub(super) start_interval_ms: Option<u64>,
    pub(super) has_start_period: bool,
    retries: u64,
    /// The number of checks that fail before one passes.
    pub(super) failures: u64,
}

fn pick<T: Clone>(seed: Seed, key: &str, values: &[T]) -> T {
    seed.derive(key).decide(&[]).pick(values).unwrap().clone()
}

fn chance(seed: Seed, key: &str, probability: f64) -> bool {
    seed.derive(key).decide(&[]).chance(probability)
}

impl Health {
    fn draw(seed: Seed, supports_start_interval: bool) -> Health {
        let interval_ms = pick(seed, "interval", &[400, 700, 1000]);
        let failures = pick(seed, "failures", &[0, 1, 2]);
        let plain =
            Health { interval_ms, start_interval_ms: None, has_start_period: false, retries: failures + 1, failures };
        let slow_start = Health { has_start_period: true, retries: 1, failures: 1, ..plain };
        match seed.derive("kind of check").decide(&[]).below(8) {
            // Compose polls, so the service must stay unhealthy for a while.
            0 => Health { failures: plain.retries + 10_000 / interval_ms, ..plain },
            1 | 2 if supports_start_interval => Health { start_interval_ms: Some(1400 - interval_ms), ..slow_start },
            2 | 3 => slow_start,
            _ => plain,
        }
    }

    fn turns_unhealthy(self) -> bool {
        !self.has_start_period && self.failures >= self.retries
    }

    fn to_json(self) -> Value {
        let test = json!(["CMD", "/probe", "check", self.failures.to_string()]);
        let mut check = json!({"test": test, "interval": format!("{}ms", self.interval_ms), "retries": self.retries});
        if self.has_start_period {
            check["start_period"] = json!("1m");
        }
        if let Some(interval) = self.start_interval_ms {
            check["start_interval"] = json!(format!("{interval}ms"));
        }
        check
    }
}

impl Service {
    fn draw(seed: Seed, name: &'static str, port: u64, health: Option<Health>) -> Service {
        let seed = seed.derive(name);
        let replicas = pick(seed, "replicas", &[1, 1, 2]);
        let restart = pick(seed, "restart", &["no", "always", "unless-stopped", "on-failure", "on-failure:2"]);
        // Compose's wait for a healthy service races with that service's restarts.
        let can_crash = restart != "no" && health.is_none();
        let crashes = if can_crash { pick(seed, "crashes", &[0, 1, 2]) } else { 0 };
        let crash_status = if restart.starts_with("on-failure") { "3" } else { pick(seed, "status", &["0", "3"]) };
        let limits = [json!(500), json!({"soft": 1000, "hard": 9000}), json!(8192)];
        let tmpfs = ["/scratch", "/scratch:uid=70,gid=80", "/scratch:mode=770,uid=70,exec", "/private"];
        // Duress waits long for a service that opens none of its ports, so that case is rare.
        let exposed = if chance(seed, "only a closed port", 0.05) { json!([7003]) } else { json!([7003, 7000]) };
        let mut optional = vec![
            ("init", json!(true)),
            ("user", json!("70:80")),
            ("expose", exposed),
            ("ulimits", json!({"nofile": pick(seed, "nofile", &limits)})),
            ("tmpfs", json!(pick(seed, "tmpfs options", &tmpfs))),
            ("extra_hosts", json!(["extra:127.0.0.9"])),
        ];
        if replicas == 1 {
            optional.push(("hostname", json!(format!("{name}-host"))));
            optional.push(("container_name", json!(format!("{name}-{port}"))));
        }
        let mut keys = common_keys(name, &format!("serve {crashes} {crash_status}"));
        for (key, value) in optional {
            if chance(seed, key, 0.4) {
                keys[key] = value;
            }
        }
        keys["volumes"] = match seed.derive("mounts").decide(&[]).below(5) {
            0 => json!(["shared:/shared", format!("./{name}:/app")]),
            1 => json!(["shared:/shared", format!("./{name}:/app:ro")]),
            2 => json!(["shared:/shared", format!("./{name}:/app"), "/app/modules"]),
            3 => json!(["shared:/shared", format!("./{name}/file:/app/file:ro")]),
            _ => json!(["shared:/shared", "./common:/app"]),
        };
        let networks = pick::<&[&str]>(seed, "networks", &[&["default"], &["back"], &["back", "default"]]);
        let published = (replicas == 1 && chance(seed, "ports", 0.6)).then_some(port);
        Service { name, replicas, networks, published, restart, crashes, health, keys }
    }

    fn to_json(&self) -> Value {
        let mut service = self.keys.clone();
        service["restart"] = json!(self.restart);
        service["deploy"] = json!({"replicas": self.replicas});
        for network in self.networks {
            service["networks"][network] = json!({"aliases": [format!("{}-{network}", self.name), "any"]});
        }
        if let Some(port) = self.published {
            service["ports"] =
                json!([format!("127.0.0.1:{port}:7000"), format!("{}-{}:7002-7003", port + 1, port + 2)]);
        }
        if let Some(health) = self.health {
            service["healthcheck"] = health.to_json();
        }
        service
    }
}

fn common_keys(name: &str, command: &str) -> Value {
    json!({
        "image": "${IMAGE}",
        "pull_policy": "never",
        "command": command,
        "environment": {"SERVICE": name},
        "volumes": ["shared:/shared"],
    })
}

impl Project {
    pub(super) fn draw(number: u64, supports_start_interval: bool) -> Project {
        let seed = Seed(number);
        let port = 20_000 + number % 1000 * 10;
        let healthy = Some("service_healthy");
        let condition = pick(seed, "condition", &[None, Some("service_started"), healthy, healthy]);
        let job = chance(seed, "job", 0.4).then_some(if chance(seed, "job fails", 0.1) { 42 } else { 0 });
        let second = Service::draw(seed, "web-api", port + 4, None);
        // `up --wait` fails if it sees a container exit.
        let only_tests_wait = condition != healthy && job.is_none() && second.crashes == 0;
        let health = (condition == healthy || only_tests_wait).then_some(Health::draw(seed, supports_start_interval));
        Project {
            name: format!("p{number}"),
            port,
            job,
            servers: [Service::draw(seed, "db", port + 1, health), second],
            condition,
            victim: pick(seed, "victim", &[0, 1]),
            exit_status: pick(seed, "exit", &[0, 3]),
        }
    }

    /// Whether the first server has a health check for which no service waits, but only `up --wait`.
    pub(super) fn has_unawaited_check(&self) -> bool {
        self.servers[0].health.is_some() && self.condition != Some("service_healthy")
    }

    /// Whether all dependencies can be met.
    pub(super) fn can_start(&self) -> bool {
        matches!(self.job, None | Some(0)) && !self.servers[0].health.is_some_and(Health::turns_unhealthy)
    }

    pub(super) fn compose_file(&self) -> String {
        let [first, second] = &self.servers;
        let mut services = json!({GATEWAY: common_keys(GATEWAY, "serve 0 0"), first.name: first.to_json(), second.name: second.to_json()});
        services[GATEWAY]["networks"] = json!(["back", "default"]);
        services[GATEWAY]["ports"] = json!([format!("{}:7000", self.port)]);
        if let Some(status) = self.job {
            services[JOB] = common_keys(JOB, &format!("job {status}"));
            services[first.name]["depends_on"] = json!({JOB: {"condition": "service_completed_successfully"}});
        }
        if let Some(condition) = self.condition {
            services[second.name]["depends_on"] = json!({first.name: {"condition": condition}});
        }
        json!({"name": self.name, "services": services, "networks": {"back": {}}, "volumes": {"shared": {}}})
            .to_string()
    }
}
