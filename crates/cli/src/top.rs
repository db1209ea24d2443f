//! `antiphon top`: a live view of the fabric, which fills the terminal.
//!
//! [`State`] contains what is shown and handles the keys, and [`draw`] draws it. Neither needs a
//! terminal, so tests can use them directly.
//!
//! The view uses ratatui, with the same crossterm as our tables. ratatui restores the screen after
//! a panic, and provides a terminal in memory for tests. The cost is about thirty small crates,
//! which only this crate depends on.

mod draw;
mod keys;
mod matrix;
mod regions;
mod state;

pub use draw::draw;
pub use keys::Flow;
pub use matrix::{Crossing, Matrix, Metric};
pub use state::{State, Tab};
