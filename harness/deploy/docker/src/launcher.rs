//! Launches agents in containers of Docker or a CLI-compatible engine.

use std::process::Command;
use std::sync::Mutex;

use duress_agent::command::{fed, is_there, printed, setting};
use duress_agent::executable::{Carried, PROGRAM};
use duress_agent::{Wanted, World, lock};
use duress_deploy_api::{Family, HostSpec, Places};
use duress_local::{Identity, Life};

use crate::services::{self, Reference};

/// The directory of this program inside a container.
const FOLDER: &str = "/.duress";
/// The label on all our containers. Its value identifies their controller.
const LABEL: &str = "duress.controller";
/// The environment variable that overrides the container engine.
const ENGINE: &str = "DURESS_ENGINE";

/// The environment variable that passes the image's configuration into a container.
const STARTS: &str = "DURESS_IMAGE";

/// The `Config` object of the current container's image, as JSON. `None` outside our containers.
pub fn image_starts() -> Option<String> {
    setting(STARTS)
}

/// The launcher of the `docker` backend.
pub(crate) struct Docker;

/// The engine's command: the configured one, or else whichever is installed.
fn engine() -> String {
    setting(ENGINE)
        .unwrap_or_else(|| if !is_there("docker") && is_there("podman") { "podman" } else { "docker" }.into())
}

impl World for Docker {
    fn name(&self) -> &'static str {
        "docker"
    }

    fn about(&self) -> &'static str {
        "containers of Docker or Podman, one for each node"
    }

    fn check(&self, _: &[HostSpec], places: &Places) -> Result<(), String> {
        let engine = engine();
        if !is_there(&engine) && !engine.contains('/') {
            return Err(format!("there is no {engine} on the PATH; install it, or name another engine by {ENGINE}"));
        }
        let answers = printed(Command::new(&engine).args(["version", "--format", "{{.Server.Version}}"]));
        answers
            .map_err(|why| format!("the engine doesn't answer ({why}); start it, or say where it is by DOCKER_HOST"))?;
        services::provide_images(&engine, &places.images)
    }

    fn takes(&self, family: Family) -> &'static str {
        match family {
            Family::Links | Family::Frames | Family::Processes => "`--cap-add SYS_ADMIN`, and no seccomp filter",
            Family::Clocks => "`--cap-add SYS_PTRACE`",
            Family::Disks => "`--device /dev/fuse`",
        }
    }

    fn place(&self, _: usize, host: &str, places: &Places) -> Option<String> {
        let own = places.images.iter().find(|image| image.host == host).map(services::place);
        own.or_else(|| places.image.clone())
    }

    fn command(&self, wanted: &Wanted) -> Result<Command, String> {
        let engine = engine();
        let reference = wanted.place.as_deref().map(Reference::parse).transpose()?;
        let image = image(&engine, reference.as_ref().map(|reference| reference.image))?;
        let controller = Identity::own().map_err(|e| e.to_string())?;
        let project = reference.as_ref().and_then(|reference| reference.project);
        let mut command = Command::new(&engine);
        command.arg(if project.is_some() { "create" } else { "run" });
        command.args(["--rm", "--interactive", "--network", "none", "--hostname", &wanted.host]);
        // `hosts.memory_mb` and `hosts.cpus` come later and take precedence.
        command.args(reference.iter().flat_map(|reference| &reference.flags));
        command.arg("--label").arg(format!("{LABEL}={controller}"));
        // The agent creates namespaces and FUSE mounts in the container. That needs no privilege on the host, but the
        // default security profiles forbid it.
        for lifted in ["seccomp=unconfined", "apparmor=unconfined", "systempaths=unconfined"] {
            command.args(["--security-opt", lifted]);
        }
        command.args(["--device", "/dev/fuse", "--cap-add", "SYS_ADMIN", "--cap-add", "NET_ADMIN"]);
        command.args(["--cap-add", "SYS_PTRACE", "--user", "0", "--entrypoint", &format!("{FOLDER}/{PROGRAM}")]);
        if let Some(memory) = wanted.size.memory_mb {
            // Prevent swap from extending the limit.
            command.args(["--memory", &format!("{memory}m"), "--memory-swap", &format!("{memory}m")]);
        }
        if let Some(millis) = wanted.size.cpu_millis {
            command.args(["--cpus", &format!("{}.{:03}", millis / 1000, millis % 1000)]);
        }
        if wanted.place.is_some() {
            let starts =
                printed(Command::new(&engine).args(["image", "inspect", "--format", "{{json .Config}}", &image]));
            command.arg("--env").arg(format!("{STARTS}={}", starts?));
        }
        match project {
            Some(project) => services::create(&engine, project, command, &[&image, "agent"]),
            None => {
                command.args([&image, "agent"]);
                Ok(command)
            }
        }
    }
}

/// Returns the node image: this program added to `base`, or to an empty image. The engine caches it until either
/// changes.
fn image(engine: &str, base: Option<&str>) -> Result<String, String> {
    static MADE: Mutex<Option<(String, Carried)>> = Mutex::new(None);
    // Build under the lock, so that other threads reuse the result.
    let mut made = lock(&MADE);
    let (hash, carried) = match &mut *made {
        Some(made) => made,
        none => {
            let carried = Carried::own()?.in_folder(FOLDER);
            none.insert((carried.hash(), carried))
        }
    };
    let inspect = |image: &str| printed(Command::new(engine).args(["image", "inspect", "--format", "{{.Id}}", image]));
    let tag = match base {
        None => format!("duress:{hash}"),
        Some(base) => {
            let id = inspect(base).or_else(|_| {
                printed(Command::new(engine).args(["pull", "--quiet", base])).and_then(|_| inspect(base))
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
    build(engine, base, &tag, &carried.archive(FOLDER, folders)?)?;
    Ok(tag)
}

/// Builds an image that adds this program to `base`.
fn build(engine: &str, base: Option<&str>, tag: &str, program: &[u8]) -> Result<(), String> {
    let recipe = format!("FROM {}\nADD program.tar /\n", base.unwrap_or("scratch"));
    let context = context(&recipe, program)?;
    let mut command = Command::new(engine);
    command.args(["build", "--quiet", "--network", "none", "--tag", tag, "-"]);
    fed(&mut command, &context).map(drop).map_err(|why| format!("the image {tag} can't be made: {why}"))
}

/// The build context: a Dockerfile and the archive that it unpacks.
fn context(recipe: &str, program: &[u8]) -> Result<Vec<u8>, String> {
    let mut context = tar::Builder::new(Vec::new());
    for (name, bytes) in [("Dockerfile", recipe.as_bytes()), ("program.tar", program)] {
        let mut header = tar::Header::new_gnu();
        header.set_size(bytes.len() as u64);
        header.set_mode(0o644);
        context.append_data(&mut header, name, bytes).map_err(|e| e.to_string())?;
    }
    context.into_inner().map_err(|e| e.to_string())
}

/// A container whose controller is gone.
#[derive(Debug)]
pub struct Leftover {
    /// The engine's container ID.
    pub container: String,
    /// The controller that started the container.
    pub controller: Identity,
}

impl Leftover {
    /// Removes the container.
    ///
    /// # Errors
    /// The engine's error message.
    pub fn remove(&self) -> Result<(), String> {
        printed(Command::new(engine()).args(["rm", "--force", "--volumes", &self.container])).map(|_| ())
    }
}

/// Lists our containers whose controllers are gone. Containers normally exit seconds after their controller, so these
/// exist only if the engine was stopped meanwhile. Empty if no engine responds.
pub fn leftovers() -> Vec<Leftover> {
    let ours = format!("label={LABEL}");
    let all = printed(Command::new(engine()).args(["ps", "--all", "--quiet", "--filter", &ours]));
    // Engines disagree on how their lists show a label.
    let format = format!("{{{{index .Config.Labels \"{LABEL}\"}}}}");
    let known = |container: &str| {
        let controller = printed(Command::new(engine()).args(["inspect", "--format", &format, container])).ok()?;
        let controller: Identity = controller.parse().ok()?;
        let over = controller.life().is_ok_and(|life| life == Life::Over);
        over.then(|| Leftover { container: container.into(), controller })
    };
    all.unwrap_or_default().lines().filter_map(known).collect()
}
