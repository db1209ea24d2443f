//! Loads the files that `[vouch]` names.

use std::{collections::BTreeMap, error::Error, fmt, path::Path, sync::Arc};

use antiphon_config::Table;
use antiphon_errors::with_sources;
use antiphon_identity::{
    CredentialFiles, Credentials, OtherCas, TrustBundle, UnixTime,
    v1::{self, CallerLists},
    v2::{self, PublicKey, Seed},
    vouch::{CallerGroup, CallerToken, Delegator, KeyError, Keys, PrivilegedCertificate, Trust},
};
use antiphon_text::read_sound_text;

use super::{DelegatorFiles, Group, Vouch, VouchedCallers, Vouching};
use crate::credentials::{callers, renewal::FileDigests};

/// The problems of the files that `[vouch]` names, each with its configuration key, such as
/// `vouch.callers.0.ca`. Never empty.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct VouchProblems(Vec<Problem>);

#[derive(Clone, Debug, PartialEq, Eq)]
struct Problem {
    key: String,
    reason: String,
    is_temporary: bool,
}

impl VouchProblems {
    /// Reports the problems as those of a configuration file.
    pub(crate) fn report(&self, root: &Table<'_>) {
        for Problem { key, reason, is_temporary } in &self.0 {
            if *is_temporary {
                root.temporary_problem(key, reason);
            } else {
                root.problem(key, reason);
            }
        }
    }
}

impl fmt::Display for VouchProblems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, Problem { key, reason, .. }) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { "; " };
            write!(f, "{separator}{key}: {reason}")?;
        }
        Ok(())
    }
}

impl Vouching {
    /// Loads the files. All of them must be valid now, except that the certificate may have expired,
    /// because most traffic does not need it.
    pub fn load(settings: Vouch) -> Result<Self, VouchProblems> {
        // Taken before the files are loaded. A change in between is then noticed at the next check.
        let digests = FileDigests::of(settings.paths());
        let mut loader = FileLoader { now: UnixTime::now(), problems: Vec::new() };
        match loader.all(&settings) {
            Some((keys, groups)) if loader.problems.is_empty() => {
                Ok(Self { settings, digests, keys, groups, listed: BTreeMap::new() })
            }
            Some(_) | None => Err(VouchProblems(loader.problems)),
        }
    }
}

/// Loads the files as of one time, and collects the problems.
struct FileLoader {
    now: UnixTime,
    problems: Vec<Problem>,
}

impl FileLoader {
    fn all(&mut self, config: &Vouch) -> Option<(Keys, Vec<Group>)> {
        let nodes = CallerLists::configured(
            config.node_allow.as_deref(),
            config.node_privileged.as_deref(),
        );
        let nodes = self.good("vouch.node_privileged", nodes)?;
        let certificate = config.tls.as_ref().map(|tls| self.certificate(tls, &nodes));
        let delegator = config.signer.as_ref().map(|files| self.delegator(files));
        let groups = config.callers.iter().enumerate().map(|(index, callers)| {
            self.group(callers, config, &nodes, &format!("vouch.callers.{index}"))
        });
        let groups: Vec<_> = groups.collect();
        if let Some((files, Some(delegator))) = config.signer.as_ref().zip(delegator.as_ref()) {
            self.check_issuers(config, files, delegator, &groups);
        }
        let keys = Keys { certificate: certificate.flatten(), delegator: delegator.flatten() };
        Some((keys, groups.into_iter().collect::<Option<_>>()?))
    }

    fn certificate(
        &mut self,
        tls: &CredentialFiles,
        nodes: &CallerLists,
    ) -> Option<PrivilegedCertificate> {
        const KEY: &str = "vouch.certificate";
        let credentials = self.loaded(KEY, Credentials::load_even_if_expired(tls, self.now))?;
        let certificate = PrivilegedCertificate::new(credentials, nodes, self.now);
        let file = tls.certificate.display();
        let problem = |error: KeyError| format!("{file}: {}", with_sources(&error));
        certificate.map_err(|error| self.add_temporary(KEY, problem(error))).ok()
    }

    fn delegator(&mut self, files: &DelegatorFiles) -> Option<Delegator> {
        let token = self.text("vouch.signer.token", &files.token)?;
        let private = self.loaded("vouch.signer.seed", files.key_access.check(&files.seed));
        let seed = self.loaded("vouch.signer.seed", Seed::from_file(&files.seed))?;
        private?;
        self.loaded("vouch.signer.token", Delegator::new(&token, seed, self.now))
    }

    /// Checks that the issuer of our nodes made all tokens, because nodes reject a request if its
    /// two tokens have different issuers. Without the issuer's key, finds tokens from the issuer of
    /// another region, whose key is configured to prove its callers.
    fn check_issuers(
        &mut self,
        config: &Vouch,
        files: &DelegatorFiles,
        delegator: &Delegator,
        groups: &[Option<Group>],
    ) {
        let own = files.issuer.as_deref().map(PublicKey::from_hex);
        let own = own.and_then(|key| self.good("vouch.signer.issuer", key));
        if own.is_some_and(|issuer| !delegator.is_from(&issuer, self.now)) {
            self.add(
                "vouch.signer.token",
                "was made by another issuer than that of [vouch.signer]",
            );
        }
        let others = config.callers.iter().flat_map(|callers| {
            callers.trust.issuers.values().chain(&callers.trust.trusted_signers)
        });
        let others: Vec<_> = others.filter_map(|key| PublicKey::from_hex(key).ok()).collect();
        for (index, group) in groups.iter().enumerate() {
            let Some(token) = group.as_ref().and_then(|group| group.known.token.as_ref()) else {
                continue;
            };
            let is_foreign = match &own {
                Some(issuer) => !token.is_from(issuer, self.now),
                None => others.iter().any(|issuer| {
                    token.is_from(issuer, self.now) != delegator.is_from(issuer, self.now)
                }),
            };
            if is_foreign {
                let reason = "has another issuer than [vouch.signer] token, so our nodes would reject every request";
                self.add(&format!("vouch.callers.{index}.token"), reason);
            }
        }
    }

    fn group(
        &mut self,
        callers: &VouchedCallers,
        config: &Vouch,
        nodes: &CallerLists,
        key: &str,
    ) -> Option<Group> {
        let trust = &callers.trust;
        let token = callers.token.as_deref().map(|path| {
            let key = format!("{key}.token");
            let text = self.text(&key, path)?;
            self.loaded(&key, CallerToken::new(&text, self.now))
        });
        let none: &[String] = &[];
        let privileged = trust.privileged.as_deref().unwrap_or(none);
        let services = config.node_privileged.as_deref().unwrap_or(none);
        let lists = CallerLists::configured(trust.allow.as_deref(), Some(privileged))
            .and_then(|lists| lists.reject_signing_services(services));
        let lists = self.good(&format!("{key}.allow"), lists)?;
        let v1 = match &trust.ca {
            None => None,
            Some(ca) => {
                // A root in the file may also be above the CAs of other regions.
                let bundle = TrustBundle::for_callers(ca, OtherCas::Rejected);
                let bundle = self.loaded(&format!("{key}.ca"), bundle)?;
                let bundle = self.loaded(&format!("{key}.crl"), bundle.with_revoked(&trust.crl))?;
                Some(v1::Verifier::new(Arc::new(bundle), lists.clone()))
            }
        };
        let v2 = if callers.speaks_v2() {
            let issuers = self.good(&format!("{key}.issuers"), callers::issuers(trust))?;
            Some(v2::Verifier::new(issuers))
        } else {
            None
        };
        let known = CallerGroup {
            trust: Trust { v1, v2, services: lists },
            names: callers.names.clone(),
            token: match token {
                Some(token) => Some(token?),
                None => None,
            },
            own: nodes.clone(),
            ttl_max: config.ttl_max,
        };
        // Checks one invented name for each pattern. If its new name is invalid, so are those of
        // all callers.
        for pattern in &callers.callers {
            let name = known.name(&pattern.as_str().replace('*', "x"));
            let name = self.good(&format!("{key}.as"), name);
            if callers.listed.is_some() && name.is_some_and(|name| known.is_local(name.as_str())) {
                let reason = "gives names that our nodes take for local or privileged callers";
                self.add(&format!("{key}.as"), reason);
            }
        }
        Some(Group { from: callers.from.clone(), callers: callers.callers.clone(), known })
    }

    /// Returns the text of a file that contains a token.
    fn text(&mut self, key: &str, path: &Path) -> Option<String> {
        let problem = |error| format!("{} cannot be read: {error}", path.display());
        read_sound_text(path).map_err(|error| self.add_temporary(key, problem(error))).ok()
    }

    /// Returns the content of a file, or records its problem. A renewal may mend that.
    fn loaded<T>(&mut self, key: &str, read: Result<T, impl Error>) -> Option<T> {
        read.map_err(|error| self.add_temporary(key, with_sources(&error))).ok()
    }

    /// Returns the value of a setting, or records its problem.
    fn good<T>(&mut self, key: &str, read: Result<T, impl Error>) -> Option<T> {
        read.map_err(|error| self.add(key, with_sources(&error))).ok()
    }

    fn add(&mut self, key: &str, reason: impl fmt::Display) {
        let reason = reason.to_string();
        self.problems.push(Problem { key: key.to_owned(), reason, is_temporary: false });
    }

    fn add_temporary(&mut self, key: &str, reason: String) {
        self.problems.push(Problem { key: key.to_owned(), reason, is_temporary: true });
    }
}
