//! Switches an installed gateway to a signed list.
//!
//! The list replaces the names, CAs and callers' CRLs in the configuration. Whatever it lacks would end
//! in silence: a region would be cut off, or a revoked user admitted again. So the list is first
//! compared with all that the gateway has in force.

use std::{collections::BTreeSet, path::Path};

use antiphon_admin::regions::{Description, Revocable, denied};
use antiphon_core::RegionId;
use antiphon_gateway::{config::Config, vouch::VouchedCallers};
use toml_edit::{DocumentMut, TableLike};

use crate::{
    Failure,
    identity::files::{all_cas, issuing_cas, read_cas},
    installer::{
        document::{entries_mut, get_mut, remove_texts, table_mut, texts},
        folder,
        read::{
            join::{Join, has_host},
            teams,
        },
        stop,
    },
    output::CommandLine,
};

/// Removes the settings that the list replaces, and the seeds that match. `[link] tls.crl` stays in
/// force.
pub(super) fn leave_trust_to_list(document: &mut DocumentMut, is_listed: impl Fn(&str) -> bool) {
    if let Some(identity) = table_mut(document, &["identity"]) {
        for key in ["names", "cas", "unnamed"] {
            identity.remove(key);
        }
        if identity.is_empty() {
            document.remove("identity");
        }
    }
    remove_texts(get_mut(document, &["link", "seeds"]), is_listed);
    for entry in entries_mut(get_mut(document, &["vouch", "callers"])) {
        if can_use_listed_cas(entry) {
            entry.remove("ca");
            entry.remove("crl");
        }
    }
}

/// Returns false for an entry that is only valid with CAs of its own.
fn can_use_listed_cas(entry: &dyn TableLike) -> bool {
    let has_tokens = entry.contains_key("issuers") || entry.contains_key("trusted_signers");
    let renames_several =
        texts(entry.get("from")).len() > 1 && texts(entry.get("as")) != [teams::SAME_NAMES];
    !has_tokens && !renames_several
}

/// Fails, with the cure for each gap, if the list lacks anything that the gateway has in force.
pub(super) fn require_complete(join: &Join, installed: &Config) -> Result<(), Failure> {
    let file = join.file.display();
    let (listed, ours) = (join.list.fabric_name(), &installed.fabric);
    if listed != ours {
        return Err(stop(format_args!(
            "--join: {file} is for the fabric {listed}, expected {ours}"
        )));
    }
    let entries: Vec<_> = installed.vouch.iter().flat_map(|it| &it.settings().callers).collect();
    let mut regions: BTreeSet<_> = installed.naming.names.keys().collect();
    regions.extend(entries.iter().flat_map(|entry| &entry.from).chain([&installed.region]));
    let mut gaps = Gaps { join, lines: Vec::new() };
    for region in regions {
        let Some(description) = join.list.member_description(region) else {
            gaps.add_region(region);
            continue;
        };
        gaps.compare_gateways(region, description, installed)?;
        for entry in entries.iter().filter(|entry| entry.from.contains(region)) {
            gaps.compare_callers(region, description, entry)?;
        }
    }
    gaps.compare_removed_hosts(installed);
    if gaps.lines.is_empty() {
        return Ok(());
    }
    Err(stop(format_args!(
        "--join: {file} lacks what is in force here. Run these commands where the operator's key is, \
         with a copy of the files, and then use the changed list on all gateways:\n{}\nNothing was changed",
        gaps.lines.join("\n")
    )))
}

/// The differences between a list and a gateway's configuration.
struct Gaps<'a> {
    join: &'a Join,
    /// For each difference, its description and the command that ends it.
    lines: Vec<String>,
}

impl Gaps<'_> {
    fn add(&mut self, gap: &str, cure: CommandLine) {
        let line = format!("  {gap}:\n    {}", cure.option("--list", self.join.file.display()));
        if !self.lines.contains(&line) {
            self.lines.push(line);
        }
    }

    fn add_region(&mut self, region: &RegionId) {
        let list = &self.join.list;
        if list.latest_description(region).is_some() && !list.is_removed(region) {
            let sign = CommandLine::new("antiphon region sign").value(self.join.file.display());
            self.lines.push(format!("  the entry of {region} is not signed yet:\n    {sign}"));
            return;
        }
        self.add(
            &format!(
                "it lacks the region {region}, whose request antiphon region request makes there"
            ),
            CommandLine::new("antiphon region add").value(format_args!("{region}.request")),
        );
    }

    fn compare_gateways(
        &mut self,
        region: &RegionId,
        description: &Description,
        installed: &Config,
    ) -> Result<(), Failure> {
        let trust = &installed.link.tls.files;
        let file = trust.region_cas.get(region.as_str()).unwrap_or(&trust.ca);
        // The file may also contain the CAs of other regions, so one CA in common is enough.
        let listed = all_cas(&(description.ca.clone() + &description.issuers));
        if !issuing_cas(&read_cas(file)?).iter().any(|ca| listed.contains(ca)) {
            self.add(
                &format!("it lacks the CA of {region}"),
                update(region).option("--ca", file.display()),
            );
        }
        // Without any host name, the URIs in the certificates identify the region's gateways.
        if description.host_names().next().is_none() {
            return Ok(());
        }
        for name in installed.naming.names.get(region).into_iter().flatten() {
            if !has_host(description, name) {
                self.add(
                    &format!("it lacks {name} in {region}"),
                    update(region).option("--name", name),
                );
            }
        }
        Ok(())
    }

    fn compare_callers(
        &mut self,
        region: &RegionId,
        description: &Description,
        entry: &VouchedCallers,
    ) -> Result<(), Failure> {
        let Some(file) = &entry.trust.ca else { return Ok(()) };
        let cas = read_cas(file)?;
        let listed = all_cas(description.callers_ca.as_deref().unwrap_or_default());
        if !issuing_cas(&cas).iter().all(|ca| listed.contains(ca)) {
            let cure = update(region).option("--callers-ca", file.display());
            self.add(&format!("it lacks the CA of the callers of {region}"), cure);
        }
        // The CRLs are read with the installed CAs, so that one run names all gaps.
        let in_force = Description { ca: cas, ..Description::default() };
        entry.trust.crl.iter().try_for_each(|crl| self.compare_crl(region, crl, &in_force))
    }

    fn compare_crl(
        &mut self,
        region: &RegionId,
        file: &Path,
        cas: &Description,
    ) -> Result<(), Failure> {
        let revoked = Revocable::listed(&folder::read(file)?, cas)
            .map_err(|error| stop(format_args!("{}: {error}", file.display())))?;
        let known = self.join.list.all_revoked(region);
        if revoked.iter().any(|certificates| !certificates.without(&known).is_empty()) {
            let revoke = CommandLine::new("antiphon region revoke").value(region);
            self.add(
                &format!("it lacks revocations of {region}"),
                revoke.option("--crl", file.display()),
            );
        }
        Ok(())
    }

    /// Finds the hosts that `--remove` has blocked here, perhaps after a theft, and the list admits.
    fn compare_removed_hosts(&mut self, installed: &Config) {
        let join = self.join;
        for (region, description) in join.list.members() {
            let revoked = denied(&join.list.all_revoked(region)).hosts;
            let is_blocked = |host: &String| {
                installed.removed.contains(host)
                    && !revoked.contains(host)
                    && !installed.naming.names.values().flatten().any(|name| name == host)
            };
            let gateways = description.gateways.iter();
            let gateways =
                gateways.filter(|(_, listed)| listed.host.as_ref().is_some_and(is_blocked));
            let gateways =
                gateways.map(|(name, _)| update(region).option("--remove-gateway", name));
            let names = description.names.iter().filter(|name| is_blocked(name));
            for cure in
                gateways.chain(names.map(|name| update(region).option("--remove-name", name)))
            {
                self.add(&format!("it admits a host of {region} that was removed here"), cure);
            }
        }
    }
}

fn update(region: &RegionId) -> CommandLine {
    CommandLine::new("antiphon region update").value(region)
}
