//! Detects panics in the tasks and threads of a run.
//!
//! tokio reports a panic only when the task is joined, and most tasks never are. A run that continued without a client
//! or a node's listener would be checked as if it were complete.

use std::sync::LazyLock;

use tokio::sync::watch;

/// The message and location of the latest panic in this process. Panics are still printed.
static LATEST: LazyLock<watch::Sender<String>> = LazyLock::new(|| {
    let latest = watch::Sender::new(String::new());
    let sender = latest.clone();
    let print = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        sender.send_replace(panic.to_string().replace('\n', " "));
    }));
    latest
});

/// Waits for the next panic anywhere in this process, and returns its message and location.
pub(crate) fn next() -> impl Future<Output = String> {
    let mut latest = LATEST.subscribe();
    async move {
        // The sender is a static, so it is never dropped.
        let _ = latest.changed().await;
        latest.borrow().clone()
    }
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn detects_panic_in_detached_task() {
        let next = super::next();
        tokio::spawn(async { panic!("on purpose") });
        let message = next.await;
        assert!(message.contains("on purpose") && message.contains("panics.rs"), "{message}");
    }
}
