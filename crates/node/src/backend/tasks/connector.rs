//! Creates clients for the Puppet Server, and keeps the last good one for use after a bad renewal.

use std::sync::{Mutex, PoisonError};

use antiphon_errors::with_sources;
use antiphon_identity::{Credentials, Purpose, UnixTime};
use antiphon_puppet::{Server, ServerError, TlsFiles};
use tracing::warn;

use crate::config::{PuppetServer, TaskFiles};

const PURPOSE: Purpose = Purpose::ClientAuthentication;

/// The source of clients for the Puppet Server of one node.
#[derive(Debug, Default)]
pub(super) struct Connector {
    last_good: Mutex<Option<Loaded>>,
}

/// A client, with the address and the certificate that it was created for.
#[derive(Debug)]
struct Loaded {
    url: String,
    client: Server,
    own: Credentials,
}

impl Connector {
    /// Reads the files at once, because a renewal may come before the first task.
    pub(super) fn new(source: &TaskFiles) -> Self {
        let connector = Self::default();
        if let TaskFiles::Server(server) = source {
            // The first task reports files that cannot be used.
            connector.client(&server.url, &server.tls).ok();
        }
        connector
    }

    /// Returns a client for the first server in DNS, as in Choria's agent, or for the configured one.
    pub(super) async fn connect(&self, server: &PuppetServer) -> Result<Server, ServerError> {
        let found = match &server.srv {
            Some(srv) => srv.look_up().await.unwrap_or_default(),
            None => Vec::new(),
        };
        let found = found.first().map(|found| format!("https://{}:{}", found.host(), found.port()));
        self.client(found.as_ref().unwrap_or(&server.url), &server.tls)
    }

    fn client(&self, url: &str, tls: &TlsFiles) -> Result<Server, ServerError> {
        let Some((certificate, key)) = &tls.own else { return Server::new(url, tls) };
        let next = Server::new(url, tls).and_then(|client| {
            let own = Credentials::from_files(certificate, key, &tls.ca)?;
            Ok(Loaded { url: url.to_owned(), client, own })
        });
        let mut last_good = self.last_good.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(current) = last_good.as_ref().filter(|current| current.url == url)
            && let Some(error) = current.reason_to_keep(next.as_ref())
        {
            let file = certificate.display();
            warn!(%file, error, "the old certificate stays in use for the Puppet Server");
            return Ok(current.client.clone());
        }
        Ok(last_good.insert(next?).client.clone())
    }
}

impl Loaded {
    /// Returns the reason why `next` does not work, if this certificate still does.
    fn reason_to_keep(&self, next: Result<&Self, &ServerError>) -> Option<String> {
        let now = UnixTime::now();
        match next {
            Ok(next) => self
                .own
                .check_successor(&next.own, &[PURPOSE], |own, purpose| own.defect(now, purpose))
                .err()
                .map(|error| error.to_string()),
            Err(error) => self.own.defect(now, PURPOSE).is_none().then(|| with_sources(error)),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use antiphon_testkit::pki::{Authority, Subject};

    use super::*;

    const URL: &str = "https://localhost:8140";

    fn issue(folder: &Path, authority: &Authority, subject: &Subject) -> TlsFiles {
        let file = |name: &str, text: String| {
            std::fs::write(folder.join(name), text).unwrap();
            folder.join(name)
        };
        let own = (file("own.pem", authority.sign(subject)), file("key.pem", subject.key_pem()));
        TlsFiles { ca: file("ca.pem", authority.pem()), own: Some(own) }
    }

    #[tokio::test]
    async fn renewal_is_used_only_if_it_works() {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::new("Test CA");
        let tls = issue(folder.path(), &authority, &Subject::dns("localhost"));
        let server = PuppetServer { url: URL.to_owned(), srv: None, tls: tls.clone() };
        let connector = Connector::new(&TaskFiles::Server(server));
        let in_use = || {
            connector.client(URL, &tls).unwrap();
            let last_good = connector.last_good.lock().unwrap();
            last_good.as_ref().unwrap().own.certificate().clone()
        };

        std::fs::remove_file(folder.path().join("key.pem")).unwrap();
        let first = in_use();

        issue(folder.path(), &authority, &Subject::dns("localhost").for_servers_only());
        assert_eq!(in_use(), first);

        issue(folder.path(), &authority, &Subject::dns("renewed.example.net"));
        assert_ne!(in_use(), first);
    }
}
