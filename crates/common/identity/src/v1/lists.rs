//! The lists of callers that a node accepts.

use regex::bytes::{Regex, RegexBuilder};

/// The default of `plugin.choria.security.certname_whitelist`.
const ALLOWED_DEFAULT: [&str; 2] = [r"\.mcollective$", r"\.choria$"];
/// The default of `plugin.choria.security.privileged_users`.
const PRIVILEGED_DEFAULT: [&str; 2] = [r"\.privileged.mcollective$", r"\.privileged.choria$"];

/// Patterns for certificate names: allowed callers, and callers that may sign for others.
///
/// The syntax is that of Go's RE2 over ASCII. A pattern matches anywhere in the name unless it is
/// anchored. `/pattern/` is the same as `pattern`.
#[derive(Clone, Debug)]
pub struct CallerLists {
    allowed: Vec<Regex>,
    privileged: Vec<Regex>,
    /// Certificates that are rejected for every caller, including their own holders.
    services: Vec<Regex>,
}

/// The error for a pattern that is not a regular expression.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{pattern:?} is not a regular expression: {detail}")]
pub struct PatternError {
    /// The pattern as configured.
    pub pattern: String,
    /// The problem.
    pub detail: String,
}

impl CallerLists {
    /// Creates lists from patterns.
    pub fn new<P: AsRef<str>>(allowed: &[P], privileged: &[P]) -> Result<Self, PatternError> {
        let (allowed, privileged) = (compile(allowed)?, compile(privileged)?);
        Ok(Self { allowed, privileged, services: Vec::new() })
    }

    /// Creates lists from the configuration. `None` means Choria's default.
    pub fn configured(
        allowed: Option<&[String]>,
        privileged: Option<&[String]>,
    ) -> Result<Self, PatternError> {
        let or = |given: Option<&[String]>, default: &[&str]| {
            given.map_or_else(|| compile(default), compile)
        };
        let allowed = or(allowed, &ALLOWED_DEFAULT)?;
        Ok(Self { allowed, privileged: or(privileged, &PRIVILEGED_DEFAULT)?, services: Vec::new() })
    }

    /// Rejects the certificates of signing services, unless they are on the list of privileged
    /// ones. A certificate belongs to a signing service if it matches one of these patterns or of
    /// Choria's defaults. The holder of such a key could make requests in the name of any caller,
    /// and a service makes no requests of its own.
    pub fn reject_signing_services<P: AsRef<str>>(
        mut self,
        services: &[P],
    ) -> Result<Self, PatternError> {
        self.services = compile(services)?;
        self.services.extend(compile(&PRIVILEGED_DEFAULT)?);
        Ok(self)
    }

    /// Returns the patterns of callers that may sign for others.
    pub(crate) fn privileged_patterns(&self) -> impl Iterator<Item = &str> {
        self.privileged.iter().map(Regex::as_str)
    }

    pub(super) fn is_service(&self, name: &str) -> bool {
        self.services.iter().any(|pattern| pattern.is_match(name.as_bytes()))
    }

    /// Returns true if callers may have a certificate with this name.
    #[must_use]
    pub fn allows(&self, name: &str) -> bool {
        self.allowed.iter().any(|pattern| pattern.is_match(name.as_bytes()))
    }

    /// Returns true if a certificate with this name may sign for other callers.
    #[must_use]
    pub fn is_privileged(&self, name: &str) -> bool {
        self.privileged.iter().any(|pattern| pattern.is_match(name.as_bytes()))
    }
}

impl Default for CallerLists {
    /// Returns Choria's defaults: `\.mcollective$` and `\.choria$` are allowed, and
    /// `\.privileged.mcollective$` and `\.privileged.choria$` may sign for others.
    fn default() -> Self {
        Self::configured(None, None).expect("the defaults are valid patterns")
    }
}

fn compile<P: AsRef<str>>(patterns: &[P]) -> Result<Vec<Regex>, PatternError> {
    patterns.iter().map(|pattern| compile_one(pattern.as_ref())).collect()
}

fn compile_one(pattern: &str) -> Result<Regex, PatternError> {
    let bare = pattern.strip_prefix('/').and_then(|rest| rest.strip_suffix('/'));
    // Without Unicode, `\w` and `\d` match only ASCII, as in Go.
    RegexBuilder::new(bare.unwrap_or(pattern))
        .unicode(false)
        .build()
        .map_err(|error| PatternError { pattern: pattern.to_owned(), detail: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_are_not_anchored_and_slashes_around_them_are_stripped() {
        let lists = CallerLists::new(&["/^ops/", "admin"], &[]).unwrap();
        assert!(lists.allows("ops.example.net"));
        assert!(!lists.allows("devops.example.net"));
        assert!(lists.allows("the.admin.example.net"));
    }

    #[test]
    fn the_defaults_allow_choria_s_users_and_privilege_their_signers() {
        let lists = CallerLists::default();
        assert!(lists.allows("alice.mcollective") && lists.allows("alice.choria"));
        assert!(!lists.allows("n1.example.net") && !lists.allows("alice.mcollective.net"));
        assert!(lists.is_privileged("aaa.privileged.choria"));
        assert!(!lists.is_privileged("privileged.choria"));
    }

    #[test]
    fn a_bad_pattern_is_named() {
        let error = CallerLists::new(&["(", ")"], &[]).unwrap_err();
        assert_eq!(error.pattern, "(");
    }
}
