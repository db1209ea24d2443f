//! Lists of revoked certificates (CRLs, RFC 5280 section 5).

pub(super) mod update;

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateRevocationListDer, TrustAnchor, UnixTime};
use webpki::{
    BorrowedCertRevocationList, CertRevocationList, ExpirationPolicy, OwnedCertRevocationList,
    RevocationOptions, RevocationOptionsBuilder, UnknownStatusPolicy,
};
use x509_parser::num_bigint::BigUint;
use x509_parser::prelude::FromDer;
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::time::ASN1Time;

use super::{fingerprint, has_signed};
use crate::certificate::Fingerprint;
use crate::pem;

/// The most lists that are read from one file.
const LISTS_MAX: usize = 256;
/// The most revoked certificates in one file. Its size does not limit the memory enough, because a
/// parsed entry takes many times its bytes.
const ENTRIES_MAX: usize = 150_000;

/// The description of a list of revoked certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Revocation {
    /// The subject of the CA that signed it, for display.
    pub issuer: String,
    /// The number of revoked certificates.
    pub revoked: usize,
    /// The time at which the CA made it.
    pub this_update: UnixTime,
    /// The time at which the CA promised a newer list, if it did.
    pub next_update: Option<UnixTime>,
}

impl Revocation {
    /// Describes the lists in a text (PEM or DER), without verifying them. Returns none if the text
    /// cannot be read.
    #[must_use]
    pub fn all_in(text: &[u8]) -> Vec<Self> {
        read(text, &[]).into_iter().flatten().map(|list| list.facts).collect()
    }
}

/// A list of revoked certificates.
#[derive(Clone, Debug)]
pub(super) struct RevocationList {
    list: Arc<CertRevocationList<'static>>,
    der: CertificateRevocationListDer<'static>,
    facts: Revocation,
    /// Its number, which grows with each list of a CA.
    number: BigUint,
    /// The CA of the bundle that signed it; `None` if it is from a CA below these, or forged.
    signer: Option<Fingerprint>,
}

/// The lists of a bundle. The newest valid one of each CA counts.
///
/// The path builder takes the first list with the name of a certificate's issuer, so these lists
/// are kept in the order in which they count: first those that a CA of the bundle has signed, then
/// the newest. Limit: [`LISTS_MAX`] for each file.
#[derive(Clone, Debug, Default)]
pub(super) struct RevocationLists(Vec<RevocationList>);

impl RevocationLists {
    /// Adds the lists of a file, which contains PEM sections or DER. `cas` are those of the bundle.
    pub(super) fn add(&mut self, text: &[u8], cas: &[TrustAnchor<'_>]) -> Result<(), String> {
        self.0.extend(read(text, cas)?);
        self.0.sort_by(RevocationList::compare);
        Ok(())
    }

    /// Returns these lists for a bundle with other CAs, without those of their namesakes.
    pub(super) fn for_cas(&self, cas: &[TrustAnchor<'_>]) -> Self {
        let keep = |list: &RevocationList| {
            if !cas.iter().any(|ca| ca.subject.as_ref() == list.list.issuer()) {
                return Some(list.clone());
            }
            RevocationList::parse(list.der.clone(), cas).ok().filter(|it| it.signer.is_some())
        };
        let mut lists: Vec<_> = self.0.iter().filter_map(keep).collect();
        lists.sort_by(RevocationList::compare);
        Self(lists)
    }

    /// Returns the lists in the order in which they count at `now`. One that is not valid yet only
    /// counts if its CA has no other.
    fn at(&self, now: UnixTime) -> impl Iterator<Item = &RevocationList> {
        let valid = self.0.iter().filter(move |list| list.facts.this_update <= now);
        valid.chain(self.0.iter().filter(move |list| list.facts.this_update > now))
    }

    /// Returns the lists for certificates below these CAs, without those of other CAs that have the
    /// same name.
    pub(super) fn of(
        &self,
        cas: &[TrustAnchor<'_>],
        now: UnixTime,
    ) -> Vec<&CertRevocationList<'static>> {
        let concerns = |list: &&RevocationList| {
            let mut namesakes = cas.iter().filter(|ca| ca.subject.as_ref() == list.list.issuer());
            let Some(signer) = list.signer else { return true };
            namesakes.clone().next().is_none() || namesakes.any(|ca| fingerprint(ca) == signer)
        };
        self.at(now).filter(concerns).map(|list| &*list.list).collect()
    }

    /// Returns the lists as DER, in the order in which they count now.
    pub(super) fn der(&self) -> Vec<CertificateRevocationListDer<'static>> {
        self.at(UnixTime::now()).map(|list| list.der.clone()).collect()
    }

    /// Describes the newest list of each CA.
    pub(super) fn newest(&self) -> impl Iterator<Item = &Revocation> {
        newest(self.0.iter()).map(|list| &list.facts)
    }

    /// Returns true if a CA has revoked the certificate with this serial number.
    ///
    /// Lists that are not valid yet count beside the newest valid one, because the clock of the CA
    /// may be ahead of ours.
    pub(super) fn contain(&self, signer: Fingerprint, serial: &[u8]) -> bool {
        let now = UnixTime::now();
        let of_signer = self.0.iter().filter(|list| list.signer == Some(signer));
        let (valid, early): (Vec<_>, Vec<_>) =
            of_signer.partition(|list| list.facts.this_update <= now);
        let mut lists = newest(valid.into_iter()).chain(early);
        lists.any(|list| matches!(list.list.find_serial(serial), Ok(Some(_))))
    }

    /// Returns true if there are no lists.
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// Returns the lists that no earlier one replaces. The newest ones must be first.
fn newest<'a>(
    lists: impl Iterator<Item = &'a RevocationList> + Clone,
) -> impl Iterator<Item = &'a RevocationList> {
    let all = lists.clone();
    let newest = lists
        .enumerate()
        .filter(move |(index, list)| !all.clone().take(*index).any(|newer| newer.replaces(list)));
    newest.map(|(_, list)| list)
}

/// Returns the serial numbers in the lists of a file that these CAs have signed, by CA.
pub(super) fn signed_serials(
    text: &[u8],
    cas: &[TrustAnchor<'_>],
) -> Result<BTreeMap<Fingerprint, BTreeSet<String>>, String> {
    let mut all = BTreeMap::<_, BTreeSet<_>>::new();
    for list in read(text, cas)? {
        let Revocation { issuer, revoked, .. } = &list.facts;
        let signer = match list.signer {
            Some(signer) => signer,
            None if *revoked == 0 => continue,
            None => return Err(format!("the CRL of {issuer} is not signed by a CA of the region")),
        };
        let (_, parsed) =
            CertificateRevocationList::from_der(&list.der).map_err(|error| error.to_string())?;
        let serials = parsed.iter_revoked_certificates().map(|it| it.serial().to_str_radix(16));
        all.entry(signer).or_default().extend(serials);
    }
    if all.is_empty() { Err("no CA of the region has signed the CRL".to_owned()) } else { Ok(all) }
}

/// Reads all lists of a file, which contains PEM sections or DER.
fn read(text: &[u8], cas: &[TrustAnchor<'_>]) -> Result<Vec<RevocationList>, String> {
    let mut entries = 0;
    let mut parse = |der: CertificateRevocationListDer<'static>| {
        let list = BorrowedCertRevocationList::from_der(&der).map_err(|error| error.to_string())?;
        entries += list.into_iter().take_while(Result::is_ok).take(ENTRIES_MAX + 1).count();
        if entries > ENTRIES_MAX {
            return Err(format!("exceeds the limit of {ENTRIES_MAX} revoked certificates"));
        }
        RevocationList::parse(der, cas)
    };
    // DER begins with a SEQUENCE, and no PEM file begins with that byte.
    if text.first() == Some(&0x30) {
        return Ok(vec![parse(text.to_vec().into())?]);
    }
    let text = pem::decoded(text).map_err(|error| error.to_string())?;
    let mut lists = Vec::new();
    for der in CertificateRevocationListDer::pem_slice_iter(&text) {
        if lists.len() == LISTS_MAX {
            return Err(format!("more than {LISTS_MAX} lists"));
        }
        let der = der.map_err(|error| format!("damaged PEM: {error}"))?;
        lists.push(parse(der)?);
    }
    if lists.is_empty() { Err("contains no CRL".to_owned()) } else { Ok(lists) }
}

/// Returns the options for the path builder: every certificate of a chain is checked with the lists
/// of its issuer.
pub(super) fn options<'a>(
    lists: &'a [&'a CertRevocationList<'a>],
) -> Option<RevocationOptions<'a>> {
    let options = RevocationOptionsBuilder::new(lists).ok()?;
    let options = options.with_status_policy(UnknownStatusPolicy::Allow);
    Some(options.with_expiration_policy(ExpirationPolicy::Ignore).build())
}

impl RevocationList {
    fn parse(
        der: CertificateRevocationListDer<'static>,
        cas: &[TrustAnchor<'_>],
    ) -> Result<Self, String> {
        let list = OwnedCertRevocationList::from_der(&der).map_err(|error| error.to_string())?;
        let list = CertRevocationList::from(list);
        let (_, read) =
            CertificateRevocationList::from_der(&der).map_err(|error| error.to_string())?;
        let facts = Revocation {
            issuer: read.issuer().to_string(),
            revoked: read.iter_revoked_certificates().count(),
            this_update: unix_time(read.last_update()),
            next_update: read.next_update().map(unix_time),
        };
        let (message, signature) = (read.tbs_cert_list.as_ref(), &read.signature_value.data);
        let mut namesakes = cas.iter().filter(|ca| ca.subject.as_ref() == list.issuer());
        let signer = namesakes.find(|ca| has_signed(ca, message, signature)).map(fingerprint);
        let number = read.crl_number().cloned().unwrap_or_default();
        Ok(Self { list: Arc::new(list), der, facts, number, signer })
    }

    /// Returns `Less` if this list counts before the other one.
    fn compare(&self, other: &Self) -> Ordering {
        let age = |list: &Self| (list.signer.is_none(), Reverse(list.facts.this_update));
        age(self).cmp(&age(other)).then_with(|| other.number.cmp(&self.number))
    }

    /// Returns true if this list and the other one are from the same CA, for the same certificates.
    fn replaces(&self, other: &Self) -> bool {
        self.signer == other.signer
            && self.list.issuer() == other.list.issuer()
            && self.list.issuing_distribution_point() == other.list.issuing_distribution_point()
    }
}

/// Converts a time. Any time before 1970 becomes 1970.
fn unix_time(time: ASN1Time) -> UnixTime {
    let seconds = u64::try_from(time.timestamp()).unwrap_or_default();
    UnixTime::since_unix_epoch(Duration::from_secs(seconds))
}
