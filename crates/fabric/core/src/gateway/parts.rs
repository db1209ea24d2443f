//! The parts of the gateway. Each owns its state, and its fields are private.
//!
//! A part takes its input and the [`view`], which includes the time. It may read other parts. It
//! returns actions or appends them to a list, and returns what has changed. It never changes
//! another part, and never names `Gateway`, which connects the parts and wakes them. `Gateway`
//! lends a part only three things to change: the list of actions, the alarms and the random source.
//! `tests/architecture/parts.rs` checks these rules.
//!
//! | part | owns | takes | returns |
//! |---|---|---|---|
//! | `FabricView` | nothing; it borrows the configuration, adverts, routes and peers, and has the time | – | facts about routes, origins, offers and absences |
//! | `Ledger` | the account, receipts, drops, records of requests, and the requests kept for a second attempt | outcomes, receipts | receipts that are due, reports of drops, audit entries |
//! | `Siblings` | one record for each gateway on our broker, joined regions, faults of the broker | beacons, results of pings | beacons, pings, alarms, the members of the queue group |
//! | `Counting` | searches, queries, the senders of replies, the history of the queue group, checks of attendance | replies, clients' questions, queries, reports, barriers, confirmed servers | queries, reports, counts, checks |
//! | `Hinting` | our nodes and services, duplicates, look-ups | readings of the brokers, nodes that were seen | hints to advertise, queries about nodes |
//! | `KnownNodes` | the summary of our node list, the number of nodes over time, and the nodes that have replied | summaries, replies, starts and stops | tallies for clients, whether nodes should reply, a sudden loss of nodes |
//! | `Rules` | the policy, orders, the signed list, their comparison with peers, verification | requests, orders, entries | verdicts, messages for peers, what to sign or verify |
//! | `Broker` | the connection, unconfirmed messages, queue groups, questions about services | the broker's events, publications | subscriptions, barriers, the outcome of each publication |
//! | `Members` | the gateways with a known address, and the dialer | addresses, results of dials | dials, lost members |
//!
//! A decision that reads several parts has a type that borrows them without changing them:
//! `Decider` for where a message goes, `Expectations` for which regions must be reached, `Profile`
//! for what this gateway advertises about itself, and `Explainer` and `Overview` for operators.

pub(crate) mod broker;
pub(crate) mod counting;
pub(crate) mod hints;
pub(crate) mod ledger;
pub(crate) mod members;
pub(crate) mod nodes;
pub(crate) mod rules;
pub(crate) mod siblings;
pub(crate) mod view;
