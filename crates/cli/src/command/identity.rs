//! `antiphon identity`: shows certificates, verifies them as a gateway would, and requests new
//! ones.

mod dependents;
mod enrol;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use antiphon_core::RegionId;
use antiphon_gateway::{
    Clock,
    config::{self, Config},
    preflight::LocalList,
};
use antiphon_identity::{Names, Purpose, TrustBundle, TrustError};
use anyhow::anyhow;

use crate::{
    Exit, Failure,
    identity::holder::Holder,
    identity::{InspectedFile, Rules, document, tables},
    output::{Format, screen::message},
};

/// The subcommands of `antiphon identity`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the certificates in a file, and the gateway or region that they identify
    Show(LookArgs),
    /// Check whether a gateway would accept a certificate, and exit with 2 if not
    Verify(VerifyArgs),
    /// Create a key, and request a certificate for it from Vault or OpenBao
    Enrol(enrol::Args),
    /// List what still depends on a CA on all gateways, and exit with 2 if it cannot be removed yet
    Dependents(dependents::Args),
}

/// The certificate to show, and the rules for judging it.
#[derive(Clone, Debug, clap::Args)]
pub struct LookArgs {
    /// The certificate file (PEM), with the holder's own certificate first [default: from the
    /// configuration]
    file: Option<PathBuf>,
    /// Take the CAs, CRLs, fabric and names from this gateway configuration
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    /// The trusted CAs (PEM)
    #[arg(long, value_name = "FILE")]
    ca: Option<PathBuf>,
    /// A certificate revocation list (CRL); may be repeated
    #[arg(long, value_name = "FILE")]
    crl: Vec<PathBuf>,
    /// The fabric [default: from a URI in the certificate]
    #[arg(long)]
    fabric: Option<String>,
    /// A DNS name that identifies a region
    #[arg(long = "name", value_name = "REGION=DNS", value_parser = name)]
    names: Vec<(RegionId, String)>,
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

fn name(text: &str) -> Result<(RegionId, String), String> {
    let (region, name) = text.split_once('=').ok_or("expected REGION=DNS")?;
    let region = region.parse::<RegionId>().map_err(|error| error.to_string())?;
    Ok((region, name.to_owned()))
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

fn show(file: &Path, rules: &Rules, output: Format) -> Result<InspectedFile, Failure> {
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
        let config = self.config.as_deref().map(config::check).transpose();
        let config = config.map_err(|problems| Failure::usage(anyhow!("{problems}")))?;
        let config = config.as_ref();
        let own = config.filter(|_| self.file.is_none());
        let file = self.file.as_ref().or(own.map(|own| &own.link.tls.files.certificate));
        let file = file.ok_or_else(|| {
            Failure::usage(anyhow!("no certificate given: name a file or add --config"))
        })?;
        let rules = Rules {
            names: self.naming(file, config)?,
            trust: self.trust(config).map_err(Failure::usage)?,
            purposes: purpose.purposes(),
            region: own.map(|own| own.region.to_string()),
            gateway: own.map(|own| own.gateway.to_string()),
        };
        Ok((file.clone(), rules))
    }

    /// Returns the rules for the names in a certificate, or `None` if no fabric is known.
    fn naming(&self, file: &Path, config: Option<&Config>) -> Result<Option<Names>, Failure> {
        let configured = || Some(config?.fabric.to_string());
        let certified = || Some(Holder::read(file).ok()?.fabric?.to_string());
        let Some(fabric) = self.fabric.clone().or_else(configured).or_else(certified) else {
            return Ok(None);
        };
        let mut naming = config.map(|config| config.naming.clone()).unwrap_or_default();
        for (region, name) in &self.names {
            naming.names.entry(region.clone()).or_default().push(name.clone());
        }
        let fabric = fabric.parse::<RegionId>();
        let fabric = fabric.map_err(|error| Failure::usage(anyhow!("--fabric: {error}")))?;
        let names = naming.to_names(&fabric).map_err(Failure::usage)?;
        Ok(Some(Arc::unwrap_or_clone(names)))
    }

    /// Returns the trusted CAs, with the gateway's list of regions. `None` if no CA is given.
    fn trust(&self, config: Option<&Config>) -> Result<Option<TrustBundle>, TrustError> {
        let Some(config) = config else {
            let read = |ca: &Path| TrustBundle::from_file(ca)?.with_revoked(&self.crl);
            return self.ca.as_deref().map(read).transpose();
        };
        let files = &config.link.tls.files;
        let cas = TrustBundle::from_file(self.ca.as_ref().unwrap_or(&files.ca))?
            .with_region_cas(&files.region_cas)?
            .with_revoked(&self.crl)?
            .with_revoked(&files.crl)?;
        let list = LocalList::read(config);
        if let Some(warning) = &list.warning {
            message(format_args!("{warning} (warning)"));
        }
        Ok(Some(list.apply(cas)))
    }
}
