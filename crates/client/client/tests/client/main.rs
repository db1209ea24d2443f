//! Tests the client with an in-memory broker and scripted nodes, and with recorded messages.

#![allow(
    clippy::unwrap_used,
    clippy::indexing_slicing,
    reason = "a test that cannot go on has failed"
)]

mod commands;
mod config;
mod config_own;
mod ddls;
mod discovery;
mod evidence;
mod except;
mod filters;
mod golden;
mod grouping;
mod jobs;
mod keys;
mod machines;
mod names;
mod node_text;
mod nodes;
mod openbolt;
mod playbook;
mod puppet_nodes;
mod reach;
mod real;
mod req;
mod secrets;
mod signing;
mod sources;
mod support;
mod targets;
mod tasks;
