//! Launches agents in containers of Docker or a CLI-compatible engine.

use std::process::Command;

use duress_agent::LaunchError;
use duress_agent::command::{capture_output, env_setting, is_installed, run_with_input};
use duress_agent::executable::{ExecutableBundle, PROGRAM};
use duress_agent::{AgentLauncher, LaunchRequest};
use duress_containers::IMAGE_VARIABLE;
use duress_deploy_api::container::ContainerSpec;
use duress_deploy_api::guest::paths;
use duress_deploy_api::{FaultFamily, HostSpec, Placement};
use duress_local::{ProcessIdentity, ProcessLiveness};
use parking_lot::Mutex;

use crate::services;

/// The directory of this program inside a container.
const INSTALL_DIR: &str = paths::ROOT;
/// The label on all our containers. Its value identifies their controller.
const LABEL: &str = "duress.controller";
/// The environment variable that overrides the container engine.
const ENGINE_VARIABLE: &str = "DURESS_ENGINE";

/// The `Config` object of the current container's image, as JSON. `None` outside our containers.
pub fn image_config() -> Option<String> {
    env_setting(IMAGE_VARIABLE)
}

/// The launcher of the `docker` backend.
pub(crate) struct Docker;

/// The engine's command: the configured one, or else whichever is installed.
fn engine() -> String {
    env_setting(ENGINE_VARIABLE)
        .unwrap_or_else(|| if !is_installed("docker") && is_installed("podman") { "podman" } else { "docker" }.into())
}

impl AgentLauncher for Docker {
    fn name(&self) -> &'static str {
        "docker"
    }

    fn description(&self) -> &'static str {
        "one Docker or Podman container per node"
    }

    fn check(&self, _: &[HostSpec], _: &Placement) -> Result<(), LaunchError> {
        let engine = engine();
        if !is_installed(&engine) && !engine.contains('/') {
            return Err(format!(
                "{engine} is not on the PATH; install it, or set {ENGINE_VARIABLE} to another container engine"
            )
            .into());
        }
        let version = capture_output(Command::new(&engine).args(["version", "--format", "{{.Server.Version}}"]));
        version.map_err(|reason| {
            format!("the container engine does not respond ({reason}); start it, or set DOCKER_HOST")
        })?;
        Ok(())
    }

    fn provide_images(&self, containers: &[ContainerSpec]) -> Result<(), LaunchError> {
        services::provide_images(&engine(), containers)
    }

    fn requirements(&self, family: FaultFamily) -> &'static str {
        match family {
            FaultFamily::Links | FaultFamily::Frames | FaultFamily::Processes => {
                "`--cap-add SYS_ADMIN`, and no seccomp filter"
            }
            FaultFamily::Clocks => "`--cap-add SYS_PTRACE`",
            FaultFamily::Disks => "`--device /dev/fuse`",
        }
    }

    fn location(&self, _: usize, _: &str, placement: &Placement) -> Option<String> {
        placement.image.clone()
    }

    fn command(&self, request: &LaunchRequest) -> Result<Command, LaunchError> {
        let engine = engine();
        let spec = container_of(request);
        let base = spec.as_ref().map(|spec| services::name_in_engine(&engine, &spec.image)).transpose()?;
        let image = image(&engine, base.as_deref())?;
        let controller = ProcessIdentity::current()?;
        let mut command = Command::new(&engine);
        command.arg(if request.container.is_some() { "create" } else { "run" });
        command.args(["--rm", "--interactive", "--network", "none", "--hostname", &request.host]);
        // `hosts.memory_mb` and `hosts.cpus` come later and take precedence.
        command.args(spec.iter().flat_map(ContainerSpec::limit_flags));
        command.arg("--label").arg(format!("{LABEL}={controller}"));
        // The agent creates namespaces and FUSE mounts in the container. That needs no privilege on the host, but the
        // default security profiles forbid it.
        for lifted in ["seccomp=unconfined", "apparmor=unconfined", "systempaths=unconfined"] {
            command.args(["--security-opt", lifted]);
        }
        command.args(["--device", "/dev/fuse", "--cap-add", "SYS_ADMIN", "--cap-add", "NET_ADMIN"]);
        command.args(["--cap-add", "SYS_PTRACE", "--user", "0", "--entrypoint", &format!("{INSTALL_DIR}/{PROGRAM}")]);
        if let Some(memory) = request.size.memory_mb {
            // Prevent swap from extending the limit.
            command.args(["--memory", &format!("{memory}m"), "--memory-swap", &format!("{memory}m")]);
        }
        if let Some(millis) = request.size.cpu_millis {
            command.args(["--cpus", &format!("{}.{:03}", millis / 1000, millis % 1000)]);
        }
        if spec.is_some() {
            let config = capture_output(Command::new(&engine).args([
                "image",
                "inspect",
                "--format",
                "{{json .Config}}",
                &image,
            ]));
            command.arg("--env").arg(format!("{IMAGE_VARIABLE}={}", config?));
        }
        match &request.container {
            Some(container) => services::create(&engine, container, command, &[&image, "agent"]),
            None => {
                command.args([&image, "agent"]);
                Ok(command)
            }
        }
    }
}

/// The node's own container, or else one of `hosts.image`.
fn container_of(request: &LaunchRequest) -> Option<ContainerSpec> {
    match &request.container {
        Some(container) => Some(container.spec.clone()),
        None => request.location.clone().map(|image| ContainerSpec::new(request.host.as_str().into(), image)),
    }
}

/// Returns the node image: this program added to `base`, or to an empty image. The engine caches it until either
/// changes.
fn image(engine: &str, base: Option<&str>) -> Result<String, LaunchError> {
    static BUNDLE: Mutex<Option<(String, ExecutableBundle)>> = Mutex::new(None);
    // Build under the lock, so that other threads reuse the result.
    let mut cached = BUNDLE.lock();
    let (hash, bundle) = match &mut *cached {
        Some(cached) => cached,
        none => {
            let bundle = ExecutableBundle::current()?.relocate(INSTALL_DIR);
            none.insert((bundle.hash(), bundle))
        }
    };
    let inspect =
        |image: &str| capture_output(Command::new(engine).args(["image", "inspect", "--format", "{{.Id}}", image]));
    let tag = match base {
        None => format!("duress:{hash}"),
        Some(base) => {
            let id = inspect(base).or_else(|_| {
                capture_output(Command::new(engine).args(["pull", "--quiet", base])).and_then(|_| inspect(base))
            })?;
            let id: String = id.trim_start_matches("sha256:").chars().take(12).collect();
            format!("duress:{hash}-{id}")
        }
    };
    if inspect(&tag).is_ok() {
        return Ok(tag);
    }
    // An empty image needs the agent's mount points. A user's image already has them.
    let folders: &[&str] = if base.is_none() { &["proc", "sys", "dev", "tmp", "etc", "run"] } else { &[] };
    build(engine, base, &tag, &bundle.archive(INSTALL_DIR, folders)?)?;
    Ok(tag)
}

/// Builds an image that adds this program to `base`.
fn build(engine: &str, base: Option<&str>, tag: &str, program: &[u8]) -> Result<(), LaunchError> {
    let dockerfile = format!("FROM {}\nADD program.tar /\n", base.unwrap_or("scratch"));
    let context = context(&dockerfile, program)?;
    let mut command = Command::new(engine);
    command.args(["build", "--quiet", "--network", "none", "--tag", tag, "-"]);
    run_with_input(&mut command, &context).map_err(|reason| format!("cannot build the image {tag}: {reason}"))?;
    Ok(())
}

/// The build context: a Dockerfile and the archive that it unpacks.
fn context(dockerfile: &str, program: &[u8]) -> Result<Vec<u8>, LaunchError> {
    let mut context = tar::Builder::new(Vec::new());
    for (name, bytes) in [("Dockerfile", dockerfile.as_bytes()), ("program.tar", program)] {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        context.append_data(&mut header, name, bytes)?;
    }
    Ok(context.into_inner()?)
}

/// A container whose controller is gone.
#[derive(Debug)]
pub struct OrphanedContainer {
    /// The engine's container ID.
    pub container: String,
    /// The controller that started the container.
    pub controller: ProcessIdentity,
}

impl OrphanedContainer {
    /// Removes the container.
    ///
    /// # Errors
    /// The engine's error message.
    pub fn remove(&self) -> Result<(), LaunchError> {
        capture_output(Command::new(engine()).args(["rm", "--force", "--volumes", &self.container]))?;
        Ok(())
    }
}

/// Lists our containers whose controllers are gone. Containers normally exit seconds after their controller, so these
/// exist only if the engine was stopped meanwhile. Empty if no engine responds.
pub fn orphaned_containers() -> Vec<OrphanedContainer> {
    let ours = format!("label={LABEL}");
    let all = capture_output(Command::new(engine()).args(["ps", "--all", "--quiet", "--filter", &ours]));
    // Engines disagree on how their lists show a label.
    let format = format!("{{{{index .Config.Labels \"{LABEL}\"}}}}");
    let as_orphan = |container: &str| {
        let controller =
            capture_output(Command::new(engine()).args(["inspect", "--format", &format, container])).ok()?;
        let controller: ProcessIdentity = controller.parse().ok()?;
        let is_dead = controller.liveness().is_ok_and(|liveness| liveness == ProcessLiveness::Exited);
        is_dead.then(|| OrphanedContainer { container: container.into(), controller })
    };
    all.unwrap_or_default().lines().filter_map(as_orphan).collect()
}
