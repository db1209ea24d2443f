//! Parses the addresses of brokers.

use antiphon_broker::ServerUrl;

/// Returns the URL of a broker as a text, like [`server_url`].
pub(super) fn broker_url(text: &str) -> Result<String, String> {
    server_url(text).map(|url| url.to_string())
}

/// Returns the URL of a broker. Accepts `host:port` with or without `nats://` or `tls://`, and IPv6
/// addresses in brackets. A port is required, as in Choria (go-choria `srvcache/util.go`).
///
/// # Errors
/// Returns the reason why the address is invalid. It never contains a password from the address.
pub(super) fn server_url(text: &str) -> Result<ServerUrl, String> {
    let (scheme, address) = match text.split_once("://") {
        None => ("nats".to_owned(), text),
        Some((scheme, address)) => (scheme.to_lowercase(), address),
    };
    let address = address.trim_end_matches('/');
    if let Some((_, host)) = address.rsplit_once('@') {
        return Err(format!(
            "the address of {host:?} contains a user; set user and password in their own settings"
        ));
    }
    match &*scheme {
        "nats" | "tls" => {}
        "ws" | "wss" => {
            return Err(format!(
                "{text:?} is a websocket address; use the broker's nats:// address"
            ));
        }
        _ => return Err(format!("{text:?} is not a nats:// address")),
    }
    if !has_port(address) {
        return Err(format!("{text:?} is not host:port{}", hint(address)));
    }
    let url: Result<ServerUrl, _> = format!("{scheme}://{address}").parse();
    url.map_err(|error| format!("{text:?} {}", error.reason))
}

fn has_port(address: &str) -> bool {
    let is_name = |host: &str| !host.is_empty() && (host.ends_with(']') || !host.contains(':'));
    let parts = address.rsplit_once(':');
    parts.is_some_and(|(host, port)| is_name(host) && port.parse::<u16>().is_ok())
}

fn hint(address: &str) -> &'static str {
    match address.matches(':').count() {
        0 | 1 => "",
        _ => "; write an IPv6 address in brackets: [::1]:4222",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_are_understood_in_every_usual_form() {
        for (text, url) in [
            ("broker:4222", "nats://broker:4222"),
            ("nats://broker:4222/", "nats://broker:4222"),
            ("NATS://broker:4222", "nats://broker:4222"),
            ("tls://broker.example.net:4222", "tls://broker.example.net:4222"),
            ("[2001:db8::1]:4222", "nats://[2001:db8::1]:4222"),
            ("nats://[::1]:4222/", "nats://[::1]:4222"),
            ("10.0.0.1:4222", "nats://10.0.0.1:4222"),
        ] {
            assert_eq!(broker_url(text).as_deref(), Ok(url), "{text}");
        }
    }

    #[test]
    fn what_is_no_address_is_refused_with_its_reason() {
        for (text, reason) in [
            ("broker", "is not host:port"),
            ("2001:db8::1", "address in brackets"),
            ("2001:db8::1:4222", "address in brackets"),
            ("broker:0", "has port 0"),
            ("broker:70000", "is not host:port"),
            ("a:4222 b:4222", "is not host:port"),
            ("wss://broker:443", "is a websocket"),
            ("http://broker:8222", "is not a nats:// address"),
            ("nats://me:secret@broker:4222", "contains a user"),
        ] {
            let error = broker_url(text).unwrap_err();
            assert!(error.contains(reason) && !error.contains("secret"), "{text}: {error}");
        }
    }
}
