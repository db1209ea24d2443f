//! The HTTP server of the console.

use std::{io, sync::Arc};

use axum::{
    Router,
    extract::{Request, State},
    http::{Method, StatusCode, Uri, header},
    middleware::{self, Next},
    response::{IntoResponse, Response},
    routing::get,
};
use tokio::net::TcpListener;

use super::{
    access::{Access, Verdict},
    page::page,
    poller::Poller,
    url::PageUrl,
};
use crate::drawing::map;

const SCRIPT: &str = include_str!("console.js");
const STYLE: &str = include_str!("console.css");
const ICON: &str = include_str!("icon.svg");

const HTML: &str = "text/html; charset=utf-8";

/// Serves until the listener fails.
pub(super) async fn serve(
    listener: TcpListener,
    access: Access,
    poller: Arc<Poller>,
) -> io::Result<()> {
    let file = |kind: &'static str, text: String| {
        get(move || async move { ([(header::CONTENT_TYPE, kind)], text) })
    };
    let routes = Router::new()
        .route("/console.js", file("text/javascript; charset=utf-8", SCRIPT.to_owned()))
        .route(
            "/console.css",
            file("text/css; charset=utf-8", [map::COLOURS, map::STYLE, STYLE].concat()),
        )
        .route("/icon.svg", file("image/svg+xml", ICON.to_owned()))
        .fallback(document)
        .layer(middleware::from_fn_with_state(access, protect))
        .with_state(poller);
    axum::serve(listener, routes).await
}

/// Rejects requests without permission, and those that are not `GET` or `HEAD`.
async fn protect(State(access): State<Access>, request: Request, next: Next) -> Response {
    let verdict = access.judge(request.headers(), &url(request.uri()));
    let mut response = match verdict {
        Verdict::Answer if request.method() != Method::GET && request.method() != Method::HEAD => {
            (StatusCode::METHOD_NOT_ALLOWED, "The console is read-only: use GET.\n").into_response()
        }
        Verdict::Answer => next.run(request).await,
        Verdict::Welcome { location, cookie } => {
            (StatusCode::SEE_OTHER, [(header::LOCATION, location), (header::SET_COOKIE, cookie)])
                .into_response()
        }
        Verdict::Refuse(why) => (StatusCode::FORBIDDEN, why).into_response(),
    };
    Access::protect(response.headers_mut());
    response
}

fn url(uri: &Uri) -> PageUrl {
    PageUrl::parse(uri.path_and_query().map_or("/", |whole| whole.as_str()))
}

async fn document(State(poller): State<Arc<Poller>>, uri: Uri) -> Response {
    let url = url(&uri);
    let Some(page) = page(&poller, &url).await else {
        return (StatusCode::NOT_FOUND, "Page not found. The console starts at /.\n")
            .into_response();
    };
    let document = page.document(&poller.now().fabric.name, &url).into_string();
    ([(header::CONTENT_TYPE, HTML)], document).into_response()
}
