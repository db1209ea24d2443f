//! A nats-server with mutual TLS, and the certificates to connect to it.

use std::path::{Path, PathBuf};

use antiphon_testkit::nats::{self, tls_section};
use antiphon_testkit::pki::{Authority, Subject};

use super::vectors;

/// A running server, and a folder for the files of its nodes. Dropping this value stops it.
pub(crate) struct NatsServer {
    server: nats::NatsServer,
    authority: Authority,
}

impl NatsServer {
    /// Starts a server on a free port. Certificates for `names` are written to the same folder as
    /// its own.
    pub(crate) async fn start(names: &[&str]) -> Self {
        let authority = Authority::new("Test CA");
        for name in names {
            authority.write(name, &subject(name));
        }
        let own = authority.write("localhost", &Subject::host("localhost"));
        Self { server: nats::NatsServer::start(&tls_section(&own)).await, authority }
    }

    pub(crate) fn url(&self) -> String {
        format!("nats://localhost:{}", self.server.port())
    }

    pub(crate) fn folder(&self) -> &Path {
        self.authority.folder()
    }

    pub(crate) fn file(&self, name: &str) -> PathBuf {
        self.folder().join(name)
    }
}

/// Returns the subject for a name. A recorded node keeps its RSA key, which it needs to sign its own
/// requests.
fn subject(name: &str) -> Subject {
    let key = vectors::key(&format!("{name}-key.pem"));
    let subject = Subject::host(name);
    if key.exists() { subject.with_key_file(&key) } else { subject }
}
