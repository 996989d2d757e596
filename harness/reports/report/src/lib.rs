//! Renders the results of runs and checks, independently of the backend.
//!
//! [`terminal`] renders a run as text, and [`checked`] renders a checked history file as text or JSON. [`html`] renders
//! either, with a [`timeline`] of the violation, a message [`diagram`] and the merged [`logs`]. [`ci`] produces reports
//! for CI systems.

pub mod checked;
pub mod ci;
pub mod diagram;
pub mod html;
pub mod logs;
mod markup;
pub mod order;
pub mod perfetto;
pub mod terminal;
pub mod text;
pub mod timeline;
