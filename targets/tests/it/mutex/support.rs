//! The clients of a lock service.

use std::ops::{Deref, DerefMut};

use duress_core::history::{Function, Op, Value};
use duress_textbook_common::System;

use crate::cluster::{Cluster, ms};

pub(crate) fn acquire(lease: u64) -> Op {
    Op::on(Function::named("acquire"), "l", Value::record([("lease-ms", lease.into())]))
}

pub(crate) fn renew(token: u64, lease: u64) -> Op {
    Op::on(Function::named("renew"), "l", Value::record([("lease-ms", lease.into()), ("token", token.into())]))
}

pub(crate) fn release(token: u64) -> Op {
    Op::on(Function::named("release"), "l", token)
}

/// A cluster in which time stands still, so that only releases end grants.
pub(crate) struct Locks<S: System> {
    cluster: Cluster<S>,
    released: Vec<u64>,
    /// The most recently released token.
    pub(crate) last_token: u64,
}

impl<S: System> Locks<S> {
    pub(crate) fn new(options: &str) -> Self {
        let mut cluster = Cluster::new(options);
        cluster.now = ms(5);
        Locks { cluster, released: Vec::new(), last_token: 0 }
    }

    /// The grants that have not been released, as (node, token, request).
    pub(crate) fn holders(&self) -> Vec<(usize, u64, u64)> {
        let held = self.responses.iter().filter(|response| !self.released.contains(&response.id));
        held.filter_map(|response| Some((response.node, response.reply.result.as_u64()?, response.id))).collect()
    }

    pub(crate) fn acquire(&mut self, node: usize) {
        self.submit(node, acquire(1_000));
    }

    /// Releases the most recent grant.
    pub(crate) fn release(&mut self) {
        if let Some((node, token, id)) = self.holders().pop() {
            assert!(token > self.last_token, "{token} after {}", self.last_token);
            self.last_token = token;
            self.released.push(id);
            self.submit(node, release(token));
        }
    }

    /// Delivers the oldest message on the link that `choice` selects. Returns its sender, receiver and number.
    pub(crate) fn deliver_in_order(&mut self, choice: usize) -> Option<(usize, usize, usize)> {
        let chosen = self.in_flight.get(choice % self.in_flight.len().max(1))?;
        let from = chosen.from;
        let to = chosen.to;
        let first = self.in_flight.iter().position(|one| (one.from, one.to) == (from, to))?;
        let number = self.in_flight[first].number;
        self.deliver(first, false);
        Some((from, to, number))
    }

    pub(crate) fn deliver_unordered(&mut self, choice: usize, duplicate: bool) {
        if let Some(index) = choice.checked_rem(self.in_flight.len()) {
            self.deliver(index, duplicate);
        }
    }
}

impl<S: System> Deref for Locks<S> {
    type Target = Cluster<S>;

    fn deref(&self) -> &Cluster<S> {
        &self.cluster
    }
}

impl<S: System> DerefMut for Locks<S> {
    fn deref_mut(&mut self) -> &mut Cluster<S> {
        &mut self.cluster
    }
}
