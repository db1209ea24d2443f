//! Finds out which regions got a request, by asking the gateways on the client's own broker.
//!
//! `antiphon-reach` makes the decisions. [`inquiry`] connects it to the broker and the clock, and
//! [`search`] adds a discovery. [`routes`] holds back batches for a region that is lost, and [`silence`]
//! finds named nodes that cannot reply, because they are [`offline`] or behind an export rule. A query also
//! gives up on nodes that fail their [`probation`]. [`rate`] keeps a command within the gateways' rate limits,
//! and [`dispatch`] applies both routes and limits to the batches of a request.

mod denials;
mod dispatch;
mod inquiry;
mod offline;
mod probation;
mod rate;
mod routes;
mod search;
mod silence;

pub(crate) use antiphon_reach::{
    Audience, Finding, Judgement, NO_NODE_ANSWERED, Silence, Thoroughness,
};
pub(crate) use denials::{Denials, denials};
pub(crate) use dispatch::Dispatcher;
pub(crate) use inquiry::{about_last_request, about_obstacles, about_routes};
pub(crate) use offline::Survey;
pub(crate) use rate::{RateWatch, may_be_in};
pub(crate) use routes::RouteWatch;
pub(crate) use search::{Search, SearchEvent, Searched, search};
pub(crate) use silence::{Guess, SilenceWatch};
