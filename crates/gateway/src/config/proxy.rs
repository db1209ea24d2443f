//! The keys of `[link]` for a proxy.

use std::{net::IpAddr, str::FromStr};

use antiphon_broker::Secret;
use antiphon_config::Table;
use antiphon_errors::with_sources;
use antiphon_https::{HttpProxy, Uri};

use crate::link::{LinkProxy, ProxyLogin};

/// The address of a proxy: `http://host:port`.
struct ProxyUrl(Uri);

/// A host that is reached without the proxy.
struct Exception(String);

/// Returns the proxy for links, or `None` without one.
pub(super) fn proxy(link: &Table<'_>) -> Option<LinkProxy> {
    let url: Option<ProxyUrl> = link.parsed("proxy").optional();
    let exceptions: Vec<Exception> = link.each("no_proxy").or_default();
    let colon = "contains a colon, which HTTP does not allow";
    let user = link.text("proxy_user").check(|user| !user.contains(':'), colon);
    let password = link.file("proxy_password_file").map(Secret::File).try_map(|password| {
        password.read().map(|_| password.clone()).map_err(|error| with_sources(&error))
    });
    let has_login = link.has("proxy_user") || link.has("proxy_password_file");
    let login = if has_login { user.required().zip(password.required()) } else { None };
    if !link.has("proxy") && (has_login || !exceptions.is_empty()) {
        link.problem("proxy", "is missing, but other keys for a proxy are set");
    }
    let login = login.map(|(user, password)| ProxyLogin { user, password });
    let exceptions: Vec<String> = exceptions.into_iter().map(|Exception(host)| host).collect();
    Some(LinkProxy { proxy: HttpProxy::new(url?.0, &exceptions), login })
}

impl FromStr for ProxyUrl {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if text.contains('@') {
            return Err(
                "contains a user: set proxy_user, and the password in the file of proxy_password_file",
            );
        }
        let url = text.parse::<Uri>().ok().filter(|url| matches!(url.path(), "" | "/"));
        let url = url.filter(|url| url.scheme_str() == Some("http") && url.query().is_none());
        // Without this, a port above 65535 would count as none.
        let url = url.filter(|url| {
            let place = url.authority().map_or("", |authority| authority.as_str());
            url.port().is_some() || Some(place) == url.host()
        });
        url.map(Self).ok_or("is not the address of an HTTP proxy: http://host:port")
    }
}

impl FromStr for Exception {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let unbracketed = text.strip_prefix('[').and_then(|text| text.strip_suffix(']'));
        let text = unbracketed.filter(|text| text.contains(':')).unwrap_or(text);
        let domain = text.strip_prefix("*.").unwrap_or(text);
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._".contains(&byte);
        let is_name = !domain.is_empty() && domain.bytes().all(plain);
        if is_name || text == "*" || text.parse::<IpAddr>().is_ok() || is_network(text) {
            return Ok(Self(text.to_owned()));
        }
        Err(format!("{text:?} is not a host name, a .domain, an address or a network"))
    }
}

/// Returns true for a network such as `10.0.0.0/8`.
fn is_network(text: &str) -> bool {
    let Some((address, length)) = text.split_once('/') else { return false };
    let most = match address.parse() {
        Ok(IpAddr::V4(_)) => 32,
        Ok(IpAddr::V6(_)) => 128,
        Err(_) => return false,
    };
    length.parse::<u8>().is_ok_and(|length| length <= most)
}
