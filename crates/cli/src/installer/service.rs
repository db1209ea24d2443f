//! `--install`: puts the new configuration where the service of the packages reads it, and starts the
//! service.

use std::{path::Path, process::Command};

use anyhow::anyhow;

use super::{answers::Answers, is_there};
use crate::{
    Failure,
    installer::folder::{self, Folder, Role},
};

pub(super) const GATEWAY_UNIT: &str = "antiphon-gateway.service";
/// The service that copies renewed certificates.
pub(super) const CERTIFICATES_UNIT: &str = "antiphon-certificates.service";

/// Copies the files that the configuration names to the service's folder, writes it there,
/// and starts the service. A service that runs already is restarted.
///
/// Fails if the package is not installed, if the user is not root, if a file with another content
/// exists and `force` is not set, or if the service does not start.
pub(super) fn install(mut answers: Answers, force: bool) -> Result<(), Failure> {
    let folder = Folder::of_service()?;
    let put = |name: &str, content: &[u8], role: Role| {
        if !force && folder.differs(name, content, role) {
            return Err(is_there(&folder.file(name)));
        }
        folder.put(name, content, role)
    };
    // After an installation with --peer, a service would overwrite the new certificate.
    folder.remove(folder::SOURCES)?;
    folder.remove(folder::RECORD)?;
    let mut files = vec![
        (&mut answers.certificate, folder::CERTIFICATE, Role::Certificate),
        (&mut answers.key, folder::KEY, Role::Key),
        (&mut answers.ca, folder::CA, Role::Ca),
    ];
    if let Some(join) = &mut answers.join {
        files.push((&mut join.file, "regions.list", Role::Public));
    }
    if let Some(vouch) = &mut answers.vouch {
        files.push((&mut vouch.certificate, folder::VOUCH_CERTIFICATE, Role::Certificate));
        files.push((&mut vouch.key, folder::VOUCH_KEY, Role::Key));
    }
    for (file, name, role) in files {
        put(name, &folder::read(file)?, role)?;
        *file = name.into();
    }
    put(folder::CONFIG, answers.text().as_bytes(), Role::Public)?;
    systemctl("enable", GATEWAY_UNIT)?;
    systemctl("restart", GATEWAY_UNIT)
}

pub(super) fn systemctl(action: &str, unit: &str) -> Result<(), Failure> {
    let status = Command::new("systemctl").args([action, unit]).status();
    let status = status.map_err(|error| folder::failed("run", Path::new("systemctl"), &error))?;
    if status.success() {
        return Ok(());
    }
    let error = anyhow!("systemctl {action} {unit} failed: journalctl -u {unit} shows why");
    Err(Failure::problem(error))
}
