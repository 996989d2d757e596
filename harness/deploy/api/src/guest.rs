//! The conventions that backends share with the code that runs inside a container.

pub mod paths;

/// A process with this variable in its [`ProcessSpec`](crate::ProcessSpec) starts as PID 1 of a new PID namespace.
pub const PID_NAMESPACE_VARIABLE: &str = "DURESS_PID_NAMESPACE";

/// The process name of the PID 1 that `init: true` adds. Resource limits apply to its child.
pub const INIT_NAME: &std::ffi::CStr = c"docker-init";
