//! Runs work on nodes: one action (`rpc`), an action that is followed to its end (`rollout`), a Puppet
//! task (`tasks`), or a playbook, whose steps use those three.

pub mod playbook;
pub(crate) mod rollout;
pub(crate) mod rpc;
pub(crate) mod rpcutil;
pub mod tasks;
