//! The keys of `[link]` for a proxy.

use std::str::FromStr;

use antiphon_broker::Secret;
use antiphon_config::Table;
use antiphon_errors::with_sources;
use antiphon_https::{HttpProxy, Uri};

use crate::link::{HostPattern, LinkProxy, ProxyLogin, unbracketed};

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
    let password =
        link.renewable_file("proxy_password_file").map(Secret::File).try_load(|password| {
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
        text.parse::<HostPattern>()?;
        Ok(Self(unbracketed(text).to_owned()))
    }
}
