//! Tests of the adapter with real servers, for behaviour that no fake can prove.
#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "what helpers of a test cannot do fails the test, as in the test itself"
)]

mod barrier;
mod budget;
mod echo;
mod leave;
mod limits;
mod load;
mod login;
mod monitors;
mod moves;
mod outage;
mod readers;
mod refusal;
mod srv;
mod support;
mod tls;
