//! Code generated from `proto/`, and conversions between its types and those of the core.
//!
//! Conversions to generated types cannot fail. Conversions from them check every name, count and
//! length. They return a [`FieldError`] that names the invalid field, and never panic. The schema
//! defines how values from newer peers are read.
//!
//! - [`encode_sequenced`] and [`decode_sequenced`] convert frames. Relays do not change the
//!   end-to-end part.
//! - [`OutgoingFrame`] is a frame that a link is about to write.
//! - [`encode_control`] and [`ControlIn`] convert messages of the control connection after the
//!   hello.
//! - [`Greeting`] and [`Token`] belong to the handshake of a link.
//! - [`Statement`] is the content that a gateway signs.
//! - [`v1`] contains the generated code for links, [`admin_v1`] the generated code for the admin
//!   API.

mod advert;
mod buckets;
mod codec;
mod control;
mod count;
mod end;
mod error;
mod field;
mod frame;
mod hello;
mod hints;
mod limits;
mod node_events;
mod node_query;
mod order_exchange;
mod orders;
mod origin;
mod outgoing;
mod probes;
mod questions;
mod receipts;
mod regions;
mod relayed;
mod single_connection;
mod spokes;
mod statement;

pub use control::{ControlIn, encode_control};
pub use error::{FieldError, Problem};
pub use frame::{decode_end, decode_sequenced, encode_end, encode_sequenced};
pub use hello::{Greeting, PROTOCOL, PROTOCOL_OLDEST, TOKEN_BYTES, Token};
pub use origin::{Signed, origin_message, signed, with_origin};
pub use outgoing::OutgoingFrame;
pub use relayed::relayed_text;
pub use single_connection::SingleConnection;
pub use statement::{CHAIN_MAX, Statement, StatementBody};

pub use generated::{admin_v1, v1};

#[allow(
    missing_docs,
    unreachable_pub,
    clippy::all,
    clippy::allow_attributes_without_reason,
    clippy::large_futures,
    reason = "generated"
)]
mod generated {
    /// The protocol of the link between two gateways, version 1.
    pub mod v1 {
        tonic::include_proto!("antiphon.link.v1");
    }

    /// The admin API of a gateway, version 1.
    pub mod admin_v1 {
        tonic::include_proto!("antiphon.admin.v1");
    }
}

/// Length of the longest name of a collective, agent or node, in bytes.
pub const NAME_BYTES_MAX: usize = 255;
/// Length of the longest subject or URL in a frame, in bytes.
pub const SUBJECT_BYTES_MAX: usize = 4096;
/// Length of the longest request id, in bytes.
pub const REQUEST_ID_BYTES_MAX: usize = 128;
/// Most adjacencies, or regions with directly connected brokers, in one advert.
pub const ADJACENCIES_MAX: usize = 1024;
/// Limit on the links of a hub with its spokes.
pub const SPOKE_LINKS_MAX: usize = 16_384;
/// Most collectives in one advert.
pub const COLLECTIVES_MAX: usize = 4096;
/// Most filters in one advert.
pub const SLICES_MAX: usize = 4096;
/// Most entries in one digest.
pub const DIGEST_MAX: usize = 65_536;
/// Most gateways in a visited list.
pub const VISITED_MAX: usize = 255;
