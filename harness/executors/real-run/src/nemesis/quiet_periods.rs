//! Grants the quiet periods that test templates request through `$ANTITHESIS_STOP_FAULTS`.
//!
//! That program appends its request to a file among the node's logs, which every backend copies to the controller.

use std::fs::File;
use std::io::{BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use duress_core::history::commands::QUIET_PERIOD;
use duress_core::history::{EventKind, Fact, Value};
use duress_core::plugin::admin::Step;
use duress_deploy_api::guest::paths::STOP_FAULTS;
use duress_logs::assertions::QUIET_REQUESTS;
use duress_scheduler::FaultActivity;
use serde::Deserialize;
use tokio::time::sleep;

use super::Nemesis;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The time for the answer to reach the program, which is added to each period.
const ANSWER_TIME: Duration = Duration::from_millis(500);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);
/// Longer than any run.
const MAX_PERIOD: Duration = Duration::from_hours(365 * 24);
const MAX_LINE_BYTES: u64 = 4_096;

#[derive(Deserialize)]
struct Request {
    pid: u32,
    seconds: String,
}

impl Request {
    /// Reads the line at `offset`, if it is complete, and moves past it.
    fn read(file: &Path, offset: &mut u64) -> Option<Request> {
        let mut file = File::open(file).ok()?;
        let mut line = Vec::new();
        file.seek(SeekFrom::Start(*offset)).ok()?;
        let length = BufReader::new(file.take(MAX_LINE_BYTES)).read_until(b'\n', &mut line).ok()? as u64;
        (line.ends_with(b"\n") || length == MAX_LINE_BYTES).then(|| *offset += length)?;
        serde_json::from_slice(&line).ok()
    }

    fn length(&self) -> Duration {
        Duration::try_from_secs_f64(self.seconds.parse().unwrap_or_default()).unwrap_or(MAX_PERIOD).min(MAX_PERIOD)
    }
}

impl Nemesis {
    /// Serves requests until the task is aborted.
    pub(crate) async fn grant_quiet_periods(self: Arc<Self>) {
        let mut offsets = vec![0; self.cluster.node_names.len()];
        loop {
            sleep(POLL_INTERVAL).await;
            for (node, offset) in offsets.iter_mut().enumerate() {
                if let Some(request) = Request::read(&self.cluster.log(node).with_file_name(QUIET_REQUESTS), offset) {
                    self.grant(node, &request).await;
                }
            }
        }
    }

    async fn grant(self: &Arc<Self>, node: usize, request: &Request) {
        let cluster = &self.cluster;
        let length = request.length() + cluster.timeouts.scaled(ANSWER_TIME);
        let postpone = || cluster.scheduler.lock().postpone_faults(length, cluster.scheduler.now());
        // Administrative faults heal in the background, each within its own time limit.
        let _state = loop {
            postpone();
            let mut state = self.state.lock().await;
            self.dispatch(&mut state, |scheduler, _| scheduler.heal_all()).await;
            self.dispatch(&mut state, |scheduler, _| scheduler.repair()).await;
            if state.error.is_some() || cluster.scheduler.lock().activity() == FaultActivity::Idle {
                break state;
            }
            drop(state);
            sleep(POLL_INTERVAL).await;
        };
        let value = Value::Int(request.length().as_millis() as i64);
        let fact = Fact { node: cluster.node_names[node].clone(), what: QUIET_PERIOD.into(), value };
        cluster.recorder.record(EventKind::Fact(fact));
        // If the answer fails, the program has ended with its node, or its command runs into its time limit.
        let answer = Step::Inline(vec![STOP_FAULTS.into(), "--grant".into(), request.pid.to_string()]);
        cluster.run_step(&cluster.step_request(answer, node, ANSWER_TIMEOUT)).await;
        // The period counts from the answer. The lock has kept faults out until now.
        postpone();
    }
}
