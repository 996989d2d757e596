//! Implements [`Backend`] for any launcher of agents.

use std::ffi::OsString;
use std::process::ExitStatus;
use std::sync::{Arc, Mutex};

use duress_deploy_api::clocks::{Change, Clock, Whose};
use duress_deploy_api::{Backend, Error, Family, HostSpec, Inside, Lacking, Options, Places, Site, Size};
use duress_local::BACKEND as LOCAL;

use crate::broker::Broker;
use crate::deployment::Spread;
use crate::launcher::{Wanted, World};
use crate::server::kernel_clocks;
use crate::sync::lock;
use crate::time::now;

/// A backend whose nodes run under agents started by the given launcher.
pub struct Far(pub &'static dyn World);

impl Backend for Far {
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
        broker.register(self.0);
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
        let run = (!options.places.keep_agent).then(now);
        let wanted = |place: usize, host: &HostSpec| Wanted {
            world: self.name().into(),
            host: host.name.clone(),
            // Client hosts stay on the controller's machine.
            place: host.node.then(|| self.0.place(place, &host.name, &options.places)).flatten(),
            network,
            again: None,
            run,
            clocks: options.places.clocks,
            keeps: options.disks,
            size: if host.node { options.places.size } else { Size::default() },
        };
        Ok(Box::new(Spread::up(hosts, options, network, self.0, wanted)?))
    }
}

/// A sandboxed harness, together with the broker that launches its agents.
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
        // The harness has exited. Dropping the last reference to the broker waits for the agents to exit.
        drop(lock(&self.broker).take());
        status
    }
}
