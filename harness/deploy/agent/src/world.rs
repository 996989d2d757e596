//! What worlds whose nodes are elsewhere have in common.

use std::ffi::OsString;
use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, ExitStatus, Stdio};
use std::sync::{Arc, Mutex};

use duress_deploy_api::clocks::{Change, Clock, Whose};
use duress_deploy_api::{Backend, Error, Family, HostSpec, Inside, Lacking, Network, Options, Places, Site, Size};
use duress_local::BACKEND as LOCAL;

use crate::broker::{Broker, Wanted};
use crate::site::Spread;
use crate::stream::lock;
use crate::{agent, docker, kernel_clocks, ssh, vm};

/// A world where agents can be had.
pub(crate) trait World: Sync {
    /// What a user calls it.
    fn name(&self) -> &'static str;

    /// What it is, in half a sentence.
    fn about(&self) -> &'static str;

    /// Whether these hosts can be had, as far as that can be told without starting anything.
    ///
    /// # Errors
    /// What is missing, and what to do about it.
    fn check(&self, hosts: &[HostSpec], places: &Places) -> Result<(), String>;

    /// What faults of a family take where a node is.
    fn takes(&self, _: Family) -> &'static str;

    /// Which network the nodes' hosts are on.
    fn network(&self, _: &Places) -> Network {
        Network::Overlay
    }

    /// Whether a family of faults can't be had there. What an agent can't do it says when it is asked.
    fn lacks(&self, _: Family, _: &Places) -> Option<Lacking> {
        None
    }

    /// What it does beyond this machine.
    fn beyond(&self, _: &Places) -> Option<String> {
        None
    }

    /// Where a node is wanted: its number and its host.
    fn place(&self, node: usize, host: &str, places: &Places) -> Option<String>;

    /// Whether that command ends when its agent does. One that doesn't is killed when nobody needs it any more.
    fn ends_by_itself(&self) -> bool {
        true
    }

    /// Whether that command takes orders where [`crate::broker::monitor`] says.
    fn has_monitors(&self) -> bool {
        false
    }

    /// Whether there is a way to an agent that is running already.
    fn leads_again(&self) -> bool {
        false
    }

    /// The command that leads to a new agent by its standard input and output. May take long, and prepares what is
    /// missing there.
    ///
    /// # Errors
    /// Why there can be none.
    fn command(&self, wanted: &Wanted) -> Result<Command, String>;
}

/// The world with this name.
pub(crate) fn named(name: &str) -> Option<&'static dyn World> {
    let all: [&'static dyn World; 3] = [&docker::Docker, &vm::Machines, &ssh::Ssh];
    all.into_iter().find(|world| world.name() == name)
}

/// Whether a program is on the PATH, or where its path says.
pub(crate) fn is_there(program: &str) -> bool {
    on_the_path(program).is_some()
}

/// Where it is then.
pub(crate) fn on_the_path(program: &str) -> Option<PathBuf> {
    let paths = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&paths).map(|folder| folder.join(program)).find(|path| path.is_file())
}

/// What a command prints, unless it fails: then what it says about that.
pub(crate) fn printed(command: &mut Command) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let output = command.stdin(Stdio::null()).output().map_err(|e| format!("can't run {program}: {e}"))?;
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).trim().to_owned();
    if output.status.success() { Ok(text(&output.stdout)) } else { Err(format!("{program}: {}", text(&output.stderr))) }
}

/// Has a command read all of this, and waits for its end: what it prints, which must be little.
///
/// # Errors
/// What it says if it fails.
pub(crate) fn fed(command: &mut Command, input: &[u8]) -> Result<String, String> {
    let program = command.get_program().display().to_string();
    let piped = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().map_err(|e| format!("can't run {program}: {e}"))?;
    let written = child.stdin.take().map_or(Ok(()), |mut stdin| stdin.write_all(input));
    let output = child.wait_with_output().map_err(|e| e.to_string())?;
    match (output.status.success(), written) {
        (true, Ok(())) => Ok(String::from_utf8_lossy(&output.stdout).into_owned()),
        (true, Err(error)) => Err(format!("{program}: {error}")),
        (false, _) => Err(format!("{program}: {}", String::from_utf8_lossy(&output.stderr).trim())),
    }
}

/// What a variable of the environment says; an empty one says nothing.
pub(crate) fn setting(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|said| !said.is_empty())
}

/// A world as a back end.
pub(crate) struct Far<W>(pub(crate) W);

impl<W: World> Backend for Far<W> {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn about(&self) -> &'static str {
        self.0.about()
    }

    fn takes(&self, family: Family) -> &'static str {
        self.0.takes(family)
    }

    fn lacks(&self, family: Family, places: &Places) -> Option<Lacking> {
        self.0.lacks(family, places)
    }

    fn lacks_for_clocks(&self, changes: &[(Clock, Change)], places: &Places) -> Option<Lacking> {
        kernel_clocks::lacks(changes).filter(|_| places.clocks == Whose::Machine)
    }

    fn check(&self, hosts: &[HostSpec], places: &Places) -> Result<(), Error> {
        if !self.0.has_monitors() {
            places.without_machines()?;
        }
        self.0.check(hosts, places).map_err(|why| Error::failed(format!("--world {} can't be had: {why}", self.name())))
    }

    fn beyond(&self, places: &Places) -> Option<String> {
        self.0.beyond(places)
    }

    fn enter(&self, args: &[OsString]) -> Result<Box<dyn Inside>, Error> {
        let broker = Broker::get().map_err(|e| Error::failed(format!("can't listen for the harness: {e}")))?;
        Ok(Box::new(Brokered { inside: LOCAL.enter(args)?, broker: Mutex::new(Some(broker)) }))
    }

    fn prepare(&self) -> Result<(), Error> {
        LOCAL.prepare()
    }

    fn interrupted(&self) -> bool {
        LOCAL.interrupted()
    }

    fn up(&self, hosts: &[HostSpec], options: &Options) -> Result<Box<dyn Site>, Error> {
        let network = self.0.network(&options.places);
        let run = (!options.places.keep_agent).then(agent::now);
        let wanted = |place: usize, host: &HostSpec| Wanted {
            world: self.name().into(),
            host: host.name.clone(),
            // Clients stay here.
            place: host.node.then(|| self.0.place(place, &host.name, &options.places)).flatten(),
            network,
            again: None,
            run,
            clocks: options.places.clocks,
            keeps: options.disks,
            size: if host.node { options.places.size } else { Size::default() },
        };
        Ok(Box::new(Spread::up(hosts, options, network, self.0.leads_again(), wanted)?))
    }
}

/// A harness for which agents are started.
struct Brokered {
    inside: Box<dyn Inside>,
    broker: Mutex<Option<Arc<Broker>>>,
}

impl Inside for Brokered {
    fn interrupt(&self) -> Result<(), Error> {
        self.inside.interrupt()
    }

    fn kill(&self) -> Result<(), Error> {
        self.inside.kill()
    }

    fn wait(&self) -> Result<ExitStatus, Error> {
        let status = self.inside.wait();
        // Without a harness there is nobody to start agents for, and the last one sees to it that they are gone.
        drop(lock(&self.broker).take());
        status
    }
}
