//! The parts of a caller id, as Choria's nodes read them.

use std::borrow::Cow;

use crate::request::RequestHead;
use crate::version::Version;

/// A caller id, split into the parts that Choria's v1 nodes see.
///
/// These nodes match `^[a-z]+=([\w\.\-]+)` (go-choria
/// `providers/security/filesec/file_security.go`, `callerIDRe`) and compare the captured name with
/// the certificate. They accept any kind, and ignore the text after the name. The holder of Alice's
/// certificate can therefore call as `choria=alice.mcollective`, as `x=alice.mcollective` and as
/// `choria=alice.mcollective/x.ops.mcollective`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CallerParts<'a> {
    /// The lower-case letters before `=`.
    pub kind: &'a str,
    /// The name that nodes compare with the certificate.
    pub name: &'a str,
    /// The text after the name, which nodes ignore.
    pub rest: &'a str,
}

impl<'a> CallerParts<'a> {
    /// The kind that Choria's clients use in the id that they build from their certificate's name.
    pub const CHORIA: &'static str = "choria";

    /// Splits an id into its parts. Returns `None` if v1 nodes reject the id.
    pub fn of(caller_id: &'a str) -> Option<Self> {
        let (kind, rest) = caller_id.split_once('=')?;
        let in_name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-');
        let (name, rest) = rest.split_at(rest.find(|c| !in_name(c)).unwrap_or(rest.len()));
        let good_kind = !kind.is_empty() && kind.bytes().all(|byte| byte.is_ascii_lowercase());
        (good_kind && !name.is_empty()).then_some(Self { kind, name, rest })
    }

    /// Returns true for `choria=<name>` without further text: the id of a client with its own
    /// certificate.
    pub fn is_plain(&self) -> bool {
        self.kind == Self::CHORIA && self.rest.is_empty()
    }

    /// Returns the id of the client whose certificate has this name.
    pub fn plain_id(name: &str) -> String {
        format!("{}={name}", Self::CHORIA)
    }

    /// Returns true for `choria=<name>` with further text. No regular client has such an id. It can
    /// deceive rules: `choria=*.ops.mcollective` would match the text that nodes ignore.
    pub fn is_disguised(&self) -> bool {
        self.kind == Self::CHORIA && !self.rest.is_empty()
    }
}

impl RequestHead {
    /// Returns the caller's name as nodes see it. Rate limits count requests by this name.
    ///
    /// In v1, this is the name that nodes capture, or the whole id if they capture none. In v2, it
    /// is the whole id, because nodes compare the whole id with the token.
    pub fn caller_name(&self) -> &str {
        self.captured().map_or(self.caller.as_str(), |parts| parts.name)
    }

    /// Returns all ids that a halt or a rule can use for this caller: the id itself and, in v1,
    /// `choria=<name>` with the name that nodes capture.
    pub fn caller_ids(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let plain = self.caller_alias().map(CallerParts::plain_id);
        [Cow::Borrowed(self.caller.as_str())].into_iter().chain(plain.map(Cow::Owned))
    }

    /// Returns the name that v1 nodes capture if the caller's id is not `choria=<name>`.
    pub fn caller_alias(&self) -> Option<&str> {
        self.captured().filter(|parts| !parts.is_plain()).map(|parts| parts.name)
    }

    /// Returns true if v1 nodes would see another caller than the id suggests: see
    /// [`CallerParts::is_disguised`].
    pub fn is_disguised(&self) -> bool {
        self.captured().is_some_and(|parts| parts.is_disguised())
    }

    fn captured(&self) -> Option<CallerParts<'_>> {
        match self.version {
            Version::V1 => CallerParts::of(self.caller.as_str()),
            Version::V2 => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn parts(caller_id: &str) -> Option<(&str, &str, &str)> {
        CallerParts::of(caller_id).map(|parts| (parts.kind, parts.name, parts.rest))
    }

    fn head(version: Version, caller: &str) -> RequestHead {
        RequestHead {
            version,
            fingerprint: crate::Fingerprint::default(),
            id: "r".try_into().unwrap(),
            caller: caller.try_into().unwrap(),
            collective: "mcollective".try_into().unwrap(),
            agent: "rpcutil".try_into().unwrap(),
            ttl: Duration::from_secs(60),
            time: Duration::ZERO,
        }
    }

    #[test]
    fn the_name_is_what_go_captures() {
        assert_eq!(parts("choria=alice.mcollective"), Some(("choria", "alice.mcollective", "")));
        assert_eq!(parts("choria=a_b-c.choria/x"), Some(("choria", "a_b-c.choria", "/x")));
        assert_eq!(parts("okta=bob@example.net"), Some(("okta", "bob", "@example.net")));
        assert_eq!(parts("choria=a=b"), Some(("choria", "a", "=b")));
        for bad in ["", "alice", "=alice", "choria=", "Choria=alice", "choria=/x", "choria=é"] {
            assert_eq!(parts(bad), None, "{bad}");
        }
    }

    #[test]
    fn a_caller_has_one_name_however_the_id_is_spelled() {
        for id in
            ["choria=mallory.mcollective", "x=mallory.mcollective", "choria=mallory.mcollective/x"]
        {
            let head = head(Version::V1, id);
            assert_eq!(head.caller_name(), "mallory.mcollective");
            assert!(head.caller_ids().any(|id| id == "choria=mallory.mcollective"), "{id}");
            assert!(head.caller_ids().any(|caller_id| caller_id == id), "{id}");
        }
        assert_eq!(head(Version::V1, "nobody").caller_name(), "nobody");
    }

    #[test]
    fn a_v2_caller_is_the_whole_id() {
        let head = head(Version::V2, "up=alice");
        assert_eq!(head.caller_name(), "up=alice");
        assert_eq!(head.caller_ids().collect::<Vec<_>>(), ["up=alice"]);
    }
}
