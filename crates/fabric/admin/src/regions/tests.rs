use std::time::Duration;

use super::*;

/// A list of the first format, which every later release has to read. The seed of its key is 32
/// times the byte 1.
const V1: &str = include_str!("v1.regions");

fn key(byte: u8) -> Seed {
    Seed::from_bytes([byte; 32])
}

fn description() -> Description {
    let gateway = ListedGateway {
        address: Some("gw1.ap.example.net:7440".parse().unwrap()),
        host: Some("gw1.ap.example.net".to_owned()),
    };
    Description {
        ca: include_str!("../../../../common/wire/tests/vectors/keys/ca.pem").to_owned(),
        gateways: [("ap-1".parse().unwrap(), gateway)].into(),
        ..Description::default()
    }
}

fn list() -> RegionList {
    let signers = Signers { keys: [public_key(&key(1))].into(), required: 1, regions: None };
    RegionList::new("acme".parse().unwrap(), vec![signers])
}

fn sealed(list: &RegionList, region: &str, change: Change) -> Result<SignedEntry, ListError> {
    let now = Duration::from_secs(1_795_478_400);
    let mut entry = seal(list.draft(&region.parse().unwrap(), change, now).unwrap())?;
    sign(&mut entry, &key(1));
    Ok(entry)
}

#[test]
fn list_file_of_the_first_format_is_read() {
    let mut list = list();
    let revoked = Revoked::gateway("ap-1".parse().unwrap(), Some(&description()));
    for (region, change) in [
        ("ap", Change::Add(description())),
        ("ap", Change::Revoke(revoked)),
        ("lab", Change::Remove),
    ] {
        list.merge([sealed(&list, region, change).unwrap()], Source::Untrusted);
    }
    assert_eq!(ListFile::parse(&ListFile::of(&list).to_text()).unwrap().list(), list);
    assert_eq!(ListFile::parse(V1).unwrap().list(), list);
    let newer = ListFile::parse(&V1.replace("regions.v1", "regions.v2")).unwrap_err();
    assert!(matches!(newer, ListError::Format { .. }), "{newer}");
}

#[test]
fn changed_entry_or_borrowed_signature_is_refused() {
    let entry = sealed(&list(), "ap", Change::Add(description())).unwrap();
    assert_eq!(open(entry.sealed.clone()), Ok(entry.clone()));
    let text = entry.sealed.text.replace("gw1.ap", "gw2.ap");
    let changed = SealedEntry { text, ..entry.sealed.clone() };
    assert!(matches!(open(changed), Err(ListError::Signature { .. })));
    let mut borrowed = entry.sealed;
    let signature = *borrowed.signatures.values().next().unwrap();
    borrowed.signatures.insert(public_key(&key(2)), signature);
    assert!(matches!(open(borrowed), Err(ListError::Signature { .. })));
}

#[test]
fn description_with_a_key_or_an_invalid_name_is_not_signed() {
    let good = description();
    let secret = format!("{}-----BEGIN PRIVATE KEY-----\n", good.ca);
    for (bad, reason) in [
        (Description { ca: secret, ..good.clone() }, "contains a private key"),
        (Description { callers_ca: Some("text".into()), ..good.clone() }, "no certificate"),
        (Description { names: ["a\u{1b}[2J".into()].into(), ..good }, "is not a DNS name"),
    ] {
        let error = sealed(&list(), "ap", Change::Add(bad)).unwrap_err().to_string();
        assert!(error.contains(reason) && !error.contains('\u{1b}'), "{error}");
    }
}

#[test]
fn fingerprint_of_a_request_depends_on_its_content_not_on_its_line_ends() {
    let (fabric, region) = ("acme".parse().unwrap(), "ap".parse().unwrap());
    let request = Request { fabric, region, description: description() };
    let fingerprint = |text: String| Request::parse(&text).unwrap().fingerprint();
    assert_eq!(fingerprint(request.to_text().replace('\n', "\r\n")), request.fingerprint());
    assert_ne!(fingerprint(request.to_text().replace("7440", "7441")), request.fingerprint());
}

#[test]
fn text_around_a_document_is_skipped_and_damage_is_named() {
    let list = ListFile::parse(V1).unwrap();
    let around = format!("fingerprint {{x}}: 12\r\n{}\r\n-- \nBob", V1.replace('\n', "\r\n  "));
    assert_eq!(ListFile::parse(&around), Ok(list));
    for (damaged, reason) in [
        (V1.replacen("BEGIN CERT", "BEGIN\nCERT", 1), "was wrapped"),
        (
            V1.replacen("\"fabric\"", "\u{201c}fabric\u{201d}", 1),
            "characters in line 3 were replaced",
        ),
        (V1.replacen("-----", "\u{2014}", 1), "were replaced"),
        (V1.replace('\n', "\n> "), "was quoted"),
        (V1.repeat(2), "more than one document"),
    ] {
        let error = ListFile::parse(&damaged).unwrap_err().to_string();
        assert!(error.contains(reason), "{reason}: {error}");
    }
}
