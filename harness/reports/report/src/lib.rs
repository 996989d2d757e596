//! Renders the results of runs and checks, independently of the backend.
//!
//! [`terminal`] renders a run as text, and [`checked`] renders a checked history file as text or JSON. [`html`] renders
//! either, with a [`timeline`] of the violation, a message [`diagram`] and a list of events. [`ci`] produces reports
//! for CI systems.

pub mod checked;
pub mod ci;
pub mod diagram;
pub mod html;
mod markup;
pub mod order;
pub mod perfetto;
pub mod terminal;
pub mod text;
pub mod timeline;
