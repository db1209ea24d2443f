//! `antiphon region init`: the first list of a fabric.

use std::{collections::BTreeSet, path::PathBuf};

use antiphon_admin::regions::{
    Change, ListFile, RegionList, Request, SIGNATURES_MAX, Signers, Source, Unlisted,
};
use anyhow::anyhow;

use super::{
    change::draft,
    convert, files,
    keys::{self, KeyArgs, Keys},
    known::Known,
    neighbours,
};
use crate::{
    Exit, Failure, installer::regions_section, output::screen::message, source::admin::AdminArgs,
};

/// The arguments of `antiphon region init`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Files from `antiphon region request`, one for each region
    #[arg(value_name = "REQUEST", required_unless_present = "config")]
    requests: Vec<PathBuf>,
    /// Build the list from the regions that this gateway configuration trusts; run the command on
    /// the gateway
    #[arg(long, value_name = "FILE", conflicts_with = "requests")]
    config: Option<PathBuf>,
    /// The number of operators who must sign each change
    #[arg(long, value_name = "N", default_value_t = 1)]
    required: usize,
    #[command(flatten)]
    keys: KeyArgs,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let keys = args.keys.read_any()?;
    let signers = vec![args.signers(&keys)?];
    let requests = args.requests()?;
    let first = requests.first().ok_or_else(|| Failure::usage(anyhow!("no region to list")))?;
    let mut list = RegionList::new(first.fabric.clone(), signers.clone());
    let mut entries = Vec::new();
    for Request { fabric, region, description } in requests {
        if fabric != *list.fabric_name() {
            let expected = list.fabric_name();
            return Err(Failure::usage(anyhow!("{region} is for fabric {fabric}, not {expected}")));
        }
        if list.latest_description(&region).is_some() {
            return Err(Failure::usage(anyhow!("two requests are for region {region}")));
        }
        let description = neighbours::fit(&list, &region, description)?;
        let signed = draft(&list, &region, Change::Add(description))?;
        list.merge([signed.clone()], Source::Stored);
        entries.push(signed);
    }
    keys.sign(entries.iter_mut().collect(), &[], &signers)?;
    let file = ListFile { fabric: list.fabric_name().clone(), signers, entries, base: Vec::new() };
    Known::of(&file.fabric, args.admin.lab()).begin(&file.signers);
    files::print_list(&file)?;
    if let Some(reason) = file.entries.iter().find_map(|it| keys::refusal(&file.signers, it)) {
        message(format_args!("{reason}. Next, an operator runs: antiphon region sign FILE"));
    }
    if args.config.is_some() {
        let section = regions_section(
            format!("{}.regions", file.fabric).as_ref(),
            &file.signers,
            Unlisted::Allow,
        );
        message(format_args!(
            "Copy the signed list to all gateways, and run as root on each:\n  \
             antiphon config new --install --join FILE\n\
             Where you write the files by hand, add this instead, and reload them:\n\n{section}"
        ));
    }
    Ok(Exit::Good)
}

impl Args {
    fn signers(&self, own: &Keys) -> Result<Signers, Failure> {
        let keys: BTreeSet<_> = own.named().collect();
        if keys.is_empty() {
            return Err(Failure::usage(anyhow!("no operator: add --key FILE or --signer KEY")));
        }
        let (required, most) = (self.required, keys.len().min(SIGNATURES_MAX));
        if !(1..=most).contains(&required) {
            let text = format!("--required: expected 1 to {most} for these keys, found {required}");
            return Err(Failure::usage(anyhow!(text)));
        }
        Ok(Signers { keys, required, regions: None })
    }

    fn requests(&self) -> Result<Vec<Request>, Failure> {
        if let Some(config) = &self.config {
            return convert::requests(config, &self.admin);
        }
        let read = |file: &PathBuf| {
            let request = files::read_request(file)?;
            files::compare(file, &request.fingerprint(), None)?;
            Ok(request)
        };
        self.requests.iter().map(read).collect()
    }
}
