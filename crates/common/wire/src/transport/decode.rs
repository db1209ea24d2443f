//! Reads a transport: the outermost object and, as part of it, the headers.

use crate::fault::{Fault, Layer, TransportError, missing, unknown_protocol};
use crate::federation::Federation;
use crate::json::{Place, RawText, Scanner, Span};
use crate::version::{HeaderKeys, Version};

/// The members of the outermost object.
pub(super) struct Outline {
    pub(super) version: Version,
    pub(super) data: Data,
    pub(super) headers: Headers,
}

impl Outline {
    pub(super) fn read(text: &str) -> Result<Self, TransportError> {
        let (mut protocol, mut version, mut data, mut headers) = (None, None, None, None);
        let mut scanner = Scanner::new(Layer::Transport, text);
        scanner.object(&["protocol", "data", "headers"], |key, value| {
            match key {
                "protocol" => {
                    protocol = value.text(key)?;
                    version = protocol.and_then(|name| Version::of_transport(&name.decode()));
                }
                "data" => data = value.text(key)?,
                _ => headers = HeadersMember::read(value, version)?,
            }
            Ok(())
        })?;
        scanner.finish()?;
        let protocol = protocol.ok_or_else(|| missing(Layer::Transport, "protocol"))?;
        let version =
            version.ok_or_else(|| unknown_protocol(Layer::Transport, &protocol.decode()))?;
        let headers = headers.ok_or_else(|| Fault::HeadersMissing.within(Layer::Transport))?;
        let data = data.ok_or_else(|| missing(Layer::Transport, "data"))?;
        let data = Data { span: data.span(), escaped: data.is_escaped() };
        let headers = match headers.read {
            Some(headers) => headers,
            None => {
                let mut scanner = Scanner::starting_at(Layer::Transport, text, headers.at);
                Headers::read(&mut scanner, version.header_keys())?
            }
        };
        Ok(Self { version, data, headers })
    }
}

/// The position of `data` between its quotes, and whether it contains escapes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Data {
    pub(super) span: Span,
    pub(super) escaped: bool,
}

/// The `headers` member of the outermost object.
struct HeadersMember {
    at: usize,
    /// `None` if the headers could not be read yet, because `protocol` follows after them or because
    /// they have a fault. Faults of the outermost object are reported before those of the headers.
    read: Option<Headers>,
}

impl HeadersMember {
    /// Reads the headers at once if the version is known, as in all messages that Choria writes.
    /// Returns `None` if the value is not an object.
    fn read(
        value: &mut Scanner<'_>,
        version: Option<Version>,
    ) -> Result<Option<Self>, TransportError> {
        let is_object = value.at_object();
        let keys = version.filter(|_| is_object).map(Version::header_keys);
        let read = keys.and_then(|keys| value.attempt(|value| Headers::read(value, keys)));
        let at = match &read {
            Some(headers) => headers.span.start,
            None => value.skip()?.start,
        };
        Ok(is_object.then_some(Self { at, read }))
    }
}

/// The known headers. Their text stays in the payload if it contains no escapes.
#[derive(Clone, Debug)]
pub(super) struct Headers {
    pub(super) span: Span,
    pub(super) reply_to: Option<Text>,
    pub(super) sender: Option<Text>,
    pub(super) federation: Option<Federation>,
    pub(super) places: Places,
}

/// The positions of the headers that an edit can change, also of those that are null.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Places {
    pub(super) reply_to: Option<Place>,
    pub(super) seen_by: Option<Place>,
    pub(super) federation: Option<Place>,
}

impl Headers {
    /// Reads the object that comes next.
    fn read(scanner: &mut Scanner<'_>, keys: &'static HeaderKeys) -> Result<Self, TransportError> {
        let (mut reply_to, mut sender, mut federation) = (None, None, None);
        let mut places = Places::default();
        let span = scanner.within(Layer::Headers, |scanner| {
            scanner.object(keys.all, |key, value| {
                if key == keys.reply_to {
                    let (text, place) = value.located(|value| value.text(key))?;
                    (reply_to, places.reply_to) = (text.map(Text::new), Some(place));
                } else if key == keys.sender {
                    sender = value.text(key)?.map(Text::new);
                } else if key == keys.seen_by {
                    let ((), place) = value.located(|value| read_hops(value, key, None))?;
                    places.seen_by = Some(place);
                } else {
                    let (header, place) = value.located(|value| {
                        if value.at_object() {
                            Federation::read(value, &keys.in_federation).map(Some)
                        } else {
                            value.null_or(key, "an object")
                        }
                    })?;
                    (federation, places.federation) = (header, Some(place));
                }
                Ok(())
            })
        })?;
        Ok(Self { span, reply_to, sender, federation, places })
    }
}

/// The value of a header.
#[derive(Clone, Debug)]
pub(super) enum Text {
    /// The position in the payload of a value without escapes.
    Plain(Span),
    /// The decoded value, if it was written with escapes.
    Unescaped(Box<str>),
}

impl Text {
    fn new(raw: RawText<'_>) -> Self {
        if raw.is_escaped() {
            Self::Unescaped(raw.decode().into())
        } else {
            Self::Plain(raw.span())
        }
    }
}

/// Reads the value of `key`, a list of lists of strings or null, and adds it to `hops`, if given.
///
/// Go reads the first three elements of a hop, and skips further elements of any type.
pub(super) fn read_hops(
    scanner: &mut Scanner<'_>,
    key: &'static str,
    mut hops: Option<&mut Vec<Vec<String>>>,
) -> Result<(), TransportError> {
    scanner.list(key, |element| {
        let mut hop = Vec::new();
        let mut count = 0_usize;
        element.list(key, |part| {
            count += 1;
            if count > 3 && !part.at_text() {
                return part.skip().map(drop);
            }
            let text = part.text(key)?.unwrap_or_default();
            if hops.is_some() {
                hop.push(text.into_string());
            }
            Ok(())
        })?;
        if let Some(hops) = hops.as_deref_mut() {
            hops.push(hop);
        }
        Ok(())
    })?;
    Ok(())
}
