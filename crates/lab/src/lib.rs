//! A fabric of real processes on loopback: a CA, nats-servers, gateways and nodes.
//!
//! [`Lab`] starts a fabric for a demonstration or a test. It starts brokers ([`nats`]), creates
//! certificates and tokens ([`pki`]), and runs gateways and nodes as processes of the `antiphon`
//! binary. On request, connections pass through [`relay`]s, which can delay, hold or cut them. All
//! processes end when the [`Lab`] is dropped. [`cli`] leaves a fabric running in the background
//! instead.

pub mod cli;
mod config_file;
pub mod demo;
pub mod http;
mod lab;
mod manifest;
pub mod names;
pub mod nats;
mod node_config;
pub mod pki;
pub mod ports;
pub mod process;
pub mod progress;
pub mod relay;
mod running;
mod sockets;
pub mod wait;

pub use lab::{Gateway, Lab, Nodes, Options, ReadyCheck, Region, Relayed, UpError, even_costs};
pub use manifest::{ClientFiles, GatewayEntry, Manifest, ManifestError, PkiFiles, RegionEntry};
