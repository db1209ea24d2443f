//! Shared code of the workspace's tests: a lab of real processes, and a peer on a region's broker
//! that plays a client or a node with raw messages.

#![allow(
    clippy::indexing_slicing,
    clippy::wildcard_enum_match_arm,
    reason = "only tests use this crate"
)]

mod cargo;
mod emulation;
mod fabric;
mod folder;
mod hostile;
mod load;
mod machine;
mod message;
mod output;
mod peer;
mod sick_host;
mod stream;

pub use antiphon_lab::even_costs;
pub use cargo::{libraries, metadata, normal_tree, workspace_root};
pub use emulation::memory_kib;
pub use fabric::{Fabric, collectives, drops, program, run, vector};
pub use folder::Folder;
pub use hostile::{Hostile, Said};
pub use load::{Answered, Load};
pub use machine::{MACHINE, Machine, Turn};
pub use message::{Caller, echo, noise, pong, registration};
pub use output::{assert_no_crash, document};
pub use peer::{Peer, Received};
pub use sick_host::SickHost;
pub use stream::{Outage, Seen, Stream};
