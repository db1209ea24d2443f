//! Redirects.

use bytes::Bytes;
use http::header::{AUTHORIZATION, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, HOST, LOCATION};
use http::{Method, Request, Response, StatusCode, Uri};
use url::Url;

/// Returns the request that an answer redirects to. Returns `None` if it is not a redirect, or if it
/// is invalid or cannot be followed.
///
/// As with other clients, most redirects turn a request into a `GET` without a body. 307 and 308
/// would send the body again, so they are followed only for methods without one. Credentials are not
/// passed on.
pub(crate) fn next<B>(request: &Request<Bytes>, answer: &Response<B>) -> Option<Request<Bytes>> {
    let keeps_method = matches!(*request.method(), Method::GET | Method::HEAD);
    let method = match answer.status() {
        StatusCode::MOVED_PERMANENTLY | StatusCode::FOUND | StatusCode::SEE_OTHER => {
            if keeps_method { request.method().clone() } else { Method::GET }
        }
        StatusCode::TEMPORARY_REDIRECT | StatusCode::PERMANENT_REDIRECT if keeps_method => {
            request.method().clone()
        }
        _ => return None,
    };
    let location = answer.headers().get(LOCATION)?.to_str().ok()?;
    let url = Url::parse(&request.uri().to_string()).ok()?.join(location).ok()?;
    let (mut head, _) = request.clone().into_parts();
    head.method = method;
    head.uri = url.as_str().parse::<Uri>().ok()?;
    for name in [AUTHORIZATION, COOKIE, CONTENT_LENGTH, CONTENT_TYPE, HOST] {
        head.headers.remove(name);
    }
    Some(Request::from_parts(head, Bytes::new()))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the method, URL and headers of the request that follows a redirect.
    fn followed(method: Method, status: u16, location: &str) -> Option<String> {
        let request = Request::builder().method(method).uri("https://a.test/x/y?z");
        let request = request.header("authorization", "secret").header("x-id", "1");
        let answer = Response::builder().status(status).header("location", location).body(());
        let next = next(&request.body(Bytes::from("body")).unwrap(), &answer.unwrap())?;
        assert!(next.body().is_empty());
        let names: Vec<_> = next.headers().keys().map(|name| name.as_str()).collect();
        Some(format!("{} {} {}", next.method(), next.uri(), names.join(" ")))
    }

    #[test]
    fn a_redirect_is_followed_without_body_and_credentials() {
        let followed = |method, status, location| followed(method, status, location).unwrap();
        assert_eq!(followed(Method::POST, 302, "w"), "GET https://a.test/x/w x-id");
        assert_eq!(followed(Method::HEAD, 303, "/w"), "HEAD https://a.test/w x-id");
        assert_eq!(followed(Method::GET, 307, "http://b.test:1"), "GET http://b.test:1/ x-id");
    }

    #[test]
    fn other_answers_are_not_followed() {
        for (method, status, location) in [
            (Method::POST, 307, "/would-send-the-body-again"),
            (Method::DELETE, 308, "/would-delete-again"),
            (Method::GET, 304, "/"),
            (Method::GET, 200, "/"),
            (Method::GET, 302, "https://[bad"),
        ] {
            assert_eq!(followed(method, status, location), None, "{status} {location}");
        }
    }
}
