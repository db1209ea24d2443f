//! Starts a lab in stages.

pub(crate) mod again;
mod gateways;
pub(crate) mod join;
mod nodes;
mod vouch;

use std::collections::BTreeMap;
use std::fs;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use tokio::task::spawn_blocking;

use super::files::Files;
use super::keys::{self, Keys, broker_certificate};
use super::relays::Relays;
use super::{Lab, Options, ReadyCheck, Region, Relayed, UpError};
use crate::manifest::Manifest;
use crate::nats::{self, Cluster, ClusterOptions, NatsError};
use crate::progress::Progress;
use crate::sockets::Sockets;
use crate::{running, wait};

/// Longest time until all gateways see each other, after they are ready.
const READY_LIMIT: Duration = Duration::from_secs(60);
/// Interval between the brokers' pings to clients. It is the interval that the documentation
/// recommends.
const BROKER_PING: Duration = Duration::from_secs(5);

/// The data that all stages need.
struct Start<'a> {
    options: &'a Options,
    files: Files,
    /// The keys of each region.
    keys: BTreeMap<String, Arc<Keys>>,
    progress: Arc<dyn Progress>,
}

pub(super) async fn up(options: &Options, progress: Arc<dyn Progress>) -> Result<Lab, UpError> {
    options.check()?;
    let files = Files::create(&options.dir)?;
    refuse_second(&files)?;
    let dir = files.dir().to_owned();
    // The file of an earlier lab would make a second `lab up` restart the processes of that lab.
    fs::remove_file(Manifest::file(&dir)).ok();
    let sockets = Sockets::create(&dir).map_err(|source| UpError::write(&dir, source))?;
    let plan = keys::Plan::of(options);
    let keys = make_keys(&plan, &files, Arc::clone(&progress)).await?;
    let start = Start { options, files, keys, progress };

    let mut relays = Relays::default();
    let mut regions = start.brokers(plan.regions).await?;
    start.relay_brokers(&regions, &mut relays).await?;
    start.gateways(&mut regions, &mut relays).await?;
    start.nodes(&mut regions).await?;
    let keys = Arc::clone(&regions.first().expect("a lab has a region").keys);
    let lab = Lab { dir, keys, regions, relays, sockets };
    if let Some(ready) = &options.ready {
        wait_until_ready(ready, &lab.manifest(), &*start.progress).await?;
    }
    lab.manifest().write(&lab.dir).map_err(|source| UpError::write(&lab.dir, source))?;
    start.progress.end();
    Ok(lab)
}

fn refuse_second(files: &Files) -> Result<(), UpError> {
    let dir = || files.dir().to_owned();
    let running =
        running::find(files.dir()).map_err(|source| UpError::List { dir: dir(), source })?;
    match running.len() {
        0 => Ok(()),
        processes => Err(UpError::Running { dir: dir(), processes }),
    }
}

/// Creates all keys and certificates. Runs outside the runtime's own threads, because it uses much
/// processor time.
async fn make_keys(
    plan: &keys::Plan,
    files: &Files,
    progress: Arc<dyn Progress>,
) -> Result<BTreeMap<String, Arc<Keys>>, UpError> {
    let (plan, files) = (plan.clone(), files.clone());
    let made = spawn_blocking(move || keys::make(&plan, &files, &*progress));
    Ok(made.await.expect("creating keys does not panic")?)
}

impl Start<'_> {
    async fn brokers(&self, names: Vec<String>) -> Result<Vec<Region>, UpError> {
        self.progress.begin("Starting brokers", names.len());
        let program = nats::find().map_err(NatsError::from)?;
        let mut regions = Vec::new();
        for name in names {
            let cluster = ClusterOptions {
                program: program.clone(),
                folder: self.files.region(&name)?,
                name: name.clone(),
                servers: self.options.brokers,
                tls: Some(self.keys(&name).pki.files(&broker_certificate(&name))),
                ping_interval: Some(BROKER_PING),
                max_pending: self.options.broker_pending,
                advertise: self.options.relayed != Relayed::LinksAndBrokers,
                extra: (self.options.broker_extra)(&name),
                lifetime: self.options.lifetime,
            };
            let broker = Cluster::start(&cluster).await?;
            let keys = Arc::clone(self.keys.get(&name).expect("every region has keys"));
            regions.push(Region { name, keys, broker, gateways: Vec::new(), nodes: Vec::new() });
            self.progress.done(regions.len());
        }
        Ok(regions)
    }

    async fn relay_brokers(&self, regions: &[Region], relays: &mut Relays) -> Result<(), UpError> {
        if self.options.relayed == Relayed::LinksAndBrokers {
            for region in regions {
                relays.start_brokers(&region.name, &region.broker).await?;
            }
        }
        Ok(())
    }
}

async fn wait_until_ready(
    ready: &ReadyCheck,
    lab: &Manifest,
    progress: &dyn Progress,
) -> Result<(), UpError> {
    progress.begin("Waiting until all regions see each other", 1);
    let missing = Mutex::new(String::new());
    let agreed = wait::until(READY_LIMIT, async || match ready(lab.clone()).await {
        Ok(()) => Some(()),
        Err(reason) => {
            *missing.lock().unwrap_or_else(PoisonError::into_inner) = reason;
            None
        }
    });
    let agreed = agreed.await;
    let missing = missing.into_inner().unwrap_or_else(PoisonError::into_inner);
    agreed.ok_or(UpError::NotWhole { limit: READY_LIMIT, missing })
}
