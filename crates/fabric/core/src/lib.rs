//! The gateway state machine, without I/O.
//!
//! [`Gateway::handle`] takes one [`Event`] and returns [`Action`]s. This crate has no clock,
//! sockets, randomness or unordered iteration. The daemon, the simulator and a replay therefore
//! drive the same state machine and get the same decisions.
//!
//! The crate has five modules. Each of them uses only the modules below it:
//!
//! - `gateway`: the state machine, `handle(event, now) -> actions`;
//! - `delivery`: messages in transit: sessions, queues, accounts, records of requests;
//! - `fabric`: knowledge about other gateways: adverts, routes, hints, dial targets;
//! - `rules`: the state behind policies: operator orders, rate limits, recent requests;
//! - `model`: the types shared by all modules and by the drivers.

mod delivery;
mod fabric;
mod gateway;
mod model;
mod rules;
#[cfg(test)]
mod testing;

pub use delivery::packing::{UnpackError, pack, unpack};
pub use delivery::records::{
    ObservedRequest, PublishedView, QuestionView, RegionUnits, RejectedMessages, RejectedRegion,
    RequestContent, RequestView, RequestedNodes, RequestsQuery, RequestsView, ReturnedView,
    VouchedView,
};
pub use fabric::routes::{PathUse, PeerPath, RegionPaths};
pub use gateway::Gateway;
pub use model::action::{Action, Alarm, Connection, DialTarget, Dropped};
pub use model::advert::{
    Advert, AdvertContent, AdvertDraft, AdvertKey, AdvertKind, GatewayState, Offer, Presence,
    Stamp, Topology,
};
pub use model::audit::{
    AUDITED_NODES_MAX, AuditSettings, AuditedContent, AuditedRequest, AuditedTarget, BodyFault,
};
pub use model::bucket::{BUCKETS_AGENT, BUCKETS_MAX, BucketMessage, BucketSource, CopiedBuckets};
pub use model::comparison::{ComparisonMessage, Disagreement, OFFERED_MAX, WANTED_MAX};
pub use model::config::{
    Config, Contact, HintsConfig, Limits, MAY_LOSE_PERCENT_DEFAULT, Periods,
    REPLY_TEMPLATE_DEFAULT, Reach, ServicePolicy, VOUCH_RATE_DEFAULT,
};
pub use model::control::{
    Accept, Ack, ArrivedRequest, Control, Open, Outcome, Pace, Receipt, Receipts, Relayed,
    SealedMessage,
};
pub use model::count::{
    AttendanceReport, COUNTED_ADDRESS_BYTES_MAX, COUNTED_SIBLINGS_MAX, CountBody, CountMessage,
    CountQuery, CountReport, CountedSibling, NamesRoute,
};
pub use model::decision::{Candidate, Rejection, Verdict};
pub use model::drain::{DrainEnd, DrainStart};
pub use model::drop_reason::DropReason;
pub use model::event::{
    Beacon, BrokerInfo, DialFailure, Event, FromBroker, Lag, Malformed, Member,
};
pub use model::expected::{Absence, AbsenceCause, EXPECTED_MAX, ExpectedRegion, RegionRole};
pub use model::explanation::{
    Arrival, Assumption, CandidateView, Check, CheckResult, ExplainError, ExplainQuery,
    Explanation, Leg, MessageKind, NextStep, NodeHint, PathToRegion,
};
pub use model::frame::{
    Body, Creator, EndToEnd, Frame, Hello, Hop, OriginKey, ReplyBody, RequestBody, Target,
};
pub use model::hints::{
    CollectiveHints, CollectiveInterest, Filter, Hint, Hints, HintsPart, Holding, IdentityHash,
    Interest, InterestAnswer, InterestRead, NameList, Slice,
};
pub use model::id::{
    BarrierId, BucketName, Endpoint, EndpointError, Epoch, GatewayId, Incarnation, LinkId,
    QuestionId, RegionId, SubscriptionId, TicketId, UnitId,
};
pub use model::link::{
    CONNECT_TIMEOUT, Compressed, LinkFact, LinkOrder, SETUP_MAX, Sequenced, setup_stall,
};
pub use model::node_event::{
    NODE_EVENT_BYTES_MAX, NodeChangeView, NodeChangesQuery, NodeChangesView, NodeEvent,
    NodeEventsConfig, Registered, WantedEvents,
};
pub use model::node_query::{NODE_NAME_BYTES_MAX, NodeQuery, QUERIED_NODES_MAX, QueriedNode};
pub use model::node_summary::{CollectiveSummary, KNOWN_FOR_DEFAULT, KNOWN_FOR_MAX, NodeSummary};
pub use model::now::Now;
pub use model::order::signature::{CertificateSpan, SignatureState, SignatureWork};
pub use model::order::{
    EndedOrders, FOREVER, HaltSettings, LIFT_KEPT, Lift, ORDER_ENTRIES_MAX, ORDER_LASTS_MAX,
    ORDER_TEXT_MAX, ORDERS_MAX, ORDERS_NAMED_MAX, Order, OrderEffect, OrderEntry, OrderError,
    OrderGiven, OrderId, OrderKey, OrderNotes, OrderTerms, OrderView, Orders, OrdersMessage,
    ReplacedHalt, SUPPLIERS_MAX, Stop,
};
pub use model::policy;
pub use model::priority::Priority;
pub use model::probe::{PROBE_HOPS_MAX, Probe, ProbeEnd, ProbeHop, Trace};
pub use model::question::{
    Answer, AnswerPart, AskFailure, NOT_IN_AUDIENCE, PART_BYTES_MAX, PARTS_MAX, QUESTION_BYTES_MAX,
    QUESTIONS_MAX, Question, QuestionKey, TOPIC_BYTES_MAX,
};
pub use model::regions;
pub use model::release::Release;
pub use model::route::{LINK_COST_MAX, Route, SUSPECT_COST};
pub use model::snapshot::{
    AddressSource, AlarmView, BrokerView, DropExample, DropView, HintView, HitView, InterestView,
    LineView, LinkStatus, LinkView, LocalView, MemberView, ObservedView, PolicyTrial, PolicyView,
    QueueView, RegionView, Snapshot, TallyView,
};
pub use model::spokes::{SPOKE_PATTERNS_MAX, SpokeLinks, SpokeNotice, SpokeReport, Spokes};
pub use model::tally::{Tally, TallyKey, UnitKind};
pub use model::troubles::{BrokerPing, BrokerTroubles, NodeLoss, StoredCensus};

/// The NATS header that marks messages which come out of the fabric. Its value is
/// `<region>.<gateway>`, the gateway where the message entered the fabric.
pub const MARK: &str = "Antiphon-Origin";
/// The subject on which nodes announce that they have started (go-choria `lifecycle/`).
pub const STARTUP_SUBJECT: &str = "choria.lifecycle.event.startup.server";
/// Limit on the identities in one frame.
pub const IDENTITIES_MAX: usize = 4096;
/// Limit on the replies in one frame.
pub const REPLIES_MAX: usize = 4096;
/// Limit on the adverts in one control message.
pub const ADVERTS_MAX: usize = 64;
/// Limit on the signatures that are verified at the same time.
pub const VERIFYING_MAX: usize = 1024;
/// Limit on the adverts with filters in the hints of one gateway: enough for about four million
/// identities.
pub const HINT_PARTS_MAX: u16 = 512;
/// Limit on the receipts in one control message.
pub const RECEIPTS_MAX: usize = 4096;
