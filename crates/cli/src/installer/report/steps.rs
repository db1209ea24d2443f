//! The steps that remain on other machines, in the order that loses no message.
//!
//! All running gateways must admit a new one before it starts. Otherwise they drop the answers to its
//! requests, and its own answers that a third region carries.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{DialCause, Settings, Setup};
use antiphon_core::{Endpoint, RegionId};

use super::commands::{SEPARATE_TEAMS, admit, have_one_ca, peer_command, teams_option};
use crate::{
    identity::holder::LINK_PORT,
    installer::{
        AGAIN,
        apply::Running,
        folder::ca_name,
        links::{Link, linked_addresses},
        read::{peer_ca::EXPORT, peering::Peering},
        removal::plain_host,
    },
    output::{CommandLine, human},
};

/// Returns the paragraphs that name each machine that needs a command.
pub(crate) fn describe(peering: &Peering, running: &Running) -> Vec<String> {
    let steps = Steps { peering, running };
    let mut paragraphs = steps.for_running_gateways();
    let leaves_region_expected = !paragraphs.is_empty() && !peering.removal.regions.is_empty();
    let installations = steps.for_new_gateways();
    let has_order = !paragraphs.is_empty() && !installations.is_empty();
    paragraphs.extend(installations);
    if has_order {
        let numbered = (1..).zip(paragraphs).map(|(number, step)| format!("{number}. {step}"));
        let order = "Take these steps in this order, or replies can be lost:".to_owned();
        paragraphs = [order].into_iter().chain(numbered).collect();
    }
    if leaves_region_expected {
        paragraphs.push(format!(
            "Until then, these gateways still expect {}. Antiphon's client exits with 2 there while a \
             region is missing.",
            human::list(&peering.removal.regions)
        ));
    }
    if running.links.iter().any(|link| steps.may_be_uninstalled(link)) {
        paragraphs.push(format!(
            "If you gave a wrong host, run here: {AGAIN} --remove WRONG --peer REGION=RIGHT"
        ));
    }
    let linked = linked_addresses(&running.report, &peering.region).len();
    if peering.previous.is_none() && linked < peering.site.siblings.len() {
        paragraphs.push(for_siblings(peering, running));
    }
    paragraphs
}

/// Returns the step that installs the siblings, with the options that the operator may not have typed.
fn for_siblings(peering: &Peering, running: &Running) -> String {
    let Peering { region, site, options, .. } = peering;
    let hosts = site.siblings.iter().filter(|host| !running.others.contains_key(*host));
    let mut text = format!(
        "Repeat the command that you just ran on the other brokers of {region}: {}",
        human::list(hosts)
    );
    if !options.own_cas.is_empty() {
        text += &format!("\nThere too, give {}", teams_option(peering));
    }
    let name = options.certname(&site.host);
    if name != site.host {
        text += &format!("\nThere, add --sibling {name}");
    }
    text
}

struct Steps<'a> {
    peering: &'a Peering,
    running: &'a Running,
}

impl<'a> Steps<'a> {
    /// Returns the steps that make the running gateways admit the new ones, and drop the removed ones.
    fn for_running_gateways(&self) -> Vec<String> {
        // The machines that need the same command share a step.
        let mut hosts_by_command = BTreeMap::<_, Vec<&str>>::new();
        let mut by_hand = Vec::new();
        for (region, host) in self.peering.other_hosts() {
            let mut lacking = self.lacking_at(region, host);
            if self.needs_installation(host) {
                lacking.clear();
            }
            let surplus = self.surplus_at(host);
            if lacking.is_empty() && surplus.is_empty() {
                continue;
            }
            if self.settings_of(host).is_some_and(|settings| settings.setup() != Setup::Installer) {
                let place = format!(
                    "the configuration of {host}, which the installer has not written: see docs/regions.md"
                );
                if !surplus.is_empty() {
                    by_hand.push(format!("Remove {} from {place}", human::list(surplus)));
                }
                if !lacking.is_empty() {
                    by_hand.push(format!("Add {} to {place}", human::list(lacking)));
                }
                continue;
            }
            // A gateway finds a new broker of its own cluster in Choria's files.
            lacking.remove(region);
            // A renamed region must be removed and added in one run.
            let removing = surplus
                .iter()
                .fold(CommandLine::new(AGAIN), |line, name| line.option("--remove", name));
            let mut command =
                lacking.iter().fold(removing, |line, new| admit(line, self.peering, new, region));
            if lacking.iter().any(|new| !have_one_ca(self.peering, new, region)) {
                // A gateway that has separated the teams would refuse `--same-team`.
                let is_separate = self.settings_of(host).is_some_and(|it| it.separate_teams);
                let option = if is_separate { SEPARATE_TEAMS } else { teams_option(self.peering) };
                command = command.words(option);
            }
            let files = self.ca_files(lacking, region);
            hosts_by_command.entry((command.as_str().to_owned(), files)).or_default().push(host);
        }
        let steps = hosts_by_command.into_iter().map(|((command, files), hosts)| {
            format!("{files}As root on {}, run:\n  {command}", human::list(hosts))
        });
        steps.chain(by_hand).collect()
    }

    /// Returns a step for each region with machines that need the whole command.
    fn for_new_gateways(&self) -> Vec<String> {
        let mut by_region = BTreeMap::<&RegionId, Vec<&Link>>::new();
        for link in self.running.links.iter().filter(|link| self.needs_whole_command(link)) {
            by_region.entry(&link.region).or_default().push(link);
        }
        let steps = by_region.into_iter().map(|(region, links)| {
            let mut text = format!(
                "{}As root on {}, run:\n  {}",
                self.ca_files(self.peering.regions(), region),
                human::list(links.iter().map(|link| link.address.host())),
                peer_command(self.peering, region)
            );
            for Link { address, .. } in links.iter().filter(|link| link.address.port() != LINK_PORT)
            {
                text += &format!("\nOn {}, add: --advertise {address}", address.host());
            }
            if links.iter().any(|link| link.failure() == Some(DialCause::Unreachable)) {
                text += "\nIf no connection may come in there, add: --behind-firewall";
            }
            text
        });
        steps.collect()
    }

    /// Returns the regions with a new host that the gateway on this machine does not admit.
    fn lacking_at(&self, region: &RegionId, host: &str) -> BTreeSet<&'a RegionId> {
        let is_lacking = |link: &&Link| {
            let is_added = self.peering.is_new(&link.region, &link.address);
            match self.settings_of(host) {
                Some(settings) => {
                    (is_added || self.may_be_uninstalled(link)) && !admits(settings, region, link)
                }
                // A machine that does not answer is taken to be as this one was before.
                None => is_added && self.peering.previous.is_some(),
            }
        };
        let others = self.running.links.iter().filter(|link| link.address.host() != host);
        // The hosts of a region that this run adds are installed together, with one command.
        let is_new_region = self.peering.previous.as_ref().is_some_and(|last| {
            *region != self.peering.region && !last.options.peers.contains_key(region)
        });
        let others = others.filter(|link| !(is_new_region && link.region == *region));
        others.filter(is_lacking).map(|link| &link.region).collect()
    }

    /// Returns the names in `--remove` that the gateway on this machine still has.
    fn surplus_at(&self, host: &str) -> Vec<&'a str> {
        let Peering { removal, options, .. } = self.peering;
        // The hosts of a renamed region are added again, and start afresh under the new name.
        let is_new = |(region, address): (&RegionId, &Endpoint)| {
            let known =
                self.peering.previous.as_ref().and_then(|last| last.options.peers.get(region));
            address.host() == host && !known.is_some_and(|known| known.contains(address))
        };
        if removal.hosts.contains(host) || options.gateways().any(is_new) {
            return Vec::new();
        }
        let is_surplus = |name: &&str| match self.settings_of(host) {
            Some(settings) => has_name(settings, name),
            // A machine that was never installed would refuse `--remove`. That is likely while the
            // operator corrects a host, but not when a whole region is retired.
            None if self.needs_installation(host) => removal.regions.contains(*name),
            None => true,
        };
        removal.given.iter().map(String::as_str).filter(is_surplus).collect()
    }

    fn settings_of(&self, host: &str) -> Option<&'a Settings> {
        self.running.others.get(host).map(|report| &report.daemon.settings)
    }

    fn needs_installation(&self, host: &str) -> bool {
        let mut links = self.running.links.iter();
        links.any(|link| link.address.host() == host && self.needs_whole_command(link))
    }

    fn needs_whole_command(&self, link: &Link) -> bool {
        self.may_be_uninstalled(link)
            || matches!(link.failure(), Some(DialCause::OurCaRejected | DialCause::OurNameRejected))
    }

    /// Returns true if the host seems to have no gateway yet. A new name that is wrong, but exists in
    /// DNS, looks the same.
    fn may_be_uninstalled(&self, link: &Link) -> bool {
        link.failure() == Some(DialCause::NotListening)
            || (link.failure() == Some(DialCause::Unreachable)
                && self.peering.is_new(&link.region, &link.address))
    }

    /// Returns the lines that supply the brokers of the region `at` with the CAs of these regions.
    fn ca_files<'r>(
        &self,
        regions: impl IntoIterator<Item = &'r RegionId>,
        at: &RegionId,
    ) -> String {
        let mut text = String::new();
        for region in regions.into_iter().filter(|region| !have_one_ca(self.peering, region, at)) {
            text += &format!(
                "On the Puppet Server of {region}, create this file, which has no secrets, and copy it to the brokers of {at}:\n  {EXPORT} > {}\n",
                ca_name(region)
            );
        }
        text
    }
}

/// Returns true if a gateway with these settings has a region or a host of this name.
fn has_name(settings: &Settings, name: &str) -> bool {
    let mut hosts = settings.seeds.iter().chain(&settings.named_hosts);
    settings.named_regions.iter().any(|region| region.as_str() == name)
        || hosts.any(|host| plain_host(host) == plain_host(name))
}

/// Returns true if a gateway of `region` with these settings admits the host of a link.
fn admits(settings: &Settings, region: &RegionId, link: &Link) -> bool {
    let has_host =
        |names: &[String]| names.iter().any(|name| plain_host(name) == link.address.host());
    if settings.named_hosts.is_empty() {
        // A signed list or URIs decide there, which no command of the installer changes.
        true
    } else if link.region == *region {
        has_host(&settings.named_hosts)
    } else if settings.setup() == Setup::Manual {
        // A file that is written by hand needs no seed for each host.
        settings.named_regions.contains(&link.region)
    } else {
        has_host(&settings.seeds)
    }
}
