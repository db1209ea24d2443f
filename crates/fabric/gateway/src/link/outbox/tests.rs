use std::time::Duration;

use antiphon_core::{
    Advert, Body, Creator, EndToEnd, Epoch, Hop, Incarnation, Limits, OriginKey, Periods, Relayed,
    ReplyBody, Sequenced, UnitId,
};
use futures_util::{FutureExt as _, StreamExt as _};

use super::*;
use crate::link::Expander;

const MIB: usize = 1 << 20;

fn frame(number: u64, payload: usize) -> DataItem {
    let creator = Creator {
        region: "eu".parse().unwrap(),
        gateway: "eu-1".parse().unwrap(),
        incarnation: Incarnation(1),
    };
    let body = Body::Reply(ReplyBody {
        request: String::new(),
        subject: String::new(),
        federated: None,
        payload: vec![0; payload].into(),
        more: Vec::new(),
    });
    let end = EndToEnd {
        creator,
        unit: UnitId(1),
        to: "us".parse().unwrap(),
        prefer: None,
        flow: 0,
        lifetime: Duration::from_secs(1),
        body,
    };
    let hop = Hop::new(8, Vec::new());
    let frame = Arc::new(Frame { hop, end, verbatim: None, origin: None });
    DataItem::Frame(Sequenced { epoch: Epoch(1), number, weight: 0, frame })
}

/// A notary that signs nothing, because no frame here crosses a third region.
struct Unsigned;

impl Notary for Unsigned {
    fn signer_of_order(&self, _: &Bytes) -> Option<antiphon_core::GatewayId> {
        None
    }

    fn verify_advert(&self, _: Bytes) -> Result<Option<Advert>, crate::link::AdvertRefusal> {
        Ok(None)
    }

    fn known_advert(&self, _: &Bytes) -> Option<Advert> {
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
}

/// Returns the messages that the connection writes if all these items are queued before it is
/// ready: the numbers of the frames in a batch, or a word for any other message.
fn written(items: Vec<DataItem>) -> Vec<Result<Vec<u64>, &'static str>> {
    let (queue, receiver) = mpsc::channel(2048);
    for item in items {
        queue.try_send(item).unwrap();
    }
    let config = LinkConfig::new(&Limits::default(), &Periods::default());
    let notary: Arc<dyn Notary> = Arc::new(Unsigned);
    let greeting = data_message::Body::Welcome(v1::DataWelcome {});
    let mut outbox = DataOutbox::new(greeting, receiver, (&config, &notary), Arc::default());
    assert!(outbox.next().now_or_never().flatten().is_some(), "the greeting comes first");
    let mut expander = Expander::new(16 * MIB);
    let mut written = Vec::new();
    while let Some(message) = outbox.next().now_or_never() {
        written.push(match message.unwrap().body.unwrap() {
            data_message::Body::Batch(batch) => {
                Ok(expander.frames(batch).unwrap().map(|frame| frame.unwrap().number).collect())
            }
            data_message::Body::Ping(_) => Err("ping"),
            data_message::Body::Pong(_) => Err("pong"),
            data_message::Body::Hello(_)
            | data_message::Body::Welcome(_)
            | data_message::Body::Refusal(_) => Err("greeting"),
        });
    }
    written
}

#[tokio::test]
async fn queued_frames_are_sent_as_one_batch() {
    let frames = (1..=100).map(|number| frame(number, 10)).collect();
    assert_eq!(written(frames), [Ok((1..=100).collect())]);
}

#[tokio::test]
async fn a_batch_is_bounded_in_frames() {
    let frames = (1..=600).map(|number| frame(number, 10)).collect();
    let batches = written(frames);
    let lengths: Vec<usize> = batches.iter().map(|batch| batch.as_ref().unwrap().len()).collect();
    assert_eq!(lengths, [256, 256, 88]);
    assert!(batches.into_iter().flat_map(Result::unwrap).eq(1..=600));
}

#[tokio::test]
async fn a_batch_is_bounded_in_bytes_and_a_larger_frame_goes_alone() {
    let frames = vec![
        frame(1, MIB / 2),
        frame(2, MIB / 3),
        frame(3, MIB / 2),
        frame(4, 8 * MIB),
        frame(5, 1),
    ];
    assert_eq!(written(frames), [Ok(vec![1, 2]), Ok(vec![3]), Ok(vec![4]), Ok(vec![5])]);
}

#[tokio::test]
async fn pings_keep_their_place_among_frames() {
    let items =
        vec![DataItem::Ping(1), frame(1, MIB / 2), frame(2, MIB), DataItem::Pong(2), frame(3, 1)];
    let expected = [Err("ping"), Ok(vec![1]), Ok(vec![2]), Err("pong"), Ok(vec![3])];
    assert_eq!(written(items), expected);
}

#[test]
fn a_closed_control_queue_ends_after_what_was_queued() {
    let (queue, receiver) = mpsc::channel(8);
    for item in [ControlItem::Message(Control::Goodbye), ControlItem::Close, ControlItem::Ping(1)] {
        queue.try_send(item).unwrap();
    }
    let greeting = control_message::Body::Hello(v1::Hello::default());
    let outbox = ControlOutbox::new(greeting, receiver, Arc::new(Unsigned));
    let written = outbox.collect::<Vec<_>>().now_or_never().unwrap();
    assert_eq!(written.len(), 2, "hello and goodbye");
}
