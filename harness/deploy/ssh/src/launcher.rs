//! Hosts that are reached by SSH: by the user's own client, so with their keys, agent, names and known hosts.
//!
//! Nothing is assumed of them but Linux, `sh` and `tar`: not the processor, the user's shell, or where programs may be.

mod upload;

use std::collections::BTreeSet;
use std::os::unix::process::CommandExt;
use std::process::Command;

use duress_agent::command::{is_there, setting};
use duress_agent::executable::{PROGRAM, THIS_PROGRAM};
use duress_agent::{ON_THEIR_NETWORK, Wanted, World, packet_filter_error, packet_filter_unsupported};
use duress_deploy_api::{Family, HostSpec, Lacking, Network, Places};
use duress_local::MARK;

/// Destinations with commas between them, or `@` and a file that has them, for scenarios that name none.
const HOSTS: &str = "DURESS_HOSTS";
/// The client, unless this variable names another.
const CLIENT: &str = "DURESS_SSH";

/// Hosts behind SSH.
pub(crate) struct Ssh;

/// The client with what every call of it needs: nobody is there to be asked for a password.
fn client(destination: &str) -> Command {
    let mut command = Command::new(setting(CLIENT).as_deref().unwrap_or("ssh"));
    command.args(["-T", "-o", "BatchMode=yes", "-o", "ConnectTimeout=10"]);
    // `host:port` is what people write, and what the client takes as a name.
    let port = !destination.contains("://") && (destination.matches(':').count() == 1 || destination.contains("]:"));
    command.arg("--").arg(if port { format!("ssh://{destination}") } else { destination.into() });
    command
}

/// A line for `sh`, as it is told to whichever shell the user has. It must be without `'`, `!` and `\`, about which
/// shells disagree.
fn in_sh(line: &str) -> String {
    debug_assert!(!line.contains(['\'', '!', '\\', '\n']), "{line}");
    format!("exec sh -c '{line}'")
}

/// Where nodes are wanted: as the scenario has it, or the user.
fn named(places: &Places) -> Result<Vec<String>, String> {
    if !places.ssh.is_empty() {
        return Ok(places.ssh.clone());
    }
    let mut said = setting(HOSTS).unwrap_or_default();
    if let Some(file) = said.strip_prefix('@') {
        // It may be a pipe, or be changed while nodes are placed.
        static TEXT: std::sync::OnceLock<Result<String, String>> = std::sync::OnceLock::new();
        let read = || std::fs::read_to_string(file).map_err(|e| format!("can't read {file}, which {HOSTS} names: {e}"));
        said = TEXT.get_or_init(read).clone()?;
    }
    let lines = said.trim_start_matches('\u{feff}').lines().filter_map(|line| line.split('#').next());
    Ok(lines.flat_map(|line| line.split(',')).flat_map(str::split_whitespace).map(str::to_owned).collect())
}

/// The same, after that was [checked](World::check).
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
        // A host is known by its address there.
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
            // Inside the sandbox nobody can be reached, and the site knows better.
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
            // Touched, it is known to be in use.
            (None, None) => format!("touch {folder}; exec {agent} --lasting {network}"),
            // One that fails leaves the others on its host the time to start, and to say why they do.
            (None, Some(_)) => format!("{agent} --lasting {network} || sleep 2; rm -rf {folder}"),
        }));
        Ok(command)
    }
}
