//! `antiphon config new`: creates the configuration of a gateway from a few values.

mod answers;
pub mod copy;
pub(crate) mod folder;
mod join;
mod peers;
mod service;
mod text;

use std::{
    collections::BTreeSet,
    fs::OpenOptions,
    io::{ErrorKind, Write},
    path::{Path, PathBuf},
};

use antiphon_broker::{MonitorUrl, ServerUrl, ServerUrlError};
use antiphon_core::{Endpoint, GatewayId, RegionId};
use antiphon_gateway::config;
use antiphon_wire::Collective;
use anyhow::anyhow;

use self::answers::Answers;
pub(crate) use self::text::regions_section;
use crate::{
    Exit, Failure,
    output::{
        CommandLine,
        screen::{message, print},
    },
};

/// The file name that means standard output.
const STDOUT: &str = "-";

/// The collective of a Choria that configures none.
const COLLECTIVE_DEFAULT: &str = "mcollective";

/// The arguments of `antiphon config new`. On a terminal, the command asks for missing values.
#[derive(Clone, Debug, clap::Args)]
#[command(group(clap::ArgGroup::new("other_regions").args(["join", "peer"])))]
pub struct Args {
    /// The file to write; - means standard output
    #[arg(default_value = "gateway.toml")]
    file: PathBuf,
    /// The gateway's certificate (PEM). If it contains a URI antiphon://FABRIC/REGION/GATEWAY,
    /// --fabric, --region and --gateway are not needed
    #[arg(long, value_name = "FILE")]
    certificate: Option<PathBuf>,
    /// The key of the certificate
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// The CA of the broker, and of the other gateways unless a list names theirs
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// The signed list of regions, from `antiphon region init`, `add` or `export`. It supplies the
    /// gateway's names, the other regions, and the keys that may change the list
    #[arg(long, value_name = "FILE", conflicts_with = "names")]
    join: Option<PathBuf>,
    /// Accept the list only if it has this fingerprint
    #[arg(long, value_name = "TEXT", requires = "join")]
    fingerprint: Option<String>,
    /// A certificate that this region's nodes accept as privileged. With it, the gateway vouches for
    /// the callers of all listed regions, or of those with --peer-ca
    #[arg(long, value_name = "FILE", requires_all = ["other_regions", "vouch_key"])]
    vouch_certificate: Option<PathBuf>,
    /// The key of that certificate
    #[arg(long, value_name = "FILE", requires = "vouch_certificate")]
    vouch_key: Option<PathBuf>,
    /// The name of the fabric, which is the same in all regions [default with --peer: choria]
    #[arg(long, value_name = "NAME")]
    fabric: Option<RegionId>,
    /// The name of the region, which is one broker cluster
    #[arg(long, value_name = "NAME")]
    region: Option<RegionId>,
    /// The name of the gateway, such as eu-1
    #[arg(long, value_name = "NAME")]
    gateway: Option<GatewayId>,
    /// A server of the region's broker: HOST:4222, or nats://HOST:4222 without TLS; may be repeated
    #[arg(long, value_name = "URL", value_parser = server)]
    broker: Vec<ServerUrl>,
    /// The monitoring port of a server; may be repeated [default: http://HOST:8222 of each server]
    #[arg(long, value_name = "URL")]
    monitor: Vec<MonitorUrl>,
    /// The address for gateways of other regions [default: the host name in the certificate, or else
    /// this host's full name; port 7440]
    #[arg(long, value_name = "HOST:PORT")]
    advertise: Option<Endpoint>,
    /// A gateway of another region; may be repeated
    #[arg(long, value_name = "HOST:PORT")]
    seed: Vec<Endpoint>,
    /// Make the gateway a spoke of this region: it dials only the hub, and needs no open port. Its
    /// seeds are the hub's gateways in the list, or those of --seed; may be repeated
    #[arg(long, value_name = "REGION")]
    hub: Vec<RegionId>,
    /// The region and host name of another gateway whose certificate contains no antiphon:// URI;
    /// may be repeated
    #[arg(long = "name", value_name = "REGION=DNS", value_parser = name)]
    names: Vec<(RegionId, String)>,
    /// A collective whose requests may pass to and from other regions; may be repeated [default:
    /// mcollective; with --peer, those of Choria's files]
    #[arg(long, value_name = "NAME")]
    collective: Vec<Collective>,
    /// Only observe: forward nothing, and record what would be forwarded, for `antiphon observe`
    #[arg(long)]
    observe: bool,
    /// Other teams run the other regions: they may not lift our halts, read our requests or carry our messages
    #[arg(long)]
    separate_teams: bool,
    /// Replace an existing file
    #[arg(long)]
    force: bool,
    /// Put the configuration and the files that it names into /etc/antiphon, and start the
    /// service antiphon-gateway
    #[arg(long, conflicts_with = "file")]
    install: bool,
    #[command(flatten)]
    peers: peers::PeerArgs,
}

/// Parses the URL of a broker server. A URL without a scheme means TLS.
fn server(text: &str) -> Result<ServerUrl, ServerUrlError> {
    if text.contains("://") { text.parse() } else { format!("tls://{text}").parse() }
}

/// Parses a host name that identifies a region.
fn name(text: &str) -> Result<(RegionId, String), String> {
    let (region, name) = text.split_once('=').ok_or("expected REGION=DNS")?;
    let region = region.parse::<RegionId>().map_err(|error| error.to_string())?;
    Ok((region, name.to_owned()))
}

/// Writes the configuration file, but only if a gateway would start with it.
///
/// Fails if a value is missing and there is no terminal to ask on, if the file exists, or if it
/// cannot be written or installed.
pub(crate) fn run(mut args: Args) -> Result<Exit, Failure> {
    if peers::is_meant(&args) {
        return peers::run(&args);
    }
    if args.install {
        args.file = Path::new(folder::PATH).join(folder::CONFIG);
    }
    if args.collective.is_empty() {
        args.collective.extend(COLLECTIVE_DEFAULT.parse::<Collective>().ok());
    }
    let (file, force, install) = (args.file.clone(), args.force, args.install);
    let to_stdout = file.as_os_str() == STDOUT;
    if !to_stdout && !force && file.exists() {
        return Err(is_there(&file));
    }
    let answers = Answers::gather(args)?;
    let text = answers.text();
    let config = match config::check_text(&file, &text) {
        Ok(config) => config,
        Err(problems) => {
            // The broker and the links use the same certificate files: some problems occur twice.
            let mut shown = BTreeSet::new();
            for problem in problems.list().iter().filter(|problem| shown.insert(&problem.reason)) {
                message(format_args!("{}: {}", problem.key, problem.reason));
            }
            message("file not written: a gateway would not start with these values");
            return Ok(Exit::Usage);
        }
    };
    for warning in answers.warnings() {
        message(warning);
    }
    if to_stdout {
        print(&text)?;
        return Ok(Exit::Good);
    }
    let name = file.display();
    let antiphon_core::Config { fabric, region, gateway, .. } = &config.core;
    let written = format!("{name}: gateway {gateway} of region {region} in fabric {fabric}");
    if install {
        service::install(answers, force)?;
        message(written);
        message("The service antiphon-gateway runs. Next:");
        message("  antiphon check");
        if config.observe.is_some() {
            message("  antiphon observe");
        }
        return Ok(Exit::Good);
    }
    write(&file, &text, force)?;
    message(written);
    message("Next:");
    for line in [
        CommandLine::new("antiphon check --pre").option("--config", &name),
        CommandLine::new("antiphon gateway run").option("--config", &name),
        CommandLine::new("antiphon status").option("--admin", answers.admin_from_here()),
    ] {
        message(format_args!("  {line}"));
    }
    Ok(Exit::Good)
}

fn write(file: &Path, text: &str, force: bool) -> Result<(), Failure> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(!force).create(force).truncate(force);
    let written = options.open(file).and_then(|mut open| open.write_all(text.as_bytes()));
    written.map_err(|error| match error.kind() == ErrorKind::AlreadyExists {
        true => is_there(file),
        false => Failure::usage(anyhow!("cannot write {}: {error}", file.display())),
    })
}

fn is_there(file: &Path) -> Failure {
    Failure::usage(anyhow!("{} exists already; use --force to replace it", file.display()))
}
