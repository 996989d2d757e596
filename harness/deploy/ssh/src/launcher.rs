//! Launches agents through the user's SSH client, and so with their keys, SSH agent, aliases and known hosts.
//!
//! A host needs only Linux, `sh` and `tar`. Its architecture, login shell and executable directories may vary.

mod upload;

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::process::Command;

use duress_agent::LaunchError;
use duress_agent::command::{env_setting, is_installed};
use duress_agent::executable::{PROGRAM, THIS_PROGRAM};
use duress_agent::{AgentLauncher, HOST_NETWORK_FLAG, LaunchRequest, packet_filter_error, packet_filter_unsupported};
use duress_core::text::as_utf8;
use duress_deploy_api::{FaultFamily, HostSpec, Network, Placement, UnsupportedFamily};
use duress_local::CONTROLLER_VARIABLE;

/// The environment variable with the default destinations: a comma-separated list, or `@FILE`.
const HOSTS_VARIABLE: &str = "DURESS_HOSTS";
/// The environment variable that overrides the SSH client.
const CLIENT_VARIABLE: &str = "DURESS_SSH";

/// The launcher of the `ssh` backend.
pub(crate) struct Ssh;

/// A non-interactive SSH command for `destination`.
fn client(destination: &str) -> Command {
    let mut command = Command::new(env_setting(CLIENT_VARIABLE).as_deref().unwrap_or("ssh"));
    command.args(["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10"]);
    // Users write `host:port`, which the client would take for a host name.
    let port = !destination.contains("://") && (destination.matches(':').count() == 1 || destination.contains("]:"));
    command.arg("--").arg(if port { format!("ssh://{destination}") } else { destination.into() });
    command
}

/// Wraps a command so that any login shell passes it to `sh`. It must not contain `'`, `!` or `\`, which shells treat
/// differently.
fn in_sh(line: &str) -> String {
    debug_assert!(!line.contains(['\'', '!', '\\', '\n']), "{line}");
    format!("exec sh -c '{line}'")
}

/// The SSH destinations from the scenario, or else from the environment.
fn configured_destinations(placement: &Placement) -> Result<Vec<String>, LaunchError> {
    if !placement.ssh.is_empty() {
        return Ok(placement.ssh.clone());
    }
    let mut list = env_setting(HOSTS_VARIABLE).unwrap_or_default();
    if let Some(file) = list.strip_prefix('@') {
        // Read the file only once: it may be a pipe, or change while nodes are placed.
        static TEXT: std::sync::OnceLock<Result<String, String>> = std::sync::OnceLock::new();
        let read = || {
            std::fs::File::open(file)
                .and_then(|file| std::io::read_to_string(as_utf8(file)))
                .map_err(|e| format!("cannot read {file} (from {HOSTS_VARIABLE}): {e}"))
        };
        list = TEXT.get_or_init(read).clone()?;
    }
    let lines = list.lines().filter_map(|line| line.split('#').next());
    Ok(lines.flat_map(|line| line.split(',')).flat_map(str::split_whitespace).map(str::to_owned).collect())
}

/// The SSH destinations, once they have been [validated](AgentLauncher::check).
fn destinations(placement: &Placement) -> Vec<String> {
    configured_destinations(placement).unwrap_or_default()
}

impl AgentLauncher for Ssh {
    fn name(&self) -> &'static str {
        "ssh"
    }

    fn description(&self) -> &'static str {
        "remote hosts over SSH, listed in `hosts.ssh`"
    }

    fn check(&self, hosts: &[HostSpec], placement: &Placement) -> Result<(), LaunchError> {
        placement.reject_images().and_then(|()| placement.reject_size()).map_err(|e| e.words)?;
        let configured: BTreeSet<String> = configured_destinations(placement)?.into_iter().collect();
        if configured.is_empty() {
            let hint = "list them in the scenario (hosts: {ssh: [user@a, user@b:2222]}) or set";
            return Err(format!(
                "no SSH hosts are configured; {hint} {HOSTS_VARIABLE}=user@a,user@b:2222 or {HOSTS_VARIABLE}=@FILE"
            )
            .into());
        }
        if env_setting(CLIENT_VARIABLE).is_none() && !is_installed("ssh") {
            return Err("ssh is not on the PATH; install an SSH client".into());
        }
        if placement.network == Network::Overlay {
            return Ok(());
        }
        // On the hosts' own network, each node needs its own address.
        let nodes = hosts.iter().filter(|host| host.node).count();
        let configured = configured.len();
        if configured < nodes {
            let remedy = "add hosts, use fewer nodes, or remove `network: host` so that nodes can share a host";
            return Err(format!(
                "{nodes} nodes with `network: host` need {nodes} hosts, but {configured} are configured; {remedy}"
            )
            .into());
        }
        match hosts.len() - nodes {
            0 | 1 => Ok(()),
            more => Err(format!(
                "with `network: host`, all {more} client hosts would share this machine's address; set `clients: 1`"
            )
            .into()),
        }
    }

    fn network(&self, placement: &Placement) -> Network {
        placement.network
    }

    fn unsupported(&self, family: FaultFamily, placement: &Placement) -> Option<UnsupportedFamily> {
        match (placement.network, family) {
            (Network::Host, FaultFamily::Frames) => {
                let reason =
                    "`network: host` supports only partitions and packet loss; remove it to use other network faults";
                Some(UnsupportedFamily { family, needs: "Duress's virtual network".into(), why: reason.into() })
            }
            // The hosts are unreachable from inside the sandbox, where the deployment does this check itself.
            (Network::Host, FaultFamily::Links) if std::env::var_os(CONTROLLER_VARIABLE).is_none() => {
                let tried = |to: String| Some(format!("{to}: {}", packet_filter_error(&mut client(&to))?));
                destinations(placement).into_iter().find_map(tried).map(packet_filter_unsupported)
            }
            _ => None,
        }
    }

    fn external_effects(&self, placement: &Placement) -> Option<String> {
        Some(format!("starts processes on {}", destinations(placement).join(", ")))
    }

    fn requirements(&self, family: FaultFamily) -> &'static str {
        match family {
            FaultFamily::Links => "user namespaces, or root; `network: host` needs root and `nftables`",
            FaultFamily::Frames => "user namespaces, or root; unsupported with `network: host`",
            FaultFamily::Processes => "user namespaces, or root",
            FaultFamily::Clocks => "ptrace, seccomp and System V shared memory",
            FaultFamily::Disks => "`/dev/fuse`",
        }
    }

    fn location(&self, node: usize, _: &str, placement: &Placement) -> Option<String> {
        let all = destinations(placement);
        all.get(node % all.len().max(1)).cloned()
    }

    fn can_reconnect(&self) -> bool {
        true
    }

    fn command(&self, request: &LaunchRequest) -> Result<Command, LaunchError> {
        let Some(destination) = request.location.as_deref() else {
            // Clients stay on this machine.
            let mut command = Command::new(THIS_PROGRAM);
            command.arg0(PROGRAM).args(["agent", HOST_NETWORK_FLAG]);
            return Ok(command);
        };
        let network = if request.network == Network::Host { HOST_NETWORK_FLAG } else { "" };
        let folder = upload::ensure_installed(destination, request.run)
            .map_err(|reason| format!("cannot upload the agent to {destination}: {reason}"))?;
        let agent = format!("{folder}/{PROGRAM} agent");
        let mut command = client(destination);
        command.arg(in_sh(&match (&request.reconnect_to, request.run) {
            (Some(agent_dir), _) => format!("exec {agent} --again \"{}\"", agent_dir.display()),
            // Touching the directory marks the cached copy as in use.
            (None, None) => format!("touch {folder}; exec {agent} --lasting {network}"),
            // After a failure, delay the removal so that other agents on this host can start and report their errors.
            (None, Some(_)) => format!("{agent} --lasting {network} || sleep 2; rm -rf {folder}"),
        }));
        Ok(command)
    }
}
