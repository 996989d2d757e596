//! Checks that a graceful stop lets a server finish the requests that it has read.
//!
//! Tests fail during any outage, so their failure alone shows nothing. The simulator also sees the server's side: it has
//! read an HTTP request before its stop signal, and has exited without a reply.

use std::time::Duration;

use duress_core::history::Host;
use duress_deploy_api::requests::RequestCommand;
use duress_fault::{Fault, Selector};
use tokio::time::{Instant, sleep_until};

use super::execution::Moment;
use super::execution::control;
use super::timing::MAX_PER_MOMENT;
use crate::commands::Commands;

/// A server cannot be expected to finish a request that arrives together with its stop signal. So only requests that take
/// this long count, and the signal comes after half of their time.
const MIN_DURATION: Duration = Duration::from_millis(50);

impl Commands {
    /// The holds for a round that begins with a graceful stop: the slowest request, often enough to meet a replica.
    pub(super) fn requests_to_drain(&self) -> Vec<(Moment, usize)> {
        if self.nodes_to_stop().is_empty() {
            return Vec::new();
        }
        let holds = self.holds.lock();
        let slow = holds.usual.iter().enumerate().filter(|(_, request)| request.duration >= MIN_DURATION);
        let Some((slowest, _)) = slow.max_by_key(|(_, request)| request.duration) else { return Vec::new() };
        vec![(Moment::InProgress, slowest); MAX_PER_MOMENT]
    }

    /// The nodes that the next fault may stop gracefully.
    fn nodes_to_stop(&self) -> Vec<Host> {
        let scheduler = self.cluster.scheduler.lock();
        match scheduler.next_planned().filter(|timed| timed.when.is_none()).map(|timed| &timed.fault) {
            Some(Fault::Hosts { selector, effect }) if effect.stops_gracefully() => match selector {
                Selector::Names(names) => names.clone(),
                _ => self.cluster.node_names.clone(),
            },
            _ => Vec::new(),
        }
    }

    /// Sends those requests so that the fault at the time `at` interrupts them, and notes a node that drops one.
    pub(super) async fn drain_requests(&self, at: Instant) {
        let cluster = &self.cluster;
        let duration = self.usual_time(Moment::InProgress);
        // The first execution of the tests may have been the only slow one.
        if duration < MIN_DURATION {
            return;
        }
        sleep_until(at.checked_sub(duration / 2).unwrap_or(at)).await;
        let during = at.saturating_duration_since(Instant::now()).saturating_sub(MIN_DURATION / 4);
        let mut servers = Vec::new();
        for node in self.nodes_to_stop() {
            let Some(process) = cluster.process_id(&node) else { continue };
            control(cluster, process, RequestCommand::WatchServer { during });
            servers.push((node, process));
        }
        let begun_faults = cluster.scheduler.begun_faults();
        self.send(Moment::InProgress).await;
        self.wait_for_injection().await;
        if cluster.scheduler.is_injecting() || cluster.scheduler.begun_faults() != begun_faults + 1 {
            return;
        }
        servers.retain(|(node, process)| {
            let has_exited = cluster.process_id(node) != Some(*process);
            has_exited
                && control(cluster, *process, RequestCommand::Inspect).is_some_and(|status| status.unanswered > 0)
        });
        if let Some(round) = &mut self.holds.lock().round {
            round.dropping_node = servers.pop().map(|(node, _)| node);
        }
    }
}
