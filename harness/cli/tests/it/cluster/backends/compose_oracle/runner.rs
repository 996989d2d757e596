//! Runs a project and its script under Docker Compose and under Duress.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;

use serde_json::json;

use super::super::docker::Engine;
use super::super::{Server, server};
use super::project::{GATEWAY, Project};
use super::script::{PHASES, Step};
use crate::support::{NO_DOCKER, Workspace, binary_path, root, transcript};

/// The user and the group that run Duress.
const NOBODY: u32 = 65534;

/// The address of Docker's upstream resolver, inside the daemon's network namespace.
const RESOLVER: &str = "192.0.2.53";

#[derive(Default)]
pub(super) struct Observation {
    /// The client's replies in each phase. A project that fails to start has none.
    pub(super) replies: BTreeMap<&'static str, String>,
    pub(super) gateway_log: String,
    /// The output of Compose or Duress.
    pub(super) output: String,
}

pub(super) struct Runner {
    _resolver: Server,
    engine: Engine,
    /// Holds the probe, its image, the daemon's state and a `duress` that every user can run.
    files: Workspace,
}

impl Runner {
    pub(super) fn start() -> Runner {
        let files = Workspace::new();
        files.shell(&format!(
            "umask 022; chmod 755 .; mkdir root docker
             mkdir -m 777 root/app root/shared root/state; mkdir -m 751 root/private
             musl-gcc -static {}/harness/cli/tests/programs/compose/*.c -o root/probe; install {} duress",
            root().display(),
            binary_path()
        ));
        files.save_image(json!({"Entrypoint": ["/probe"], "ExposedPorts": {"7000/tcp": {}}}));
        let engine = Engine::start_with_networks(&files.path("docker"), RESOLVER);
        let (is_loaded, output) = engine.docker(&["load", "--input", files.path("image.tar").to_str().unwrap()]);
        assert!(is_loaded && engine.docker(&["tag", output.rsplit(' ').next().unwrap(), "probe"]).0, "{output}");
        let mut resolver = engine.host_command(&files.path("root/probe"));
        Runner { _resolver: server(resolver.args(["upstream", RESOLVER]), &files.path("resolver.log")), engine, files }
    }

    /// `start_interval` needs Docker 25.
    pub(super) fn supports_start_interval(&self) -> bool {
        let (_, version) = self.engine.docker(&["version", "--format", "{{.Server.Version}}"]);
        version.split('.').next().unwrap().parse::<u32>().unwrap() >= 25
    }

    /// Each run gets its own copy of the project, because Docker writes to bind mounts.
    fn check_out(&self, project: &Project, steps: &[&Step], image: &str) -> Workspace {
        let workspace = Workspace::new();
        workspace.write("compose.yaml", &project.compose_file());
        workspace.write(".env", &format!("IMAGE={image}"));
        for phase in PHASES {
            let lines: Vec<&str> = steps.iter().filter(|step| step.phase == phase).map(|step| &*step.line).collect();
            workspace.write(phase, &lines.join("\n"));
        }
        for directory in ["common", project.servers[0].name, project.servers[1].name] {
            fs::create_dir_all(workspace.path(directory).join("modules")).unwrap();
            workspace.write(&format!("{directory}/file"), directory);
            workspace.write(&format!("{directory}/modules/file"), "module");
        }
        fs::copy(self.files.path("root/probe"), workspace.path("probe")).unwrap();
        fs::copy(self.files.path("image.tar"), workspace.path("image.tar")).unwrap();
        workspace.shell(&format!("chmod -R a+rwX *; chown -R {NOBODY}:{NOBODY} ."));
        workspace
    }

    fn compose(&self, workspace: &Workspace, line: &str) -> (Option<i32>, String) {
        let mut command = Command::new("docker-compose");
        command.args(line.split(' ')).current_dir(workspace.path("")).env("DOCKER_HOST", &self.engine.socket);
        transcript(command)
    }

    pub(super) fn run_compose(&self, project: &Project, steps: &[&Step]) -> Observation {
        let workspace = self.check_out(project, steps, "probe");
        let (code, output) =
            self.compose(&workspace, if project.has_unawaited_check() { "up --wait" } else { "up --detach" });
        let mut observation = Observation { output, ..Observation::default() };
        if code == Some(0) {
            let victim = &project.servers[project.victim];
            let default_name = format!("{}-{}-1", project.name, victim.name);
            let container = victim.keys["container_name"].as_str().unwrap_or(&default_name);
            for (phase, actions) in PHASES.into_iter().zip([&[][..], &["kill", "wait"], &["start"]]) {
                for action in actions {
                    assert!(self.engine.docker(&[action, container]).0, "cannot {action} {container}");
                }
                let mut client = self.engine.host_command(&workspace.path("probe"));
                client.arg("client").arg(workspace.path(phase));
                observation.add_replies(&transcript(client).1);
            }
            observation.gateway_log = self.compose(&workspace, &format!("logs --no-log-prefix {GATEWAY}")).1;
        }
        let (code, output) = self.compose(&workspace, "down --volumes --timeout 0");
        assert_eq!(code, Some(0), "{output}");
        observation
    }

    pub(super) fn run_duress(&self, project: &Project, steps: &[&Step], backend: &str) -> Observation {
        let workspace = self.check_out(project, steps, "docker-archive:image.tar");
        let mut run = json!({});
        for (phase, when) in PHASES.into_iter().zip(["first", "singleton", "eventually"]) {
            run[phase] = json!({"when": when, "command": ["{here}/probe", "client", format!("{{here}}/{phase}")]});
        }
        let victim = format!("{}1", project.servers[project.victim].name.replace('-', ""));
        let outage_ms = if backend == "sim" { 5000 } else { 500 };
        let scenario = json!({
            "target": {"kind": "compose", "file": "compose.yaml", "on_exit": "expected", "within": "30s"},
            "workload": {"kind": "commands", "run": run, "interval": "10ms"},
            "faults": [{"at": "100ms", "duration": format!("{outage_ms}ms"), "kill": victim}],
            "duration": format!("{}ms", outage_ms + 500),
            "seed": 1,
        });
        workspace.write("s.yaml", &scenario.to_string());
        let mut command = Command::new(self.files.path("duress"));
        command.args(["run", "s.yaml", "--backend", backend]).current_dir(workspace.path("")).uid(NOBODY).gid(NOBODY);
        command.env_clear().envs(NO_DOCKER).env("PATH", "/usr/bin:/bin").env("HOME", workspace.path(""));
        let mut observation = Observation { output: transcript(command).1, ..Observation::default() };
        observation.gateway_log = workspace.read(&format!("duress-runs/s/latest/nodes/{GATEWAY}1/log"));
        for host in fs::read_dir(workspace.latest("s").join("actions")).into_iter().flatten() {
            for log in fs::read_dir(host.unwrap().path()).unwrap() {
                observation.add_replies(&fs::read_to_string(log.unwrap().path()).unwrap());
            }
        }
        observation
    }
}

impl Observation {
    /// Whether the project started, and the problem that the output names.
    pub(super) fn outcome(&self) -> &'static str {
        let has_started = self.replies.len() == PHASES.len();
        let has_failed_job = ["exit 42", "status 42", "status: 42"].iter().any(|text| self.output.contains(text));
        match (has_started, self.output.contains("unhealthy")) {
            (true, false) => "started",
            (true, true) => "started, unhealthy",
            (false, true) => "failed, unhealthy",
            (false, false) if has_failed_job => "failed job",
            (false, false) => "failed",
        }
    }

    /// The client prints the path of its script, and then one reply per line.
    fn add_replies(&mut self, output: &str) {
        for phase in PHASES {
            if let Some((_, replies)) = output.split_once(&format!("/{phase}\n")) {
                self.replies.insert(phase, replies.to_owned());
            }
        }
    }
}
