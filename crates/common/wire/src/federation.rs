//! The `federation` header, which carries the targets of a request and the client's reply subject.

use crate::fault::{DecodeError, Fault, Layer};
use crate::json::{ObjectWriter, Scanner};
use crate::version::FederationKeys;

/// Most targets in one message. Messages with more are rejected. Choria's clients send at most 200.
pub const TARGETS_MAX: usize = 4096;

/// The `federation` header. Nodes copy it into their replies. An empty member equals a missing one.
///
/// A federated client sends `request` and `targets`. The Federation Broker or gateway that relays
/// the request stores the client's reply subject in `reply_to`, and empties `targets`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Federation {
    /// The request id (`req` in v1, `request` in v2).
    pub request: String,
    /// The client's own reply subject (`reply-to` in v1, `reply` in v2).
    pub reply_to: String,
    /// Subjects to publish the request on (`target` in v1, `targets` in v2), at most
    /// [`TARGETS_MAX`].
    pub targets: Vec<String>,
}

impl Federation {
    /// Reads the object at the scanner's position.
    pub(crate) fn read(
        scanner: &mut Scanner<'_>,
        keys: &'static FederationKeys,
    ) -> Result<Self, DecodeError> {
        let mut federation = Self::default();
        scanner.within(Layer::Federation, |scanner| {
            scanner.object(keys.all, |key, value| {
                if key == keys.request {
                    federation.request = value.text(key)?.unwrap_or_default().into_string();
                } else if key == keys.reply_to {
                    federation.reply_to = value.text(key)?.unwrap_or_default().into_string();
                } else {
                    value.list(key, |target| federation.read_target(key, target))?;
                }
                Ok(())
            })
        })?;
        Ok(federation)
    }

    fn read_target(
        &mut self,
        key: &'static str,
        target: &mut Scanner<'_>,
    ) -> Result<(), DecodeError> {
        if self.targets.len() == TARGETS_MAX {
            let expected = "a list of at most 4096 subjects";
            return Err(target.error(Fault::Invalid { key, expected }));
        }
        self.targets.push(target.text(key)?.unwrap_or_default().into_string());
        Ok(())
    }

    /// Appends the header as JSON, without empty members.
    pub(crate) fn write(&self, keys: &FederationKeys, out: &mut Vec<u8>) {
        let mut object = ObjectWriter::open(out);
        object.text_if_any(keys.request, &self.request);
        object.text_if_any(keys.reply_to, &self.reply_to);
        if !self.targets.is_empty() {
            object.texts(keys.targets, &self.targets);
        }
        object.close();
    }
}
