//! Starts a service as the engine would: sets up its container and executes its command.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ffi::OsString;
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, thread};

use duress_deploy_api::guest::PID_NAMESPACE_VARIABLE;
use duress_logs::assertions::TEMPLATES;
use duress_process::explain_start_error;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use serde::{Deserialize, Serialize};

use super::ulimits::ProcessLimits;
use super::user::{self, Identity};
use super::{Marker, Mounted, POLL_INTERVAL, Routes, failed, init, mounts, output, pid_namespace, sdk};
use crate::model::{Healthcheck, ImageHealthcheck, Process, signal};

/// How often a start looks for its name server, which the monitor opens within milliseconds.
const RESOLVER_POLL_INTERVAL: Duration = Duration::from_millis(2);

/// One start of a node.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Launch {
    pub(crate) node: String,
    /// The number of this start.
    pub(crate) incarnation: u32,
    pub(crate) stage: Stage,
    pub(crate) hostname: String,
    pub(crate) domain: Option<String>,
    pub(crate) routes: Routes,
    /// The node's disk.
    pub(crate) disk: PathBuf,
    pub(crate) mounts: Vec<Mounted>,
    pub(crate) process: Process,
    pub(crate) healthcheck: Healthcheck,
    /// Whether another service waits for this one to be healthy.
    pub(crate) health_required: bool,
    /// Whether the image's own health check and stop signal apply. By default they do unless an engine runs the image.
    pub(crate) image_defaults: Option<bool>,
}

/// The purpose of a start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) enum Stage {
    /// Run the service.
    #[default]
    Run,
    /// The service has exited with status 0, or runs only on demand; keep the node idle.
    Completed { during_workload: bool },
}

/// The facts that are needed to run further commands next to a started service.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Context {
    /// The ID of the container's PID 1 outside its namespace.
    pub(super) pid: u32,
    pub(super) user: String,
    /// The groups of `group_add`.
    pub(super) groups: Vec<String>,
    pub(super) limits: ProcessLimits,
    pub(super) working_dir: String,
    pub(super) environment: Vec<(String, Option<String>)>,
    pub(super) health: Option<Healthcheck>,
    /// The TCP ports of the image's `EXPOSE`.
    pub(super) exposed: Vec<u16>,
    /// Whether the service runs the image's own program, to which `EXPOSE` refers.
    pub(super) runs_default_program: bool,
    /// The stop signal of the image, if that applies.
    pub(super) stop_signal: Option<i32>,
    /// Whether the kernel enforces the service's user, as it does under an engine.
    pub(super) has_real_users: bool,
    /// Whether the service has test templates, so that it is no job.
    pub(super) has_templates: bool,
}

/// The configuration of an image, as the engine's API has it.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Image {
    entrypoint: Option<Vec<String>>,
    cmd: Option<Vec<String>>,
    env: Option<Vec<String>>,
    user: Option<String>,
    working_dir: Option<String>,
    volumes: Option<BTreeMap<PathBuf, serde_json::Value>>,
    exposed_ports: Option<BTreeMap<String, serde_json::Value>>,
    healthcheck: Option<ImageHealthcheck>,
    stop_signal: Option<String>,
    /// `local` or `sim`, if Duress has unpacked the image itself.
    duress_backend: Option<String>,
}

impl Launch {
    /// The variables with which the backend starts the node's process.
    pub(crate) fn variables(&self) -> Vec<(OsString, OsString)> {
        // As PID 1, an idle process would ignore its stop signal.
        if matches!(self.stage, Stage::Completed { .. }) {
            return Vec::new();
        }
        vec![(PID_NAMESPACE_VARIABLE.into(), "1".into())]
    }

    /// Becomes the service's process. `image` is the image's configuration in JSON.
    pub(crate) fn run(self, image: &str) -> Result<Infallible, String> {
        let parsed = serde_json::from_str(image).map_err(|e| format!("cannot read the image's configuration: {e}"))?;
        while !Marker::Resolver(self.incarnation).is_set(&self.node) {
            thread::sleep(RESOLVER_POLL_INTERVAL);
        }
        match self.stage {
            Stage::Completed { during_workload } => self.idle(during_workload, image),
            Stage::Run => self.execute(parsed),
        }
        .map_err(|e| e.to_string())
    }

    fn idle(&self, during_workload: bool, image: &str) -> io::Result<Infallible> {
        if during_workload && Marker::Listened.is_set(&self.node) {
            // It is a server after all, so its exit is repeated for the harness to report.
            std::process::exit(0);
        }
        Marker::Launch.write(&self.node, &serde_json::to_vec(&(self, image))?)?;
        if !Marker::Completed.is_set(&self.node) {
            if self.incarnation > 1 {
                log("the service has completed");
            }
            Marker::Ready.set(&self.node)?;
            Marker::Completed.set(&self.node)?;
        }
        loop {
            // Clock faults are verified by the process reading its clocks.
            std::hint::black_box((Instant::now(), std::time::SystemTime::now()));
            thread::sleep(POLL_INTERVAL);
        }
    }

    fn execute(mut self, image: Image) -> io::Result<Infallible> {
        let health = self.health(&image)?;
        let words = arguments(&self.process, &image);
        let exposed = exposed_ports(&image);
        let runs_default_program = runs_default_program(&self.process, &image);
        let (program, args) = words.split_first().ok_or(io::Error::other("neither service nor image has a command"))?;
        let pid = pid_namespace::become_first_process().map_err(failed("create a PID namespace"))?;
        self.configure_host(&image)?;
        let stop_signal =
            image.stop_signal.as_deref().filter(|name| self.uses_defaults(&image) && !name.is_empty()).and_then(
                |name| {
                    signal(name).map(|signal| signal as i32).or_else(|| {
                        log(&format!("the image's stop signal {name:?} is not supported, so `shutdown` sends SIGTERM"));
                        None
                    })
                },
            );
        let has_real_users = image.duress_backend.is_none();
        if has_real_users {
            output::open_directory()?;
            self.mounts.extend(output::mount());
        }
        sdk::provide(&self.node, self.incarnation, &mut self.mounts, &mut self.process.environment)?;
        let working_dir = self.process.working_dir.clone().or(image.working_dir).unwrap_or_default();
        let working_dir = if working_dir.starts_with('/') { working_dir } else { format!("/{working_dir}") };
        let image_volumes = image.volumes.unwrap_or_default().into_keys();
        let lock = fs::File::create(Marker::Mounting.path(&self.node))?;
        lock.lock()?;
        mounts::apply(self.mounts, image_volumes, &self.disk, working_dir.as_ref(), self.process.read_only)?;
        drop(lock);
        pid_namespace::mount_proc().map_err(failed("mount /proc"))?;

        let user = self.process.user.or(image.user).unwrap_or_default();
        let identity = Identity::lookup(&user, &self.process.groups)?;
        let mut environment = vec![("HOSTNAME".to_owned(), Some(self.hostname)), ("DURESS_IMAGE".into(), None)];
        environment.push((PID_NAMESPACE_VARIABLE.into(), None));
        if !image.env.iter().flatten().any(|variable| variable.starts_with("HOME=")) {
            environment.push(("HOME".into(), Some(identity.home.clone())));
        }
        environment.extend(self.process.environment);
        let mut command = Command::new(program);
        output::redirect(&mut command);
        set_environment(command.args(args).current_dir(&working_dir), &environment);
        let limits = ProcessLimits::new(&self.process.ulimits, image.duress_backend.as_deref())?;
        limits.assign_to(&mut command);
        // The write end is inherited and never written to, so reading blocks forever.
        let stdin = self.process.stdin_open.then(io::pipe).transpose()?;
        if let Some((reader, writer)) = &stdin {
            fcntl(writer.as_fd(), FcntlArg::F_SETFD(FdFlag::empty()))?;
            command.stdin(reader.try_clone()?);
        }

        let has_templates = Path::new(TEMPLATES).is_dir();
        if has_templates {
            // Only a run of the templates reports their errors.
            Marker::Templates.write(&self.node, sdk::list_templates().unwrap_or_default().join("\n").as_bytes())?;
        }
        let groups = self.process.groups;
        let context = Context {
            pid,
            user,
            groups,
            limits,
            working_dir,
            environment,
            health,
            exposed,
            runs_default_program,
            stop_signal,
            has_real_users,
            has_templates,
        };
        Marker::Context(self.incarnation).write(&self.node, &serde_json::to_vec(&context)?)?;
        user::restrict(&self.process.dropped_capabilities, self.process.no_new_privileges)?;
        identity.assume()?;
        if self.process.init {
            init::start().map_err(failed("start the init process"))?;
        }
        let error = command.exec();
        Err(failed(format!("run {program}"))(explain_start_error(&command, error)))
    }

    fn uses_defaults(&self, image: &Image) -> bool {
        self.image_defaults.unwrap_or(image.duress_backend.is_some())
    }

    fn configure_host(&self, image: &Image) -> io::Result<()> {
        nix::unistd::sethostname(&self.hostname).map_err(failed(format!("set the host name {}", self.hostname)))?;
        self.routes.apply().map_err(failed("assign the static addresses"))?;
        let domain = self.domain.clone().map(|domain| ("kernel.domainname".to_owned(), domain));
        // The user has been warned that the simulated kernel has no settings.
        let sysctls = self.process.sysctls.iter().filter(|_| image.duress_backend.as_deref() != Some("sim"));
        for (name, value) in sysctls.chain(&domain) {
            fs::write(format!("/proc/sys/{}", name.replace('.', "/")), value).map_err(failed(format!("set {name}")))?;
        }
        Ok(())
    }

    fn health(&self, image: &Image) -> io::Result<Option<Healthcheck>> {
        let inherited = image.healthcheck.clone().filter(|_| self.health_required || self.uses_defaults(image));
        let check = self.healthcheck.complete(&inherited.unwrap_or_default());
        if check.is_none() && self.health_required {
            return Err(io::Error::other(
                "another service waits for `service_healthy`, but this one has no health check",
            ));
        }
        Ok(check)
    }
}

fn exposed_ports(image: &Image) -> Vec<u16> {
    image.exposed_ports.iter().flatten().filter_map(|(port, _)| port.trim_end_matches("/tcp").parse().ok()).collect()
}

/// Whether a service at most adds arguments to the program of its image.
fn runs_default_program(process: &Process, image: &Image) -> bool {
    if process.entrypoint.is_some() {
        return false;
    }
    match (process.command.as_deref(), image.cmd.as_deref()) {
        (None, _) => true,
        // Official entrypoints put their server before a leading flag.
        (Some([first, ..]), _) if first.starts_with('-') => true,
        (Some([first, ..]), Some([program])) => first == program,
        _ => false,
    }
}

pub(super) fn set_environment(command: &mut Command, environment: &[(String, Option<String>)]) {
    for (name, value) in environment {
        match value {
            Some(value) => command.env(name, value),
            None => command.env_remove(name),
        };
    }
}

/// The program and its arguments. A service's own entry point also discards the image's command.
fn arguments(process: &Process, image: &Image) -> Vec<String> {
    let entrypoint = process.entrypoint.as_ref().or(image.entrypoint.as_ref());
    let command = process.command.as_ref().or(image.cmd.as_ref().filter(|_| process.entrypoint.is_none()));
    // `entrypoint: [""]` is the engine's way to clear it.
    entrypoint.filter(|words| **words != [""]).into_iter().chain(command).flatten().cloned().collect()
}

/// Writes a line to the node's log, if that is possible.
pub(super) fn log(message: &str) {
    let _ = writeln!(io::stderr(), "duress: {message}");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_service_overrides_the_command_of_its_image() {
        let words = |text: &str| Some(text.split(' ').map(String::from).collect::<Vec<_>>());
        let image = Image { entrypoint: words("start -v"), cmd: words("all"), ..Image::default() };
        let run =
            |entrypoint, command| arguments(&Process { entrypoint, command, ..Process::default() }, &image).join(" ");
        assert_eq!(run(None, None), "start -v all");
        assert_eq!(run(None, words("one two")), "start -v one two");
        assert_eq!(run(words("other"), None), "other");
        assert_eq!(run(words("other"), words("one")), "other one");
        assert_eq!(run(words(""), words("one")), "one");
    }
}
