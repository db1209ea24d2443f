//! `antiphon region identity`: the list in the keys of a release that knows no list.

use std::{
    collections::BTreeMap,
    fmt::Write,
    path::{Path, PathBuf},
};

use antiphon_admin::regions::{Description, RegionList, Revoked};
use antiphon_core::RegionId;
use toml::Value;

use super::{files, source::VerifiedArgs};
use crate::{
    Exit, Failure,
    output::screen::{message, print},
};

/// The arguments of `antiphon region identity`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The directory for the CA files, whose names begin with listed-
    #[arg(long, value_name = "DIR")]
    folder: PathBuf,
    #[command(flatten)]
    source: VerifiedArgs,
}

/// The settings that replace the list.
#[derive(Default)]
struct Settings {
    cas: BTreeMap<String, String>,
    names: BTreeMap<String, Vec<String>>,
    seeds: Vec<String>,
    /// The files with the CAs of callers, by region.
    callers: BTreeMap<String, String>,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let loaded = args.source.load()?;
    let list = loaded.file.list();
    let folder = std::path::absolute(&args.folder)?;
    let mut settings = Settings::default();
    for region in list.regions() {
        let member = list.member_description(region).filter(|_| !loaded.refused.contains(region));
        if let Some(description) = member {
            settings.add(&folder, region, description, &list.all_revoked(region))?;
        }
        losses(&list, region, member)
            .iter()
            .for_each(|loss| message(format_args!("{loss} (warning)")));
    }
    print(&settings.text())?;
    Ok(Exit::Good)
}

/// Returns what the list states about a region, and these settings cannot.
fn losses(list: &RegionList, region: &RegionId, member: Option<&Description>) -> Vec<String> {
    let Some(description) = member else {
        return vec![format!(
            "region {region} is trusted again if [link] tls.ca, [[vouch.callers]] or a member has its CA"
        )];
    };
    let patterns = description.host_names().filter(|name| name.contains('*'));
    let mut losses: Vec<_> =
        patterns.map(|name| format!("{name}: add each such host of {region} to names")).collect();
    if !list.all_revoked(region).is_empty() {
        losses.push(format!(
            "the revocations of {region} need a CRL in [link] tls.crl and in [[vouch.callers]]"
        ));
    }
    losses
}

impl Settings {
    /// Adds a member, and writes its CAs to the folder.
    fn add(
        &mut self,
        folder: &Path,
        region: &RegionId,
        description: &Description,
        revoked: &Revoked,
    ) -> Result<(), Failure> {
        let write = |ending: &str, pem: &str| {
            let file = folder.join(format!("listed-{region}.{ending}.pem"));
            files::write(&file, pem).map(|()| file.display().to_string())
        };
        self.cas.insert(region.to_string(), write("ca", &description.ca)?);
        if let Some(pem) = &description.callers_ca {
            self.callers.insert(region.to_string(), write("callers", pem)?);
        }
        let is_valid = |name: &&str| !name.contains('*') && !revoked.hosts.contains(*name);
        let names: Vec<_> = description.host_names().filter(is_valid).map(str::to_owned).collect();
        if !names.is_empty() {
            self.names.insert(region.to_string(), names);
        }
        let trusted = description.gateways.iter().filter(|(id, _)| !revoked.gateways.contains(*id));
        self.seeds.extend(trusted.filter_map(|(_, it)| Some(it.address.as_ref()?.to_string())));
        Ok(())
    }

    fn text(self) -> String {
        let (cas, names, seeds) =
            (Value::from(self.cas), Value::from(self.names), Value::from(self.seeds));
        let mut text = format!(
            "[identity]\ncas = {cas}\nnames = {names}\n\n\
             # In [link], without the gateway's own address:\n# seeds = {seeds}\n\n\
             # In place of from = \"listed\", a [[vouch.callers]] entry for each other region, with its name in `as`:\n"
        );
        for (region, file) in self.callers {
            writeln!(text, "# from = [\"{region}\"], ca = {file:?}")
                .expect("writing to a string does not fail");
        }
        text
    }
}
