//! A client for Puppet Servers that supports what tasks need: `GET` over mutual TLS.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use antiphon_https::{Body, Bytes, Client, Error, Request, Response, StatusCode, TimeLimit, Uri};
use antiphon_identity::tls::broker_client_config;
use antiphon_identity::{Credentials, CredentialsError, TrustBundle};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::Value;
use tokio::io::{AsyncWrite, AsyncWriteExt as _};
use tokio::time::{Instant, sleep, timeout};

use crate::digest::Sha256;
use crate::file::TaskFile;
use crate::name::TaskName;
use crate::task::Task;

/// The port of Puppet Servers.
const PORT: u16 = 8140;

/// The timeout for the first part of an answer, including the time to connect, and for each further
/// part. A server that has to compile code first answers after some seconds.
const TIMEOUT: TimeLimit = TimeLimit::EachPart(Duration::from_secs(25));

/// The limit in bytes for lists and metadata. Larger answers are rejected.
const ANSWER_BYTES_MAX: usize = 32 << 20;

/// The limit in bytes for the reason that is read of an error answer.
const REASON_BYTES_MAX: usize = 500;

/// The timeout for reading that reason.
const REASON_TIMEOUT: Duration = Duration::from_secs(5);

/// The time that each of several servers has to accept a connection.
const CHOICE_TIMEOUT: Duration = Duration::from_secs(10);

/// The default of [`Server::with_patience`].
const PATIENCE: Duration = Duration::from_secs(60);

/// The shortest pause before a busy server is asked again.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// A client for one Puppet Server.
#[derive(Clone, Debug)]
pub struct Server {
    url: String,
    client: Client,
    patience: Duration,
}

/// The PEM files for connections to a Puppet Server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The CA certificates that the server's certificate is checked against.
    pub ca: PathBuf,
    /// Our certificate and its key. The server serves tasks only to clients that it knows.
    pub own: Option<(PathBuf, PathBuf)>,
}

/// The content of [`TlsFiles`]. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Certificates {
    /// The CAs that the server's certificate is checked against.
    pub trust: Arc<TrustBundle>,
    /// Our certificate and its key.
    pub own: Option<Credentials>,
}

/// The reason why a request to a Puppet Server failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServerError {
    /// The address is invalid.
    #[error("{url:?} is not an address of a Puppet Server: {problem}")]
    Url {
        /// The address as given.
        url: String,
        /// A description of the problem.
        problem: &'static str,
    },
    /// A certificate or key cannot be used.
    #[error(transparent)]
    Tls(#[from] antiphon_identity::CredentialsError),
    /// The server did not answer, or its answer was incomplete or too large.
    #[error("the request to Puppet Server {url} failed: {detail}")]
    Unreachable {
        /// The server's address.
        url: String,
        /// The error with its causes.
        detail: String,
    },
    /// The server answered with a status other than 200.
    #[error("Puppet Server {url} rejected {path}: {status}: {reason}")]
    Refused {
        /// The server's address.
        url: String,
        /// The requested path.
        path: String,
        /// The HTTP status.
        status: u16,
        /// The beginning of the answer's body.
        reason: String,
    },
    /// The server is busy for longer than the client waits. There is no use in asking it again now.
    #[error(
        "Puppet Server {url} is too busy for {path}, and wants to be asked again in {} s: {reason}",
        pause.as_secs()
    )]
    Busy {
        /// The server's address.
        url: String,
        /// The requested path.
        path: String,
        /// The beginning of the answer's body.
        reason: String,
        /// The time after which the server wants to be asked again.
        pause: Duration,
    },
    /// The answer does not have the expected form or content.
    #[error("invalid answer from Puppet Server {url} for {path}: {problem}")]
    Malformed {
        /// The server's address.
        url: String,
        /// The requested path.
        path: String,
        /// A description of the problem.
        problem: String,
    },
    /// The received bytes cannot be written.
    #[error("cannot write the file from the Puppet Server")]
    Write(#[source] std::io::Error),
}

impl TlsFiles {
    /// Reads the files. Blocks.
    pub fn load(&self) -> Result<Certificates, CredentialsError> {
        let Some((certificate, key)) = &self.own else {
            return Ok(Certificates {
                trust: Arc::new(TrustBundle::from_file(&self.ca)?),
                own: None,
            });
        };
        let own = Credentials::from_files(certificate, key, &self.ca)?;
        Ok(Certificates { trust: Arc::clone(own.trust()), own: Some(own) })
    }
}

/// Checks the address of a server, and adds the default port.
fn with_port(url: &str) -> Result<String, ServerError> {
    let wrong = |problem| ServerError::Url { url: url.to_owned(), problem };
    let uri: Uri = url.parse().map_err(|_| wrong("expected https://host:port"))?;
    if uri.scheme_str() != Some("https") {
        return Err(wrong("expected https://host:port"));
    }
    if uri.path() != "/" || uri.query().is_some() {
        return Err(wrong("unexpected text after the port"));
    }
    let host = uri.host().ok_or_else(|| wrong("the host is missing"))?;
    Ok(format!("https://{host}:{}", uri.port_u16().unwrap_or(PORT)))
}

impl Server {
    /// Creates a client for the server at `https://host[:port]`. The port defaults to 8140. Reads
    /// the files of `tls`.
    pub fn new(url: &str, tls: &TlsFiles) -> Result<Self, ServerError> {
        Ok(Self::at(with_port(url)?, &tls.load()?))
    }

    /// Creates a client like [`Server::new`], from files that were read before.
    pub fn with_certificates(url: &str, tls: &Certificates) -> Result<Self, ServerError> {
        Ok(Self::at(with_port(url)?, tls))
    }

    fn at(url: String, tls: &Certificates) -> Self {
        let config = broker_client_config(&tls.trust, tls.own.as_ref());
        Self { url, client: Client::new(Some(Arc::new(config))), patience: PATIENCE }
    }

    /// Returns the client for the first of several equivalent servers that responds, or else for the very first.
    /// All must have the same certificates.
    pub async fn first_responding(servers: Vec<Self>) -> Option<Self> {
        let client = servers.first()?.client.clone();
        client.choose_server(servers, |server| server.url.clone(), CHOICE_TIMEOUT).await
    }

    /// Sets how long each request may wait for a busy server: one that answers 503, with the time
    /// after which it wants to be asked again. The default is a minute.
    #[must_use]
    pub fn with_patience(self, patience: Duration) -> Self {
        Self { patience, ..self }
    }

    /// Returns the server's address.
    pub fn url(&self) -> &str {
        &self.url
    }

    /// Returns the names of all tasks of an environment, sorted and without private ones.
    pub async fn tasks(&self, environment: &str) -> Result<Vec<TaskName>, ServerError> {
        let path = format!("/puppet/v3/tasks?environment={}", encoded(environment));
        let answer = self.json(&path).await?;
        let list = answer.as_array().ok_or_else(|| self.malformed(&path, "expected a list"))?;
        let is_public = |task: &&Value| task.get("private") != Some(&Value::Bool(true));
        let public = list.iter().filter(is_public);
        let names = public.filter_map(|task| task.get("name")?.as_str()?.parse().ok());
        let mut names: Vec<TaskName> = names.collect();
        names.sort();
        Ok(names)
    }

    /// Returns a task with its files.
    pub async fn task(&self, name: &TaskName, environment: &str) -> Result<Task, ServerError> {
        let (module, task) = (name.module(), name.task());
        let path = format!("/puppet/v3/tasks/{module}/{task}?environment={}", encoded(environment));
        let answer = self.json(&path).await?;
        Task::read(name, &answer).map_err(|error| self.malformed(&path, &error.to_string()))
    }

    /// Writes the content of a file to `into`, and checks its size and digest.
    ///
    /// Returns a [`ServerError`] if the download fails, or if the content is not the expected one.
    /// In both cases, part of the content may have been written.
    pub async fn download(
        &self,
        file: &TaskFile,
        into: &mut (impl AsyncWrite + Unpin),
    ) -> Result<(), ServerError> {
        let params = file.uri.params.iter();
        let query: Vec<_> =
            params.map(|(name, value)| format!("{}={}", encoded(name), encoded(value))).collect();
        let path = format!("{}?{}", encoded_path(&file.uri.path), query.join("&"));
        let mut body = self.get(&path, "application/octet-stream").await?;
        let (mut digest, mut size) = (Sha256::default(), 0_u64);
        while let Some(part) = body.next().await.map_err(|error| self.unreachable(&error))? {
            size += u64::try_from(part.len()).unwrap_or(u64::MAX);
            if size > file.size_bytes {
                break;
            }
            digest.update(&part);
            into.write_all(&part).await.map_err(ServerError::Write)?;
        }
        into.flush().await.map_err(ServerError::Write)?;
        if size != file.size_bytes || digest.hex() != file.sha256 {
            let name = &file.filename;
            return Err(self.malformed(&path, &format!("the server has another version of {name}")));
        }
        Ok(())
    }

    async fn json(&self, path: &str) -> Result<Value, ServerError> {
        let body = self.get(path, "application/json").await?;
        let text =
            body.collect(ANSWER_BYTES_MAX).await.map_err(|error| self.unreachable(&error))?;
        serde_json::from_slice(&text).map_err(|error| self.malformed(path, &error.to_string()))
    }

    /// Requests a path with its query. Returns the body of the answer if its status is 200. Asks a
    /// busy server again, as long as the patience of this client lasts.
    async fn get(&self, path: &str, accept: &str) -> Result<Body, ServerError> {
        // Paths of files come from other hosts, and must not lead to another server.
        if !path.starts_with('/') {
            return Err(self.malformed(path, "the path must begin with /"));
        }
        let request = Request::get(format!("{}{path}", self.url)).header("accept", accept);
        let request =
            request.body(Bytes::new()).map_err(|error| self.unreachable(&error.into()))?;
        let start = Instant::now();
        loop {
            let answer = self.client.send(request.clone(), TIMEOUT).await;
            let answer = answer.map_err(|error| self.unreachable(&error))?;
            if answer.status() == StatusCode::OK {
                return Ok(answer.into_body());
            }
            match busy_for(&answer) {
                Some(pause) if start.elapsed().saturating_add(pause) < self.patience => {
                    sleep(pause).await
                }
                pause => return Err(self.refused(path, answer, pause).await),
            }
        }
    }

    async fn refused(
        &self,
        path: &str,
        answer: Response<Body>,
        busy: Option<Duration>,
    ) -> ServerError {
        let status = answer.status().as_u16();
        let reason = timeout(REASON_TIMEOUT, answer.into_body().summary(REASON_BYTES_MAX)).await;
        let reason = reason.unwrap_or_default();
        let (url, path) = (self.url.clone(), path.to_owned());
        match busy {
            Some(pause) => ServerError::Busy { url, path, reason, pause },
            None => ServerError::Refused { url, path, status, reason },
        }
    }

    fn unreachable(&self, error: &Error) -> ServerError {
        ServerError::Unreachable { url: self.url.clone(), detail: error.to_string() }
    }

    fn malformed(&self, path: &str, problem: &str) -> ServerError {
        let (url, path) = (self.url.clone(), path.to_owned());
        ServerError::Malformed { url, path, problem: problem.to_owned() }
    }
}

/// Returns the time after which a busy server wants to be asked again: a number of seconds or a date
/// in `Retry-After`.
fn busy_for(answer: &Response<Body>) -> Option<Duration> {
    if answer.status() != StatusCode::SERVICE_UNAVAILABLE {
        return None;
    }
    let text = answer.headers().get("retry-after")?.to_str().ok()?.trim();
    let pause = match text.parse() {
        Ok(seconds) => Duration::from_secs(seconds),
        Err(_) => {
            let date = httpdate::parse_http_date(text).ok()?;
            date.duration_since(SystemTime::now()).unwrap_or_default()
        }
    };
    Some(pause.max(PAUSE_MIN))
}

/// Percent-encodes a value for a query.
fn encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Percent-encodes the path of a file. A Puppet Server lists it with the plain name of the file.
fn encoded_path(path: &str) -> String {
    // RFC 3986 allows `;` in a path, but servers take it for the start of a parameter.
    const ESCAPED: &AsciiSet = &CONTROLS
        .add(b' ')
        .add(b'"')
        .add(b'#')
        .add(b'%')
        .add(b';')
        .add(b'<')
        .add(b'>')
        .add(b'?')
        .add(b'[')
        .add(b'\\')
        .add(b']')
        .add(b'^')
        .add(b'`')
        .add(b'{')
        .add(b'|')
        .add(b'}');
    utf8_percent_encode(path, ESCAPED).to_string()
}
