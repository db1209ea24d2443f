//! `--join` on Choria's broker, and at an installed gateway: makes the configuration use the list,
//! and vouch for the listed callers that the nodes do not know.

use std::path::absolute;

use antiphon_admin::regions::Unlisted;
use antiphon_core::RegionId;
use antiphon_gateway::config::{self, Config};
use antiphon_text::Text;
use toml_edit::{Item, value};

use super::{
    Plan, Run,
    conversion::{self, leave_trust_to_list},
    parse_generated,
    peering_text::vouch_keys,
    text::{LISTED_CALLERS, regions_section},
};
use crate::{
    Failure,
    identity::files::{all_cas, read_list},
    installer::{
        AGAIN, Args,
        document::{forget_positions, get, get_mut, list, set, set_in, texts},
        folder::{self, FileCopy, Role},
        read::{join::Join, peering::Peering, teams},
        removal::plain_host,
        show_problems, stop,
    },
    output::human,
};

impl Plan<'_> {
    /// Plans the changes of `--join`. `peering` is `None` if Choria's files were not read.
    pub(super) fn use_list(
        &mut self,
        args: &Args,
        join: &Join,
        peering: Option<&Peering>,
    ) -> Result<(), Failure> {
        if let (Some(peering), Run::First | Run::Afresh) = (peering, self.run) {
            self.start_with_list(args, join, peering)?;
        } else {
            self.require_values(&["link", "seeds"], &args.seed)?;
            self.require_values(&["link", "peers"], &args.hub)?;
            let installed = self.installed_config()?;
            if self.has_list() {
                require_same_signers(join, &installed)?;
            } else {
                conversion::require_complete(join, &installed)?;
                self.adopt_list(join)?;
            }
        }
        self.vouch_for_new_regions(args, join, peering)
    }

    fn installed_config(&self) -> Result<Box<Config>, Failure> {
        let file = self.folder.file(folder::CONFIG);
        config::check(&file).map(Box::new).map_err(|problems| {
            show_problems(&problems);
            stop(format_args!("--join: first correct {}, or run {AGAIN} alone", file.display()))
        })
    }

    fn start_with_list(
        &mut self,
        args: &Args,
        join: &Join,
        peering: &Peering,
    ) -> Result<(), Failure> {
        let Peering { region, gateway, site, .. } = peering;
        let listed = join.require(region, gateway, &site.sources.certificate)?;
        let has_no_address = listed.is_some_and(|listed| listed.address.is_none());
        // An address from an option shows that the gateway can be dialled after all.
        if !args.hub.is_empty() || (has_no_address && args.advertise.is_none()) {
            self.set_behind_firewall();
        }
        self.adopt_list(join)?;
        self.find_siblings(&join.list, region, peering.advertise.port());
        let mut seeds = args.seed.clone();
        if !args.hub.is_empty() {
            set_in(&mut self.document, "link", "site", &value(true));
            set_in(&mut self.document, "link", "peers", &list(&args.hub));
            if seeds.is_empty() {
                args.hub
                    .iter()
                    .try_for_each(|hub| join.addresses(hub).map(|all| seeds.extend(all)))?;
            }
        }
        if !seeds.is_empty() {
            set_in(&mut self.document, "link", "seeds", &list(seeds));
        }
        Ok(())
    }

    /// Makes the list the only source of trust. All of it takes effect in one reload.
    fn adopt_list(&mut self, join: &Join) -> Result<(), Failure> {
        // A site learns its role from its seeds, so it keeps them.
        let is_site = get(&self.document, &["link", "site"]).and_then(Item::as_bool) == Some(true);
        // A gateway that was down when the list was made is in it without an address.
        let is_listed = |seed: &str| {
            let host = plain_host(seed);
            let mut gateways = join.list.members().flat_map(|(_, region)| region.gateways.values());
            gateways.any(|listed| match &listed.address {
                Some(address) => address.to_string().eq_ignore_ascii_case(seed),
                None => listed.host.as_deref().map(plain_host).as_ref() == Some(&host),
            })
        };
        leave_trust_to_list(&mut self.document, |seed| !is_site && is_listed(seed));
        let section = regions_section(folder::LIST.as_ref(), join.list.signers(), Unlisted::Refuse);
        let section = parse_generated(&format!("\n{section}"))?;
        set(self.document.as_table_mut(), "regions", section.get("regions"));
        self.copies.push(FileCopy::new(folder::LIST, &absolute(&join.file)?, Role::Public));
        Ok(())
    }

    /// Adds callers to `[vouch]`, always with new names. Only a new gateway, or one that is given its
    /// first privileged certificate, gets the entry that also covers future regions.
    fn vouch_for_new_regions(
        &mut self,
        args: &Args,
        join: &Join,
        peering: Option<&Peering>,
    ) -> Result<(), Failure> {
        let has_section = self.document.contains_key("vouch");
        let gets_key = !has_section && args.vouch_key.is_some();
        let regions = self.regions_to_vouch_for(join, peering)?;
        if regions.is_empty() && !gets_key {
            return Ok(());
        }
        if !has_section && !gets_key && peering.is_none() {
            self.warnings.push(format!(
                "the nodes here ignore the callers of {}, who have another CA: to vouch for them, add \
                 --vouch-certificate FILE --vouch-key FILE",
                human::list(regions)
            ));
            return Ok(());
        }
        let mut text = vouch_keys(peering.map(|peering| &peering.site.choria));
        if gets_key || self.run != Run::Later {
            text += LISTED_CALLERS;
        } else {
            text.extend(regions.iter().map(callers_entry));
        }
        let generated = parse_generated(&text)?;
        if has_section {
            self.append_callers(get(&generated, &["vouch", "callers"]));
        } else {
            set(self.document.as_table_mut(), "vouch", generated.get("vouch"));
        }
        Ok(())
    }

    /// Returns the listed regions whose callers have a CA that the nodes lack, and no entry yet.
    fn regions_to_vouch_for(
        &mut self,
        join: &Join,
        peering: Option<&Peering>,
    ) -> Result<Vec<RegionId>, Failure> {
        let mut covered = vec![texts(self.document.get("region")).concat()];
        for entry in self.callers() {
            let from = entry.get("from");
            // The only text that this key may have is "listed".
            if from.is_some_and(Item::is_str) {
                return Ok(Vec::new());
            }
            covered.extend(texts(from).into_iter().map(str::to_owned));
        }
        // If a region of `--peer-ca` has no entry, the operator has deleted it.
        covered.extend(peering.iter().flat_map(|it| &it.options.own_cas).map(RegionId::to_string));
        let own = match peering {
            Some(peering) => folder::read(&peering.site.sources.ca)?,
            None => self.folder.read_or_empty(folder::CA)?,
        };
        let own = all_cas(&Text::decode(&own).content);
        let foreign = join.list.members().filter(|(region, description)| {
            let callers = all_cas(description.callers_ca.as_deref().unwrap_or_default());
            !callers.iter().all(|ca| own.contains(ca))
                && !covered.iter().any(|name| name == region.as_str())
        });
        Ok(foreign.map(|(region, _)| region.clone()).collect())
    }

    fn append_callers(&mut self, new: Option<&Item>) {
        let Some(entries) = get_mut(&mut self.document, &["vouch", "callers"]) else { return };
        for mut entry in new.and_then(Item::as_array_of_tables).into_iter().flatten().cloned() {
            forget_positions(&mut entry);
            if let Some(tables) = entries.as_array_of_tables_mut() {
                tables.push(entry);
            } else if let Some(values) = entries.as_array_mut() {
                values.push(entry.into_inline_table());
            }
        }
    }
}

fn callers_entry(region: &RegionId) -> String {
    let names = teams::renamed(region.as_str());
    format!(
        "\n[[vouch.callers]]\nfrom = [\"{region}\"]\ncallers = [\"choria=*.mcollective\"]\nas = \"{names}\"\n"
    )
}

/// Fails unless the file is a version of the list that the gateway uses. It is not installed, because
/// the gateway gets all changes over its links.
fn require_same_signers(join: &Join, installed: &Config) -> Result<(), Failure> {
    let has_signers =
        installed.regions.as_ref().is_some_and(|it| it.signers == join.list.signers());
    if has_signers && installed.fabric == *join.list.fabric_name() {
        return Ok(());
    }
    // The command of the first installation stays valid after a change of the operators' keys.
    if let Some(file) = &installed.list_file
        && read_list(file)?.fingerprint() == read_list(&join.file)?.fingerprint()
    {
        return Ok(());
    }
    Err(stop(
        "--join: the gateway was installed with another list, which has other signers or another \
         fabric: give the result of antiphon region export, or use --force to start afresh",
    ))
}
