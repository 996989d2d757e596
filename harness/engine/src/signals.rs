//! The signals by which a user ends a program: Ctrl-C, a polite kill, and the end of the terminal.

use std::io;

use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::Failure;

/// SIGINT, SIGTERM and SIGHUP. None is missed from when this is made.
pub struct Signals {
    interrupt: Signal,
    terminate: Signal,
    /// Nothing where whoever started the program wants it to outlive the terminal (nohup(1)).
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

    /// Waits for the next one.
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

/// Calls `heard` for every signal from now on, on a thread of its own, with how many there have been.
pub fn watch(mut heard: impl FnMut(u32) + Send + 'static) -> Result<(), Failure> {
    let failure = |e| Failure::infrastructure("can't handle signals", e);
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().map_err(failure)?;
    let mut signals = {
        let _inside = runtime.enter();
        Signals::listen().map_err(failure)?
    };
    let listen = move || {
        runtime.block_on(async {
            for count in 1.. {
                signals.next().await;
                heard(count);
            }
        });
    };
    std::thread::Builder::new().name("signals".into()).spawn(listen).map(drop).map_err(failure)
}
