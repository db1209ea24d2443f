//! A certificate authority, and certificates with RSA 2048 keys for all programs and users of the
//! lab.
//!
//! In protocol v1, callers sign requests with the key of their certificate, and Choria expects an
//! RSA key. `ring` can sign with RSA keys but not create them, so the `rsa` crate does. This takes
//! about a tenth of a second per key on one processor. [`Pki::issue`] therefore accepts a list of
//! certificates and creates them in parallel.

mod error;
mod key;
mod profile;
mod tokens;

use std::fs::{self, OpenOptions};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;
use std::time::{Duration, SystemTime};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};

pub use error::PkiError;
pub use key::KeyCache;
pub use profile::Profile;
pub use tokens::{ORGANISATION, TokenFiles, Tokens};

/// Validity of certificates and tokens. A year is much longer than any lab runs, so no warnings
/// about expiring certificates appear.
pub(crate) const VALIDITY: Duration = Duration::from_secs(365 * 24 * 3600);

/// The Common Name of a CA that all regions share.
const CA_NAME: &str = "Antiphon lab CA";

/// Time by which certificates are backdated, because clocks may differ.
const BACKDATE: Duration = Duration::from_secs(3600);

/// A certificate authority with its key, stored in a folder.
pub struct Pki {
    /// The Common Name of the CA.
    name: String,
    folder: PathBuf,
    issuer: Issuer<'static, KeyPair>,
}

/// The PEM files for one end of a TLS connection. The paths are absolute if the folder's path is.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct TlsFiles {
    /// The certificate.
    pub certificate: PathBuf,
    /// The private key in PKCS #8, readable only by the owner of the file.
    pub key: PathBuf,
    /// The certificate of the CA.
    pub ca: PathBuf,
}

impl Pki {
    /// Creates a CA and writes `ca.pem` and `ca-key.pem` to `folder`. Creates the folder if it is
    /// missing.
    pub fn create(folder: &Path) -> Result<Self, PkiError> {
        Self::create_named(folder, CA_NAME)
    }

    /// Creates a CA like [`Pki::create`], with this common name.
    pub fn create_named(folder: &Path, name: &str) -> Result<Self, PkiError> {
        fs::create_dir_all(folder).map_err(|source| PkiError::write(folder, source))?;
        let key = key::generate()?;
        let params = ca_params(name, VALIDITY);
        let named = |source| PkiError::Certificate { name: "ca".to_owned(), source };
        let certificate = params.self_signed(&key).map_err(named)?;
        write_secret(&folder.join("ca-key.pem"), &key.serialize_pem())?;
        write(&folder.join("ca.pem"), &certificate.pem())?;
        Ok(Self {
            folder: folder.to_owned(),
            name: name.to_owned(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Reads the CA that [`Pki::create`] has written to `folder`.
    pub(crate) fn open(folder: &Path) -> Result<Self, PkiError> {
        let file = folder.join("ca-key.pem");
        let text = fs::read_to_string(&file).map_err(|error| PkiError::read(&file, error))?;
        let key = KeyPair::from_pem(&text).map_err(|error| PkiError::read(&file, error))?;
        let issuer = Issuer::new(ca_params(CA_NAME, VALIDITY), key);
        Ok(Self { folder: folder.to_owned(), name: CA_NAME.to_owned(), issuer })
    }

    /// Replaces the CA's certificate by one with the same name and key that expires after this time.
    pub fn renew_ca(&self, lifetime: Duration) -> Result<(), PkiError> {
        let named = |source| PkiError::Certificate { name: "ca".to_owned(), source };
        let certificate = ca_params(&self.name, lifetime).self_signed(self.issuer.key());
        write(&self.ca(), &certificate.map_err(named)?.pem())
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.folder
    }

    /// Returns the path of the CA's certificate (PEM).
    pub fn ca(&self) -> PathBuf {
        self.folder.join("ca.pem")
    }

    /// Returns the path of the CA's private key (PEM). With this key, anyone can issue a
    /// certificate for any name.
    pub fn ca_key(&self) -> PathBuf {
        self.folder.join("ca-key.pem")
    }

    /// Returns the paths for the certificate `name`, whether or not it exists.
    pub fn files(&self, name: &str) -> TlsFiles {
        TlsFiles {
            certificate: self.folder.join(format!("{name}.pem")),
            key: self.folder.join(format!("{name}-key.pem")),
            ca: self.ca(),
        }
    }

    /// Issues a certificate with its own key for every profile, and writes `NAME.pem` and
    /// `NAME-key.pem`. Uses all processors. Calls `done` after each certificate with the number of
    /// finished ones.
    ///
    /// Returns the first error. Files that were already written remain.
    pub fn issue(
        &self,
        profiles: &[Profile],
        done: &(dyn Fn(usize) + Sync),
    ) -> Result<(), PkiError> {
        self.issue_with(None, profiles, done)
    }

    /// Issues certificates like [`Pki::issue`], with the keys that a cache has for a CA of this name.
    pub(crate) fn issue_with(
        &self,
        cache: Option<&KeyCache>,
        profiles: &[Profile],
        done: &(dyn Fn(usize) + Sync),
    ) -> Result<(), PkiError> {
        let workers = thread::available_parallelism().map_or(1, usize::from).min(profiles.len());
        let (next, finished) = (AtomicUsize::new(0), AtomicUsize::new(0));
        let work = || {
            while let Some(profile) = profiles.get(next.fetch_add(1, Ordering::Relaxed)) {
                let key = match cache {
                    Some(cache) => cache.key(format!("{}/{}", self.name, profile.name()))?,
                    None => key::generate()?,
                };
                self.issue_one(profile, &key)?;
                done(finished.fetch_add(1, Ordering::Relaxed) + 1);
            }
            Ok(())
        };
        thread::scope(|scope| {
            let workers: Vec<_> = (0..workers).map(|_| scope.spawn(work)).collect();
            let results =
                workers.into_iter().map(|worker| worker.join().expect("no worker panics"));
            results.collect::<Vec<_>>().into_iter().collect()
        })
    }

    fn issue_one(&self, profile: &Profile, key: &KeyPair) -> Result<(), PkiError> {
        let named = |source| PkiError::Certificate { name: profile.name().to_owned(), source };
        let mut params = profile.params().map_err(named)?;
        let (age, left) = (profile.age.unwrap_or(BACKDATE), profile.lifetime.unwrap_or(VALIDITY));
        set_validity(&mut params, age, left);
        let certificate = params.signed_by(key, &self.issuer).map_err(named)?;
        let files = self.files(profile.name());
        write_secret(&files.key, &key.serialize_pem())?;
        write(&files.certificate, &certificate.pem())
    }
}

fn ca_params(name: &str, lifetime: Duration) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![
        KeyUsagePurpose::DigitalSignature,
        KeyUsagePurpose::KeyCertSign,
        KeyUsagePurpose::CrlSign,
    ];
    set_validity(&mut params, BACKDATE, lifetime);
    params
}

fn set_validity(params: &mut CertificateParams, age: Duration, left: Duration) {
    let now =
        SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).expect("the clock is past 1970");
    let epoch = rcgen::date_time_ymd(1970, 1, 1);
    params.not_before = epoch + now.saturating_sub(age);
    params.not_after = epoch + now + left;
}

fn write(path: &Path, text: &str) -> Result<(), PkiError> {
    fs::write(path, text).map_err(|source| PkiError::write(path, source))
}

/// Writes a file that only its owner can read, from the moment it is created.
fn write_secret(path: &Path, text: &str) -> Result<(), PkiError> {
    let replace = || {
        if path.exists() {
            fs::remove_file(path)?;
        }
        let mut file = OpenOptions::new().write(true).create_new(true).mode(0o600).open(path)?;
        file.write_all(text.as_bytes())
    };
    replace().map_err(|source| PkiError::write(path, source))
}

#[cfg(test)]
mod tests;
