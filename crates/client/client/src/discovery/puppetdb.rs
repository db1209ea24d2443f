//! Finds nodes in PuppetDB. A fleet may have several: all are asked at the same time, and the names
//! are merged.

mod pql;
mod selection;

use std::sync::Arc;
use std::time::Duration;

use antiphon_https::{Bytes, Client, Request, Response, StatusCode, TimeLimit, Uri};
use antiphon_identity::CredentialsError;
use antiphon_wire::{Collective, Filter};
use futures_util::future::join_all;
use serde::Deserialize;
use serde_json::{Map, Value, json};

use self::selection::Selection;
use super::Discovered;
use crate::config::sources::{Database, PORT, SourceSettings};
use crate::connection::connect::client_tls;

/// The port of PuppetDB without TLS.
const PLAIN_PORT: u16 = 8080;

/// The timeout for trying all addresses of a database. Each address has 5 s, with the TLS handshake.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// The timeout for the first part of an answer, and for each further part. PuppetDB begins to answer
/// when PostgreSQL has the first rows.
const ANSWER_TIMEOUT: TimeLimit = TimeLimit::EachPart(Duration::from_secs(60));

/// The limit in bytes for an answer. The names of a million nodes need less.
const ANSWER_BYTES_MAX: usize = 128 << 20;

/// The limit in bytes for the reason that is read of an error answer.
const REASON_BYTES_MAX: usize = 500;

/// The longest query that is sent as a part of the URL, as Choria does. Web servers limit the length
/// of a URL, so longer queries are the body of the request.
const URL_QUERY_BYTES_MAX: usize = 2000;

/// A condition that PuppetDB cannot evaluate.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("PuppetDB cannot evaluate {condition:?}: {reason}")]
pub struct FilterProblem {
    /// The condition.
    pub condition: String,
    /// The cause.
    pub reason: &'static str,
}

/// The reason why no PuppetDB could be asked, or why none answered.
#[derive(Debug, thiserror::Error)]
pub enum PuppetDbError {
    /// The configuration names no PuppetDB.
    #[error("no PuppetDB is configured: add [puppetdb] with name = \"https://host:8081\"")]
    None,
    /// The filter contains a condition that PuppetDB cannot evaluate.
    #[error(transparent)]
    Filter(#[from] FilterProblem),
    /// The address of a database is invalid.
    #[error("PuppetDB {name}: {url:?} is not an address: expected https://host:port")]
    Url {
        /// The name of the database.
        name: String,
        /// The address.
        url: String,
    },
    /// The certificates for a database cannot be used.
    #[error("PuppetDB {name}")]
    Tls {
        /// The name of the database.
        name: String,
        /// The cause.
        source: CredentialsError,
    },
    /// The configuration contains no certificates.
    #[error("PuppetDB {name} needs a CA certificate: set it in the table of this PuppetDB")]
    NoCa {
        /// The name of the database.
        name: String,
    },
    /// None of the databases answered.
    #[error("{}", reasons.join("; "))]
    Unanswered {
        /// A message for each database.
        reasons: Vec<String>,
    },
}

/// The name of a node, and the other columns of its row.
type NamedRow = (String, Map<String, Value>);

/// A database with its connection settings.
#[derive(Clone)]
struct Server {
    name: String,
    /// The address without a path.
    url: String,
    client: Client,
}

/// Returns the PuppetDBs to ask. If the configuration names none, that is the first server in DNS that responds.
pub(crate) async fn databases(sources: &SourceSettings) -> Result<Vec<Database>, PuppetDbError> {
    let ([], Some(records)) = (&*sources.databases, &sources.records) else {
        return Ok(sources.databases.clone());
    };
    let found = records.look_up().await;
    let Some(first) = found.first() else { return Ok(found) };
    let client = Server::new(first)?.client;
    Ok(Vec::from_iter(client.choose_server(found, |it| it.url.clone(), CONNECT_TIMEOUT).await))
}

/// Returns the nodes that match a filter.
pub(crate) async fn matching(
    databases: &[Database],
    collective: &Collective,
    filter: &Filter,
) -> Result<Discovered, PuppetDbError> {
    // PuppetDB ignores the case of tags, and nodes do not.
    if let Some(agent) = filter.agent.iter().find(|agent| agent.contains(char::is_uppercase)) {
        let reason = "write agents in lower case";
        return Err(FilterProblem { condition: agent.clone(), reason }.into());
    }
    let selection = Selection::new(filter)?;
    select(databases, &pql::query(collective, filter, selection.columns()), &selection).await
}

/// Returns the nodes that a query finds. Each of its rows must contain `certname`. Databases that do
/// not answer are listed in [`Discovered::missing`].
pub(crate) async fn ask_all(
    databases: &[Database],
    query: &str,
) -> Result<Discovered, PuppetDbError> {
    select(databases, query, &Selection::new(&Filter::default())?).await
}

/// Returns the nodes among the rows of a query that a selection accepts.
async fn select(
    databases: &[Database],
    query: &str,
    selection: &Selection,
) -> Result<Discovered, PuppetDbError> {
    let servers = databases.iter().map(Server::new).collect::<Result<Vec<_>, _>>()?;
    if servers.is_empty() {
        return Err(PuppetDbError::None);
    }
    let answers = join_all(servers.iter().map(|server| server.ask(query))).await;
    let mut discovered = Discovered::default();
    for (answer, database) in answers.into_iter().zip(databases) {
        match answer {
            Ok(rows) => {
                discovered
                    .add_names(selection.select(rows), &format!("PuppetDB {}", database.name));
            }
            Err(reason) => discovered.missing.push(reason),
        }
    }
    match discovered.missing.len() == databases.len() {
        true => Err(PuppetDbError::Unanswered { reasons: discovered.missing }),
        false => Ok(discovered),
    }
}

impl Server {
    fn new(database: &Database) -> Result<Self, PuppetDbError> {
        let Database { name, url, tls } = database;
        let name = name.clone();
        let uri = url.parse::<Uri>().ok().filter(|uri| uri.path() == "/" && uri.query().is_none());
        let address = uri.as_ref().and_then(|uri| Some((uri.scheme_str()?, uri.host()?, uri)));
        let (scheme, host, port) = match address {
            Some(("https", host, uri)) => ("https", host, uri.port_u16().unwrap_or(PORT)),
            Some(("http", host, uri)) => ("http", host, uri.port_u16().unwrap_or(PLAIN_PORT)),
            Some(_) | None => return Err(PuppetDbError::Url { name, url: url.clone() }),
        };
        let client = match (scheme, tls) {
            ("http", _) => Client::new(None),
            (_, None) => return Err(PuppetDbError::NoCa { name }),
            (_, Some(files)) => match client_tls(files) {
                Ok(tls) => Client::new(Some(Arc::new(tls))),
                Err(source) => return Err(PuppetDbError::Tls { name, source }),
            },
        };
        Ok(Self { url: format!("{scheme}://{host}:{port}"), name, client })
    }

    /// Returns the rows in the answer to a query, or a message that names this database.
    async fn ask(&self, query: &str) -> Result<Vec<NamedRow>, String> {
        let answer = self.rows(query).await.and_then(active_rows);
        answer.map_err(|reason| format!("PuppetDB {} ({}) {reason}", self.name, self.url))
    }

    async fn rows(&self, query: &str) -> Result<Vec<u8>, String> {
        let failed = |error: antiphon_https::Error| format!("did not answer: {error}");
        let request = self.request(query).map_err(|error| failed(error.into()))?;
        let connection = self.client.connect(request.uri(), CONNECT_TIMEOUT).await;
        let mut connection = connection.map_err(failed)?;
        let answer = connection.send(request, ANSWER_TIMEOUT).await.map_err(failed)?;
        match answer.status() {
            StatusCode::OK => answer.into_body().collect(ANSWER_BYTES_MAX).await.map_err(failed),
            _ => Err(refusal(answer).await),
        }
    }

    fn request(&self, query: &str) -> Result<Request<Bytes>, http::Error> {
        let url = format!("{}/pdb/query/v4", self.url);
        match query.len() <= URL_QUERY_BYTES_MAX {
            true => {
                let query = form_urlencoded::Serializer::new(String::new())
                    .append_pair("query", query)
                    .finish();
                Request::get(format!("{url}?{query}")).body(Bytes::new())
            }
            false => Request::post(url)
                .header("content-type", "application/json")
                .body(json!({"query": query}).to_string().into()),
        }
    }
}

async fn refusal(answer: Response<antiphon_https::Body>) -> String {
    let status = answer.status();
    let reason = answer.into_body().summary(REASON_BYTES_MAX).await;
    format!("rejected the query: {status}: {reason}")
}

/// Returns the rows of the active nodes in an answer. A node may be in several rows.
fn active_rows(answer: Vec<u8>) -> Result<Vec<NamedRow>, String> {
    #[derive(Deserialize)]
    struct Row {
        certname: Option<String>,
        #[serde(default)]
        deactivated: Value,
        #[serde(default)]
        expired: Value,
        #[serde(flatten)]
        columns: Map<String, Value>,
    }
    let rows: Vec<Row> = serde_json::from_slice(&answer)
        .map_err(|error| format!("sent an answer that is not a list of rows: {error}"))?;
    let mut active = Vec::new();
    for row in rows {
        let name = row.certname.ok_or(
            "found rows without certname: begin the query with nodes[certname] or inventory[certname]",
        )?;
        if row.deactivated.is_null() && row.expired.is_null() {
            active.push((name, row.columns));
        }
    }
    Ok(active)
}
