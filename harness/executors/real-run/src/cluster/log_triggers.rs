//! Follows the nodes' logs for faults that wait for a log line.

use std::fs::File;
use std::io::{self, BufRead, BufReader, Read};
use std::sync::Arc;
use std::time::Duration;

use super::Cluster;

/// The pause when no log has grown.
const POLL_INTERVAL: Duration = Duration::from_millis(1);
/// A longer line is matched in pieces of this size.
const MAX_LINE_BYTES: usize = 64 << 10;

/// The read position in one log.
#[derive(Default)]
struct LogCursor {
    /// `None` until the node's first start has created the log.
    file: Option<BufReader<File>>,
    partial_line: Vec<u8>,
}

impl Cluster {
    /// Passes log lines to the fault scheduler until no trigger waits for one or the cluster is dropped. A thread does
    /// this, so that a verbose node does not delay the clients.
    pub(super) fn follow_logs(self: &Arc<Self>) {
        let mut cursors: Vec<LogCursor> = self.nodes.iter().map(|_| LogCursor::default()).collect();
        let cluster = Arc::downgrade(self);
        std::thread::spawn(move || {
            while let Some(cluster) = cluster.upgrade().filter(|cluster| cluster.scheduler.lock().awaits_logs()) {
                let mut is_idle = true;
                for (node, cursor) in cursors.iter_mut().enumerate() {
                    // If a log stays unreadable, the fault is reported as never triggered.
                    if let Ok(Some(line)) = cluster.next_line(node, cursor) {
                        cluster.scheduler.notify(|scheduler, now| scheduler.log_line(node, &line, now));
                        is_idle = false;
                    }
                }
                drop(cluster);
                if is_idle {
                    std::thread::sleep(POLL_INTERVAL);
                }
            }
        });
    }

    fn next_line(&self, node: usize, LogCursor { file, partial_line }: &mut LogCursor) -> io::Result<Option<String>> {
        let file = match file {
            Some(file) => file,
            None => file.insert(BufReader::new(File::open(self.log(node))?)),
        };
        file.take((MAX_LINE_BYTES - partial_line.len()) as u64).read_until(b'\n', partial_line)?;
        if !partial_line.ends_with(b"\n") && partial_line.len() < MAX_LINE_BYTES {
            return Ok(None);
        }
        Ok(Some(String::from_utf8_lossy(&std::mem::take(partial_line)).trim_end_matches(['\r', '\n']).into()))
    }
}
