//! CAs and certificates. Their keys are elliptic unless a test supplies one, because RSA keys take
//! long to generate.

use std::fs;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use antiphon_identity::tls::provider;
use antiphon_identity::{CredentialFiles, Credentials, CredentialsError, TrustBundle, UnixTime};
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, DistinguishedName,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_ECDSA_P256_SHA256, RevokedCertParams, SanType, SerialNumber, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject as _};
use rustls::server::WebPkiClientVerifier;
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tempfile::TempDir;

/// The serial number of every intermediate CA.
pub const SERIAL_OF_INTERMEDIATES: u64 = 4242;

/// A CA, with a temporary folder that holds its certificate as `ca.pem`.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    pem: String,
    folder: TempDir,
}

/// The clients that a server accepts.
#[derive(Clone, Copy, Debug)]
pub enum Clients {
    Any,
    /// Those with a certificate of the server's CA.
    Certified,
}

/// The content of a certificate. By default, it is valid from 1975 to 4096.
pub struct Subject {
    params: CertificateParams,
    key: KeyPair,
}

/// A certificate with its key, and the CAs that its holder trusts. The files are removed when this
/// value is dropped.
pub struct Issued {
    folder: TempDir,
}

impl Authority {
    pub fn new(name: &str) -> Self {
        Self::self_signed(ca_params(name), KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap())
    }

    /// Reads a CA from `ca.pem` and `ca-key.pem` in a folder, which stays unchanged.
    pub fn read(folder: &Path) -> Self {
        let pem = fs::read_to_string(folder.join("ca.pem")).unwrap();
        let issuer = Issuer::from_ca_cert_pem(&pem, read_key(&folder.join("ca-key.pem")));
        Self::with_folder(issuer.unwrap(), pem)
    }

    fn self_signed(params: CertificateParams, key: KeyPair) -> Self {
        let pem = params.self_signed(&key).unwrap().pem();
        Self::with_folder(Issuer::new(params, key), pem)
    }

    fn with_folder(issuer: Issuer<'static, KeyPair>, pem: String) -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("ca.pem"), &pem).unwrap();
        Self { issuer, pem, folder }
    }

    /// Returns a new CA that this one has signed.
    pub fn intermediate(&self, name: &str) -> Self {
        self.sign_ca(name, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap())
    }

    fn sign_ca(&self, name: &str, key: KeyPair) -> Self {
        let mut params = ca_params(name);
        params.serial_number = Some(SerialNumber::from(SERIAL_OF_INTERMEDIATES));
        let pem = params.signed_by(&key, &self.issuer).unwrap().pem();
        Self::with_folder(Issuer::new(params, key), pem)
    }

    /// Returns this CA with the same name and key, but new dates.
    pub fn renewed(&self, name: &str) -> Self {
        let key = KeyPair::from_pem(&self.issuer.key().serialize_pem()).unwrap();
        Self::self_signed(ca_params(name), key)
    }

    /// Returns this CA with the same name and key, but signed by another CA.
    pub fn cross_signed(&self, name: &str, by: &Self) -> Self {
        let key = KeyPair::from_pem(&self.issuer.key().serialize_pem()).unwrap();
        by.sign_ca(name, key)
    }

    /// Returns a CA that expired in 2001.
    pub fn long_expired(name: &str) -> Self {
        let mut params = ca_params(name);
        (params.not_before, params.not_after) =
            (date_time_ymd(2000, 1, 1), date_time_ymd(2001, 1, 1));
        Self::self_signed(params, KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap())
    }

    /// Returns a list of revoked certificates of this CA, in PEM. If `stale`, its next update was
    /// due in 2001.
    pub fn crl(&self, revoked: &[u64], stale: bool) -> String {
        self.crl_between(2000, if stale { 2001 } else { 4000 }, revoked)
    }

    /// Returns a current list that revokes the certificates whose serial numbers [`serial_of`]
    /// derived from these names.
    pub fn crl_of(&self, names: &[&str]) -> String {
        let serials: Vec<u64> = names.iter().map(|name| serial_of(name)).collect();
        self.crl(&serials, false)
    }

    /// Returns a list that is valid from the beginning of the year `from`, and that the CA promised
    /// to replace by the year `until`.
    pub fn crl_between(&self, from: i32, until: i32, revoked: &[u64]) -> String {
        let entry = |serial: &u64| RevokedCertParams {
            serial_number: SerialNumber::from(*serial),
            revocation_time: date_time_ymd(2000, 1, 1),
            reason_code: None,
            invalidity_date: None,
        };
        let params = CertificateRevocationListParams {
            this_update: date_time_ymd(from, 1, 1),
            next_update: date_time_ymd(until, 1, 1),
            crl_number: SerialNumber::from(1),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: KeyIdMethod::Sha256,
        };
        params.signed_by(&self.issuer).unwrap().pem().unwrap()
    }

    pub fn pem(&self) -> String {
        self.pem.clone()
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn bundle(&self) -> TrustBundle {
        TrustBundle::from_pem(self.pem().as_bytes(), "test-ca.pem".as_ref()).unwrap()
    }

    /// Issues a certificate whose holder trusts only this CA.
    pub fn issue(&self, subject: &Subject) -> Issued {
        self.issue_with(subject, &[], &[self])
    }

    /// Issues a certificate that is presented with the intermediates in `chain`. Its holder trusts
    /// the CAs in `trusted`.
    pub fn issue_with(&self, subject: &Subject, chain: &[&Self], trusted: &[&Self]) -> Issued {
        let folder = tempfile::tempdir().unwrap();
        let mut pem = self.sign(subject);
        pem.extend(chain.iter().map(|authority| authority.pem()));
        let trusted: String = trusted.iter().map(|authority| authority.pem()).collect();
        fs::write(folder.path().join("certificate.pem"), pem).unwrap();
        fs::write(folder.path().join("key.pem"), subject.key.serialize_pem()).unwrap();
        fs::write(folder.path().join("ca.pem"), trusted).unwrap();
        Issued { folder }
    }

    /// Issues a certificate as `<name>.pem` and `<name>-key.pem` in the CA's folder.
    pub fn write(&self, name: &str, subject: &Subject) -> CredentialFiles {
        let files = CredentialFiles::new(
            self.folder().join(format!("{name}.pem")),
            self.folder().join(format!("{name}-key.pem")),
            self.folder().join("ca.pem"),
        );
        fs::write(&files.certificate, self.sign(subject)).unwrap();
        fs::write(&files.key, subject.key_pem()).unwrap();
        fs::set_permissions(&files.key, fs::Permissions::from_mode(0o600)).unwrap();
        files
    }

    /// Issues a certificate, and returns it in PEM.
    pub fn sign(&self, subject: &Subject) -> String {
        subject.params.signed_by(&subject.key, &self.issuer).unwrap().pem()
    }

    /// Returns the TLS settings of a server for `localhost`.
    pub fn server_config(&self, clients: Clients) -> Arc<ServerConfig> {
        let verifier = match clients {
            Clients::Any => WebPkiClientVerifier::no_client_auth(),
            Clients::Certified => {
                let roots = Arc::new(self.roots());
                WebPkiClientVerifier::builder_with_provider(roots, provider()).build().unwrap()
            }
        };
        let (chain, key) = self.chain_and_key(&Subject::host("localhost"));
        let builder = ServerConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().unwrap();
        Arc::new(builder.with_client_cert_verifier(verifier).with_single_cert(chain, key).unwrap())
    }

    /// Returns the TLS settings of a client that trusts this CA, with a certificate for `subject` or
    /// without any.
    pub fn client_config(&self, subject: Option<&Subject>) -> Arc<ClientConfig> {
        let builder = ClientConfig::builder_with_provider(provider());
        let builder = builder.with_safe_default_protocol_versions().unwrap();
        let builder = builder.with_root_certificates(self.roots());
        Arc::new(match subject.map(|subject| self.chain_and_key(subject)) {
            Some((chain, key)) => builder.with_client_auth_cert(chain, key).unwrap(),
            None => builder.with_no_client_auth(),
        })
    }

    fn roots(&self) -> RootCertStore {
        let mut roots = RootCertStore::empty();
        roots.add(CertificateDer::from_pem_slice(self.pem.as_bytes()).unwrap()).unwrap();
        roots
    }

    fn chain_and_key(
        &self,
        subject: &Subject,
    ) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
        let certificate = CertificateDer::from_pem_slice(self.sign(subject).as_bytes()).unwrap();
        (vec![certificate], PrivateKeyDer::try_from(subject.key.serialize_der()).unwrap())
    }
}

impl Subject {
    /// Returns a subject without any name, for client and server authentication.
    pub fn nameless() -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name = DistinguishedName::new();
        params.extended_key_usages =
            vec![ExtendedKeyUsagePurpose::ClientAuth, ExtendedKeyUsagePurpose::ServerAuth];
        Self { params, key: KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap() }
    }

    pub fn uri(uri: &str) -> Self {
        Self::nameless().and_uri(uri)
    }

    pub fn dns(name: &str) -> Self {
        Self::nameless().and_dns(name)
    }

    pub fn common_name(name: &str) -> Self {
        let mut subject = Self::nameless();
        subject.params.distinguished_name.push(DnType::CommonName, name);
        subject
    }

    /// Returns a subject that has this name as its common name and as a DNS name.
    pub fn host(name: &str) -> Self {
        Self::common_name(name).and_dns(name)
    }

    pub fn and_uri(mut self, uri: &str) -> Self {
        self.params.subject_alt_names.push(SanType::URI(uri.try_into().unwrap()));
        self
    }

    pub fn and_dns(mut self, name: &str) -> Self {
        self.params.subject_alt_names.push(SanType::DnsName(name.try_into().unwrap()));
        self
    }

    /// Adds `pp_cli_auth`, as in the certificate of a Puppet Server.
    pub fn and_cli_auth(mut self) -> Self {
        let oid = [1, 3, 6, 1, 4, 1, 34380, 1, 3, 39];
        let extension = rcgen::CustomExtension::from_oid_content(&oid, b"\x0c\x04true".to_vec());
        self.params.custom_extensions.push(extension);
        self
    }

    pub fn for_usages(mut self, usages: &[ExtendedKeyUsagePurpose]) -> Self {
        self.params.extended_key_usages = usages.to_vec();
        self
    }

    /// Makes the certificate valid in the year 2000 only.
    pub fn long_expired(mut self) -> Self {
        self.params.not_before = date_time_ymd(2000, 1, 1);
        self.params.not_after = date_time_ymd(2001, 1, 1);
        self
    }

    /// Makes the certificate expire at the beginning of a year.
    pub fn until(mut self, year: i32) -> Self {
        self.params.not_after = date_time_ymd(year, 1, 1);
        self
    }

    /// Makes the certificate expire after this number of days.
    pub fn for_days(mut self, days: u64) -> Self {
        let end = UnixTime::now().as_secs() + days * 86_400;
        self.params.not_after = date_time_ymd(1970, 1, 1) + std::time::Duration::from_secs(end);
        self
    }

    /// Makes the certificate valid from the year 4000 on.
    pub fn far_future(mut self) -> Self {
        self.params.not_before = date_time_ymd(4000, 1, 1);
        self
    }

    /// Permits only server authentication, as templates for web servers do.
    pub fn for_servers_only(self) -> Self {
        self.for_usages(&[ExtendedKeyUsagePurpose::ServerAuth])
    }

    /// Permits only client authentication.
    pub fn for_clients_only(self) -> Self {
        self.for_usages(&[ExtendedKeyUsagePurpose::ClientAuth])
    }

    pub fn with_serial(mut self, serial: u64) -> Self {
        self.params.serial_number = Some(SerialNumber::from(serial));
        self
    }

    pub fn with_key(mut self, key: KeyPair) -> Self {
        self.key = key;
        self
    }

    pub fn with_key_file(self, file: &Path) -> Self {
        self.with_key(read_key(file))
    }

    pub fn key_pem(&self) -> String {
        self.key.serialize_pem()
    }
}

impl Issued {
    pub fn path(&self, file: &str) -> PathBuf {
        self.folder.path().join(file)
    }

    pub fn credentials(&self) -> Credentials {
        self.load(UnixTime::now()).unwrap()
    }

    /// Reads the files at the given time.
    pub fn load(&self, now: UnixTime) -> Result<Credentials, CredentialsError> {
        let [certificate, key, ca] =
            ["certificate.pem", "key.pem", "ca.pem"].map(|file| self.path(file));
        Credentials::from_files_at(&certificate, &key, &ca, now)
    }
}

/// Returns a serial number that depends only on a name, so that a test can revoke by name.
pub fn serial_of(name: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    name.hash(&mut hasher);
    hasher.finish()
}

fn read_key(file: &Path) -> KeyPair {
    KeyPair::from_pem(&fs::read_to_string(file).unwrap()).unwrap()
}

fn ca_params(name: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name = DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, name);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params
}
