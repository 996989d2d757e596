//! Starts tasks. Their types are erased, because the compiler instantiates about 150 functions of tokio for each.

use std::pin::Pin;

use tokio::task::JoinHandle;

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(Box::pin(task) as BoxFuture<'static, ()>)
}
