//! Generators for all core types that are sent on links.

use std::{sync::Arc, time::Duration};

use antiphon_core::policy::{AnnouncedLimits, Rate, RateLimits};
use antiphon_core::{
    Accept, Ack, AdvertContent, AdvertDraft, AdvertKey, AdvertKind, Answer, AnswerPart, Beacon,
    Body, CollectiveHints, Control, Creator, DropReason, EndToEnd, Endpoint, Epoch, Filter, Frame,
    GatewayId, GatewayState, HINT_PARTS_MAX, Hello, Hints, HintsPart, Hop, IdentityHash,
    Incarnation, Member, NameList, NodeEvent, NodeQuery, Offer, Open, Order, Orders, OriginKey,
    Outcome, PARTS_MAX, Probe, ProbeEnd, ProbeHop, QueriedNode, Question, QuestionKey, Reach,
    Receipt, Receipts, RegionId, Registered, ReplyBody, RequestBody, Slice, Stamp, Stop, Target,
    Topology, UnitId, WantedEvents,
};
use antiphon_proto::Greeting;
use antiphon_wire::{Agent, Collective, EventKind, EventSubject, RequestId};
use bytes::Bytes;
use proptest::{
    collection::{btree_map, btree_set, vec},
    option,
    prelude::*,
    sample::select,
};

pub(crate) fn region() -> impl Strategy<Value = RegionId> {
    "[A-Za-z0-9_-]{1,63}".prop_map(|text| text.parse().unwrap())
}

pub(crate) fn gateway() -> impl Strategy<Value = GatewayId> {
    "[A-Za-z0-9_-]{1,63}".prop_map(|text| text.parse().unwrap())
}

fn incarnation() -> impl Strategy<Value = Incarnation> {
    any::<u64>().prop_map(Incarnation)
}

fn micros() -> impl Strategy<Value = Duration> {
    any::<u64>().prop_map(Duration::from_micros)
}

fn payload() -> impl Strategy<Value = Bytes> {
    vec(any::<u8>(), 0..64).prop_map(Bytes::from)
}

fn state() -> impl Strategy<Value = GatewayState> {
    use GatewayState::{Active, Draining, Left, Starting};
    select(vec![Starting, Active, Draining, Left])
}

fn endpoint() -> impl Strategy<Value = Endpoint> {
    ("[a-z0-9][a-z0-9.-]{0,30}", 1..=u16::MAX)
        .prop_map(|(host, port)| format!("{host}:{port}").parse().unwrap())
}

pub(crate) fn frame() -> impl Strategy<Value = Frame> {
    let hop = (any::<u8>(), vec(gateway(), 0..5), micros(), option::of(micros()))
        .prop_map(|(limit, visited, age, sent)| Hop { limit, visited, age, sent });
    (hop, end()).prop_map(|(hop, end)| Frame { hop, end, verbatim: None, origin: None })
}

pub(crate) fn end() -> impl Strategy<Value = EndToEnd> {
    let head = (creator(), any::<u64>(), region(), option::of(gateway()), any::<u64>(), micros());
    (head, body()).prop_map(|((creator, unit, to, prefer, flow, lifetime), body)| EndToEnd {
        creator,
        unit: UnitId(unit),
        to,
        prefer,
        flow,
        lifetime,
        body,
    })
}

fn creator() -> impl Strategy<Value = Creator> {
    (region(), gateway(), incarnation()).prop_map(|(region, gateway, incarnation)| Creator {
        region,
        gateway,
        incarnation,
    })
}

fn body() -> impl Strategy<Value = Body> {
    let federated = || option::of("[a-z:/.0-9]{0,40}");
    let request = ("[a-f0-9]{32}", ".{0,20}", target(), ".{0,60}", federated(), payload())
        .prop_map(|(request, collective, target, reply_to, federated, payload)| {
            let request = RequestId::try_from(request).unwrap();
            Body::Request(RequestBody { request, collective, target, reply_to, federated, payload })
        });
    let more = prop_oneof![3 => Just(Vec::new()), 1 => vec(payload(), 1..5)];
    let reply = (".{0,32}", ".{0,60}", federated(), payload(), more).prop_map(
        |(request, subject, federated, payload, more)| {
            Body::Reply(ReplyBody { request, subject, federated, payload, more })
        },
    );
    let event = (event_subject(), payload())
        .prop_map(|(subject, payload)| Body::NodeEvent(NodeEvent { subject, payload }));
    let bucket =
        ("[A-Z_]{1,20}", any::<bool>(), payload()).prop_map(|(name, is_from_home, payload)| {
            let bucket = name.parse().unwrap();
            Body::Bucket(antiphon_core::BucketMessage { bucket, is_from_home, payload })
        });
    prop_oneof![request, reply, event, bucket]
}

fn event_subject() -> impl Strategy<Value = EventSubject> {
    let subject = prop_oneof![
        "[a-z]{1,9}".prop_map(|kind| format!("choria.lifecycle.event.{kind}.server")),
        "[a-z]{1,9}".prop_map(|collective| format!("{collective}.broadcast.agent.registration")),
    ];
    subject.prop_map(|subject| EventSubject::try_from(subject).unwrap())
}

fn target() -> impl Strategy<Value = Target> {
    prop_oneof![
        ".{0,20}".prop_map(|agent| Target::Broadcast { agent }),
        ".{0,20}".prop_map(|agent| Target::Service { agent }),
        vec(".{0,20}", 1..6).prop_map(|identities| Target::Directed { identities }),
    ]
}

/// Generates all control messages except adverts, because their content is readable only after
/// verification.
pub(crate) fn control() -> impl Strategy<Value = Control> {
    let epoch = || any::<u64>().prop_map(Epoch);
    let number = any::<u64>;
    prop_oneof![
        (epoch(), number(), any::<bool>()).prop_map(|(epoch, base, fresh)| Control::Open(Open {
            epoch,
            base,
            fresh
        })),
        (epoch(), option::of(number()), number())
            .prop_map(|(epoch, next, granted)| Control::Accept(Accept { epoch, next, granted })),
        (epoch(), number(), number()).prop_map(|(epoch, next, granted)| Control::Ack(Ack {
            epoch,
            next,
            granted
        })),
        vec((key(), stamp()), 0..5).prop_map(Control::Digest),
        any::<u64>().prop_map(Control::Checksum),
        vec(key(), 0..5).prop_map(Control::Renew),
        (micros(), micros())
            .prop_map(|(ping, timeout)| Control::Pace(antiphon_core::Pace { ping, timeout })),
        receipts().prop_map(Control::Receipts),
        spoke_notice().prop_map(Control::Spokes),
        any::<bool>().prop_map(Control::Unheard),
        Just(Control::DrainRequest),
        (epoch(), number()).prop_map(|(epoch, next)| Control::LastFrame { epoch, next }),
        Just(Control::Goodbye),
        Just(Control::Undrain),
        vec(registered(), 0..4).prop_map(Control::Registered),
        probe().prop_map(|probe| Control::Probe(Box::new(probe))),
        question().prop_map(Control::Question),
        answer().prop_map(Control::Answer),
        node_query().prop_map(Control::NodeQuery),
        node_query().prop_map(Control::NodeQueryAnswer),
    ]
}

fn registered() -> impl Strategy<Value = Registered> {
    (region(), any::<u64>(), any::<u64>()).prop_map(|(region, node, digest)| Registered {
        region,
        node: IdentityHash(node),
        digest,
    })
}

fn node_query() -> impl Strategy<Value = NodeQuery> {
    let called = (any::<u64>(), ".{0,20}", any::<bool>());
    let called = called.prop_map(|(hash, name, held)| QueriedNode {
        identity: IdentityHash(hash),
        name,
        held,
    });
    let collective = "[a-z]{1,20}".prop_map(|text| Collective::try_from(text).unwrap());
    (gateway(), gateway(), any::<u8>(), collective, vec(called, 0..4)).prop_map(
        |(from, to, limit, collective, nodes)| NodeQuery { from, to, limit, collective, nodes },
    )
}

fn asked() -> impl Strategy<Value = QuestionKey> {
    (gateway(), incarnation(), any::<u64>()).prop_map(|(from, incarnation, number)| QuestionKey {
        from,
        incarnation,
        number,
    })
}

fn probe() -> impl Strategy<Value = Probe> {
    let span = || (0..u64::MAX).prop_map(Duration::from_micros);
    let place = (gateway(), region(), "[0-9.]{0,8}", any::<bool>(), prop::option::of(gateway()));
    let times = (span(), span(), span(), prop::option::of(span()), prop::option::of(span()));
    let hop = (place, times, any::<u64>()).prop_map(
        |((gateway, region, version, back, next), (at, stayed, waited, rtt, broker), queued)| {
            ProbeHop {
                gateway,
                region,
                version,
                back,
                at,
                stayed,
                next,
                rtt,
                waited,
                queued,
                broker,
            }
        },
    );
    let ends = [None, Some(ProbeEnd::Arrived), Some(ProbeEnd::Turned), Some(ProbeEnd::NoWay)];
    let dropped = ProbeEnd::Dropped(DropReason::TransitRefused);
    let ended = prop::sample::select([&ends[..], &[Some(dropped)]].concat());
    let numbers = (any::<u64>(), any::<u64>(), any::<u8>());
    let names = (gateway(), incarnation(), region(), region());
    (names, numbers, ended, prop::collection::vec(hop, 0..5)).prop_map(
        |((creator, incarnation, origin, to), (id, flow, turn), ended, hops)| Probe {
            creator,
            incarnation,
            origin,
            id,
            to,
            flow,
            turn,
            ended,
            hops,
        },
    )
}

fn question() -> impl Strategy<Value = Question> {
    (asked(), gateway(), any::<u8>(), 0..PARTS_MAX, ".{0,20}", payload()).prop_map(
        |(asked, to, limit, part, topic, body)| Question { asked, to, limit, part, topic, body },
    )
}

fn answer() -> impl Strategy<Value = Answer> {
    let part = (1..=PARTS_MAX, payload()).prop_map(|(parts, body)| AnswerPart::Part {
        part: parts - 1,
        parts,
        body,
    });
    let content = prop_oneof![part, ".{0,20}".prop_map(AnswerPart::Refused)];
    (asked(), gateway(), any::<u8>(), content).prop_map(|(asked, from, limit, content)| Answer {
        asked,
        from,
        limit,
        content,
    })
}

fn receipts() -> impl Strategy<Value = Receipts> {
    let outcome = prop_oneof![
        Just(Outcome::Delivered),
        Just(Outcome::Unlisted),
        Just(Outcome::InDoubt),
        select(DropReason::ALL).prop_map(Outcome::Dropped),
    ];
    let receipt = (any::<u64>(), 1..=u64::MAX, outcome)
        .prop_map(|(unit, count, outcome)| Receipt { unit: UnitId(unit), count, outcome });
    (gateway(), incarnation(), any::<u8>(), option::of(region()), vec(receipt, 0..8)).prop_map(
        |(to, incarnation, limit, said_by, receipts)| Receipts {
            to,
            incarnation,
            limit,
            said_by,
            receipts,
        },
    )
}

fn key() -> impl Strategy<Value = AdvertKey> {
    (
        gateway(),
        prop_oneof![
            select(vec![
                AdvertKind::Topology,
                AdvertKind::Offer,
                AdvertKind::Hints,
                AdvertKind::Orders,
                AdvertKind::SpokeLinks,
            ]),
            any::<u16>().prop_map(AdvertKind::HintsPart),
        ],
    )
        .prop_map(|(gateway, kind)| AdvertKey { gateway, kind })
}

fn stamp() -> impl Strategy<Value = Stamp> {
    (incarnation(), any::<u64>()).prop_map(|(incarnation, version)| Stamp { incarnation, version })
}

pub(crate) fn draft() -> impl Strategy<Value = AdvertDraft> {
    let collective = "[a-z]{1,20}".prop_map(|text| Collective::try_from(text).unwrap());
    let content = prop_oneof![
        topology().prop_map(|topology| AdvertContent::Topology(topology.into())),
        (
            btree_set(collective.clone(), 0..5),
            btree_set(collective, 0..5),
            option::of(wanted_events()),
        )
            .prop_map(|(collectives, observed, events)| {
                let buckets = events.as_ref().map(|events| antiphon_core::CopiedBuckets {
                    send: ["CONFIG".parse().unwrap()].into(),
                    receive: events
                        .from
                        .iter()
                        .map(|from| (from.as_str().parse().unwrap(), from.clone()))
                        .collect(),
                });
                let limits = events.as_ref().map_or(AnnouncedLimits::Unannounced, |events| {
                    let rate = Rate { per_second: 10, burst: 50 };
                    let regions = events.from.iter().map(|from| (from.clone(), rate)).collect();
                    AnnouncedLimits::of(RateLimits { regions, ..RateLimits::default() })
                });
                AdvertContent::Offer(Offer { collectives, observed, events, buckets, limits })
            }),
        hints().prop_map(|hints| AdvertContent::Hints(Arc::new(hints))),
        part().prop_map(|part| AdvertContent::HintsPart(Arc::new(part))),
        vec(order(), 0..4).prop_map(|orders| AdvertContent::Orders(Orders { orders })),
    ];
    (gateway(), region(), stamp(), option::of(micros()), content).prop_map(
        |(gateway, region, stamp, made, content)| AdvertDraft {
            gateway,
            region,
            stamp,
            made,
            content,
        },
    )
}

fn order() -> impl Strategy<Value = Order> {
    let stop = prop_oneof![
        "[a-z]{1,20}".prop_map(|text| Stop::Collective { collective: text.parse().unwrap() }),
        "[a-z*=.]{1,20}".prop_map(|text| Stop::Caller { caller: text.parse().unwrap() }),
        (region(), region()).prop_map(|(one, other)| Stop::pair(one, other)),
        region().prop_map(|with| Stop::Link { with }),
        "[a-z]{1,20}".prop_map(|text| Stop::Forwarding { collective: text.parse().unwrap() }),
    ];
    (stop, any::<bool>(), "[ -~]{0,40}", "\\PC{0,20}", micros(), micros()).prop_map(
        |(stop, is_stop, by, reason, made, until)| Order {
            stop,
            is_stop,
            by,
            reason,
            made,
            until,
            ends: None,
        },
    )
}

fn hints() -> impl Strategy<Value = Hints> {
    let name = "[a-z]{1,20}".prop_map(|text| Agent::try_from(text).unwrap());
    let names = || vec(name.clone(), 0..5).prop_map(|names| NameList::new(&names));
    let said = (any::<(bool, Option<bool>)>(), any::<[u64; 2]>(), any::<u32>(), names(), names())
        .prop_map(
            |((complete, expects_nodes), [identities, disconnected], read, agents, services)| {
                CollectiveHints {
                    complete,
                    identities,
                    disconnected,
                    expects_nodes,
                    read: Duration::from_secs(read.into()),
                    agents,
                    services,
                }
            },
        );
    let collective = "[a-z]{1,20}".prop_map(|text| Collective::try_from(text).unwrap());
    (any::<bool>(), any::<u64>(), 0..=HINT_PARTS_MAX, btree_map(collective, said, 0..4)).prop_map(
        |(monitors, generation, parts, collectives)| Hints {
            monitors,
            generation,
            parts,
            collectives,
        },
    )
}

fn part() -> impl Strategy<Value = HintsPart> {
    let collective = "[a-z]{1,20}".prop_map(|text| Collective::try_from(text).unwrap());
    let slice = (collective, 0..1_u16 << 15, 0..=1_u16 << 15, payload()).prop_map(
        |(collective, shard, shards, filter)| Slice {
            collective,
            shard,
            shards,
            filter: Filter::from_bytes(filter),
        },
    );
    (0..HINT_PARTS_MAX, any::<u64>(), vec(slice, 0..4))
        .prop_map(|(index, generation, slices)| HintsPart { index, generation, slices })
}

fn wanted_events() -> impl Strategy<Value = WantedEvents> {
    let kinds = btree_set(select(EventKind::ALL.to_vec()), 0..3);
    (kinds, btree_set(region(), 0..3)).prop_map(|(kinds, from)| WantedEvents { kinds, from })
}

fn topology() -> impl Strategy<Value = Topology> {
    let adjacencies = btree_map(gateway(), any::<u32>(), 0..5);
    let key = proptest::option::of(any::<[u8; 32]>().prop_map(OriginKey));
    let silent = btree_set(gateway(), 0..3);
    let regions = || btree_set(region(), 0..3);
    let carriers = (proptest::option::of(regions()), regions());
    let presence = proptest::option::of(presence());
    let gateways = || btree_set(gateway(), 0..2);
    let loss = any::<(bool, u64, u64)>().prop_map(|(is_unannounced, nodes, seconds)| {
        antiphon_core::NodeLoss { is_unannounced, nodes, since: Duration::from_secs(seconds) }
    });
    let loss = proptest::option::of(loss);
    let troubles = (gateways(), btree_set("[a-z]{1,9}", 0..2), gateways(), loss).prop_map(
        |(lost_gateways, split_servers, split_gateways, node_loss)| antiphon_core::BrokerTroubles {
            lost_gateways,
            split_servers,
            split_gateways,
            node_loss,
        },
    );
    let said = (any::<[bool; 6]>(), troubles, 0..3_u32);
    (state(), said, key, adjacencies, silent, regions(), carriers, presence).prop_map(
        |(state, said, origin_key, adjacencies, silent, native, (only, never), presence)| {
            let ([broker, transit, transit_ruled, grouped_replies, hub, spoke], troubles, broken) =
                said;
            Topology {
                state,
                broker,
                transit,
                transit_ruled,
                origin_key,
                grouped_replies,
                adjacencies,
                silent,
                native,
                carriers: antiphon_core::policy::Carriers { only, never },
                presence,
                hub,
                spoke,
                troubles,
                broken_connections: std::num::NonZeroU32::new(broken),
            }
        },
    )
}

fn spoke_notice() -> impl Strategy<Value = antiphon_core::SpokeNotice> {
    let patterns = || btree_set("[a-z*-]{1,9}".prop_map(|text| text.parse().unwrap()), 0..3);
    (patterns(), patterns(), micros()).prop_map(|(regions, except, spread)| {
        antiphon_core::SpokeNotice { spokes: antiphon_core::Spokes { regions, except }, spread }
    })
}

fn presence() -> impl Strategy<Value = antiphon_core::Presence> {
    (member(), btree_set(gateway(), 0..3), any::<bool>()).prop_map(|(member, unrouted, gossips)| {
        let Member { endpoint, version, reach, .. } = member;
        let contact = antiphon_core::Contact { endpoint, version };
        antiphon_core::Presence { contact, reach, unrouted, gossips }
    })
}

pub(crate) fn member() -> impl Strategy<Value = Member> {
    let reach = select(vec![Reach::All, Reach::Siblings]);
    (gateway(), region(), incarnation(), endpoint(), reach, state(), "[0-9.]{0,20}").prop_map(
        |(gateway, region, incarnation, endpoint, reach, state, version)| Member {
            gateway,
            region,
            incarnation,
            endpoint,
            reach,
            state,
            version,
        },
    )
}

pub(crate) fn beacon() -> impl Strategy<Value = Beacon> {
    (region(), gateway(), incarnation(), state(), any::<bool>(), any::<u32>(), micros()).prop_map(
        |(region, gateway, incarnation, state, joined, regions, made)| Beacon {
            region,
            gateway,
            incarnation,
            state,
            joined,
            regions,
            made,
        },
    )
}

pub(crate) fn greeting() -> impl Strategy<Value = Greeting> {
    let names = (region(), gateway(), incarnation(), "[0-9.]{0,20}", endpoint());
    let hello = names.prop_map(|(region, gateway, incarnation, version, endpoint)| Hello {
        region,
        gateway,
        incarnation,
        version,
        endpoint,
    });
    let features = btree_set("[a-z]{1,64}", 0..5);
    (region(), hello, any::<u32>(), any::<u32>(), features).prop_map(
        |(fabric, hello, protocol, protocol_oldest, features)| Greeting {
            fabric,
            hello,
            protocol,
            protocol_oldest,
            features,
        },
    )
}
