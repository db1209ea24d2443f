//! Interprets the replies of nodes: collects, judges, selects, sums up and groups them. Nothing in this
//! module does I/O.

pub(crate) mod aggregate;
pub(crate) mod grouping;
pub(crate) mod last_lines;
pub(crate) mod outputs;
pub(crate) mod puppet_run;
pub(crate) mod results;
pub(crate) mod show_if;
