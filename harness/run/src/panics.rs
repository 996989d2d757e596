//! Panics of the tasks and threads that a run consists of.
//!
//! tokio keeps a task's panic for whoever joins it, and most tasks are not joined. A run that went on without one of its
//! clients, or without whoever listens to a node, would be judged as if it had done all that it was asked to.

use std::sync::LazyLock;

use tokio::sync::watch;

/// What the latest panic in this process said, and where. Panics are still printed as before.
static LATEST: LazyLock<watch::Sender<String>> = LazyLock::new(|| {
    let latest = watch::Sender::new(String::new());
    let (tell, print) = (latest.clone(), std::panic::take_hook());
    std::panic::set_hook(Box::new(move |panic| {
        print(panic);
        tell.send_replace(panic.to_string().replace('\n', " "));
    }));
    latest
});

/// Waits for a panic anywhere in this process from the moment of this call on, and gives its words and its place.
pub(crate) fn next() -> impl Future<Output = String> {
    let mut latest = LATEST.subscribe();
    async move {
        // The sender is a static: it never goes.
        let _ = latest.changed().await;
        latest.borrow().clone()
    }
}

#[cfg(test)]
mod tests {
    #[tokio::test]
    async fn a_task_that_nobody_joins_is_heard_of() {
        let next = super::next();
        tokio::spawn(async { panic!("on purpose") });
        let said = next.await;
        assert!(said.contains("on purpose") && said.contains("panics.rs"), "{said}");
    }
}
