//! Infers the model of a history.
