//! `antiphon region revoke` and `reinstate`.

use std::{collections::BTreeSet, path::PathBuf};

use antiphon_admin::regions::{
    Change, Description, Digest, RegionList, Revocable, Revoked, Room, SignedEntry,
};
use antiphon_core::{GatewayId, RegionId};
use antiphon_errors::with_sources;
use anyhow::anyhow;

use super::{
    change::{ChangeArgs, advise_unlisted, described, draft, require_gateway},
    crl,
    files::{self, invalid},
    known::Purpose,
    neighbours,
};
use crate::{
    Exit, Failure,
    output::{human, screen::message, text::clean_line},
};

/// The most characters of a revocation's note.
const NOTE_MAX: usize = 512;
/// The least number of digits by which an operator names a revocation.
const ID_DIGITS_MIN: usize = 8;

/// The things on a stolen gateway that the list cannot revoke, and what to do about each.
const REMAINING: [&str; 4] = [
    "its login at the broker: remove its user, token or certificate name there. Brokers read no \
     revocation lists, so it can still read requests, and take some of those for other regions. If \
     the broker accepts every certificate of its CA, block the machine's address there",
    "the privileged key of [vouch], which commands every node of the region: give the other \
     gateways a certificate with a new name, and let only that name match \
     plugin.choria.security.privileged_users at all nodes",
    "its certificate: revoke it at its CA, and the machine's login at Vault if it has one. If other \
     gateways share the certificate, give them a new key, and revoke the old one with --certificate",
    "its orders: look at antiphon halt list for halts that it gave or lifted",
];

/// The arguments of `antiphon region revoke`.
#[derive(Clone, Debug, clap::Args)]
#[command(mut_arg("gateway", |arg| arg.long("lab-gateway")))]
#[command(group = clap::ArgGroup::new("what").required(true).multiple(true))]
pub struct Args {
    /// The region of the gateway or certificate
    region: RegionId,
    /// Revoke this gateway's name and host, with every certificate for them; may be repeated
    #[arg(long = "gateway", value_name = "NAME", group = "what")]
    gateways: Vec<GatewayId>,
    /// Revoke the keys of the gateway or caller certificates in this file (PEM); may be repeated
    #[arg(long, value_name = "FILE", group = "what")]
    certificate: Vec<PathBuf>,
    /// Revoke the certificates in this CRL from the region's CA. With Puppet, `puppet config print
    /// cacrl` on the CA's machine shows its path
    #[arg(long, value_name = "FILE", group = "what")]
    crl: Option<PathBuf>,
    /// Also revoke the certificates in all other regions that trust the same CA
    #[arg(long)]
    all_regions: bool,
    /// The reason, which is stored in the list, where all regions can read it
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Continue even if the region, the gateway or the certificate's CA is not in the list
    #[arg(long)]
    unlisted: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

/// The arguments of `antiphon region reinstate`.
#[derive(Clone, Debug, clap::Args)]
pub struct ReinstateArgs {
    /// The region
    region: RegionId,
    /// The IDs of the revocations, as shown by `antiphon region list REGION`
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let mut results = Vec::new();
    let changed = args
        .change
        .make_all(&args.region, Purpose::Restrict, |list| args.plan(list, &mut results))?;
    if changed.list.is_none() {
        message("Nothing is revoked yet. Once the saved change is applied:");
    }
    results.iter().for_each(message);
    if !args.gateways.is_empty() {
        message(format_args!("If it was stolen, this remains to be done in {}:", args.region));
        for (number, what) in (1..).zip(REMAINING) {
            message(format_args!("  {number}. {what}"));
        }
    } else {
        message(
            "Brokers and nodes still accept revoked certificates. For what remains to be done, see \
             docs/security.md#shut-out-a-stolen-gateway and docs/security.md#shut-out-a-user",
        );
    }
    Ok(changed.exit)
}

impl Args {
    /// Returns the entries for all that is not revoked yet, and adds a line for each region to `results`.
    fn plan(
        &self,
        list: &RegionList,
        results: &mut Vec<String>,
    ) -> Result<Vec<SignedEntry>, Failure> {
        let none = Description::default();
        let description = match described(list, &self.region) {
            Err(failure) if !self.unlisted => return Err(advise_unlisted(failure)),
            found => found.unwrap_or(&none),
        };
        let certificates = self.certificates(description)?;
        let mut own = self.of_gateways(description, &list.all_revoked(&self.region))?;
        own.extend(unknown(certificates.iter(), list.all_revoked(&self.region)));
        let mut all = vec![(&self.region, own)];
        let mut open = Vec::new();
        for (other, theirs) in neighbours::others(list, &self.region) {
            let trusted = certificates.iter().filter(|it| it.is_trusted_by(theirs));
            let new = unknown(trusted.clone(), list.all_revoked(other));
            if self.all_regions && !new.is_empty() {
                trusted.into_iter().try_for_each(|it| require_effect(it, other, theirs))?;
                all.push((other, new));
            } else if !new.is_empty() {
                open.push(other);
            }
        }
        let mut entries = Vec::new();
        for (region, new) in all {
            if certificates.is_empty() && self.gateways.is_empty() {
                results.push(format!("{region}: 0 certificates newly revoked: the CRL is empty"));
                continue;
            }
            results.push(format!("{region}: {}", summary(&new)));
            let changes = new.into_iter().map(|revoked| Change::Revoke(self.with_reason(revoked)));
            let new =
                changes.map(|change| draft(list, region, change)).collect::<Result<Vec<_>, _>>()?;
            let mergers = make_room(list, region, &new, results)?;
            entries.extend(new.into_iter().chain(mergers));
        }
        results.extend((!open.is_empty()).then(|| {
            format!(
                "the same CA is listed for {}, where the certificates stay valid: add --all-regions \
                 (warning)",
                human::list(open)
            )
        }));
        Ok(entries)
    }

    /// Returns a revocation for each gateway of the options that is not `known` to be revoked.
    fn of_gateways(&self, of: &Description, known: &Revoked) -> Result<Vec<Revoked>, Failure> {
        let mut all = Vec::new();
        for gateway in self.gateways.iter().collect::<BTreeSet<_>>() {
            if !self.unlisted {
                require_gateway(of, &self.region, gateway).map_err(advise_unlisted)?;
            }
            let revoked = Revoked::gateway(gateway.clone(), Some(of));
            let has_hosts = of.host_names().next().is_some();
            // A certificate without a URI does not fix the name of its gateway.
            if has_hosts && revoked.hosts.is_empty() && self.certificate.is_empty() {
                let reason = "the list has no host for it, so a thief could use another name";
                return Err(Failure::usage(anyhow!("{gateway}: {reason}: add its --certificate")));
            }
            if !(known.gateways.contains(gateway) && revoked.hosts.is_subset(&known.hosts)) {
                all.push(revoked);
            }
        }
        Ok(all)
    }

    /// Reads the certificates of the options. Fails for any whose revocation would only seem to help.
    fn certificates(&self, of: &Description) -> Result<Vec<Revocable>, Failure> {
        let region = &self.region;
        let mut all = Vec::new();
        for file in &self.certificate {
            let found = Revocable::certificates(&files::read(file)?, of);
            for certificate in found.map_err(|error| invalid(file, with_sources(&error)))? {
                require_effect(&certificate, region, of)?;
                if !self.unlisted && !certificate.is_trusted_by(of) {
                    let name = clean_line(&certificate.name);
                    let reason = format_args!("{name}: no CA of region {region} has issued it");
                    return Err(advise_unlisted(invalid(file, reason)));
                }
                all.push(certificate);
            }
        }
        if let Some(file) = &self.crl {
            let text = files::read(file)?;
            let found = Revocable::listed(&text, of).map_err(|error| {
                let advice = "If that CA is below the region's, name a gateway's certificate with its \
                              chain in antiphon region update --certificate";
                invalid(file, format_args!("{}. {advice}", clean_line(&with_sources(&error))))
            })?;
            crl::show(file, &text);
            found.iter().try_for_each(|listed| require_effect(listed, region, of))?;
            all.extend(found);
        }
        Ok(all)
    }

    fn with_reason(&self, revoked: Revoked) -> Revoked {
        let parts = self.reason.iter().chain([&revoked.note]).filter(|part| !part.is_empty());
        let note = parts.cloned().collect::<Vec<_>>().join(": ");
        Revoked { note: note.chars().take(NOTE_MAX).collect(), ..revoked }
    }
}

/// Returns the mergers that the new revocations of a region need, and adds lines about its room to
/// `results`.
fn make_room(
    list: &RegionList,
    region: &RegionId,
    new: &[SignedEntry],
    results: &mut Vec<String>,
) -> Result<Vec<SignedEntry>, Failure> {
    let mergers = list.mergers_to_make_room_for(region, new);
    let merged: usize = mergers.iter().map(|merger| merger.merges.len()).sum();
    if merged > 0 {
        results.push(format!(
            "{region}: {merged} earlier revocations are merged to make room, and stay in force"
        ));
    }
    let lasting = list.revocation_space_usage(region).merged;
    if lasting >= Room::SHORT {
        results.push(format!(
            "{region}: revocations use {lasting} % of their room even when merged: see \
             docs/reference/signed-list.md#room-for-revocations (warning)"
        ));
    }
    mergers.into_iter().map(|merger| draft(list, region, Change::Revoke(merger))).collect()
}

/// Returns the revocations for those certificates that are not `known` to be revoked, each once.
fn unknown<'a>(
    certificates: impl Iterator<Item = &'a Revocable>,
    mut known: Revoked,
) -> Vec<Revoked> {
    let mut all = Vec::new();
    for certificate in certificates {
        let new = certificate.without(&known);
        new.iter().for_each(|revoked| known.extend(revoked));
        all.extend(new);
    }
    all
}

/// Fails for a CA that the entry of a region contains, because gateways trust it whatever is revoked.
fn require_effect(revoked: &Revocable, region: &RegionId, of: &Description) -> Result<(), Failure> {
    let Some(ca) = revoked.listed_ca(of) else { return Ok(()) };
    Err(Failure::usage(anyhow!(
        "revoking {} has no effect, because it is a listed CA of {region}: replace it with antiphon \
         region update {region} --ca FILE or --callers-ca FILE",
        clean_line(&ca)
    )))
}

fn summary(new: &[Revoked]) -> String {
    let count = |noun, of: fn(&Revoked) -> usize| {
        let count: usize = new.iter().map(of).sum();
        (count > 0).then(|| human::count(count as u64, noun))
    };
    let certificates =
        |it: &Revoked| it.keys.len() + it.serials.values().map(BTreeSet::len).sum::<usize>();
    let counts = [count("gateway", |it| it.gateways.len()), count("certificate", certificates)];
    if new.is_empty() {
        return "0 certificates newly revoked: the list contains all of them already".to_owned();
    }
    format!("{} newly revoked", human::list(counts.into_iter().flatten()))
}

pub(super) fn reinstate(args: &ReinstateArgs) -> Result<Exit, Failure> {
    let region = &args.region;
    let changed = args.change.make(region, Purpose::Build, |list| {
        let ids = args.ids.iter().map(|typed| revocation(list, region, typed));
        Ok(Change::Reinstate(ids.collect::<Result<BTreeSet<_>, _>>()?))
    })?;
    Ok(changed.exit)
}

/// Returns the one revocation whose id begins with `typed`.
fn revocation(list: &RegionList, region: &RegionId, typed: &str) -> Result<Digest, Failure> {
    let ids = list.active_revocations(region).map(|signed| signed.id);
    let found: Vec<Digest> = ids.filter(|id| id.to_string().starts_with(typed)).collect();
    match found.as_slice() {
        [id] if typed.len() >= ID_DIGITS_MIN => Ok(*id),
        _ => Err(Failure::usage(anyhow!(
            "{typed} is not the id of one revocation: see antiphon region list {region}"
        ))),
    }
}
