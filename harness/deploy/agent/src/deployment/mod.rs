//! A deployment whose nodes run on remote hosts.

mod disk;
pub(crate) mod host_network;
mod process;

use std::net::Ipv4Addr;
use std::path::Path;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use duress_deploy_api::clocks::{Change, Clock, Clocks, Enough, State, Watch, Whose};
use duress_deploy_api::disks::{Disk, Disks};
use duress_deploy_api::links::Links;
use duress_deploy_api::{
    Captured, Error, HostSpec, Lacking, Machines, Network, Options, Process, ProcessId, ProcessSpec, Site,
};

use duress_local::Neighbour;

use self::disk::FarDisk;
use self::host_network::Underlay;
use self::process::Far;
use crate::connection::Line;
use crate::connection::Machine;
use crate::launcher::{Wanted, World};
use crate::protocol::Ask;

/// How long a host may take to answer the first packet.
const FIRST_ANSWER: Duration = Duration::from_secs(10);

/// The hosts of one run.
#[derive(Debug)]
pub(crate) struct Spread {
    here: Box<dyn Site>,
    lines: Lines,
}

/// The agent connections, by host index. Dropping them shuts the agents down, however the run ends.
#[derive(Debug)]
struct Lines(Vec<Option<Arc<Line>>>);

impl Lines {
    fn all(&self) -> impl Iterator<Item = &Arc<Line>> {
        self.0.iter().flatten()
    }
}

impl Drop for Lines {
    fn drop(&mut self) {
        self.all().for_each(|line| line.hang_up());
    }
}

impl Spread {
    /// Launches an agent for each node's host, concurrently because launching can be slow. Connections are resumable if
    /// `launcher` supports it. On the hosts' own network, client hosts get agents too.
    pub(crate) fn up(
        hosts: &[HostSpec],
        options: &Options,
        network: Network,
        launcher: &dyn World,
        wanted: impl Fn(usize, &HostSpec) -> Wanted + Sync,
    ) -> Result<Spread, Error> {
        let elsewhere: Vec<bool> = hosts.iter().map(|host| host.node || network == Network::Host).collect();
        let (here, wires) = match network {
            Network::Overlay => {
                let (here, wires) = duress_local::stand_ins(hosts, &elsewhere, options)?;
                (Some(here), wires.into_iter().map(Some).collect())
            }
            Network::Host => (None, hosts.iter().map(|_| None).collect::<Vec<_>>()),
        };
        let images = &options.places.images;
        let also = |name: &str| images.iter().find(|image| image.host == name).map(|image| image.names.clone());
        let neighbour = |host: &HostSpec| {
            let names = std::iter::once(host.name.clone()).chain(also(&host.name).unwrap_or_default());
            Neighbour { names: names.collect(), elsewhere: host.node || network == Network::Host }
        };
        let all: Vec<Neighbour> = hosts.iter().map(neighbour).collect();
        let far = hosts.iter().enumerate().filter(|(place, _)| elsewhere[*place]).zip(wires);
        let mut lines = Lines(hosts.iter().map(|_| None).collect());
        std::thread::scope(|scope| {
            let opened: Vec<_> = far
                .map(|((place, host), wire)| {
                    let (all, wanted) = (&all, &wanted);
                    let lasting = launcher.leads_again() && host.node;
                    let open = move || {
                        Line::open(
                            wanted(place, host),
                            lasting,
                            launcher.has_monitors(),
                            place,
                            all,
                            wire,
                            &options.directory,
                        )
                    };
                    (place, scope.spawn(open))
                })
                .collect();
            let mut done = Ok(());
            for (place, line) in opened {
                match line.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)) {
                    Ok(line) => lines.0[place] = Some(line),
                    Err(error) => done = done.and(Err(error)),
                }
            }
            done
        })?;
        let Some(here) = here else {
            let here = Underlay::new(hosts, lines.all().cloned().collect())?;
            return Ok(Spread { here: Box::new(here), lines });
        };
        let site = Spread { here, lines };
        site.wait_until_they_answer(hosts)?;
        Ok(site)
    }

    /// Verifies the path to each remote host. The fabric's own probes only reach the local proxies.
    fn wait_until_they_answer(&self, hosts: &[HostSpec]) -> Result<(), Error> {
        for line in self.lines.all() {
            let Some(other) = hosts.iter().find(|other| other.name != line.host()) else { continue };
            let address = self.address(line.host()).ok_or_else(|| Error::failed("a host has no address"))?;
            if !self.here.answers(&other.name, address, FIRST_ANSWER)? {
                let words = format!("{} is up, and no frame comes back from it to {}", line.host(), other.name);
                return Err(Error::failed(words));
            }
        }
        Ok(())
    }

    fn line(&self, host: &str) -> Option<&Arc<Line>> {
        self.lines.all().find(|line| line.host() == host)
    }
}

impl Site for Spread {
    fn address(&self, host: &str) -> Option<Ipv4Addr> {
        self.here.address(host)
    }

    fn renumber(&self, host: &str) -> Result<Ipv4Addr, Error> {
        let address = self.here.renumber(host)?;
        let names = self.lines.0.iter().position(|line| line.as_ref().is_some_and(|line| line.host() == host));
        if let Some(place) = names {
            // Update the host itself first, so that the others can reach it.
            let own = self.lines.0[place].iter();
            let others = self
                .lines
                .0
                .iter()
                .enumerate()
                .filter(|(other, _)| *other != place)
                .filter_map(|(_, line)| line.as_ref());
            own.chain(others).try_for_each(|line| line.ask_for_good(&Ask::Moved { place, address }))?;
        }
        Ok(address)
    }

    fn answers(&self, from: &str, address: Ipv4Addr, within: Duration) -> Result<bool, Error> {
        self.here.answers(from, address, within)
    }

    fn spawn(&self, host: &str, spec: ProcessSpec) -> Result<Arc<dyn Process>, Error> {
        let Some(line) = self.line(host) else { return self.here.spawn(host, spec) };
        let (number, control) = line.spawn(spec)?;
        Ok(Arc::new(Far { line: line.clone(), number, control: Mutex::new(control) }))
    }

    fn links(&self) -> Result<&dyn Links, Lacking> {
        self.here.links()
    }

    fn clocks(&self) -> Result<&dyn Clocks, Lacking> {
        Ok(self)
    }

    fn disks(&self) -> Result<&dyn Disks, Lacking> {
        Ok(self)
    }

    fn machines(&self) -> Option<&dyn Machines> {
        let all = self.lines.all().all(|line| line.machine().is_some());
        all.then_some(self)
    }

    fn note(&self, text: &str) {
        self.here.note(text);
    }

    fn captured(&self) -> Option<Captured> {
        self.here.captured()
    }

    fn is_whole(&self) -> Result<(), Error> {
        self.lines.all().try_for_each(|line| line.is_there())?;
        self.here.is_whole()
    }

    fn mishaps(&self) -> Vec<String> {
        self.lines.all().flat_map(|line| line.mishaps()).collect()
    }

    /// Excludes the CPU time of the agents.
    fn cpu_time(&self) -> Duration {
        self.here.cpu_time()
    }

    fn down(&self) -> Result<(), Error> {
        self.lines.all().for_each(|line| line.hang_up());
        self.here.down()
    }
}

impl Clocks for Spread {
    fn whose(&self, host: &str) -> Whose {
        self.line(host).map_or(Whose::Process, |line| line.clocks())
    }

    fn prepare(&self, host: &str, changes: &[(Clock, Change)]) -> Result<bool, Error> {
        match self.line(host) {
            Some(line) => line.ask(&Ask::PrepareClocks { changes: changes.to_vec() }),
            None => self.here.clocks()?.prepare(host, changes),
        }
    }

    fn verify(&self, host: &str) -> Result<Option<usize>, Error> {
        match self.line(host) {
            Some(line) => line.ask(&Ask::VerifyClocks),
            None => self.here.clocks()?.verify(host),
        }
    }

    fn skew(&self, host: &str, process: ProcessId, changes: &[(Clock, Change)]) -> Result<(), Error> {
        match self.line(host) {
            Some(line) => line.ask(&Ask::Skew { number: process.0, changes: changes.to_vec() }),
            None => self.here.clocks()?.skew(host, process, changes),
        }
    }

    fn read(&self, host: &str, process: ProcessId) -> Result<State, Error> {
        match self.line(host) {
            Some(line) => line.ask(&Ask::Read { number: process.0 }),
            None => self.here.clocks()?.read(host, process),
        }
    }

    fn watch(&self, host: &str, process: ProcessId, within: Duration, enough: &[Enough]) -> Result<Watch, Error> {
        match self.line(host) {
            Some(line) => line.ask(&Ask::Watch { number: process.0, within, enough: enough.to_vec() }),
            None => self.here.clocks()?.watch(host, process, within, enough),
        }
    }
}

impl Spread {
    fn machine(&self, host: &str) -> Result<&Machine, Error> {
        let machine = self.line(host).and_then(|line| line.machine());
        machine.ok_or_else(|| Error::failed(format!("{host} is no machine of its own")))
    }
}

impl Machines for Spread {
    fn stand_still(&self, host: &str, still: bool) -> Result<(), Error> {
        self.machine(host)?.stand_still(still)
    }

    fn stands_still(&self, host: &str) -> Result<bool, Error> {
        self.machine(host)?.stands_still()
    }

    fn stood_still(&self, host: &str) -> Result<Duration, Error> {
        Ok(self.machine(host)?.stood_still())
    }
}

impl Disks for Spread {
    fn mount(&self, host: &str, directory: &Path) -> Result<Arc<dyn Disk>, Error> {
        let Some(line) = self.line(host) else { return self.here.disks()?.mount(host, directory) };
        let number = line.ask_for_good(&Ask::Mount { directory: line.path(directory) })?;
        Ok(Arc::new(FarDisk::new(line.clone(), number)))
    }
}
