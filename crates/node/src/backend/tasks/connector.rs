//! Creates clients for the Puppet Server. Keeps the last good certificate for use after a bad renewal,
//! and while its disk does not respond.

use std::sync::{Arc, Mutex, PoisonError};

use antiphon_errors::with_sources;
use antiphon_host::LastRead;
use antiphon_identity::{Credentials, CredentialsError, Purpose, UnixTime};
use antiphon_puppet::{Certificates, Server, ServerError, TlsFiles};
use tokio::task::spawn_blocking;
use tracing::warn;

use super::NOT_CANCELLED;
use crate::config::{PuppetServer, TaskFiles};

const PURPOSE: Purpose = Purpose::ClientAuthentication;

/// The source of clients for the Puppet Server of one node.
#[derive(Debug)]
pub(super) struct Connector {
    last_good: Arc<Mutex<Option<Certificates>>>,
    /// The certificates to use, or the reason why there are none.
    last_read: LastRead<Result<Certificates, String>>,
}

impl Connector {
    /// Reads the files at once, because a renewal may come before the first task.
    pub(super) fn new(source: &TaskFiles) -> Self {
        let connector = Self { last_good: Arc::default(), last_read: LastRead::new(None) };
        if let TaskFiles::Server(server) = source {
            // The first task reports files that cannot be used.
            connector.certificates(&server.tls).ok();
        }
        connector
    }

    /// Returns a client for the first server in DNS that responds, or for the configured one.
    pub(super) async fn connect(
        self: &Arc<Self>,
        server: &PuppetServer,
    ) -> Result<Server, ServerError> {
        let found = match &server.srv {
            Some(srv) => srv.look_up().await.unwrap_or_default(),
            None => Vec::new(),
        };
        let urls: Vec<_> =
            found.iter().map(|it| format!("https://{}:{}", it.host(), it.port())).collect();
        let (connector, tls) = (Arc::clone(self), server.tls.clone());
        let certificates =
            spawn_blocking(move || connector.certificates(&tls)).await.expect(NOT_CANCELLED);
        let certificates = certificates.map_err(|detail| ServerError::Unreachable {
            url: urls.first().unwrap_or(&server.url).clone(),
            detail,
        })?;
        let in_dns = urls.iter().map(|url| Server::with_certificates(url, &certificates));
        match Server::first_responding(in_dns.collect::<Result<_, _>>()?).await {
            Some(server) => Ok(server),
            None => Server::with_certificates(&server.url, &certificates),
        }
    }

    /// Returns the content of the files, or the last good one. Blocks; once there is a last
    /// one, for a second at most.
    fn certificates(&self, tls: &TlsFiles) -> Result<Certificates, String> {
        let (last_good, files) = (Arc::clone(&self.last_good), tls.clone());
        let file = tls.own.as_ref().map_or(&tls.ca, |(certificate, _)| certificate);
        self.last_read.refresh(file, move || {
            let next = files.load();
            let mut last_good = last_good.lock().unwrap_or_else(PoisonError::into_inner);
            if let Some(current) = &*last_good
                && let Some((own, (file, _))) = current.own.as_ref().zip(files.own.as_ref())
                && let Some(error) = reason_to_keep(own, next.as_ref())
            {
                let file = file.display();
                warn!(%file, error, "the old certificate stays in use for the Puppet Server");
                return Ok(current.clone());
            }
            Ok(last_good.insert(next.map_err(|error| with_sources(&error))?).clone())
        })
    }
}

/// Returns the reason why `next` does not work, if the current certificate still does.
fn reason_to_keep(
    current: &Credentials,
    next: Result<&Certificates, &CredentialsError>,
) -> Option<String> {
    let now = UnixTime::now();
    match next {
        Ok(next) => current
            .check_successor(next.own.as_ref()?, &[PURPOSE], |own, purpose| {
                own.defect(now, purpose)
            })
            .err()
            .map(|error| error.to_string()),
        Err(error) => current.defect(now, PURPOSE).is_none().then(|| with_sources(error)),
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

    #[test]
    fn renewal_is_used_only_if_it_works() {
        let folder = tempfile::tempdir().unwrap();
        let authority = Authority::new("Test CA");
        let tls = issue(folder.path(), &authority, &Subject::dns("localhost"));
        let server = PuppetServer { url: URL.to_owned(), srv: None, tls: tls.clone() };
        let connector = Connector::new(&TaskFiles::Server(server));
        let in_use = || connector.certificates(&tls).unwrap().own.unwrap().certificate().clone();

        std::fs::remove_file(folder.path().join("key.pem")).unwrap();
        let first = in_use();

        issue(folder.path(), &authority, &Subject::dns("localhost").for_servers_only());
        assert_eq!(in_use(), first);

        issue(folder.path(), &authority, &Subject::dns("renewed.example.net"));
        assert_ne!(in_use(), first);
    }

    mod slow {
        use std::{fs, process::Command};

        use super::*;

        #[tokio::test]
        async fn last_certificate_serves_while_its_disk_hangs() {
            let folder = tempfile::tempdir().unwrap();
            let tls = issue(folder.path(), &Authority::new("Test CA"), &Subject::dns("localhost"));
            let server = PuppetServer { url: URL.to_owned(), srv: None, tls };
            let connector = Arc::new(Connector::new(&TaskFiles::Server(server.clone())));
            // Opening a pipe blocks until it has a writer.
            let certificate = folder.path().join("own.pem");
            fs::remove_file(&certificate).unwrap();
            assert!(Command::new("mkfifo").arg(&certificate).status().unwrap().success());

            let client = connector.connect(&server).await;

            fs::write(&certificate, "").unwrap();
            assert_eq!(client.unwrap().url(), URL);
        }
    }
}
