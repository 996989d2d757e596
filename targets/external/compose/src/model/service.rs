//! Reads one service. The `match` in [`Service::read_key`] decides the fate of every service-level key.

use std::collections::BTreeMap;
use std::str::FromStr;
use std::time::Duration;

use duress_core::plugin::admin::RestartPolicy;
use duress_deploy_api::container::{BuildSpec, ContainerLimit, PullPolicy, Ulimit};
use duress_logs::assertions;
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};

use super::network::Networking;
use super::{ComposeDiagnostics, Healthcheck, Mount, build, limits, mounts};
use duress_compose_file::field::{Field, is_name};
use duress_compose_file::shell_words;
use duress_compose_file::yaml::Result;

/// One service of a project.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Service {
    pub(crate) name: String,
    pub(crate) image: String,
    pub(crate) pull: PullPolicy,
    pub(crate) build: Option<BuildSpec>,
    /// The limits that only a container engine applies.
    pub(crate) limits: BTreeMap<ContainerLimit, String>,
    pub(crate) replicas: u16,
    pub(crate) process: Process,
    pub(crate) network: Networking,
    pub(crate) mounts: Vec<Mount>,
    /// Services whose volumes are mounted too, and whether read-only. Empty once the project is read.
    pub(super) volumes_from: Vec<(String, bool)>,
    pub(crate) healthcheck: Healthcheck,
    pub(crate) post_start: Vec<Hook>,
    pub(crate) depends_on: Vec<Dependency>,
    pub(crate) restart: Option<RestartPolicy>,
    pub(crate) stop_signal: Option<Signal>,
    pub(crate) stop_grace_period: Option<Duration>,
}

/// How a service's process is started. Unset values come from the image.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Process {
    pub(crate) entrypoint: Option<Vec<String>>,
    pub(crate) command: Option<Vec<String>>,
    pub(crate) user: Option<String>,
    pub(crate) groups: Vec<String>,
    pub(crate) working_dir: Option<String>,
    /// A variable without a value is removed from the image's environment.
    pub(crate) environment: Vec<(String, Option<String>)>,
    pub(crate) sysctls: Vec<(String, String)>,
    pub(crate) ulimits: BTreeMap<String, Ulimit>,
    /// Capabilities by their numbers.
    pub(crate) dropped_capabilities: Vec<u8>,
    pub(crate) no_new_privileges: bool,
    pub(crate) read_only: bool,
    pub(crate) stdin_open: bool,
    /// Whether an init process is PID 1, with the service as its child.
    pub(crate) init: bool,
}

/// A command that runs in a started container.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Hook {
    pub(crate) command: Vec<String>,
    pub(crate) user: Option<String>,
    pub(crate) working_dir: Option<String>,
    pub(crate) environment: Vec<(String, Option<String>)>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Dependency {
    pub(crate) service: String,
    pub(crate) condition: Condition,
    pub(super) required: bool,
}

/// The state that a dependency must reach.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum Condition {
    Started,
    Healthy,
    Completed,
}

/// The keys that are honoured, for suggestions after a typo.
#[rustfmt::skip]
const KEYS: &[&str] = &[
    "build", "cap_add", "cap_drop", "command", "configs", "container_name", "cpus", "depends_on", "deploy", "dns",
    "domainname", "entrypoint", "env_file", "environment", "expose", "extends", "extra_hosts", "group_add", "healthcheck",
    "hostname", "image", "labels", "links", "logging", "mem_limit", "network_mode", "networks", "platform", "ports",
    "post_start", "profiles", "read_only", "restart", "scale", "secrets", "shm_size", "stop_grace_period", "stop_signal",
    "sysctls", "tmpfs", "ulimits", "user", "volumes", "volumes_from", "working_dir",
];

impl Service {
    pub(super) fn read(name: &str, field: &Field<'_>, root: &Field<'_>, report: &mut ComposeDiagnostics) -> Service {
        let mut service = Service { name: name.into(), replicas: 1, ..Service::default() };
        report.check(|report| {
            if !is_name(name) {
                return Err(field.error("a service name may contain only letters, digits, `.`, `_` and `-`"));
            }
            let attributes = field.attributes()?;
            for (key, value) in &attributes {
                report.check(|report| service.read_key(key, value, root, report));
            }
            if field.at("image").is_null() && field.at("build").is_null() {
                return Err(field.error("needs `image` or `build`"));
            }
            service.pull = build::pull_policy(field, report)?;
            if service.image.is_empty() {
                let project = root.at("name").text()?;
                service.image = build::default_image(&project, name);
                if let Some(build) = &mut service.build {
                    build.prebuilt_name = Some(format!("{project}-{name}"));
                }
            }
            service.network.read_attachments(name, root, report)?;
            service.process.dropped_capabilities = limits::dropped_capabilities(name, field, report)?;
            mounts::check_targets(&service.mounts, field)
        });
        service
    }

    fn read_key(
        &mut self,
        key: &str,
        field: &Field<'_>,
        root: &Field<'_>,
        report: &mut ComposeDiagnostics,
    ) -> Result<()> {
        let process = &mut self.process;
        match key {
            "image" => self.image = field.convert("an image name", build::image_name)?.unwrap_or_default(),
            "build" => self.build = build::read(field, report)?,
            "platform" => build::check_platform(field)?,
            "entrypoint" => process.entrypoint = command(field, &self.name, report)?,
            "command" => process.command = command(field, &self.name, report)?,
            "user" => process.user = field.optional_text()?.filter(|user| !user.is_empty()),
            "group_add" => process.groups = field.texts()?,
            "working_dir" => process.working_dir = field.optional_text()?.filter(|path| !path.is_empty()),
            "environment" => {
                process.environment = environment(field)?;
                let output = process.environment.iter().rfind(|(name, _)| name == assertions::VARIABLE);
                if output.is_some_and(|(_, path)| path.as_deref() != Some("/dev/null")) {
                    let effect = "is overridden, so assertions are checked only in runs of test templates";
                    report.differs(&self.name, &format!("{} {effect}", assertions::VARIABLE));
                }
            }
            "read_only" => process.read_only = field.flag_or(false)?,
            "init" => process.init = field.flag_or(false)?,
            "stdin_open" => process.stdin_open |= field.flag_or(false)?,
            "tty" if field.flag_or(false)? => {
                process.stdin_open = true;
                report.differs(&self.name, "`tty` keeps standard input open but allocates no terminal");
            }
            "privileged" if field.flag_or(false)? => {
                report.differs(&self.name, "`privileged` grants no access to the host's devices or kernel settings");
            }
            "tty" | "privileged" => {}
            "sysctls" => process.sysctls = limits::sysctls(field)?,
            "ulimits" => process.ulimits = limits::ulimits(field)?,
            "security_opt" => process.no_new_privileges = limits::no_new_privileges(field)?,
            // Read together, in `Service::read`.
            "cap_add" | "cap_drop" | "pull_policy" | "pull_refresh_after" => {}
            "healthcheck" => self.healthcheck = Healthcheck::read(field)?,
            "post_start" => {
                self.post_start =
                    field.list()?.iter().map(|item| hook(item, &self.name, report)).collect::<Result<_>>()?
            }
            "depends_on" => self.read_dependencies(field, report)?,
            "links" => {
                for link in field.list()? {
                    let service = self.network.read_link(&link)?;
                    self.depend_on_start(service);
                }
            }
            "volumes_from" => {
                for item in field.list()? {
                    let (service, read_only) = mounts::volumes_from(&item)?;
                    self.depend_on_start(service.clone());
                    self.volumes_from.push((service, read_only));
                }
            }
            "volumes" | "configs" | "secrets" | "tmpfs" | "shm_size" => {
                self.mounts.extend(mounts::read(key, field, root, report)?);
            }
            "restart" => self.restart = field.convert("no, always, on-failure or unless-stopped", restart)?,
            "stop_signal" => self.stop_signal = field.convert("a signal such as SIGINT", signal)?,
            "stop_grace_period" => self.stop_grace_period = field.duration()?,
            "scale" => self.replicas = field.parse("a number of containers")?.unwrap_or(self.replicas),
            "deploy" => self.read_deploy(field, report)?,
            "annotations" | "attach" | "develop" | "label_file" | "labels" | "logging" => {
                report.ignore(key);
            }
            "ipc" => drop(field.choice(&["private", "shareable"])?),
            "cgroup" => drop(field.choice(&["private"])?),
            "pid" | "uts" | "userns_mode" if field.is_null() => {}
            "pid" | "uts" | "userns_mode" => field.unsupported("every node has its own namespaces")?,
            "devices" | "device_cgroup_rules" | "gpus" | "use_api_socket" | "external_links" => {
                field.unsupported("nodes are isolated from the host and its other containers")?;
            }
            "blkio_config" | "storage_opt" => field.unsupported("use disk faults to limit a node's storage")?,
            "pre_stop" => field.unsupported("a node is stopped by `stop_signal` alone")?,
            "provider" | "models" => field.unsupported("every service must be a container")?,
            "cgroup_parent" | "cpu_count" | "cpu_percent" | "cpu_rt_period" | "cpu_rt_runtime" | "credential_spec"
            | "isolation" | "runtime" | "oom_kill_disable" => {
                field.unsupported("nodes are ordinary Linux containers")?
            }
            _ if limits::read(key, field, &mut self.limits)? => {}
            _ if self.network.read_key(key, field, &self.name, report)? => {}
            _ => return Err(field.unknown_key(key, KEYS)),
        }
        Ok(())
    }

    fn depend_on_start(&mut self, service: String) {
        self.depends_on.push(Dependency { service, condition: Condition::Started, required: true });
    }

    fn read_dependencies(&mut self, field: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<()> {
        for (service, field) in field.map()? {
            field.allow(&["condition", "required", "restart"])?;
            if field.at("restart").flag_or(false)? {
                report.ignore("depends_on.restart");
            }
            let conditions = ["service_started", "service_healthy", "service_completed_successfully"];
            let condition = match field.at("condition").choice(&conditions)? {
                Some("service_healthy") => Condition::Healthy,
                Some("service_completed_successfully") => Condition::Completed,
                _ => Condition::Started,
            };
            let required = field.at("required").flag_or(true)?;
            self.depends_on.push(Dependency { service: service.into(), condition, required });
        }
        Ok(())
    }

    fn read_deploy(&mut self, deploy: &Field<'_>, report: &mut ComposeDiagnostics) -> Result<()> {
        for (key, field) in deploy.attributes()? {
            match key {
                "replicas" => self.replicas = field.parse("a number of containers")?.unwrap_or(self.replicas),
                "mode" => drop(field.choice(&["replicated", "global"])?),
                "resources" => limits::read_resources(&field, &mut self.limits, report)?,
                "restart_policy" => {
                    field.allow(&["condition", "delay", "max_attempts", "window"])?;
                    let attempts = field.at("max_attempts").parse("a number")?.filter(|attempts| *attempts > 0);
                    self.restart = match field.at("condition").choice(&["none", "on-failure", "any"])? {
                        Some("none") => Some(RestartPolicy::No),
                        Some("on-failure") => Some(RestartPolicy::OnFailure(attempts)),
                        _ => Some(RestartPolicy::Always),
                    };
                    for key in ["delay", "window"].into_iter().filter(|key| !field.at(key).is_null()) {
                        report.ignore(&format!("deploy.restart_policy.{key}"));
                    }
                }
                // Docker Compose, too, leaves these to Swarm.
                "endpoint_mode" | "labels" | "placement" | "rollback_config" | "update_config" => {
                    report.ignore(&format!("deploy.{key}"));
                }
                _ => return Err(field.unknown_key(key, &["replicas", "mode", "resources", "restart_policy"])),
            }
        }
        Ok(())
    }
}

/// A list of arguments, or a string to split. Null keeps the image's.
fn command(field: &Field<'_>, service: &str, report: &mut ComposeDiagnostics) -> Result<Option<Vec<String>>> {
    if !field.is_text() {
        return (!field.is_null()).then(|| field.texts()).transpose();
    }
    let (words, cut) = shell_words::split(&field.text()?).map_err(|message| field.error(message))?;
    if let Some(operator) = cut {
        report.differs(service, &format!("no shell runs the command, so it ends at the unquoted `{operator}`"));
    }
    Ok(Some(words))
}

fn environment(field: &Field<'_>) -> Result<Vec<(String, Option<String>)>> {
    let variable = |(name, value): (&str, Field<'_>)| match name.is_empty() || name.contains(['=', '\0']) {
        true => Err(value.error("not a valid variable name")),
        false => Ok((name.to_owned(), value.optional_text()?)),
    };
    field.map()?.into_iter().map(variable).collect()
}

fn hook(field: &Field<'_>, service: &str, report: &mut ComposeDiagnostics) -> Result<Hook> {
    field.allow(&["command", "user", "working_dir", "environment", "privileged"])?;
    if field.at("privileged").flag_or(false)? {
        field.at("privileged").unsupported("nodes are isolated from the host")?;
    }
    Ok(Hook {
        command: command(&field.at("command"), service, report)?
            .filter(|c| !c.is_empty())
            .ok_or_else(|| field.error("needs a `command`"))?,
        user: field.at("user").optional_text()?,
        working_dir: field.at("working_dir").optional_text()?,
        environment: environment(&field.at("environment"))?,
    })
}

fn restart(text: &str) -> Option<RestartPolicy> {
    match text {
        "" | "false" => Some(RestartPolicy::No),
        _ => RestartPolicy::parse(text),
    }
}

pub(crate) fn signal(text: &str) -> Option<Signal> {
    match text.parse::<i32>() {
        Ok(number) => Signal::try_from(number).ok(),
        Err(_) => Signal::from_str(&format!("SIG{}", text.to_uppercase().trim_start_matches("SIG"))).ok(),
    }
}
