//! Keeps a file in the real run directory up to date, so that a user can see how far the simulation is.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::unix::fs::FileExt;

use duress_program_sim_api::SimulationProgress;
use duress_supervisor::{Context, Host, Nanos, Subsystem};

use crate::origin::Origin;

/// An update is due after this many stops, or after this much virtual time.
const INTERVALS: (u64, Nanos) = (2048, 1_000_000_000);

pub(crate) struct Progress {
    file: File,
    origin: Origin,
    /// The stops and the time at the last update.
    last: (u64, Nanos),
}

impl Progress {
    pub(crate) fn new(file: File, origin: Origin) -> Progress {
        Progress { file, origin, last: (0, 0) }
    }
}

impl Subsystem for Progress {
    fn name(&self) -> &'static str {
        "progress"
    }

    fn settle(&mut self, cx: &mut Context) {
        if cx.stops() - self.last.0 < INTERVALS.0 && cx.now() - self.last.1 < INTERVALS.1 {
            return;
        }
        self.last = (cx.stops(), cx.now());
        let mut used = BTreeMap::<Host, Nanos>::new();
        cx.processes().into_iter().for_each(|pid| *used.entry(cx.host(pid)).or_default() += cx.cpu_time(pid));
        let busiest = used.into_iter().filter_map(|(host, time)| Some((time, self.origin.name(host)?))).max();
        let progress = SimulationProgress {
            virtual_ns: self.origin.time().map_or(0, |origin| cx.now() - origin),
            stops: cx.stops(),
            busiest: busiest.map(|(_, name)| name.into()),
        };
        // The padding covers a longer update. A failure only hides the progress.
        let text = format!("{:200}", serde_json::to_string(&progress).unwrap_or_default());
        let _ = self.file.write_all_at(text.as_bytes(), 0);
    }
}
