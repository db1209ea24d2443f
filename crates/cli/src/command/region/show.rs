//! `antiphon region list`.

use antiphon_core::RegionId;

use super::{change::unknown_region, source::SourceArgs};
use crate::{Exit, Failure, output::Format, resource::region_list};

/// The arguments of `antiphon region list`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Show all entries of this region: its description, revocations and conflicts
    region: Option<RegionId>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    source: SourceArgs,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let loaded = args.source.load()?;
    let list = loaded.file.list();
    let mut document = region_list::document(&list, &loaded.refused);
    if let Some(region) = &args.region {
        document.regions.retain(|listed| listed.region == *region);
        if document.regions.is_empty() {
            return Err(unknown_region(&list, region));
        }
    }
    let tables = if args.region.is_some() { document.details() } else { document.overview() };
    args.output.show_either(&tables, &document)?;
    Ok(Exit::Good)
}
