//! The events of a run of processes, in one clock. Explanations, traces, diagrams and pages are all rendered from them.
//!
//! The program simulator stores its part in a [`mod@file`]. The engine adds the history, the output of tests, and the logs of
//! real processes. The text of programs is masked and escaped before it enters an event.

mod disk;
mod event;
pub mod file;
mod stream;
mod text;
mod timestamp;

pub use disk::{FaultWindow, FileCall, FileChange, WindowEdge};
pub use event::{Detail, GoroutineWait, Message, Payload, StreamEvent, ThreadSnapshot, ThreadState};
pub use stream::{EventStream, Recording};
pub use text::{describe_stack, escape, legible};
pub use timestamp::Timestamp;
