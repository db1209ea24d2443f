//! A planted defect: the way in which copies of 0.2.0 stall.

use std::{collections::BTreeSet, time::Duration};

use antiphon_buckets::{Input, Machine, Output, Status};
use antiphon_core::{Creator, GatewayId};
use bytes::Bytes;

/// The first bytes of the messages.
const PULL: u8 = 0x0a;
const CHANGED: u8 = 0x1a;
const LEAVE: [u8; 2] = [0x22, 0];

/// An end of a copy with the habits of 0.2.0. A copy answers the notice of a gateway that it no
/// longer asks with `Leave`, a home obeys that, and an idle copy waits five minutes.
#[derive(Debug)]
pub(super) struct Stalling {
    machine: Box<dyn Machine>,
    is_home: bool,
    left: BTreeSet<GatewayId>,
    asked: Option<Creator>,
    /// When the last message arrived.
    heard: Duration,
    /// The time of the last input, and the time that the machine got with it.
    now: Duration,
    slowed: Duration,
}

impl Stalling {
    pub(super) fn new(machine: Box<dyn Machine>, is_home: bool, now: Duration) -> Self {
        Self { machine, is_home, left: BTreeSet::new(), asked: None, heard: now, now, slowed: now }
    }
}

impl Machine for Stalling {
    fn handle(&mut self, input: Input, now: Duration) -> Vec<Output> {
        let is_idle = !self.is_home && now > self.heard + Duration::from_secs(5);
        self.slowed += now.saturating_sub(self.now) / if is_idle { 6 } else { 1 };
        self.now = now;
        if let Input::Message { from, payload } = &input {
            self.heard = now;
            if payload[0] == PULL {
                self.left.remove(&from.gateway);
            } else if payload[..] == LEAVE {
                self.left.insert(from.gateway.clone());
            } else if payload[0] == CHANGED && self.asked.as_ref() != Some(from) {
                return vec![Output::Send {
                    to: from.clone(),
                    payload: Bytes::from_static(&LEAVE),
                }];
            }
        }
        let mut outputs = self.machine.handle(input, self.slowed);
        outputs.retain(|output| {
            let Output::Send { to, .. } = output else { return true };
            self.asked = Some(to.clone());
            !self.left.contains(&to.gateway)
        });
        outputs
    }

    fn next_deadline(&self) -> Option<Duration> {
        self.machine.next_deadline()
    }

    fn status(&self, _: Duration) -> Status {
        self.machine.status(self.slowed)
    }
}
