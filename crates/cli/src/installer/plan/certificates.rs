//! The certificates that a gateway with `--peer` uses, and those that it must request first.

use std::path::{Path, PathBuf, absolute};

use antiphon_identity::{
    Date, UnixTime, inspect::Inspected, puppet_ca::GATEWAY_SUFFIX, v1::CallerLists,
};

use super::{Plan, Run};
use crate::{
    Failure,
    installer::{
        Args,
        copy::Sources,
        folder::{self, FileCopy, Folder, Role},
        read::peering::Peering,
        signing_key, stop,
    },
};

/// The end of the names that Choria's nodes accept as privileged by default.
pub(crate) const PRIVILEGED_SUFFIX: &str = ".privileged.mcollective";

/// A certificate to get from Puppet's CA.
pub(crate) struct Request {
    pub(crate) name: String,
    purpose: Purpose,
}

#[derive(PartialEq, Eq)]
enum Purpose {
    Vouch,
    Gateway,
}

/// The state of the gateway's own certificate after a run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OwnCertificate {
    Unused,
    /// The gateway still uses the agent's, because other gateways must first accept the new name.
    Prepared,
    /// This run replaces the agent's certificate at an installed gateway.
    Switching,
    /// The gateway starts with it, whether or not other gateways accept the new name yet.
    Starting,
    InUse,
}

impl Request {
    pub(crate) fn is_privileged(&self) -> bool {
        self.purpose == Purpose::Vouch
    }

    /// Returns the file of the key until it is installed. The gateway keeps its old one meanwhile.
    pub(crate) fn pending_key(&self) -> &'static str {
        match self.purpose {
            Purpose::Vouch => "vouch-key.pending.pem",
            Purpose::Gateway => "own-key.pending.pem",
        }
    }

    pub(crate) fn pending_certificate(&self) -> &'static str {
        match self.purpose {
            Purpose::Vouch => "vouch.pending.pem",
            Purpose::Gateway => "own.pending.pem",
        }
    }
}

impl Plan<'_> {
    /// Chooses between the agent's certificate and one of the gateway's own.
    pub(super) fn choose_certificate(
        &mut self,
        args: &Args,
        peering: &Peering,
    ) -> Result<(), Failure> {
        let agent = &peering.site.sources;
        let own = Sources {
            certificate: self.folder.file(folder::OWN_CERTIFICATE),
            key: self.folder.file(folder::OWN_KEY),
            ..agent.clone()
        };
        self.own_certificate = self.next_state(args, peering, &own)?;
        let name = format!("{}{GATEWAY_SUFFIX}", peering.site.host);
        let is_used =
            !matches!(self.own_certificate, OwnCertificate::Unused | OwnCertificate::Prepared);
        let is_missing =
            self.own_certificate != OwnCertificate::Unused && !own.certificate.exists();

        let mut newest = own.clone();
        if is_missing || args.peers.renew_certificate {
            let request = Request { name, purpose: Purpose::Gateway };
            newest.key = self.folder.file(request.pending_key());
            newest.certificate = self.folder.file(request.pending_certificate());
            self.copies.extend([
                FileCopy::new(folder::OWN_KEY, &newest.key, Role::OriginalKey),
                FileCopy::new(folder::OWN_CERTIFICATE, &newest.certificate, Role::Certificate),
            ]);
            self.requests.push(request);
        } else if is_used {
            own.load().map_err(|error| {
                stop(format_args!(
                    "{error}: run puppetserver ca clean --certname {name} on the Puppet Server, and \
                     add --renew-certificate"
                ))
            })?;
        }
        self.copies.extend(if is_used { newest.files() } else { agent.files() });
        self.sources = Some(if is_used { own } else { agent.clone() });
        Ok(())
    }

    fn next_state(
        &mut self,
        args: &Args,
        peering: &Peering,
        own: &Sources,
    ) -> Result<OwnCertificate, Failure> {
        let was_used = match &self.sources {
            Some(used) => used.certificate == own.certificate,
            // A purge of the package deletes the list of sources, and leaves the keys.
            None => folder::read(&own.key)
                .is_ok_and(|key| !self.folder.differs(folder::KEY, &key, Role::Key)),
        };
        let is_requested = args.peers.own_certificate;
        let is_replaced = self.run != Run::Later && args.certificate.is_some() && !is_requested;
        if was_used && !is_replaced {
            let is_first = self.run == Run::First;
            return Ok(if is_first { OwnCertificate::Starting } else { OwnCertificate::InUse });
        }
        let withholds_key = peering.site.has_signing_key && !self.had_signing_key();
        if withholds_key && !is_requested && peering.options.certificate.is_some() {
            let cure = "add --own-certificate, so that the gateway requests another one";
            return Err(signing_key::refusal(&peering.site.sources.certificate, cure));
        }
        if withholds_key || (is_requested && self.run == Run::First) {
            return Ok(OwnCertificate::Starting);
        }
        if is_requested {
            let is_ready = own.certificate.exists() && !args.peers.renew_certificate;
            return Ok(if is_ready { OwnCertificate::Switching } else { OwnCertificate::Prepared });
        }
        if args.peers.renew_certificate {
            return Err(stop(
                "--renew-certificate: this gateway uses the agent's certificate, which Puppet renews: \
                 for one of its own, give --own-certificate",
            ));
        }
        if was_used {
            self.warnings.push("the gateway has a copy of the agent's key again: to avoid that, add --own-certificate".to_owned());
        }
        Ok(OwnCertificate::Unused)
    }

    /// Returns true if the installed gateway has a key that may sign certificates.
    fn had_signing_key(&self) -> bool {
        // A later run only restores copies that are missing or damaged.
        self.run != Run::First
            && signing_key::configured_may_sign(self.folder, &self.before)
                .unwrap_or(self.run == Run::Later)
    }

    /// Fails if an option would give the gateway a key that may sign certificates, and it had none.
    pub(super) fn require_no_new_signing_key(&self) -> Result<(), Failure> {
        let installed = |name: &str| self.folder.file(name);
        let newest = |name: &str| {
            let copy = self.copies.iter().find(|copy| copy.name == name);
            copy.map_or_else(|| installed(name), |copy| copy.original.clone())
        };
        let may_sign = |[certificate, key, ca]: [PathBuf; 3]| {
            signing_key::may_sign(&certificate, &key, &ca) == Some(true)
        };
        let for_links = [folder::CERTIFICATE, folder::KEY, folder::CA];
        if may_sign(for_links.map(newest)) && !self.had_signing_key() {
            return Err(signing_key::refusal(
                &newest(folder::CERTIFICATE),
                signing_key::USE_ANOTHER,
            ));
        }
        let to_vouch = [folder::VOUCH_CERTIFICATE, folder::VOUCH_KEY, folder::CA];
        if may_sign(to_vouch.map(newest)) && !may_sign(to_vouch.map(installed)) {
            let cure = "give another --vouch-certificate and --vouch-key";
            return Err(signing_key::refusal(&newest(folder::VOUCH_CERTIFICATE), cure));
        }
        Ok(())
    }

    /// Fails if `--vouch-certificate` would install an expired certificate. A gateway starts with one,
    /// so the check of the configuration would let it replace a valid one.
    pub(super) fn require_unexpired_vouch_certificate(&self, args: &Args) -> Result<(), Failure> {
        let Some(file) = &args.vouch_certificate else { return Ok(()) };
        let end_of =
            |file: &Path| Some(Inspected::from_file(file).ok()?.first()?.leaf.validity.not_after);
        // Puppet names the installed certificate in each run, which must still make other changes.
        let installed = end_of(&self.folder.file(folder::VOUCH_CERTIFICATE));
        match end_of(file) {
            Some(end) if end < UnixTime::now() && Some(end) != installed => {
                Err(stop(format_args!(
                    "--vouch-certificate: {} expired at {}: give a valid one, or use --renew-vouch",
                    file.display(),
                    Date(end)
                )))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// Chooses between the installed certificate to vouch with, the operator's files, and a request.
    pub(super) fn choose_vouch_certificate(
        &mut self,
        args: &Args,
        peering: &Peering,
    ) -> Result<(), Failure> {
        let folder = self.folder;
        if !self.has_text(&["vouch", "key"], folder::VOUCH_KEY) {
            // Puppet repeats the operator's files in the run that removes the last such region.
            if args.peers.renew_vouch
                || (args.vouch_key.is_some() && peering.options.removed.is_empty())
            {
                return Err(stop(format_args!(
                    "this gateway does not vouch with {}: for a region with another CA, add --peer-ca REGION=FILE",
                    folder::VOUCH_KEY
                )));
            }
            return Ok(());
        }
        let [key, certificate] =
            if let (Some(key), Some(certificate)) = (&args.vouch_key, &args.vouch_certificate) {
                [absolute(key)?, absolute(certificate)?]
            } else if folder.file(folder::VOUCH_CERTIFICATE).exists() && !args.peers.renew_vouch {
                return args
                    .peers
                    .vouch_name
                    .iter()
                    .try_for_each(|name| require_installed_name(folder, name));
            } else {
                let request = Request { name: vouch_name(peering)?, purpose: Purpose::Vouch };
                let pending = [request.pending_key(), request.pending_certificate()];
                self.requests.push(request);
                pending.map(|name| folder.file(name))
            };
        self.copies.extend([
            FileCopy::new(folder::VOUCH_KEY, &key, Role::Key),
            FileCopy::new(folder::VOUCH_CERTIFICATE, &certificate, Role::Certificate),
        ]);
        Ok(())
    }
}

/// Fails if the installed certificate has another name. An operator changes the name after a theft,
/// and must not assume that this alone has replaced the key.
fn require_installed_name(folder: &Folder, name: &str) -> Result<(), Failure> {
    let file = folder.file(folder::VOUCH_CERTIFICATE);
    let chain = Inspected::from_file(&file).map_err(Failure::usage)?;
    let mut names = chain.iter().take(1).flat_map(|certificate| &certificate.leaf.common_names);
    if names.any(|installed| installed.eq_ignore_ascii_case(name)) {
        return Ok(());
    }
    Err(stop(format_args!(
        "--vouch-name {name}: {} has another name: to replace it and its key, add --renew-vouch",
        file.display()
    )))
}

/// Returns the certname to request. Fails if the node on this machine would not accept it.
fn vouch_name(peering: &Peering) -> Result<String, Failure> {
    let name = peering
        .options
        .vouch_name
        .clone()
        .unwrap_or_else(|| format!("{}{PRIVILEGED_SUFFIX}", peering.site.host));
    let patterns = peering.site.choria.privileged_users();
    let lists =
        CallerLists::configured(None, patterns.as_ref().map(|found| found.value.as_slice()));
    if lists.map_err(Failure::usage)?.is_privileged(&name) {
        return Ok(name);
    }
    let rule = match patterns {
        Some(found) => format!("matches privileged_users in {}", found.source),
        None => format!("ends in {PRIVILEGED_SUFFIX}"),
    };
    Err(stop(format_args!(
        "nodes would not accept {name} as privileged: give a --vouch-name that {rule}"
    )))
}
