//! The caches and the faults of the hosts' resolvers. No I/O.
//!
//! A host's own name and address always resolve, and are never stale: a real host has them in `/etc/hosts`.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::time::{Duration, Instant};

use duress_core::history::Host;
use duress_fault::LookupFailure;

pub(crate) struct Resolvers {
    ttl: Duration,
    addresses: BTreeMap<Host, Ipv4Addr>,
    hosts: BTreeMap<Host, Resolver>,
}

/// The resolver of one host.
#[derive(Default)]
pub(crate) struct Resolver {
    /// The address of each name, and the time at which it expires.
    cache: BTreeMap<Host, (Ipv4Addr, Instant)>,
    pub(crate) failure: Option<LookupFailure>,
    /// The number of queries that failures have met.
    pub(crate) failed: u64,
}

impl Resolver {
    fn admit(&mut self) -> Result<(), LookupFailure> {
        self.failed += u64::from(self.failure.is_some());
        self.failure.map_or(Ok(()), Err)
    }
}

impl Resolvers {
    pub(super) fn new(ttl: Duration) -> Resolvers {
        Resolvers { ttl, addresses: BTreeMap::new(), hosts: BTreeMap::new() }
    }

    pub(crate) fn set_address(&mut self, host: &Host, address: Ipv4Addr) {
        self.addresses.insert(host.clone(), address);
        // A new machine has an empty cache.
        self.of(host).cache.clear();
    }

    pub(crate) fn of(&mut self, host: &Host) -> &mut Resolver {
        self.hosts.entry(host.clone()).or_default()
    }

    /// The time at which the last cached copy of an old address expires.
    pub(crate) fn stale_until(&self) -> Option<Instant> {
        let cached = self.hosts.values().flat_map(|resolver| &resolver.cache);
        cached.filter(|(name, (address, _))| self.addresses[*name] != *address).map(|(_, (_, expiry))| *expiry).max()
    }

    /// The address that a host gets for a name, and its remaining time to live.
    pub(super) fn address_of(
        &mut self,
        host: &Host,
        name: &str,
        now: Instant,
    ) -> Result<(Ipv4Addr, Duration), LookupFailure> {
        if name != host {
            self.of(host).admit()?;
        }
        let fresh = (*self.addresses.get(name).ok_or(LookupFailure::NoSuchName)?, now + self.ttl);
        let cached = self.of(host).cache.entry(name.into()).or_insert(fresh);
        if cached.1 <= now {
            *cached = fresh;
        }
        Ok((cached.0, cached.1 - now))
    }

    pub(super) fn name_of(&mut self, host: &Host, address: Ipv4Addr) -> Result<Host, LookupFailure> {
        let name = self.addresses.iter().find(|(_, own)| **own == address).map(|(name, _)| name.clone());
        if name.as_ref() != Some(host) {
            self.of(host).admit()?;
        }
        name.ok_or(LookupFailure::NoSuchName)
    }
}
