//! The files that the commands read and write: lists, requests, CAs and certificates.

use std::{
    fmt::Display,
    fs,
    io::{self, Read},
    path::Path,
};

use antiphon_admin::regions::{ListFile, Request};
use antiphon_errors::with_sources;
use antiphon_identity::{
    Fingerprint, TrustBundle, UnixTime, inspect::Inspected, only_certificates,
};
use antiphon_text::Text;
use anyhow::anyhow;

use crate::{
    Failure,
    output::screen::{message, print},
};

/// The file name that means standard input.
const STDIN: &str = "-";
/// The last line of a certificate in the texts of the list.
pub(crate) const PEM_END: &str = "-----END CERTIFICATE-----\n";
/// Limit on a file, in bytes. The largest list that gateways accept fits.
const BYTES_MAX: u64 = 128 << 20;

/// Returns the usage error for a file.
pub(crate) fn invalid(file: &Path, reason: impl Display) -> Failure {
    Failure::usage(anyhow!("{}: {reason}", file.display()))
}

/// Reads a file, or standard input for `-`.
pub(crate) fn read(file: &Path) -> Result<Vec<u8>, Failure> {
    let mut bytes = Vec::new();
    let read = if file.as_os_str() == STDIN {
        io::stdin().take(BYTES_MAX + 1).read_to_end(&mut bytes)
    } else {
        fs::File::open(file).and_then(|open| open.take(BYTES_MAX + 1).read_to_end(&mut bytes))
    };
    match read {
        Ok(0) => Err(invalid(file, "is empty")),
        Ok(length) if length as u64 > BYTES_MAX => Err(invalid(file, "is larger than 128 MiB")),
        Ok(_) => Ok(bytes),
        Err(error) => Err(invalid(file, format_args!("cannot be read: {error}"))),
    }
}

fn read_text(file: &Path) -> Result<String, Failure> {
    let text = Text::parse(&read(file)?).map_err(|error| invalid(file, error))?;
    text.sound().map_err(|reason| invalid(file, reason))
}

/// Reads a list, and verifies its signatures.
pub(crate) fn read_list(file: &Path) -> Result<ListFile, Failure> {
    ListFile::parse(&read_text(file)?).map_err(|error| invalid(file, with_sources(&error)))
}

pub(crate) fn read_request(file: &Path) -> Result<Request, Failure> {
    Request::parse(&read_text(file)?).map_err(|error| invalid(file, with_sources(&error)))
}

/// Returns the CAs in a file as PEM, without a key that the file may also contain.
pub(crate) fn read_cas(file: &Path) -> Result<String, Failure> {
    let bytes = read(file)?;
    let bundle = TrustBundle::from_pem(&bytes, file).map_err(Failure::usage)?;
    bundle.require_valid(file, UnixTime::now()).map_err(Failure::usage)?;
    only_certificates(&bytes).ok_or_else(|| invalid(file, "contains no certificate"))
}

/// Returns true if one of the CAs in `pem` has issued the first certificate of a file, even if that
/// has expired.
pub(crate) fn is_issued_by(file: &Path, pem: &str) -> Result<bool, Failure> {
    let chain = Inspected::from_file(file).map_err(Failure::usage)?;
    let Some((first, rest)) = chain.split_first() else { return Ok(false) };
    let Ok(bundle) = TrustBundle::from_pem(pem.as_bytes(), file) else { return Ok(false) };
    let intermediates: Vec<_> = rest.iter().map(|above| above.certificate.clone()).collect();
    let validity = first.leaf.validity;
    let at = UnixTime::now().min(validity.not_after).max(validity.not_before);
    Ok(bundle.issuer_of(&first.certificate, &intermediates, at).is_some())
}

/// Returns the fingerprints of the CAs in `pem`, without those that are only above others.
pub(crate) fn issuing_cas(pem: &str) -> Vec<Fingerprint> {
    let Some(bundle) = bundle_of(pem) else { return Vec::new() };
    let roots = bundle.open_roots();
    bundle.authorities().filter(|ca| !roots.contains(ca.name)).map(|ca| ca.fingerprint).collect()
}

/// Returns the fingerprints of all CAs in `pem`.
pub(crate) fn all_cas(pem: &str) -> Vec<Fingerprint> {
    bundle_of(pem).iter().flat_map(TrustBundle::authorities).map(|ca| ca.fingerprint).collect()
}

fn bundle_of(pem: &str) -> Option<TrustBundle> {
    TrustBundle::from_pem(pem.as_bytes(), Path::new("")).ok()
}

/// Replaces a file atomically.
pub(crate) fn write(file: &Path, text: &str) -> Result<(), Failure> {
    if file.as_os_str() == STDIN {
        return Ok(print(text)?);
    }
    let written = antiphon_text::replace_file(file, text.as_bytes());
    written.map_err(|error| invalid(file, format_args!("cannot be written: {error}")))
}

/// Prints a list, and the fingerprint that its receiver will see.
pub(crate) fn print_list(list: &ListFile) -> Result<(), Failure> {
    message(format_args!("fingerprint of the list: {}", list.fingerprint()));
    Ok(print(&list.to_text())?)
}

/// Shows the fingerprint of a file, and fails if the operator expects another one.
pub(crate) fn compare(file: &Path, found: &str, expected: Option<&str>) -> Result<(), Failure> {
    let digits = |text: &str| text.replace([' ', '-', ':'], "").to_ascii_lowercase();
    if let Some(expected) = expected.filter(|expected| digits(expected) != digits(found)) {
        return Err(invalid(file, format_args!("its fingerprint is {found}, expected {expected}")));
    }
    message(format_args!("fingerprint of {}: {found}", file.display()));
    Ok(())
}
