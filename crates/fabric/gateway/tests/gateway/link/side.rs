//! The links of one gateway, with the events that they report.

use std::{sync::Arc, time::Duration};

use antiphon_core::{
    Advert, AdvertContent, AdvertDraft, Body, Control, Creator, DialFailure, DialTarget, EndToEnd,
    Endpoint, Epoch, Frame, Hello, Hop, Incarnation, Limits, LinkFact, LinkId, LinkOrder, Offer,
    OriginKey, Periods, Relayed, ReplyBody, Sequenced, Stamp, UnitId,
};
use antiphon_gateway::link::{
    AdvertRefusal, LinkCommand, LinkConfig, LinkEvent, LinkEvents, LinkHandle, LinkTls, Links,
    Notary, TlsTransport, Transport, Via, start,
};
use antiphon_proto::{Greeting, v1};
use bytes::Bytes;
use tokio::{net::TcpListener, sync::watch, time::timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

/// Time limit for each event.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The links of one gateway.
pub(crate) struct Side {
    pub(crate) handle: LinkHandle,
    pub(crate) events: LinkEvents,
    pub(crate) hello: Hello,
    /// The port on which it listens.
    pub(crate) port: u16,
    pub(crate) renew: Option<watch::Sender<LinkTls>>,
    _shutdown: DropGuard,
}

impl Side {
    /// Starts links over TLS on a free loopback port. `adjust` can change the greeting and the
    /// configuration.
    pub(crate) async fn over_tls(
        gateway: &str,
        tls: LinkTls,
        adjust: impl FnOnce(&mut Greeting, &mut LinkConfig),
    ) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let endpoint = listener.local_addr().unwrap().to_string().parse().unwrap();
        let (renew, tls) = watch::channel(tls);
        let transport = Transport::Tls(TlsTransport { listener, tls });
        let side = Self::start(gateway, endpoint, transport, adjust);
        Self { renew: Some(renew), ..side }
    }

    pub(crate) fn start(
        gateway: &str,
        endpoint: Endpoint,
        transport: Transport,
        adjust: impl FnOnce(&mut Greeting, &mut LinkConfig),
    ) -> Self {
        let port = endpoint.port();
        let hello = hello(gateway, endpoint);
        let mut own = Greeting::own("acme".parse().unwrap(), hello);
        let mut config = config();
        adjust(&mut own, &mut config);
        let hello = own.hello.clone();
        let shutdown = CancellationToken::new();
        let notary = Arc::new(TestNotary);
        let (handle, events) = start(Links { config, transport, own, notary }, &shutdown);
        Self { handle, events, hello, port, renew: None, _shutdown: shutdown.drop_guard() }
    }

    /// Dials `endpoint` as a seed.
    pub(crate) fn dial(&self, endpoint: &Endpoint) {
        let target = DialTarget::Seed { endpoint: endpoint.clone() };
        let endpoint = endpoint.clone();
        self.handle.submit(LinkCommand::Dial { target, endpoint, via: Via::Proxy });
    }

    /// Dials `endpoint`, and accepts only this gateway there.
    pub(crate) fn dial_member(&self, gateway: &str, endpoint: &Endpoint) {
        let gateway = gateway.parse().unwrap();
        let target = DialTarget::Member { gateway, endpoint: endpoint.clone() };
        let endpoint = endpoint.clone();
        self.handle.submit(LinkCommand::Dial { target, endpoint, via: Via::Proxy });
    }

    pub(crate) async fn next(&mut self) -> LinkEvent {
        let event = timeout(TIMEOUT, self.events.recv()).await;
        event.expect("an event in time").expect("the links run")
    }

    /// Returns the result for the first event that `fits` accepts. Skips all events before it.
    pub(crate) async fn until<T>(&mut self, mut fits: impl FnMut(LinkEvent) -> Option<T>) -> T {
        loop {
            if let Some(found) = fits(self.next().await) {
                return found;
            }
        }
    }

    pub(crate) async fn up(&mut self) -> Up {
        self.until(|event| match event {
            LinkEvent::Up { link, peer, dialed, certificates, .. } => {
                Some(Up { link, peer, dialed, not_after: certificates.not_after })
            }
            LinkEvent::DialFailed { failure, .. } => panic!("no link: {failure:?}"),
            _ => None,
        })
        .await
    }

    pub(crate) async fn down(&mut self) -> (LinkId, String) {
        self.until(|event| match event {
            LinkEvent::Down { link, reason } => Some((link, reason)),
            _ => None,
        })
        .await
    }

    pub(crate) async fn dial_failure(&mut self) -> DialFailure {
        self.until(|event| match event {
            LinkEvent::DialFailed { failure, .. } => Some(failure),
            _ => None,
        })
        .await
    }

    /// Returns the reason why a connection was refused.
    pub(crate) async fn refusal(&mut self) -> String {
        self.until(|event| match event {
            LinkEvent::Refused { kind, .. } => Some(kind),
            LinkEvent::Up { .. } => panic!("no connection was refused"),
            _ => None,
        })
        .await
    }

    /// Returns the next control message.
    pub(crate) async fn control(&mut self) -> Control {
        self.until(|event| match event {
            LinkEvent::Fact(LinkFact::FromPeer { message, .. }) => Some(message),
            LinkEvent::Down { reason, .. } => panic!("no more messages: {reason}"),
            _ => None,
        })
        .await
    }

    /// Returns number and payload of the next frame.
    pub(crate) async fn frame(&mut self) -> (u64, Bytes) {
        self.until(|event| match event {
            LinkEvent::Fact(LinkFact::Frame {
                arrived: Sequenced { number, frame, .. }, ..
            }) => match frame.unwrap().end.body {
                Body::Reply(reply) => Some((number, reply.payload)),
                Body::Request(_) | Body::NodeEvent(_) | Body::Bucket(_) => None,
            },
            _ => None,
        })
        .await
    }

    pub(crate) fn send(&self, link: LinkId, number: u64, payload: impl Into<Bytes>) {
        let frame = Arc::new(frame(payload.into()));
        let weight = frame.weight();
        self.handle.submit(LinkCommand::Order(LinkOrder::Send {
            link,
            sequenced: Sequenced { epoch: Epoch(7), number, weight, frame },
        }));
    }
}

/// The content of [`LinkEvent::Up`].
pub(crate) struct Up {
    pub(crate) link: LinkId,
    pub(crate) peer: Hello,
    pub(crate) dialed: Option<DialTarget>,
    pub(crate) not_after: Duration,
}

/// Opens a link between two sides. Returns its id on each side.
pub(crate) async fn linked(dialler: &mut Side, answerer: &mut Side) -> (LinkId, LinkId) {
    dialler.dial(&answerer.hello.endpoint);
    let (here, there) = (dialler.up().await, answerer.up().await);
    (here.link, there.link)
}

pub(crate) fn config() -> LinkConfig {
    LinkConfig::new(&Limits::default(), &Periods::default())
}

fn hello(gateway: &str, endpoint: Endpoint) -> Hello {
    Hello {
        region: gateway.rsplit_once('-').unwrap().0.parse().unwrap(),
        gateway: gateway.parse().unwrap(),
        incarnation: Incarnation(1),
        version: env!("CARGO_PKG_VERSION").into(),
        endpoint,
    }
}

/// Returns a reply for region `us`.
fn frame(payload: Bytes) -> Frame {
    let creator = Creator {
        region: "eu".parse().unwrap(),
        gateway: "eu-1".parse().unwrap(),
        incarnation: Incarnation(1),
    };
    let body = Body::Reply(ReplyBody {
        request: "r".into(),
        subject: "mcollective.reply.x".into(),
        federated: None,
        payload,
        more: Vec::new(),
    });
    let end = EndToEnd {
        creator,
        unit: UnitId(1),
        to: "us".parse().unwrap(),
        prefer: None,
        flow: 3,
        lifetime: Duration::from_secs(60),
        body,
    };
    let visited = vec!["eu-1".parse().unwrap()];
    Frame { hop: Hop::new(8, visited), end, verbatim: None, origin: None }
}

/// Accepts adverts with the content `good`, ignores `newer` ones, and panics at `defect`.
struct TestNotary;

impl Notary for TestNotary {
    fn signer_of_order(&self, _: &Bytes) -> Option<antiphon_core::GatewayId> {
        None
    }

    fn sign_origin(&self, end: Bytes) -> Bytes {
        end
    }

    fn origin_of(&self, _: &Bytes) -> Option<OriginKey> {
        None
    }

    fn sign_relayed(&self, relayed: v1::Relayed) -> v1::Relayed {
        relayed
    }

    fn origin_of_relayed(&self, _: &Relayed) -> Option<OriginKey> {
        None
    }

    fn verify_advert(&self, sealed: Bytes) -> Result<Option<Advert>, AdvertRefusal> {
        assert_ne!(sealed, "defect", "a bug in the notary");
        match sealed.as_ref() {
            b"good" => Ok(Some(advert(sealed))),
            b"newer" => Ok(None),
            _ => Err(AdvertRefusal { kind: "untrusted", detail: String::new() }),
        }
    }

    fn known_advert(&self, _: &Bytes) -> Option<Advert> {
        None
    }
}

pub(crate) fn advert(sealed: impl Into<Bytes>) -> Advert {
    let draft = AdvertDraft {
        gateway: "eu-1".parse().unwrap(),
        region: "eu".parse().unwrap(),
        stamp: Stamp::default(),
        made: None,
        content: AdvertContent::Offer(Offer::default()),
    };
    Advert { draft, sealed: sealed.into() }
}
