//! The messages by which gateways exchange the list of regions.

use antiphon_core::{
    Control, OFFERED_MAX, WANTED_MAX,
    regions::{
        ENTRIES_MAX, ENTRY_BYTES_MAX, ListComparisonMessage, OperatorKey, SIGNATURES_MAX,
        SealedEntry, Signature,
    },
};
use bytes::Bytes;

use crate::{
    ControlIn, FieldError,
    field::{each, invalid, name, names, text},
    v1::{self, region_list::Body},
};

impl From<&ListComparisonMessage> for v1::RegionList {
    fn from(message: &ListComparisonMessage) -> Self {
        let body = match message {
            ListComparisonMessage::Summary(checksum) => {
                Body::Summary(v1::ListSummary { checksum: *checksum })
            }
            ListComparisonMessage::Offer { keys, is_whole } => Body::Offer(v1::ListOffer {
                regions: keys
                    .iter()
                    .map(|(region, checksum)| v1::OfferedRegion {
                        region: region.to_string(),
                        checksum: *checksum,
                    })
                    .collect(),
                whole: *is_whole,
            }),
            ListComparisonMessage::Want(regions) => Body::Want(v1::ListWant {
                regions: regions.iter().map(ToString::to_string).collect(),
            }),
            ListComparisonMessage::Entries { key: region, entries } => {
                Body::Entries(v1::ListEntries {
                    region: region.to_string(),
                    entries: entries.iter().map(|signed| (&signed.sealed).into()).collect(),
                })
            }
        };
        Self { body: Some(body) }
    }
}

impl TryFrom<v1::RegionList> for ControlIn {
    type Error = FieldError;

    fn try_from(message: v1::RegionList) -> Result<Self, FieldError> {
        let message = match message.body {
            None => return Ok(Self::Unknown),
            Some(Body::Summary(summary)) => ListComparisonMessage::Summary(summary.checksum),
            Some(Body::Offer(offer)) => {
                let read = |offered: v1::OfferedRegion| {
                    Ok((name("offer.regions.region", &offered.region)?, offered.checksum))
                };
                let keys = each("offer.regions", offer.regions, OFFERED_MAX, read)?;
                ListComparisonMessage::Offer { keys, is_whole: offer.whole }
            }
            Some(Body::Want(want)) => {
                ListComparisonMessage::Want(names("want.regions", &want.regions, WANTED_MAX)?)
            }
            Some(Body::Entries(v1::ListEntries { region, entries })) => {
                let sealed = each("entries.entries", entries, ENTRIES_MAX, TryInto::try_into)?;
                return Ok(Self::Entries { region: name("entries.region", &region)?, sealed });
            }
        };
        Ok(Self::Message(Control::List(message)))
    }
}

impl From<&SealedEntry> for v1::ListEntry {
    fn from(sealed: &SealedEntry) -> Self {
        let signature = |(key, signature): (&OperatorKey, &Signature)| v1::OperatorSignature {
            key: Bytes::copy_from_slice(&key.0),
            signature: Bytes::copy_from_slice(&signature.0),
        };
        let signatures = sealed.signatures.iter().map(signature).collect();
        Self { text: sealed.text.clone(), signatures }
    }
}

impl TryFrom<v1::ListEntry> for SealedEntry {
    type Error = FieldError;

    fn try_from(entry: v1::ListEntry) -> Result<Self, FieldError> {
        let read = |signed: v1::OperatorSignature| {
            let key = OperatorKey(array("entries.entries.signatures.key", &signed.key)?);
            Ok((key, Signature(array("entries.entries.signatures.signature", &signed.signature)?)))
        };
        Ok(Self {
            text: text("entries.entries.text", entry.text, ENTRY_BYTES_MAX)?,
            signatures: each("entries.entries.signatures", entry.signatures, SIGNATURES_MAX, read)?,
        })
    }
}

fn array<const N: usize>(field: &str, bytes: &[u8]) -> Result<[u8; N], FieldError> {
    bytes.try_into().map_err(|_| invalid(field, &format_args!("expected {N} bytes")))
}
