//! Starts tasks. Their types are erased, because the compiler instantiates about 150 functions of tokio for each.

use std::pin::Pin;

use tokio::task::JoinHandle;

/// A future whose type is erased.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Runs a future as a task of the current runtime, and discards its result.
pub fn spawn(task: impl Future + Send + 'static) -> JoinHandle<()> {
    spawn_boxed(Box::pin(async move { drop(task.await) }))
}

fn spawn_boxed(task: BoxFuture<'static, ()>) -> JoinHandle<()> {
    tokio::spawn(task)
}
