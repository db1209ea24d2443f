//! Messages in transit: sessions, queues, accounts and records of requests.

pub(crate) mod account;
pub(crate) mod burst;
pub(crate) mod compressor;
pub(crate) mod observations;
pub(crate) mod packing;
pub(crate) mod peer_clock;
pub(crate) mod priority_queues;
pub(crate) mod queue;
pub(crate) mod queued;
pub(crate) mod records;
pub(crate) mod registrations;
pub(crate) mod reply_batches;
pub(crate) mod request_batches;
pub(crate) mod send_window;
pub(crate) mod session;
pub(crate) mod streaks;
pub(crate) mod turns;
