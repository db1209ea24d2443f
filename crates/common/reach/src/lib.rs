//! The client's verdict on which regions a request has reached, as a state machine without I/O.
//!
//! An [`Inquiry`] decides when to ask the gateways on the client's broker about a request, and how long
//! to wait. It merges their answers, and turns them into a [`Judgement`], which has one row for each
//! region. A [`Search`] is a discovery with such an inquiry, which is repeated if that may help. It also
//! finds the [`MissedNodes`].
//!
//! The client and the simulator drive them. Times are durations since a start that the driver chooses.

mod answers;
mod arrivals;
mod audience;
mod dialogue;
mod doubt;
mod finding;
mod inquiry;
mod judge;
mod judgement;
mod known;
mod missed;
mod missing;
mod request;
mod room;
mod search;

pub use audience::Audience;
pub use dialogue::{Arrival, Dialogue, Step};
pub use doubt::NO_NODE_ANSWERED;
pub use finding::{Finding, INTERRUPTED, Silence};
pub use inquiry::Inquiry;
pub use judgement::{Judgement, NO_REGION_REACHED, Prediction};
pub use missed::{Absence, MissedNodes};
pub use missing::{ALL_REGIONS, Missing, MissingRegion, allows};
pub use request::{Asker, Gateways, Origin, Ping, Reply, RequestKind, Sent, Thoroughness, Wanted};
pub use room::Room;
pub use search::{Heard, Outcome, Search, WINDOW};
