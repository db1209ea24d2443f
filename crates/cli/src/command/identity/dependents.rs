//! `antiphon identity dependents`: asks all gateways what still depends on a CA.

use std::{path::PathBuf, time::Duration};

use antiphon_admin::AuthorityFacts;
use antiphon_identity::TrustBundle;

use crate::{
    Exit, Failure,
    command::runtime,
    output::{Format, human, screen::message},
    resource::dependents,
    source::{admin::AdminArgs, query_all},
};

/// The arguments of `antiphon identity dependents`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// A file that contains the old CA (PEM), but not the new one
    file: PathBuf,
    /// How long to wait for other gateways to reply
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
    #[command(flatten)]
    admin: AdminArgs,
}

pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let bundle = TrustBundle::from_file(&args.file).map_err(Failure::usage)?;
    let cas = AuthorityFacts::of_bundle(&bundle);
    let asking = async { query_all(&args.admin.connect().await?, args.timeout).await };
    let archive = runtime()?.block_on(asking)?;
    let found = dependents::document(&cas, &archive);
    args.output.show_either(&[dependents::rows(&found)], &found)?;
    for silent in found.silent {
        message(format_args!("{} was not looked at: {}", silent.gateway, silent.reason));
    }
    if !found.uncertain.is_empty() {
        message(format_args!(
            "the CA of a certificate is not known at {}: run antiphon identity show there",
            human::list(&found.uncertain)
        ));
    }
    let names = human::list(cas.iter().map(|ca| &ca.name));
    let verdict = if found.removable { "no gateway needs" } else { "do not yet remove" };
    message(format_args!(
        "{verdict} {names}; the certificates of brokers, nodes and clients were not looked at"
    ));
    Ok(if found.removable { Exit::Good } else { Exit::Problem })
}
