//! `antiphon identity`: shows certificates, verifies them as a gateway would, and requests new
//! ones.

mod dependents;
mod enrol;

use std::{collections::BTreeMap, path::PathBuf};

use antiphon_gateway::{Clock, config};
use antiphon_identity::{CommonName, Names, Purpose, TrustBundle};
use anyhow::anyhow;

use crate::{
    Exit, Failure,
    identity::{InspectedFile, Rules, document, tables},
    output::Format,
};

/// The subcommands of `antiphon identity`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the certificates in a file, and the gateway or region that they identify
    Show(LookArgs),
    /// Check whether a gateway would accept a certificate; exit code 2 if not
    Verify(VerifyArgs),
    /// Create a key, and request a certificate for it from Vault or OpenBao
    Enrol(enrol::Args),
    /// List what still depends on a CA at all gateways; exit code 2 if it cannot be removed yet
    Dependents(dependents::Args),
}

/// The certificate to show, and the rules for judging it.
#[derive(Clone, Debug, clap::Args)]
pub struct LookArgs {
    /// Certificate file (PEM), with the holder's first [default: from the configuration]
    file: Option<PathBuf>,
    /// Use the CAs, CRLs, fabric and names of this gateway's configuration
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The trusted CAs (PEM)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// Certificate revocation lists
    #[arg(long, value_name = "FILE")]
    crl: Vec<PathBuf>,
    /// The fabric [default: from a URI in the certificate]
    #[arg(long)]
    fabric: Option<String>,
    /// A DNS name that identifies a region
    #[arg(long = "name", value_name = "REGION=DNS", value_parser = name)]
    names: Vec<(String, String)>,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// The arguments of `antiphon identity verify`.
#[derive(Clone, Debug, clap::Args)]
pub struct VerifyArgs {
    #[command(flatten)]
    look: LookArgs,
    /// Require that the certificate identifies this region
    #[arg(long)]
    region: Option<String>,
    /// Require that the certificate permits this gateway
    #[arg(long)]
    gateway: Option<String>,
    /// The purpose of the certificate
    #[arg(long, value_enum, default_value_t)]
    purpose: For,
}

/// The purpose of a certificate.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub enum For {
    /// A gateway, which opens and accepts connections
    #[default]
    Gateway,
    /// A node or client, which opens connections
    Client,
    /// A broker, which accepts connections
    Server,
}

impl For {
    fn purposes(self) -> Vec<Purpose> {
        let (client, server) = (Purpose::ClientAuthentication, Purpose::ServerAuthentication);
        match self {
            Self::Gateway => vec![client, server],
            Self::Client => vec![client],
            Self::Server => vec![server],
        }
    }
}

fn name(text: &str) -> Result<(String, String), String> {
    let (region, name) = text.split_once('=').ok_or("expected REGION=DNS")?;
    Ok((region.to_owned(), name.to_owned()))
}

/// Runs the subcommand.
pub fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::Show(args) => {
            let (file, rules) = args.rules(For::Gateway)?;
            show(&file, &rules, args.output)?;
            Ok(Exit::Good)
        }
        Command::Verify(args) => {
            let (file, mut rules) = args.look.rules(args.purpose)?;
            if rules.trust.is_none() {
                return Err(Failure::usage(anyhow!("no CA given: add --config or --ca")));
            }
            rules.region = args.region.or(rules.region);
            rules.gateway = args.gateway.or(rules.gateway);
            let inspected = show(&file, &rules, args.look.output)?;
            Ok(if inspected.refusals.is_empty() { Exit::Good } else { Exit::Problem })
        }
        Command::Enrol(args) => enrol::run(&args),
        Command::Dependents(args) => dependents::run(&args),
    }
}

fn show(file: &std::path::Path, rules: &Rules, output: Format) -> Result<InspectedFile, Failure> {
    let now = Clock::system().now().unix;
    let inspected = InspectedFile::at(file, rules, now).map_err(Failure::usage)?;
    output.show_either(&tables(&inspected), &document(&inspected))?;
    Ok(inspected)
}

impl LookArgs {
    /// Returns the certificate's file and the rules for judging it. Flags take precedence over the
    /// configuration. The configured region and gateway are required only of the configured
    /// certificate, because any other one may belong to another gateway.
    fn rules(&self, purpose: For) -> Result<(PathBuf, Rules), Failure> {
        let mut rules = Rules { purposes: purpose.purposes(), ..Rules::default() };
        let mut file = self.file.clone();
        let (mut ca, mut crl) = (self.ca.clone(), self.crl.clone());
        let mut cas = BTreeMap::new();
        let mut fabric = self.fabric.clone();
        let mut names: BTreeMap<String, Vec<String>> = BTreeMap::new();
        let mut common_name = CommonName::Ignored;
        if let Some(path) = &self.config {
            let config = config::check(path).map_err(|bad| Failure::usage(anyhow!("{bad}")))?;
            if file.is_none() {
                rules.region = Some(config.region.to_string());
                rules.gateway = Some(config.gateway.to_string());
            }
            let files = config.link.tls.files;
            file = file.or(Some(files.certificate));
            ca = ca.or(Some(files.ca));
            crl.extend(files.crl);
            cas = files.region_cas;
            fabric = fabric.or(Some(config.core.fabric.to_string()));
            let known = config.naming.names;
            names.extend(known.into_iter().map(|(region, names)| (region.to_string(), names)));
            if config.naming.common_name {
                common_name = CommonName::LastResort;
            }
        }
        for (region, name) in &self.names {
            names.entry(region.clone()).or_default().push(name.clone());
        }
        let names = fabric.map(|fabric| Names::new(&fabric, &names, common_name));
        rules.names = names.transpose().map_err(Failure::usage)?;
        let trust =
            ca.map(|ca| TrustBundle::from_file(&ca)?.with_region_cas(&cas)?.with_revoked(&crl));
        rules.trust = trust.transpose().map_err(Failure::usage)?;
        let file = file.ok_or_else(|| {
            Failure::usage(anyhow!("no certificate given: name a file or add --config"))
        })?;
        Ok((file, rules))
    }
}
