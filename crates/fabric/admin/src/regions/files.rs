//! The files that operators pass on. They contain only public data.

use antiphon_core::RegionId;
use serde::{Deserialize, Serialize};

use super::{
    Description, ListError, RegionList, SealedEntry, SignedEntry, Signers, Source, document, open,
    parse,
    signing::{check_description, digest},
};

const REQUEST_FORMAT: &str = "antiphon.region-request.v1";
const LIST_FORMAT: &str = "antiphon.regions.v1";

/// The request of a region to be admitted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    /// The fabric that it wants to join.
    pub fabric: RegionId,
    /// Its name.
    pub region: RegionId,
    /// Its CAs and gateways.
    pub description: Description,
}

/// A file with entries: a whole list, such as a join file, or entries that wait for signatures.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ListFile {
    /// The fabric.
    pub fabric: RegionId,
    /// The signers of the gateway that the list came from, as a proposal for a new configuration.
    /// They are not signed, and gateways ignore them.
    pub signers: Vec<Signers>,
    /// The entries.
    pub entries: Vec<SignedEntry>,
    /// The entries that a saved change replaces or lifts, so that its signers see the difference.
    /// Gateways ignore them, and so does the fingerprint.
    pub base: Vec<SignedEntry>,
}

/// The JSON of a [`ListFile`].
#[derive(Serialize, Deserialize)]
struct ListDocument {
    fabric: RegionId,
    #[serde(default)]
    signers: Vec<Signers>,
    entries: Vec<SealedEntry>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    base: Vec<SealedEntry>,
}

#[derive(Serialize)]
struct WithFormat<T> {
    format: &'static str,
    #[serde(flatten)]
    content: T,
}

impl Request {
    /// Parses a request.
    pub fn parse(text: &str) -> Result<Self, ListError> {
        document::read(text, |text| {
            let request: Self = parse(text, REQUEST_FORMAT, "the request of a region")?;
            check_description(&request.description)?;
            Ok(request)
        })
    }

    /// Returns the text of the file.
    pub fn to_text(&self) -> String {
        to_text(REQUEST_FORMAT, self)
    }

    /// Returns a fingerprint of the whole content, for two people to compare.
    pub fn fingerprint(&self) -> String {
        fingerprint(&self.to_text())
    }
}

impl ListFile {
    /// Returns the file with all entries and the signers of a list.
    pub fn of(list: &RegionList) -> Self {
        Self {
            fabric: list.fabric_name().clone(),
            signers: list.signers().to_vec(),
            entries: list.entries().cloned().collect(),
            base: Vec::new(),
        }
    }

    /// Parses a file, and verifies all its signatures.
    pub fn parse(text: &str) -> Result<Self, ListError> {
        document::read(text, |text| {
            let ListDocument { fabric, signers, entries, base } =
                parse(text, LIST_FORMAT, "a list of regions")?;
            let opened = |all: Vec<_>| all.into_iter().map(open).collect::<Result<_, _>>();
            Ok(Self { fabric, signers, entries: opened(entries)?, base: opened(base)? })
        })
    }

    /// Returns the text of the file.
    pub fn to_text(&self) -> String {
        let sealed = |all: &[SignedEntry]| all.iter().map(|signed| signed.sealed.clone()).collect();
        let document = ListDocument {
            fabric: self.fabric.clone(),
            signers: self.signers.clone(),
            entries: sealed(&self.entries),
            base: sealed(&self.base),
        };
        to_text(LIST_FORMAT, &document)
    }

    /// Returns a fingerprint of the whole content, signers included, for two people to compare.
    pub fn fingerprint(&self) -> String {
        fingerprint(&Self { base: Vec::new(), ..self.clone() }.to_text())
    }

    /// Returns the list as a gateway with the file's signers has it.
    pub fn list(&self) -> RegionList {
        let mut list = RegionList::new(self.fabric.clone(), self.signers.clone());
        list.merge(self.entries.iter().cloned(), Source::Stored);
        list
    }
}

fn to_text(format: &'static str, content: &impl Serialize) -> String {
    let text = serde_json::to_string_pretty(&WithFormat { format, content });
    text.expect("these files have only text keys") + "\n"
}

/// Returns the first 128 bits of a text's SHA-256 digest, in groups of four digits.
fn fingerprint(text: &str) -> String {
    let digest = digest(text.as_bytes());
    let pairs = digest.0.as_chunks::<2>().0.iter().take(8);
    pairs.map(|pair| data_encoding::HEXLOWER.encode(pair)).collect::<Vec<_>>().join("-")
}
