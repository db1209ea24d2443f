//! The discovery ping that follows a trace, and its result.

use std::time::Duration;

use crate::output::{
    human,
    table::{Cell, Table, Tone},
};

/// A discovery ping for one node, and its result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Delivery {
    /// Identity of the node.
    pub identity: String,
    /// Brokers of the client that sent the ping.
    pub brokers: Vec<String>,
    /// Time for which the client listened.
    pub timeout: Duration,
    /// Time until the answer; `None` if there was none.
    pub took: Option<Duration>,
    /// Error, if the client could not send the ping.
    pub error: Option<String>,
}

impl Delivery {
    /// Returns true if the node answered.
    pub const fn is_good(&self) -> bool {
        self.took.is_some()
    }

    /// Returns the table for people.
    pub fn table(&self) -> Table {
        Table::pairs(vec![
            ("node", self.identity.as_str().into()),
            ("pinged from", human::list(&self.brokers).into()),
            ("answer", self.verdict()),
        ])
    }

    fn verdict(&self) -> Cell {
        let problem = |text: String| Cell::from(text).tone(Tone::Problem);
        match (&self.error, self.took) {
            (Some(error), _) => problem(format!("the client could not send the ping: {error}")),
            (None, Some(took)) => {
                Cell::from(format!("after {}", human::round_trip(took))).tone(Tone::Good)
            }
            (None, None) => problem(format!(
                "none within {}: the node does not run, or does not trust the caller (see its log)",
                human::span(self.timeout)
            )),
        }
    }
}
