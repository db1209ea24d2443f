//! One connection to a server: dial, log-in, message loop, close.

mod backlog;
mod dial;
mod encrypt;
mod handover;
mod incoming;
mod pump;
mod session;

pub(crate) use dial::{DialError, Dialled, Toward, dial};
pub(crate) use handover::{PROPAGATION, at};
pub(crate) use pump::{Outcome, Pump};
pub(crate) use session::Ended;
