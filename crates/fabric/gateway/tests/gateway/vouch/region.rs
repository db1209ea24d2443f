//! A region with its own CA and token issuer. It creates requests of its callers, and has a node to
//! check them.

use std::{
    fs,
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use antiphon_identity::{
    OtherCas, UnixTime,
    v1::{CallerLists, SigningKey},
    v2::{self, ClientPermissions, ClientToken, Issuer, Issuers, Seed},
};
use antiphon_node::{
    inventory::Inventory,
    processor::{Rules, Verdict},
    security::{Callers, Security},
};
use antiphon_testkit::pki::{Authority, Subject, serial_of};
use antiphon_wire::{
    CallerId, Filter, NewRequest, NewSecureRequest, NewTransport, RequestId, Version,
};
use bytes::Bytes;
use serde_json::json;

pub(crate) const YEAR: Duration = Duration::from_secs(365 * 86_400);

/// A region.
pub(crate) struct Region {
    ca: Authority,
    issuer: Issuer,
    /// The time from which new tokens are valid.
    pub(crate) tokens_from: UnixTime,
}

/// The content and the time of a request.
#[derive(Clone, Copy)]
pub(crate) struct Ask<'a> {
    pub(crate) caller: &'a str,
    pub(crate) agent: &'a str,
    pub(crate) body: &'a str,
    pub(crate) at: Duration,
    pub(crate) ttl: Duration,
}

/// Returns a request for `rpcutil.ping`, with the current time.
pub(crate) fn ping(caller: &str) -> Ask<'_> {
    let body = r#"{"agent":"rpcutil","action":"ping","data":{}}"#;
    Ask { caller, agent: "rpcutil", body, at: now(), ttl: Duration::from_secs(60) }
}

pub(crate) fn now() -> Duration {
    Duration::from_secs(UnixTime::now().as_secs())
}

impl Region {
    pub(crate) fn new(name: &str) -> Self {
        Self::with_ca(Authority::new(&format!("Puppet CA: {name}")))
    }

    /// Creates a region whose CA is below that of another one. Its `ca.pem` contains both, as
    /// Puppet's file does.
    pub(crate) fn below(name: &str, root: &Self) -> Self {
        let region = Self::with_ca(root.ca.intermediate(&format!("Puppet CA: {name}")));
        fs::write(region.path("ca.pem"), region.ca.pem() + &root.ca.pem()).unwrap();
        region
    }

    fn with_ca(ca: Authority) -> Self {
        Self { ca, issuer: Issuer::new(Seed::generate().unwrap()), tokens_from: UnixTime::now() }
    }

    pub(crate) fn path(&self, file: &str) -> PathBuf {
        self.ca.folder().join(file)
    }

    pub(crate) fn issuer(&self) -> String {
        self.issuer.public().to_string()
    }

    /// Writes `<name>.pem` and `<name>-key.pem`, valid until the given year.
    pub(crate) fn certify(&self, name: &str, until: i32) {
        // A recorded RSA key, because a new one takes long to generate.
        let keys =
            Path::new(env!("CARGO_MANIFEST_DIR")).join("../../common/wire/tests/vectors/keys");
        let subject = Subject::dns(name).with_key_file(&keys.join("alice.mcollective-key.pem"));
        self.ca.write(name, &subject.with_serial(serial_of(name)).until(until));
    }

    /// Writes a certificate for a gateway's links, which contains a URI.
    pub(crate) fn certify_gateway(&self, uri: &str) {
        self.ca.write("gw", &Subject::uri(uri));
    }

    fn secret(&self, file: &str, text: &str) {
        fs::write(self.path(file), text).unwrap();
        fs::set_permissions(self.path(file), fs::Permissions::from_mode(0o600)).unwrap();
    }

    /// Writes `revoked.pem`, which revokes these certificates.
    pub(crate) fn revoke(&self, names: &[&str]) {
        fs::write(self.path("revoked.pem"), self.ca.crl_of(names)).unwrap();
    }

    /// Writes `<name>.jwt` and `<name>.seed`.
    pub(crate) fn token(
        &self,
        name: &str,
        caller_id: &str,
        agents: &[&str],
        may: ClientPermissions,
    ) {
        let seed = Seed::generate().unwrap();
        let token = ClientToken {
            caller_id,
            agents,
            organisation: "choria",
            permissions: may,
            public_key: seed.public(),
            validity: YEAR,
        };
        let token = self.issuer.client(&token, self.tokens_from).unwrap();
        fs::write(self.path(&format!("{name}.jwt")), token).unwrap();
        self.secret(&format!("{name}.seed"), &seed.reveal_hex());
    }

    /// Returns a v1 request that is signed with the certificate and key of `holder`.
    pub(crate) fn v1(&self, holder: &str, ask: Ask<'_>) -> Bytes {
        let text = request(Version::V1, ask);
        let key = SigningKey::from_file(&self.path(&format!("{holder}-key.pem"))).unwrap();
        let secure = NewSecureRequest::X509 {
            request: &text,
            signature: &key.sign(&text).unwrap(),
            pubcert: &fs::read_to_string(self.path(&format!("{holder}.pem"))).unwrap(),
        };
        transport(Version::V1, &secure)
    }

    /// Returns a v2 request with the token of `holder`. It is signed by `signer`, a signing
    /// service, or else by `holder`.
    pub(crate) fn v2(&self, holder: &str, signer: Option<&str>, ask: Ask<'_>) -> Bytes {
        let text = request(Version::V2, ask);
        let token = |name: &str| fs::read_to_string(self.path(&format!("{name}.jwt"))).unwrap();
        let seed = Seed::from_file(&self.path(&format!("{}.seed", signer.unwrap_or(holder))));
        let service = signer.map(token);
        let secure = NewSecureRequest::Jwt {
            request: &text,
            signature: &seed.unwrap().sign(&text),
            caller: &token(holder),
            signer: service.as_deref(),
        };
        transport(Version::V2, &secure)
    }

    /// Returns the caller for whom a node of this region runs the request, or `None` if the node
    /// rejects it.
    pub(crate) fn runs(&self, payload: &Bytes) -> Option<String> {
        let version = antiphon_wire::Transport::decode(payload.clone()).unwrap().version();
        let security = match version {
            Version::V1 => {
                let callers =
                    Callers::load(&self.path("ca.pem"), OtherCas::Trusted, CallerLists::default());
                Security::V1(Arc::new(callers.unwrap()))
            }
            Version::V2 => {
                let issuers = [("choria".to_owned(), self.issuer.public())].into();
                Security::V2(Arc::new(v2::Verifier::new(Issuers::new(issuers, Vec::new()))))
            }
        };
        let rules = Rules {
            identity: "n1.example.net".to_owned(),
            collectives: vec!["mcollective".try_into().unwrap()],
            agents: vec!["rpcutil".to_owned()],
            security,
        };
        let inventory = Inventory { facts: Arc::new(json!({})), ..Inventory::default() };
        match rules.check(payload.clone(), &inventory, now()) {
            Verdict::Run(accepted) => Some(accepted.caller),
            Verdict::Refuse { .. } => None,
        }
    }
}

fn request(version: Version, ask: Ask<'_>) -> Bytes {
    let request = NewRequest {
        version,
        id: &RequestId::try_from("0123456789abcdef0123456789abcdef").unwrap(),
        caller: &CallerId::try_from(ask.caller).unwrap(),
        sender: "shell1.example.net",
        collective: &"mcollective".try_into().unwrap(),
        agent: &ask.agent.try_into().unwrap(),
        ttl: ask.ttl,
        time: ask.at,
        filter: &Filter::default(),
        message: ask.body.as_bytes(),
    };
    request.encode().unwrap()
}

fn transport(version: Version, secure: &NewSecureRequest<'_>) -> Bytes {
    let transport = NewTransport {
        version,
        data: &secure.encode().unwrap(),
        reply_to: Some("mcollective.reply.x.y"),
        sender: "shell1.example.net",
        seen_by: &[],
        federation: None,
    };
    transport.encode()
}
