//! Puppet's tasks and logs, for clients and nodes.
//!
//! - [`Task`]: its name, inputs and files. [`Inputs`] are checked against Puppet's [`Type`]s.
//! - [`Modules`]: the tasks of a module path. [`Server`]: the tasks of a Puppet Server.
//! - [`LogLine`]: a line in the log of a run. [`package_error`]: the reason why a package has failed.
//!
//! Sources: `puppetlabs/puppet-specifications` `tasks/README.md`, `puppetlabs/puppet`
//! `lib/puppet/module/task.rb`, `puppetlabs/puppetserver` `master_core.clj`.

mod digest;
mod failure;
mod file;
mod input;
mod log;
mod metadata;
mod modules;
mod name;
mod offer;
mod package_error;
mod server;
mod task;
mod types;

/// The default environment of Puppet.
pub const ENVIRONMENT: &str = "production";

pub use digest::Sha256;
pub use failure::{failure_reason, is_failure};
pub use file::{FileUri, TaskFile};
pub use input::{InputError, Inputs, Noop, redact};
pub use log::{LogLine, ResourceChange, ResourceLines, resource_lines};
pub use metadata::{Implementation, Metadata, Parameter};
pub use modules::{ModuleError, Modules};
pub use name::{NameError, TaskName};
pub use offer::OfferError;
pub use package_error::package_error;
pub use server::{Certificates, Server, ServerError, TlsFiles};
pub use task::{Features, Program, ProgramError, System, Task};
pub use types::{Type, TypeError};
