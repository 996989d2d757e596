//! Starts tasks and blocking work.
//!
//! The compiler instantiates about 150 functions of tokio for each type of task, and proves a future to be `Send` by
//! visiting all futures that it awaits. These functions erase the types, so that both happen once.

use std::any::Any;
use std::marker::PhantomData;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::task::JoinHandle;

use crate::RunError;

pub(crate) type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

type Work = Box<dyn FnOnce() -> Box<dyn Any + Send> + Send>;

/// Erases the type of a large future, which keeps its state out of the caller's.
pub(crate) fn boxed<'a, T>(future: impl Future<Output = T> + Send + 'a) -> BoxFuture<'a, T> {
    Box::pin(future)
}

pub(crate) fn spawn(task: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
    tokio::spawn(boxed(task))
}

/// Starts work that may block, on another thread. It continues if the result is dropped.
pub(crate) fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Blocking<T> {
    let work: Work = Box::new(|| Box::new(work()));
    Blocking(tokio::task::spawn_blocking(work), PhantomData)
}

/// The future result of [`blocking`] work.
pub(crate) struct Blocking<T>(JoinHandle<Box<dyn Any + Send>>, PhantomData<fn() -> T>);

impl<T: 'static> Future for Blocking<T> {
    type Output = Result<T, RunError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Poll::Ready(match ready!(Pin::new(&mut self.0).poll(context)) {
            Ok(result) => Ok(*result.downcast().expect("the work returns a `T`")),
            Err(error) => Err(RunError::Harness(format!("a background task failed: {error}"))),
        })
    }
}
