//! `antiphon region revoke` and `reinstate`.

use std::{collections::BTreeSet, path::PathBuf};

use antiphon_admin::regions::{self, Change, Description, Digest, RegionList, Revoked};
use antiphon_core::{GatewayId, RegionId};
use antiphon_errors::with_sources;
use anyhow::anyhow;

use super::{
    change::{ChangeArgs, advise_unlisted, described, require_gateway},
    files::{self, invalid},
};
use crate::{Exit, Failure, output::screen::message};

/// The least number of digits by which an operator names a revocation.
const ID_DIGITS_MIN: usize = 8;

/// The things on a stolen gateway that the list cannot revoke, and what to do about each.
const REMAINING: [&str; 4] = [
    "its login at the broker: remove its user, token or certificate name there. Brokers read no \
     revocation lists, so it can still read requests, and take some of those for other regions",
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
    /// Revoke the key of this certificate of a gateway or caller (PEM); may be repeated
    #[arg(long, value_name = "FILE", group = "what")]
    certificate: Vec<PathBuf>,
    /// Revoke the certificates in this revocation list of the region's CA
    #[arg(long, value_name = "FILE", group = "what")]
    crl: Option<PathBuf>,
    /// Accept a region, a gateway or a certificate's CA that is not in the list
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
    /// The ids of revocations, as `antiphon region list REGION` shows them
    #[arg(required = true, value_name = "ID")]
    ids: Vec<String>,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let changed = args.change.make(&args.region, |list| {
        let mut all = args.in_crl(list)?;
        all.extend(Some(args.named(list)?).filter(|named| !named.is_empty()));
        if all.is_empty() {
            message("the list contains all certificates of this revocation list already");
        }
        Ok(all.into_iter().map(Change::Revoke).collect())
    })?;
    if !args.gateways.is_empty() {
        message(format_args!("If it was stolen, this remains to be done in {}:", args.region));
        for (number, what) in (1..).zip(REMAINING) {
            message(format_args!("  {number}. {what}"));
        }
    } else {
        message(
            "Brokers and nodes still accept revoked certificates. For what remains to be done, see \
             docs/regions.md#shut-out-a-stolen-gateway and #shut-out-a-user",
        );
    }
    Ok(changed.exit)
}

impl Args {
    /// Returns the revocation of the gateways and certificates that the options name.
    fn named(&self, list: &RegionList) -> Result<Revoked, Failure> {
        if !self.unlisted {
            let listed = described(list, &self.region).and_then(|it| self.require_listed(it));
            listed.map_err(advise_unlisted)?;
        }
        let description = list.description(&self.region);
        let mut revoked = Revoked::default();
        for gateway in &self.gateways {
            let of_gateway = Revoked::gateway(gateway.clone(), description);
            let has_hosts = description.is_some_and(|it| it.host_names().next().is_some());
            // A certificate without a URI does not fix the name of its gateway.
            if has_hosts && of_gateway.hosts.is_empty() && self.certificate.is_empty() {
                let reason = "the list has no host for it, so a thief could use another name";
                return Err(Failure::usage(anyhow!("{gateway}: {reason}: add its --certificate")));
            }
            revoked.extend(&of_gateway);
        }
        for file in &self.certificate {
            let of_file = regions::revoke_certificate(&files::read(file)?);
            revoked.extend(&of_file.map_err(|error| invalid(file, with_sources(&error)))?);
        }
        Ok(revoked)
    }

    /// Fails for what the region does not have, because revoking it would only seem to help.
    fn require_listed(&self, description: &Description) -> Result<(), Failure> {
        let region = &self.region;
        for gateway in &self.gateways {
            require_gateway(description, region, gateway)?;
        }
        for file in &self.certificate {
            let callers_ca = description.callers_ca.as_deref().unwrap_or_default();
            if !files::is_issued_by(file, &description.ca)?
                && !files::is_issued_by(file, callers_ca)?
            {
                return Err(invalid(file, format_args!("no CA of region {region} has issued it")));
            }
        }
        Ok(())
    }

    fn in_crl(&self, list: &RegionList) -> Result<Vec<Revoked>, Failure> {
        let Some(file) = &self.crl else { return Ok(Vec::new()) };
        let (description, known) = (described(list, &self.region)?, list.revoked(&self.region));
        regions::revoke_listed(&files::read(file)?, description, &known)
            .map_err(|error| invalid(file, with_sources(&error)))
    }
}

pub(super) fn reinstate(args: &ReinstateArgs) -> Result<Exit, Failure> {
    let region = &args.region;
    let changed = args.change.make(region, |list| {
        let ids = args.ids.iter().map(|typed| revocation(list, region, typed));
        Ok(vec![Change::Reinstate(ids.collect::<Result<BTreeSet<_>, _>>()?)])
    })?;
    Ok(changed.exit)
}

/// Returns the one revocation whose id begins with `typed`.
fn revocation(list: &RegionList, region: &RegionId, typed: &str) -> Result<Digest, Failure> {
    let ids = list.revocations(region).map(|signed| signed.id);
    let found: Vec<Digest> = ids.filter(|id| id.to_string().starts_with(typed)).collect();
    match found.as_slice() {
        [id] if typed.len() >= ID_DIGITS_MIN => Ok(*id),
        _ => Err(Failure::usage(anyhow!(
            "{typed} is not the id of one revocation: see antiphon region list {region}"
        ))),
    }
}
