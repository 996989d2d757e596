//! Handles the signals that end the program: SIGINT, SIGTERM and SIGHUP.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::Failure;

/// A stream of termination signals. None is missed after construction.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// `None` if SIGHUP was ignored at start-up, as under nohup(1).
    hangup: Option<Signal>,
}

impl Signals {
    /// Must be called on a runtime.
    pub fn listen() -> io::Result<Signals> {
        Ok(Signals {
            interrupt: signal(SignalKind::interrupt())?,
            terminate: signal(SignalKind::terminate())?,
            hangup: if hangup_is_ignored() { None } else { Some(signal(SignalKind::hangup())?) },
        })
    }

    /// Waits for the next signal.
    pub async fn next(&mut self) {
        let hangup = async {
            match &mut self.hangup {
                Some(hangup) => drop(hangup.recv().await),
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
            () = hangup => {}
        }
    }
}

/// Whether SIGHUP was ignored when the program was started.
fn hangup_is_ignored() -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    // SIGHUP is the first signal, and the lowest bit.
    ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask & 1 == 1)
}

/// Spawns a thread that calls `on_signal` for each signal, with the number received so far.
pub fn watch(on_signal: impl FnMut(u32) + Send + 'static) -> Result<(), Failure> {
    spawn_watcher(Box::new(on_signal))
}

/// Not generic, because each instance would compile a runtime and a thread.
fn spawn_watcher(mut on_signal: Box<dyn FnMut(u32) + Send>) -> Result<(), Failure> {
    let failure = |e| Failure::infrastructure("cannot handle signals", e);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failure)?;
    let mut signals = {
        let _inside = runtime.enter();
        Signals::listen().map_err(failure)?
    };
    let listen = move || {
        runtime.block_on(async {
            for count in 1.. {
                signals.next().await;
                on_signal(count);
            }
        });
    };
    std::thread::Builder::new().name("signals".into()).spawn(listen).map(drop).map_err(failure)
}
