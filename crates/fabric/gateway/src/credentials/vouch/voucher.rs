//! Keeps the keys and settings for vouching up to date while their files change.

use std::{collections::BTreeMap, future::Future, path::Path, sync::Arc};

use antiphon_admin::Use;
use antiphon_core::RegionId;
use antiphon_identity::{CredentialFiles, Credentials};
use tokio::sync::watch;

use super::Vouching;
use crate::credentials::{
    certificates::OwnCertificates,
    listed::ListedCallers,
    renewal::{self, FileWatcher},
};

/// Gives access to the current [`Vouching`]. Clones share it.
#[derive(Clone, Debug)]
pub struct Voucher(watch::Sender<Parts>);

/// The content of the files, that of the list of regions, and both together.
#[derive(Debug)]
struct Parts {
    files: Arc<Vouching>,
    list: BTreeMap<RegionId, ListedCallers>,
    current: Arc<Vouching>,
}

impl Voucher {
    /// Starts with `first`. The returned future watches its files, and must run for as long as the
    /// voucher is used. Changed files take effect once they are valid. `own` receives the
    /// certificate for reports, metrics and alerts. Must be called in a Tokio runtime.
    pub fn start(
        first: Arc<Vouching>,
        own: OwnCertificates,
    ) -> (Self, impl Future<Output = ()> + Send + 'static) {
        match certificate(&first) {
            Some((tls, credentials)) => own.configured(Use::Vouch, tls, credentials),
            None => own.remove(Use::Vouch),
        }
        let paths = first.settings.paths().map(Path::to_owned).collect();
        let watcher = FileWatcher::new(paths, first.digests.clone());
        let parts = Parts { files: Arc::clone(&first), list: BTreeMap::new(), current: first };
        let voucher = Self(watch::Sender::new(parts));
        (voucher.clone(), follow(own, watcher, voucher))
    }

    /// Returns the current keys and callers.
    pub fn current(&self) -> Arc<Vouching> {
        Arc::clone(&self.0.borrow().current)
    }

    /// Replaces what the list of regions contains about callers.
    pub fn set_list(&self, list: BTreeMap<RegionId, ListedCallers>) {
        self.change(|parts| parts.list = list);
    }

    fn change(&self, change: impl FnOnce(&mut Parts)) {
        self.0.send_modify(|parts| {
            change(parts);
            parts.current = Arc::new(parts.files.with_list(&parts.list));
        });
    }
}

async fn follow(own: OwnCertificates, mut watcher: FileWatcher, voucher: Voucher) {
    let settings = voucher.current().settings.clone();
    loop {
        let read = || {
            let next = Vouching::load(settings.clone()).map_err(|problems| problems.to_string())?;
            match next.setback_from(&voucher.current()) {
                Some(reason) => Err(format!("{reason}: renew it (--renew-vouch)")),
                None => Ok(next),
            }
        };
        let report = |usable: Result<(), &str>| match &settings.tls {
            Some(tls) => renewal::report(Use::Vouch, tls, &own, usable),
            None => report_tokens(usable),
        };
        let next = watcher.renewed(read, report).await;
        if let Some((tls, credentials)) = certificate(&next) {
            own.used(Use::Vouch, tls, credentials);
        }
        tracing::info!("reloaded the files of [vouch]");
        voucher.change(|parts| parts.files = Arc::new(next));
    }
}

fn certificate(vouching: &Vouching) -> Option<(&CredentialFiles, &Credentials)> {
    let Vouching { settings, keys, .. } = vouching;
    Some((settings.tls.as_ref()?, keys.certificate.as_ref()?.credentials()))
}

fn report_tokens(usable: Result<(), &str>) {
    match usable {
        Ok(()) => tracing::info!("the tokens of [vouch] are usable again"),
        Err(reason) => {
            tracing::error!(
                reason,
                "cannot use the renewed tokens of [vouch], the old ones stay in use"
            );
        }
    }
}
