//! The signatures of entries (Ed25519), and the checks of their content.

use std::{collections::BTreeMap, path::Path};

use antiphon_identity::{Fingerprint, TrustBundle, contains_private_key, v2::PublicKey};

use super::{
    Content, Description, Digest, ENTRY_BYTES_MAX, ENTRY_FORMAT, Entry, ListError, NAMED_MAX,
    OperatorKey, SIGNATURES_MAX, SealedEntry, Seed, Signature, SignedEntry, parse,
};

/// Domain separator: signatures that were made for other purposes do not verify.
const CONTEXT: &[u8] = b"antiphon entry of the list of regions\0";
/// Limit on a description, as JSON. It leaves room for the longest history in the same entry.
const DESCRIPTION_BYTES_MAX: usize = 48 << 10;
/// The longest DNS name.
const HOST_BYTES_MAX: usize = 253;

/// Returns the public key of an operator's key.
pub fn public_key(key: &Seed) -> OperatorKey {
    OperatorKey(*key.public().as_bytes())
}

/// Checks a new entry, and fixes its text. It has no signature yet.
pub fn seal(entry: Entry) -> Result<SignedEntry, ListError> {
    if let Content::Member(description) = &entry.content {
        check_description(description)?;
    }
    let text = serde_json::to_string(&entry).expect("an entry has only text keys");
    open(SealedEntry { text, signatures: BTreeMap::new() })
}

/// Adds an operator's signature.
pub fn sign(entry: &mut SignedEntry, key: &Seed) {
    let signature = Signature(key.sign(&message(&entry.id)));
    entry.sealed.signatures.insert(public_key(key), signature);
}

/// Parses an entry, and verifies all its signatures. Whether their keys may sign is for
/// [`RegionList::merge`](super::RegionList::merge) to decide.
pub fn open(sealed: SealedEntry) -> Result<SignedEntry, ListError> {
    at_most("bytes in an entry", sealed.text.len(), ENTRY_BYTES_MAX)?;
    at_most("signatures of an entry", sealed.signatures.len(), SIGNATURES_MAX)?;
    let entry: Entry = parse(&sealed.text, ENTRY_FORMAT, "an entry of the list of regions")?;
    at_most("replaced or lifted entries", entry.replaces.len().max(entry.lifts.len()), NAMED_MAX)?;
    let merges = entry.content.revoked().map_or(0, |revoked| revoked.merges.len());
    at_most("merged entries", merges, NAMED_MAX)?;
    let mut hosts = entry.content.revoked().into_iter().flat_map(|revoked| &revoked.hosts);
    hosts.try_for_each(|host| check_host(host, b"-._"))?;
    entry.content.description().map_or(Ok(()), check_names)?;
    let id = digest(sealed.text.as_bytes());
    for (key, signature) in &sealed.signatures {
        if !PublicKey::from_bytes(key.0).verify(&message(&id), &signature.0) {
            return Err(ListError::Signature { region: entry.region, key: *key });
        }
    }
    Ok(SignedEntry { id, entry, sealed })
}

/// Checks that a description has usable CAs and names, and nothing secret.
pub(super) fn check_description(description: &Description) -> Result<(), ListError> {
    let callers = description.callers_ca.iter().map(|pem| ("callers_ca", pem));
    let issuers = Some(("issuers", &description.issuers)).filter(|(_, pem)| !pem.is_empty());
    for (field, pem) in [("ca", &description.ca)].into_iter().chain(callers).chain(issuers) {
        if contains_private_key(pem.as_bytes()) {
            return Err(ListError::Invalid(format!("{field} contains a private key")));
        }
        TrustBundle::from_pem(pem.as_bytes(), Path::new(field))
            .map_err(|error| ListError::Invalid(error.to_string()))?;
    }
    let bytes = serde_json::to_vec(description).map_or(0, |json| json.len());
    at_most("bytes of CAs and names", bytes, DESCRIPTION_BYTES_MAX)?;
    check_names(description)
}

pub(super) fn digest(bytes: &[u8]) -> Digest {
    Digest(*Fingerprint::of_parts(&[bytes]).as_bytes())
}

fn check_names(description: &Description) -> Result<(), ListError> {
    let mut hosts = description.gateways.values().filter_map(|gateway| gateway.host.as_ref());
    hosts.try_for_each(|host| check_host(host, b"-._"))?;
    description.names.iter().try_for_each(|name| check_host(name, b"-._*"))
}

fn check_host(name: &str, signs: &[u8]) -> Result<(), ListError> {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || signs.contains(&byte);
    if (1..=HOST_BYTES_MAX).contains(&name.len()) && name.bytes().all(is_allowed) {
        return Ok(());
    }
    let shown: String = name.chars().take(HOST_BYTES_MAX).collect();
    Err(ListError::Invalid(format!("{shown:?} is not a DNS name")))
}

fn at_most(what: &str, count: usize, max: usize) -> Result<(), ListError> {
    if count > max {
        return Err(ListError::Invalid(format!("{count} {what}, at most {max} are allowed")));
    }
    Ok(())
}

fn message(id: &Digest) -> Vec<u8> {
    [CONTEXT, &id.0].concat()
}
