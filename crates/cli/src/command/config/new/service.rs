//! `--install`: puts the new configuration where the service of the packages reads it, and starts the
//! service.

use std::{
    fmt::Display,
    fs::{self, OpenOptions, Permissions},
    io::Write,
    os::unix::fs::{MetadataExt, OpenOptionsExt, PermissionsExt, fchown},
    path::Path,
    process::Command,
};

use antiphon_identity::{contains_private_key, only_certificates};
use anyhow::anyhow;

use super::{answers::Answers, is_there};
use crate::Failure;

/// The configuration that the service reads.
pub(super) const FILE: &str = "/etc/antiphon/gateway.toml";
/// A folder that belongs to the service's user. The packages create it.
const STATE: &str = "/var/lib/antiphon";
const UNIT: &str = "antiphon-gateway.service";

/// The folder of the service's configuration.
struct Folder {
    uid: u32,
    gid: u32,
    /// Replaces files that have another content.
    force: bool,
}

/// The users who may read a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Readers {
    All,
    Service,
}

/// The purpose of a file that is copied.
#[derive(Clone, Copy)]
enum Role {
    Certificate,
    Key,
    Ca,
    List,
}

/// Copies the files that the configuration names to the service's folder, writes it there,
/// and starts the service. A service that runs already is restarted.
///
/// Fails if the package is not installed, if the user is not root, if a file with another content
/// exists and `force` is not set, or if the service does not start.
pub(super) fn install(mut answers: Answers, force: bool) -> Result<(), Failure> {
    let state = fs::metadata(STATE).map_err(|error| {
        Failure::usage(anyhow!("{STATE}: {error}: --install needs the Debian or RPM package"))
    })?;
    let folder = Folder { uid: state.uid(), gid: state.gid(), force };
    let mut files = vec![
        (&mut answers.certificate, "gateway.pem", Role::Certificate),
        (&mut answers.key, "gateway-key.pem", Role::Key),
        (&mut answers.ca, "ca.pem", Role::Ca),
    ];
    if let Some(join) = &mut answers.join {
        files.push((&mut join.file, "regions.list", Role::List));
    }
    if let Some(vouch) = &mut answers.vouch {
        files.push((&mut vouch.certificate, "vouch.pem", Role::Certificate));
        files.push((&mut vouch.key, "vouch-key.pem", Role::Key));
    }
    for (file, name, role) in files {
        let content = fs::read(&file).map_err(|error| failed("read", &file.display(), &error))?;
        let (content, readers) = role.copy(content);
        folder.put(&Path::new(FILE).with_file_name(name), &content, readers)?;
        *file = name.into();
    }
    folder.put(Path::new(FILE), answers.text().as_bytes(), Readers::All)?;
    systemctl("enable")?;
    systemctl("restart")
}

impl Role {
    /// Returns the content of the copy of a file, and who may read it.
    fn copy(self, content: Vec<u8>) -> (Vec<u8>, Readers) {
        match (self, contains_private_key(&content)) {
            (Self::Certificate | Self::Ca, false) | (Self::List, _) => (content, Readers::All),
            // The key stays in the certificate's file, because a renewal will put it there again.
            (Self::Certificate, true) | (Self::Key, _) => (content, Readers::Service),
            // This may be the key of the CA, which the service must not have.
            (Self::Ca, true) => {
                (only_certificates(&content).unwrap_or_default().into_bytes(), Readers::All)
            }
        }
    }
}

impl Folder {
    fn put(&self, file: &Path, content: &[u8], readers: Readers) -> Result<(), Failure> {
        if !self.force && fs::read(file).is_ok_and(|found| found != content) {
            return Err(is_there(file));
        }
        let write = || {
            let mut options = OpenOptions::new();
            options.write(true).create(true).truncate(true).mode(0o600);
            let mut open = options.open(file)?;
            // The file of a key gets its owner and its mode before its content.
            match readers {
                Readers::All => open.set_permissions(Permissions::from_mode(0o644))?,
                Readers::Service => {
                    open.set_permissions(Permissions::from_mode(0o600))?;
                    fchown(&open, Some(self.uid), Some(self.gid))?;
                }
            }
            open.write_all(content)
        };
        write().map_err(|error| failed("write", &file.display(), &error))
    }
}

fn systemctl(action: &str) -> Result<(), Failure> {
    let status = Command::new("systemctl").args([action, UNIT]).status();
    let status = status.map_err(|error| failed("run", &"systemctl", &error))?;
    if status.success() {
        return Ok(());
    }
    let error = anyhow!("systemctl {action} {UNIT} failed: journalctl -u {UNIT} shows why");
    Err(Failure::problem(error))
}

fn failed(what: &str, file: &dyn Display, error: &std::io::Error) -> Failure {
    Failure::usage(anyhow!("cannot {what} {file}: {error}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\nAQEB\n-----END CERTIFICATE-----\n";

    #[test]
    fn a_key_is_never_readable_for_all() {
        for kind in ["PRIVATE KEY", "RSA PRIVATE KEY", "ENCRYPTED PRIVATE KEY"] {
            let both = format!("{CERTIFICATE}-----BEGIN {kind}-----\nAgIC\n-----END {kind}-----\n");
            let utf16 = "\u{feff}".encode_utf16().chain(both.encode_utf16());
            for file in [both.clone().into_bytes(), utf16.flat_map(u16::to_le_bytes).collect()] {
                assert_eq!(Role::Certificate.copy(file.clone()), (file.clone(), Readers::Service));
                assert_eq!(Role::Ca.copy(file), (CERTIFICATE.into(), Readers::All));
            }
        }
        assert_eq!(Role::Certificate.copy(CERTIFICATE.into()), (CERTIFICATE.into(), Readers::All));
    }
}
