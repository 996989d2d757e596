//! Launches agents through the user's SSH client, and so with their keys, SSH agent, aliases and known hosts.
//!
//! A host needs only Linux, `sh` and `tar`. Its architecture, login shell and executable directories may vary.

mod upload;

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::process::Command;

use duress_agent::command::{is_there, setting};
use duress_agent::executable::{PROGRAM, THIS_PROGRAM};
use duress_agent::{ON_THEIR_NETWORK, Wanted, World, packet_filter_error, packet_filter_unsupported};
use duress_deploy_api::{Family, HostSpec, Lacking, Network, Places};
use duress_local::MARK;

/// The environment variable with the default destinations: a comma-separated list, or `@FILE`.
const HOSTS: &str = "DURESS_HOSTS";
/// The environment variable that overrides the SSH client.
const CLIENT: &str = "DURESS_SSH";

/// The launcher of the `ssh` backend.
pub(crate) struct Ssh;

/// A non-interactive SSH command for `destination`.
fn client(destination: &str) -> Command {
    let mut command = Command::new(setting(CLIENT).as_deref().unwrap_or("ssh"));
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
fn named(places: &Places) -> Result<Vec<String>, String> {
    if !places.ssh.is_empty() {
        return Ok(places.ssh.clone());
    }
    let mut said = setting(HOSTS).unwrap_or_default();
    if let Some(file) = said.strip_prefix('@') {
        // Read the file only once: it may be a pipe, or change while nodes are placed.
        static TEXT: std::sync::OnceLock<Result<String, String>> = std::sync::OnceLock::new();
        let read = || std::fs::read_to_string(file).map_err(|e| format!("can't read {file}, which {HOSTS} names: {e}"));
        said = TEXT.get_or_init(read).clone()?;
    }
    let lines = said.trim_start_matches('\u{feff}').lines().filter_map(|line| line.split('#').next());
    Ok(lines.flat_map(|line| line.split(',')).flat_map(str::split_whitespace).map(str::to_owned).collect())
}

/// The SSH destinations, once they have been [validated](World::check).
fn destinations(places: &Places) -> Vec<String> {
    named(places).unwrap_or_default()
}

impl World for Ssh {
    fn name(&self) -> &'static str {
        "ssh"
    }

    fn about(&self) -> &'static str {
        "hosts that are reached by SSH, named by the scenario's `hosts.ssh`"
    }

    fn check(&self, hosts: &[HostSpec], places: &Places) -> Result<(), String> {
        places.without_images().and_then(|()| places.without_size()).map_err(|e| e.words)?;
        let named: BTreeSet<String> = named(places)?.into_iter().collect();
        if named.is_empty() {
            let how = "name some in the scenario (hosts: {ssh: [user@a, user@b:2222]}) or by";
            return Err(format!("no hosts are named; {how} {HOSTS}=user@a,user@b:2222 or {HOSTS}=@FILE"));
        }
        if setting(CLIENT).is_none() && !is_there("ssh") {
            return Err("there is no ssh on the PATH; install an SSH client".into());
        }
        if places.network == Network::Overlay {
            return Ok(());
        }
        // On the hosts' own network, each node needs its own address.
        let nodes = hosts.iter().filter(|host| host.node).count();
        let named = named.len();
        if named < nodes {
            let instead = "name more, ask for fewer nodes, or leave `network: host` out: then a host may have several";
            return Err(format!(
                "{nodes} nodes with `network: host` need {nodes} hosts, and {named} are named; {instead}"
            ));
        }
        match hosts.len() - nodes {
            0 | 1 => Ok(()),
            more => Err(format!(
                "with `network: host` clients are on this machine, and {more} client hosts would share its address; add `clients: 1`"
            )),
        }
    }

    fn network(&self, places: &Places) -> Network {
        places.network
    }

    fn lacks(&self, family: Family, places: &Places) -> Option<Lacking> {
        match (places.network, family) {
            (Network::Host, Family::Frames) => {
                let why = "with `network: host` hosts keep theirs, where links can be cut and lose packets, and no more; \
                           leave `network: host` out for the rest";
                Some(Lacking { family, needs: "a network of Duress's own".into(), why: why.into() })
            }
            // The hosts are unreachable from inside the sandbox, where the deployment does this check itself.
            (Network::Host, Family::Links) if std::env::var_os(MARK).is_none() => {
                let tried = |to: String| Some(format!("{to}: {}", packet_filter_error(&mut client(&to))?));
                destinations(places).into_iter().find_map(tried).map(packet_filter_unsupported)
            }
            _ => None,
        }
    }

    fn beyond(&self, places: &Places) -> Option<String> {
        Some(format!("starts processes on {}", destinations(places).join(", ")))
    }

    fn takes(&self, family: Family) -> &'static str {
        match family {
            Family::Links => "user namespaces there, or root; with `network: host` root, and `nftables`",
            Family::Frames => "user namespaces there, or root; not with `network: host`",
            Family::Processes => "user namespaces there, or root",
            Family::Clocks => "ptrace, seccomp and System V shared memory there",
            Family::Disks => "`/dev/fuse` there",
        }
    }

    fn place(&self, node: usize, _: &str, places: &Places) -> Option<String> {
        let all = destinations(places);
        all.get(node % all.len().max(1)).cloned()
    }

    fn leads_again(&self) -> bool {
        true
    }

    fn command(&self, wanted: &Wanted) -> Result<Command, String> {
        let Some(destination) = wanted.place.as_deref() else {
            // Clients stay on this machine.
            let mut command = Command::new(THIS_PROGRAM);
            command.arg0(PROGRAM).args(["agent", ON_THEIR_NETWORK]);
            return Ok(command);
        };
        let network = if wanted.network == Network::Host { ON_THEIR_NETWORK } else { "" };
        let folder = upload::on(destination, wanted.run)
            .map_err(|why| format!("this program can't be put on {destination}: {why}"))?;
        let agent = format!("{folder}/{PROGRAM} agent");
        let mut command = client(destination);
        command.arg(in_sh(&match (&wanted.again, wanted.run) {
            (Some(there), _) => format!("exec {agent} --again \"{}\"", there.display()),
            // Touching the directory marks the cached copy as in use.
            (None, None) => format!("touch {folder}; exec {agent} --lasting {network}"),
            // After a failure, delay the removal so that other agents on this host can start and report their errors.
            (None, Some(_)) => format!("{agent} --lasting {network} || sleep 2; rm -rf {folder}"),
        }));
        Ok(command)
    }
}
