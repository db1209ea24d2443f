//! The credentials that sign requests, and the security of the broker connection.

use std::path::{Path, PathBuf};

use antiphon_identity::Credentials;

use super::super::{RemoteSigner, Security, TlsFiles};
use super::Reader;

const SIGNER: &str = "plugin.choria.security.request_signer";
const ANONYMOUS: &str = "plugin.security.client_anon_tls";
const CA: &str = "plugin.security.choria.ca";
const ROOT: &str = "root.mcollective";

impl Reader<'_> {
    pub(super) fn security(&mut self, identity: &str) -> Security {
        let anonymous = self.is_anonymous();
        let settings = &mut self.settings;
        match settings.text("plugin.security.provider").unwrap_or("puppet") {
            "choria" => Security::V2 {
                token: settings.required_path("plugin.security.choria.token_file"),
                seed: settings.required_path("plugin.security.choria.seed_file"),
            },
            // An AAA service signs the requests, and TLS uses no certificates. So no certificate is
            // needed.
            "file" | "puppet" if anonymous => Security::V1 {
                certificate: PathBuf::new(),
                key: PathBuf::new(),
                ca: PathBuf::new(),
                name: None,
            },
            "file" => self.file_security(identity),
            "puppet" => self.puppet_security(),
            other => {
                let wrong = format!(" {other:?} is not supported; use file, puppet or choria");
                settings.problem("plugin.security.provider", &wrong);
                Security::V2 { token: PathBuf::new(), seed: PathBuf::new() }
            }
        }
    }

    /// Returns true if TLS neither presents nor verifies a certificate.
    fn is_anonymous(&mut self) -> bool {
        let anonymous = self.settings.boolean(ANONYMOUS, false);
        if anonymous && self.settings.text(&format!("{SIGNER}.url")).is_none() {
            self.settings.problem(ANONYMOUS, &format!(" needs {SIGNER}.url"));
        }
        anonymous
    }

    /// Returns the certificate and key in `plugin.choria.ssldir`, which has Puppet's file layout.
    fn puppet_security(&mut self) -> Security {
        let folder = self.settings.path("plugin.choria.ssldir").unwrap_or_else(|| {
            let per_user = self.environment.expand("~/.puppetlabs/etc/puppet/ssl");
            if self.environment.root { "/etc/puppetlabs/puppet/ssl".into() } else { per_user }
        });
        let certificate = |name: &str| folder.join(format!("certs/{name}.pem"));
        let named = self.environment.get("MCOLLECTIVE_CERTNAME").map(str::to_owned);
        let name = named.or_else(|| self.name_from("USER")).unwrap_or_else(|| {
            // Debian's cron sets `LOGNAME`, but not `USER`. An entry that works with root's
            // certificate must keep that caller.
            let by_login = self.name_from("LOGNAME").filter(|_| !certificate(ROOT).exists());
            by_login.unwrap_or_else(|| ROOT.to_owned())
        });
        Security::V1 {
            certificate: certificate(&name),
            key: folder.join(format!("private_keys/{name}.pem")),
            ca: folder.join("certs/ca.pem"),
            name: Some(name),
        }
    }

    /// Returns the certificate and key that the configuration names.
    fn file_security(&mut self, identity: &str) -> Security {
        let certificate = self.settings.required_path("plugin.security.file.certificate");
        let key = self.settings.required_path("plugin.security.file.key");
        let ca = self.settings.required_path("plugin.security.file.ca");
        // As with Puppet's layout, `LOGNAME` counts only if the name without it could not work.
        let by_login = || {
            let name = self.name_from("LOGNAME")?;
            let names = names_in(&certificate, &key, &ca)?;
            (names.contains(&name) && !names.iter().any(|own| own == identity)).then_some(name)
        };
        let by_user =
            || self.name_from("USER").or_else(by_login).filter(|_| !self.environment.root);
        let named = self.environment.get("MCOLLECTIVE_CERTNAME").map(str::to_owned);
        let name = named.or_else(by_user).unwrap_or_else(|| identity.to_owned());
        Security::V1 { certificate, key, ca, name: Some(name) }
    }

    /// Returns the certificate name of the user that an environment variable names.
    fn name_from(&self, variable: &str) -> Option<String> {
        self.environment.get(variable).map(|user| format!("{user}.mcollective"))
    }

    /// Returns the TLS files. `None` means plain TCP if the environment disables TLS. Otherwise it
    /// means TLS that does not verify the broker. This is allowed for protocol v2 without a CA
    /// (go-choria `providers/security/choria`) and for anonymous clients.
    pub(super) fn tls(&mut self, security: &Security) -> Option<TlsFiles> {
        if self.environment.is_on("INSECURE_DISABLE_TLS") {
            return None;
        }
        match security {
            Security::V1 { ca, .. } if ca.as_os_str().is_empty() => None,
            Security::V1 { certificate, key, ca, .. } => {
                Some(TlsFiles { ca: ca.clone(), own: Some((certificate.clone(), key.clone())) })
            }
            Security::V2 { .. } => {
                let path =
                    |name: &str| self.settings.path(&format!("plugin.security.choria.{name}"));
                let own = path("certificate").zip(path("key"));
                let ca = path("ca");
                if ca.is_none() && own.is_some() {
                    self.settings.problems.push(format!(
                        "{CA} is not set, but plugin.security.choria.certificate and key are"
                    ));
                }
                Some(TlsFiles { ca: ca?, own })
            }
        }
    }

    pub(super) fn remote_signer(&mut self, security: &Security) -> Option<RemoteSigner> {
        let url = self.settings.text(&format!("{SIGNER}.url"))?.to_owned();
        let (token, seed, ca) = match security {
            Security::V2 { token, seed } => {
                (token.clone(), Some(seed.clone()), self.settings.path(CA))
            }
            Security::V1 { ca, .. } => (
                self.settings.required_path(&format!("{SIGNER}.token_file")),
                self.settings.path(&format!("{SIGNER}.seed_file")),
                Some(ca.clone()).filter(|ca| !ca.as_os_str().is_empty()),
            ),
        };
        Some(RemoteSigner { url, token, seed, ca })
    }
}

/// Returns the names in a certificate. Returns `None` if the files are unusable, which the signer reports.
fn names_in(certificate: &Path, key: &Path, ca: &Path) -> Option<Vec<String>> {
    let credentials = Credentials::from_files(certificate, key, ca).ok()?;
    let leaf = credentials.leaf();
    Some(leaf.common_names.iter().chain(&leaf.dns_names).cloned().collect())
}
