//! Access control of the console: it answers only requests that have the printed token and that
//! name this machine.
//!
//! A page from another site can make a browser send requests to the console. With DNS rebinding,
//! that page could even read the answers, so the `Host` header is checked. Other users of this
//! machine can connect too, so a token is required. The first request exchanges the token for a
//! cookie.
//!
//! Other users can also see the command lines of processes, and the browser is started with an
//! address. So that address has a token of its own, which can be exchanged only once.

use std::{
    net::SocketAddr,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use axum::http::{HeaderMap, HeaderValue, header};

use super::url::PageUrl;

/// Names of this machine that do not depend on DNS. Any port is accepted, because a forwarded port
/// may have another number.
const HOSTS: [&str; 3] = ["127.0.0.1", "localhost", "[::1]"];

/// Content security policy of all pages. Browsers load nothing from other sites and send nothing to
/// them.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
    form-action 'self'; base-uri 'none'; frame-ancestors 'none'";

/// Time within which a browser must have opened its address.
pub(super) const BROWSER_TIMEOUT: Duration = Duration::from_secs(60);

/// The address and the secret tokens of one console.
#[derive(Clone)]
pub(super) struct Access {
    address: SocketAddr,
    token: String,
    /// The token that a browser was started with, until it is used.
    once: Arc<Mutex<Option<OneTimeToken>>>,
}

struct OneTimeToken {
    token: String,
    expires: Instant,
}

/// The decision about a request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The request has the cookie and is answered.
    Answer,
    /// The request has the token. It is redirected to the same address without the token, and sets
    /// the cookie.
    Welcome { location: String, cookie: String },
    /// The request is rejected, with a reason for people.
    Refuse(&'static str),
}

impl Access {
    /// Creates the access check with a random token.
    pub(super) fn new(address: SocketAddr) -> Result<Self, getrandom::Error> {
        Ok(Self { address, token: new_token()?, once: Arc::default() })
    }

    /// Returns the address to print, with the token.
    pub(super) fn address(&self) -> String {
        self.address_with(&self.token)
    }

    /// Returns an address to start a browser with. It can be opened once, within `timeout`.
    pub(super) fn one_time_address(&self, timeout: Duration) -> Result<String, getrandom::Error> {
        let token = new_token()?;
        let address = self.address_with(&token);
        let expires = Instant::now() + timeout;
        *self.once.lock().unwrap_or_else(PoisonError::into_inner) =
            Some(OneTimeToken { token, expires });
        Ok(address)
    }

    fn address_with(&self, token: &str) -> String {
        format!("http://{}/?token={token}", self.address)
    }

    /// Returns true if a request may exchange this token for the cookie.
    fn accepts(&self, token: &str) -> bool {
        let mut once = self.once.lock().unwrap_or_else(PoisonError::into_inner);
        let used = once.take_if(|once| same(token, &once.token));
        same(token, &self.token) || used.is_some_and(|used| Instant::now() < used.expires)
    }

    /// Returns the name of the cookie. It contains the port, because browsers share cookies between
    /// all ports of a host.
    fn cookie(&self) -> String {
        format!("antiphon-{}", self.address.port())
    }

    pub(super) fn judge(&self, headers: &HeaderMap, url: &PageUrl) -> Verdict {
        let mut hosts = headers.get_all(header::HOST).iter();
        let (host, more) = (hosts.next().and_then(|host| host.to_str().ok()), hosts.next());
        if more.is_some() || !host.is_some_and(is_ours) {
            return Verdict::Refuse("The console can be opened only as 127.0.0.1 or localhost.\n");
        }
        if url.get("token").is_some_and(|token| self.accepts(token)) {
            let cookie =
                format!("{}={}; HttpOnly; SameSite=Lax; Path=/", self.cookie(), self.token);
            return Verdict::Welcome { location: url.without("token").to_string(), cookie };
        }
        let cookies =
            headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
        let mut pairs = cookies
            .flat_map(|value| value.split(';'))
            .filter_map(|value| value.trim().split_once('='));
        match pairs.any(|(name, value)| name == self.cookie() && same(value, &self.token)) {
            true => Verdict::Answer,
            false => Verdict::Refuse(
                "Open the complete address that antiphon console printed, including the token.\n",
            ),
        }
    }

    /// Adds the security headers that every answer has.
    pub(super) fn protect(headers: &mut HeaderMap) {
        let all = [
            (header::CONTENT_SECURITY_POLICY, POLICY),
            (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
            (header::REFERRER_POLICY, "no-referrer"),
            (header::CACHE_CONTROL, "no-store"),
        ];
        headers.extend(all.map(|(name, value)| (name, HeaderValue::from_static(value))));
        headers.insert("cross-origin-resource-policy", HeaderValue::from_static("same-origin"));
    }
}

fn new_token() -> Result<String, getrandom::Error> {
    let mut random = [0_u8; 24];
    getrandom::fill(&mut random)?;
    Ok(data_encoding::HEXLOWER.encode(&random))
}

fn is_ours(host: &str) -> bool {
    let name = match host.rsplit_once(':') {
        Some((name, port)) if port.parse::<u16>().is_ok() => name,
        _ => host,
    };
    HOSTS.iter().any(|ours| name.eq_ignore_ascii_case(ours))
}

/// Compares two texts in constant time, so that the time does not reveal how much of a token is
/// right.
fn same(text: &str, other: &str) -> bool {
    let differing =
        text.bytes().zip(other.bytes()).fold(0, |sum, (byte, other)| sum | (byte ^ other));
    text.len() == other.len() && differing == 0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn judged(access: &Access, headers: &[(&'static str, &str)], url: &str) -> Verdict {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            map.append(*name, value.parse().unwrap());
        }
        access.judge(&map, &PageUrl::parse(url))
    }

    #[test]
    fn only_our_own_names_are_answered() {
        let access = Access::new("127.0.0.1:7450".parse().unwrap()).unwrap();
        let cookie = format!("other=1; antiphon-7450={}", access.token);
        for host in
            ["127.0.0.1:7450", "localhost:7450", "LOCALHOST", "[::1]:7450", "localhost:9999"]
        {
            let verdict = judged(&access, &[("host", host), ("cookie", &cookie)], "/");
            assert_eq!(verdict, Verdict::Answer, "{host}");
        }
        for host in [
            "example.net:7450",
            "127.0.0.1.example.net",
            "localhost.example.net:7450",
            "",
            "127.0.0.1:x",
        ] {
            let verdict = judged(&access, &[("host", host), ("cookie", &cookie)], "/");
            assert!(matches!(verdict, Verdict::Refuse(_)), "{host}");
        }
        assert!(matches!(judged(&access, &[("cookie", &cookie)], "/"), Verdict::Refuse(_)));
        let two = [("host", "localhost"), ("host", "example.net"), ("cookie", cookie.as_str())];
        assert!(matches!(judged(&access, &two, "/"), Verdict::Refuse(_)));
    }

    #[test]
    fn the_address_of_a_browser_can_be_opened_once() {
        let access = Access::new("127.0.0.1:7450".parse().unwrap()).unwrap();
        let open = |address: &str| {
            let url = address.strip_prefix("http://127.0.0.1:7450").unwrap();
            judged(&access, &[("host", "localhost:7450")], url)
        };
        let address = access.one_time_address(BROWSER_TIMEOUT).unwrap();
        assert_ne!(address, access.address());
        assert!(matches!(open(&address), Verdict::Welcome { .. }));
        assert!(matches!(open(&address), Verdict::Refuse(_)));
        let late = access.one_time_address(Duration::ZERO).unwrap();
        assert!(matches!(open(&late), Verdict::Refuse(_)));
        assert!(matches!(open(&access.address()), Verdict::Welcome { .. }));
    }

    #[test]
    fn the_token_opens_and_nothing_like_it_does() {
        let access = Access::new("127.0.0.1:7450".parse().unwrap()).unwrap();
        let ask = |url: &str| judged(&access, &[("host", "localhost:7450")], url);
        assert!(matches!(ask("/"), Verdict::Refuse(_)));
        assert!(matches!(ask("/?token=0"), Verdict::Refuse(_)));
        let Verdict::Welcome { location, cookie } =
            ask(&format!("/health?x=1&token={}", access.token))
        else {
            panic!("refused");
        };
        assert_eq!(location, "/health?x=1");
        let cookie = cookie.split(';').next().unwrap().to_owned();
        let with =
            |cookie: &str| judged(&access, &[("host", "localhost"), ("cookie", cookie)], "/");
        assert_eq!(with(&cookie), Verdict::Answer);
        assert!(matches!(with(&cookie[..cookie.len() - 1]), Verdict::Refuse(_)));
    }
}
