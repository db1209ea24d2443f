//! A fake Puppet Server on loopback: the four paths of `master_core.clj` that tasks need, over
//! mutual TLS.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

use antiphon_identity::{Credentials, tls};
use antiphon_puppet::{Modules, TaskName};
use bytes::Bytes;
use http::{Request, Response};
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use serde_json::{Value, json};
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;

/// A running server. Dropping this value stops it.
pub struct StandIn {
    pub url: String,
    /// The requested paths.
    pub asked: Arc<Mutex<Vec<String>>>,
    /// The values of `Retry-After` in the next answers, which have the status 503.
    pub busy: Arc<Mutex<Vec<String>>>,
    _tasks: JoinSet<()>,
}

impl StandIn {
    /// Serves the modules of a folder. `certificates` holds `ca.pem`, `localhost.pem` and
    /// `localhost-key.pem`.
    pub async fn start(certificates: &Path, modules: &Path) -> Self {
        let file = |name: &str| certificates.join(name);
        let own = Credentials::from_files(
            &file("localhost.pem"),
            &file("localhost-key.pem"),
            &file("ca.pem"),
        );
        let acceptor = TlsAcceptor::from(tls::admin_server_config(&own.unwrap()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("https://localhost:{}", listener.local_addr().unwrap().port());
        let asked = Arc::new(Mutex::new(Vec::new()));
        let busy = Arc::new(Mutex::new(Vec::<String>::new()));
        let (log, modules, pauses) = (asked.clone(), modules.to_owned(), busy.clone());
        let mut tasks = JoinSet::new();
        tasks.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                let (acceptor, log, modules) = (acceptor.clone(), log.clone(), modules.clone());
                let pauses = pauses.clone();
                connections.spawn(async move {
                    let Ok(stream) = acceptor.accept(stream).await else { return };
                    let answer = service_fn(|request: Request<Incoming>| {
                        log.lock().unwrap().push(request.uri().to_string());
                        let answer = match pauses.lock().unwrap().pop() {
                            Some(pause) => is_busy(&pause),
                            None => answer(&modules, request.uri().path(), request.uri().query()),
                        };
                        async { Ok::<_, std::convert::Infallible>(answer) }
                    });
                    http1::Builder::new().serve_connection(TokioIo::new(stream), answer).await.ok();
                });
            }
        });
        Self { url, asked, busy, _tasks: tasks }
    }
}

fn is_busy(pause: &str) -> Response<Full<Bytes>> {
    let answer = Response::builder().status(503).header("retry-after", pause);
    answer.body(Full::new(Bytes::from("x".repeat(1 << 20)))).unwrap()
}

fn answer(modules: &Path, path: &str, query: Option<&str>) -> Response<Full<Bytes>> {
    let (status, body) = match found(modules, path, query.unwrap_or_default()) {
        Ok(body) => (200, body),
        Err((status, reason)) => (status, reason.into_bytes()),
    };
    Response::builder().status(status).body(Full::new(Bytes::from(body))).unwrap()
}

fn found(folder: &Path, path: &str, query: &str) -> Result<Vec<u8>, (u16, String)> {
    let environment = query.split('&').find_map(|pair| pair.strip_prefix("environment="));
    let environment = environment.ok_or((400, "an environment is needed".to_owned()))?;
    if environment != "production" {
        return Err((404, format!("Could not find environment '{environment}'")));
    }
    let modules = Modules::new(vec![folder.to_owned()]);
    let parts: Vec<_> = path.trim_start_matches("/puppet/v3/").split('/').collect();
    match parts.as_slice() {
        ["tasks"] => {
            let names = modules.tasks().unwrap();
            let entry = |name: &str, private| {
                json!({"name": name, "private": private, "description": "",
                "environment": [{"name": environment, "code_id": null}]})
            };
            let public = names.iter().map(|name| entry(&name.to_string(), false));
            // A Puppet Server also lists private tasks.
            let all = public.chain([entry("shop::private", true)]).collect();
            Ok(Value::Array(all).to_string().into_bytes())
        }
        ["tasks", module, task] => {
            let name = TaskName::new(module, task).map_err(|error| (404, error.to_string()))?;
            let task =
                modules.task(&name, environment).map_err(|error| (404, error.to_string()))?;
            let metadata =
                std::fs::read(folder.join(format!("{module}/tasks/{}.json", name.task())));
            let metadata: Value =
                metadata.map_or(json!({}), |text| serde_json::from_slice(&text).unwrap());
            let body = json!({"name": name, "metadata": metadata, "files": task.files});
            Ok(body.to_string().into_bytes())
        }
        ["file_content", mount, module, rest @ ..] => {
            let mount = if *mount == "modules" { "files" } else { mount };
            let file: PathBuf = folder.join(module).join(mount).join(decoded(&rest.join("/")));
            std::fs::read(file)
                .map_err(|_| (404, "Not Found: Could not find file_content".to_owned()))
        }
        _ => Err((404, "not found".to_owned())),
    }
}

/// Decodes the percent-encoding of a path.
fn decoded(path: &str) -> String {
    percent_encoding::percent_decode_str(path).decode_utf8().unwrap().into_owned()
}
