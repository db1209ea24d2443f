//! Starts one more region beside a running lab.

use std::fs;
use std::sync::Arc;

use super::{Start, make_keys, wait_until_ready};
use crate::lab::files::Files;
use crate::lab::keys::Plan;
use crate::lab::list::{List, any_gateway, vouch_for_listed};
use crate::lab::relays::{Place, Relays};
use crate::lab::{Options, Region, UpError};
use crate::manifest::Manifest;
use crate::pki::TokenFiles;
use crate::progress::Progress;
use crate::{names, node_config};

/// Starts a region with the next free name, admits it to the lab in [`Options::dir`], and adds it to
/// `lab.json`. It has its own CA if the other regions do.
pub(crate) async fn add_region(
    mut options: Options,
    progress: Arc<dyn Progress>,
) -> Result<Region, UpError> {
    let lab = Manifest::read(&options.dir)?;
    let is_free = |name: &String| !lab.regions.contains_key(name);
    let name = (0..=lab.regions.len()).map(names::region).find(is_free);
    let name = name.expect("there are more names than regions");
    options.regions = lab.regions.len() + 1;
    options.check()?;
    let Some(at) = any_gateway(&lab).filter(|_| options.gateways > 0) else {
        let most = Options::GATEWAYS_MAX;
        return Err(UpError::Number { what: "gateways", value: 0, least: 1, most });
    };
    let files = Files::create(&options.dir)?;
    let list = List::of(files.dir(), &options.program);
    options.own_cas = lab.pki.ca.parent() != Some(files.pki().as_path());
    options.gateway_settings = list.introduce(&lab).await?;
    if options.own_cas {
        options.gateway_settings.extend(toml::toml! { vouch = { callers = [] } });
        vouch_for_listed(&mut options.gateway_settings);
    }
    // An earlier region of this name has left the status files of its nodes.
    fs::remove_dir_all(files.region(&name)?.join(node_config::FOLDER)).ok();

    let user = TokenFiles { token: lab.client.token.clone(), seed: lab.client.seed.clone() };
    let mut plan = Plan::of(&options);
    (plan.regions, plan.user) = (vec![name.clone()], Some(user));
    let keys = make_keys(&plan, &files, Arc::clone(&progress)).await?;
    let start = Start { options: &options, files: files.clone(), keys, progress };
    let regions = start.brokers(plan.regions).await?;
    let places = start.places(&regions)?;
    let link = |at: &Place| (at.gateway.clone(), format!("localhost:{}", at.link.port()));
    let ca = start.keys(&name).pki.ca();
    let request = list.request(&name, &ca, places.iter().map(link).collect()).await?;
    list.add(&request, at).await?;
    let joined = start.join(regions, &places, lab.clone()).await;
    if joined.is_err() {
        // The name must be free for the next attempt. The first error is the one to report.
        list.expel(&name, at).await.ok();
    }
    joined
}

impl Start<'_> {
    /// Starts the gateways and nodes of the admitted region, and writes `lab.json`.
    async fn join(
        &self,
        mut regions: Vec<Region>,
        places: &[Place],
        mut lab: Manifest,
    ) -> Result<Region, UpError> {
        // The nodes come first, so that the gateways know them when they offer the region.
        self.nodes(&mut regions).await?;
        self.gateways_at(places, &mut regions, &mut Relays::default()).await?;
        let region = regions.pop().expect("one region was started");
        lab.regions.insert(region.name.clone(), region.entry());
        if let Some(ready) = &self.options.ready {
            wait_until_ready(ready, &lab, &*self.progress).await?;
        }
        let dir = self.files.dir();
        lab.write(dir).map_err(|source| UpError::write(dir, source))?;
        self.progress.end();
        Ok(region)
    }
}
