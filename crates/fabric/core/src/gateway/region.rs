//! Connects the parts for our own region: its broker, the sibling gateways, and its nodes.

mod broker;
mod nodes;
mod readers;
mod siblings;
mod subscriptions;
