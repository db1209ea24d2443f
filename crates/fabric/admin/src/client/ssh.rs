//! The address of an admin socket on another machine, which commands reach through `ssh`.

use std::{fmt, str::FromStr};

const SCHEME: &str = "ssh";
const SCHEME_WITH_SUDO: &str = "ssh+sudo";

/// The prefix of the abstract name that a process under `sudo` gives to its end of a connection. The
/// name continues with `PID/USER`, so that the gateway can record which user ran `sudo`.
pub const SUDO_NAME_PREFIX: &str = "antiphon-sudo/";

/// An address of the form `ssh[+sudo]://[USER@]HOST[:PORT][/SOCKET]`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SshAddress {
    uses_sudo: bool,
    user: Option<String>,
    /// A name, or an IP address without brackets.
    host: String,
    port: Option<u16>,
    socket: Option<String>,
}

impl SshAddress {
    /// Returns true if the socket is opened with `sudo`.
    pub fn uses_sudo(&self) -> bool {
        self.uses_sudo
    }

    /// Returns the arguments of `ssh` that name the user and the machine. No option may follow them.
    pub fn destination(&self) -> Vec<String> {
        let user = self.user.iter().flat_map(|user| ["-l".to_owned(), user.clone()]);
        let port = self.port.iter().flat_map(|port| ["-p".to_owned(), port.to_string()]);
        user.chain(port).chain(["--".to_owned(), self.host.clone()]).collect()
    }

    /// Returns the path of the socket, if the address has one. It needs no quotes in a shell.
    pub fn socket(&self) -> Option<&str> {
        self.socket.as_deref()
    }

    /// Returns the file name of the socket of a gateway that is named like the first part of its host.
    pub fn socket_of_host(&self) -> String {
        format!("{}.sock", self.host.split('.').next().unwrap_or_default())
    }
}

impl FromStr for SshAddress {
    type Err = ();

    /// Parses the address. No part can pass for an option of `ssh`, and none contains a character
    /// that `ssh` expands, or that a shell on either machine would interpret.
    fn from_str(text: &str) -> Result<Self, ()> {
        let checked = |part: &str, signs: &str| {
            let is_allowed = |c: char| c.is_ascii_alphanumeric() || signs.contains(c);
            let is_valid =
                !part.is_empty() && !part.starts_with('-') && part.chars().all(is_allowed);
            is_valid.then(|| part.to_owned()).ok_or(())
        };
        let (uses_sudo, text) = match text.split_once("://") {
            Some((SCHEME, rest)) => (false, rest),
            Some((SCHEME_WITH_SUDO, rest)) => (true, rest),
            _ => return Err(()),
        };
        let (login, socket) = text.split_at(text.find('/').unwrap_or(text.len()));
        let (user, place) = login.rsplit_once('@').map_or((None, login), |(u, p)| (Some(u), p));
        let (host, port) = match place.rsplit_once(':').filter(|_| !place.ends_with(']')) {
            Some((host, port)) => (host, Some(port.parse::<u16>().map_err(drop)?)),
            None => (place, None),
        };
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(ip) => ip.parse::<std::net::Ipv6Addr>().map_err(drop)?.to_string(),
            None => checked(host, "-._")?,
        };
        Ok(Self {
            uses_sudo,
            user: user.map(|user| checked(user, "-._@")).transpose()?,
            host,
            port,
            socket: (socket.len() > 1).then(|| checked(socket, "-._/+@")).transpose()?,
        })
    }
}

impl fmt::Display for SshAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { uses_sudo, user, host, port, socket } = self;
        let scheme = if *uses_sudo { SCHEME_WITH_SUDO } else { SCHEME };
        let user = user.as_ref().map(|user| format!("{user}@")).unwrap_or_default();
        let host = if host.contains(':') { &format!("[{host}]") } else { host };
        let port = port.map(|port| format!(":{port}")).unwrap_or_default();
        write!(f, "{scheme}://{user}{host}{port}{}", socket.as_deref().unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use crate::Address;

    #[test]
    fn ssh_address_keeps_its_text_and_defaults_to_the_socket_of_its_host() {
        for (text, socket) in [
            ("ssh://eu-1.example.net", "eu-1.sock"),
            ("ssh+sudo://alice@eu-1", "eu-1.sock"),
            ("ssh://root@eu-1:2222/run/gw.sock", "/run/gw.sock"),
            ("ssh://[::1]:22/s", "/s"),
        ] {
            let Ok(Address::Ssh(address)) = text.parse() else { panic!("{text}") };
            assert_eq!(address.to_string(), text);
            assert_eq!(address.socket().unwrap_or(&address.socket_of_host()), socket);
        }
    }

    #[test]
    fn ssh_address_cannot_pass_for_an_option_or_a_command() {
        for text in [
            "", "-v", "-l@h", "u@-h", "h;x", "$(x)@h", "h:x", "h/a:b", "h/%d", "h x", "h/a'b",
            "h/a b", "h/$x", "h/a;b", "h/*", "::1",
        ] {
            assert!(format!("ssh://{text}").parse::<Address>().is_err(), "{text}");
        }
    }
}
