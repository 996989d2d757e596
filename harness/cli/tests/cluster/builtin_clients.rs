//! The built-in clients read real servers' replies correctly.
