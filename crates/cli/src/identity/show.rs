//! The output for certificates: tables and a document.

use std::time::Duration;

use antiphon_identity::{Date, UnixTime, inspect::Inspected};
use schemars::JsonSchema;
use serde::Serialize;

use super::{InspectedFile, Rule};
use crate::output::{
    human,
    table::{Cell, Table, Tone},
};

/// Returns one table for each certificate. The first is the holder's, and contains the verdict.
pub fn tables(inspected: &InspectedFile) -> Vec<Table> {
    let all = inspected.certificates.iter().enumerate();
    all.map(|(index, certificate)| {
        let mut pairs = if index == 0 { head(inspected) } else { Vec::new() };
        pairs.extend(facts(certificate, inspected.at));
        if index == 0 {
            pairs.extend(verdict(inspected));
        }
        Table::pairs(pairs)
    })
    .collect()
}

fn head(inspected: &InspectedFile) -> Vec<(&'static str, Cell)> {
    let mut pairs = vec![("file", inspected.file.as_str().into())];
    if let Some((fabric, identity, rule)) = &inspected.member {
        let gateway = identity.gateway.as_deref().unwrap_or("any gateway");
        let text = format!(
            "{gateway} of region {}, fabric {fabric}, by its {}",
            identity.region,
            rule.words()
        );
        pairs.push(("member", text.into()));
    }
    pairs
}

fn facts(certificate: &Inspected, at: Duration) -> Vec<(&'static str, Cell)> {
    let names = |kind: &str, names: &[String]| {
        names.iter().map(|name| format!("{kind}:{name}")).collect::<Vec<_>>()
    };
    let mut alternatives = names("URI", &certificate.leaf.uris);
    alternatives.extend(names("DNS", &certificate.leaf.dns_names));
    let shown = if alternatives.is_empty() { "none".to_owned() } else { alternatives.join(", ") };
    vec![
        ("subject", certificate.subject.as_str().into()),
        ("names", shown.into()),
        ("issuer", certificate.issuer.as_str().into()),
        ("from", date(certificate.leaf.validity.not_before).into()),
        ("until", until(certificate, at)),
        ("use", usage(certificate).into()),
        ("serial", certificate.serial.as_str().into()),
        ("sha256", certificate.leaf.fingerprint.to_string().into()),
    ]
}

fn until(certificate: &Inspected, at: Duration) -> Cell {
    let end = date(certificate.leaf.validity.not_after);
    match left(certificate, at) {
        Duration::ZERO => Cell::from(format!("expired at {end}")).tone(Tone::Problem),
        left => format!("{end}, {} left", human::days(left)).into(),
    }
}

fn usage(certificate: &Inspected) -> String {
    let uses =
        [(certificate.is_ca, "CA"), (certificate.client, "client"), (certificate.server, "server")];
    let uses: Vec<_> = uses.into_iter().filter(|(is, _)| *is).map(|(_, what)| what).collect();
    uses.join(", ")
}

fn verdict(inspected: &InspectedFile) -> Vec<(&'static str, Cell)> {
    if inspected.refusals.is_empty() {
        let text = match inspected.trusted {
            Some(_) => "a gateway accepts it",
            None => "not verified: no CA was given",
        };
        return vec![("verdict", Cell::from(text).tone(Tone::Good))];
    }
    let heads = std::iter::once("verdict").chain(std::iter::repeat(""));
    let refused = |text: &String| Cell::from(format!("refused: {text}")).tone(Tone::Problem);
    heads.zip(inspected.refusals.iter().map(refused)).collect()
}

/// The certificates in a file, and whether gateways accept them.
#[derive(Debug, Serialize, JsonSchema)]
#[serde(tag = "schema", rename = "antiphon.identity.v1")]
pub struct Document<'a> {
    /// The path of the file.
    file: &'a str,
    /// The certificate of the holder first, then the intermediate certificates.
    certificates: Vec<Certificate<'a>>,
    /// The gateway that the certificate identifies; null if it identifies none, or if names were
    /// not checked.
    member: Option<Member<'a>>,
    /// True if the chain leads to the given CAs and allows the given use; null if no CA was given.
    trusted: Option<bool>,
    /// The reason why it would be refused; empty if it would be accepted.
    refusals: &'a [String],
}

/// One certificate.
#[derive(Debug, Serialize, JsonSchema)]
struct Certificate<'a> {
    /// The subject.
    subject: &'a str,
    /// The issuer.
    issuer: &'a str,
    /// The serial number, hexadecimal with colons.
    serial: &'a str,
    /// The Common Names of the subject. Choria's policies use the first.
    common_names: &'a [String],
    /// The DNS names among the alternative names.
    dns_names: &'a [String],
    /// The URIs among the alternative names.
    uris: &'a [String],
    /// The first second of its validity, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    not_before: String,
    /// The last second of its validity, RFC 3339.
    #[schemars(extend("format" = "date-time"))]
    not_after: String,
    /// The time until it expires; 0 if it has expired.
    left_ms: u64,
    /// True for a CA certificate.
    ca: bool,
    /// True if it can be used to open connections.
    client: bool,
    /// True if it can be used to accept connections.
    server: bool,
    /// The SHA-256 digest of the certificate in DER, hexadecimal.
    fingerprint: String,
}

/// The gateway that a certificate identifies.
#[derive(Debug, Serialize, JsonSchema)]
struct Member<'a> {
    /// The name of the fabric.
    fabric: &'a str,
    /// The region.
    region: &'a str,
    /// The name of the gateway; null if the certificate is for any gateway of the region.
    gateway: Option<&'a str>,
    /// The name in the certificate that identifies it.
    rule: Rule,
}

/// Returns the document for programs.
pub fn document(inspected: &InspectedFile) -> Document<'_> {
    let member = inspected.member.as_ref().map(|(fabric, identity, rule)| Member {
        fabric,
        region: &identity.region,
        gateway: identity.gateway.as_deref(),
        rule: *rule,
    });
    let certificates = inspected.certificates.iter();
    Document {
        file: &inspected.file,
        certificates: certificates.map(|certificate| entry(certificate, inspected.at)).collect(),
        member,
        trusted: inspected.trusted,
        refusals: &inspected.refusals,
    }
}

fn entry(certificate: &Inspected, at: Duration) -> Certificate<'_> {
    let leaf = &certificate.leaf;
    Certificate {
        subject: &certificate.subject,
        issuer: &certificate.issuer,
        serial: &certificate.serial,
        common_names: &leaf.common_names,
        dns_names: &leaf.dns_names,
        uris: &leaf.uris,
        not_before: date(leaf.validity.not_before),
        not_after: date(leaf.validity.not_after),
        left_ms: u64::try_from(left(certificate, at).as_millis()).unwrap_or(u64::MAX),
        ca: certificate.is_ca,
        client: certificate.client,
        server: certificate.server,
        fingerprint: leaf.fingerprint.to_string(),
    }
}

fn date(time: UnixTime) -> String {
    Date(time).to_string()
}

fn left(certificate: &Inspected, at: Duration) -> Duration {
    Duration::from_secs(certificate.leaf.validity.not_after.as_secs()).saturating_sub(at)
}

impl Rule {
    fn words(self) -> &'static str {
        match self {
            Self::Uri => "URI",
            Self::DnsName => "DNS name",
            Self::CommonName => "Common Name, a last resort",
        }
    }
}
