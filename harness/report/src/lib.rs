//! What a person reads of a stored run.
//!
//! A report is made of a run's results alone; it knows nothing of where and how the run took place.
//! [`terminal`] is a run as text. [`checked`] is a judged history of somebody's, as text and for
//! programs, [`html`] either as a page, with the [`timeline`] of what went wrong, a [`diagram`] of messages and
//! the merged [`logs`]. [`ci`] is for other programs.

pub mod checked;
pub mod ci;
pub mod diagram;
pub mod html;
pub mod logs;
mod markup;
pub mod perfetto;
pub mod terminal;
pub mod text;
pub mod timeline;
