//! `antiphon identity enrol`.

use std::path::PathBuf;

use antiphon_gateway::{config, stored_link_rules};
use antiphon_identity::{
    CredentialFiles, Credentials, IdentityError, Purpose, UnixTime,
    vault::{Enroller, KeyType, SecretId, Subject, VaultConfig, VaultError, VaultUrl, is_due},
};
use anyhow::anyhow;

use super::{For, show};
use crate::{
    Exit, Failure,
    command::runtime,
    identity::Rules,
    output::{Format, screen::message},
};

/// The arguments of `antiphon identity enrol`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Enrol the gateway that this configuration describes: use its [identity.vault] settings, and
    /// write the files named in [link] tls
    #[arg(long, value_name = "FILE", conflicts_with_all = ["address", "role", "certificate"])]
    config: Option<PathBuf>,
    /// The URL of Vault
    #[arg(long, env = "VAULT_ADDR", required_unless_present = "config")]
    address: Option<VaultUrl>,
    /// The CA that issued Vault's certificate (PEM)
    #[arg(long, value_name = "FILE", env = "VAULT_CACERT")]
    vault_ca: Option<PathBuf>,
    /// Vault's namespace
    #[arg(long, env = "VAULT_NAMESPACE")]
    namespace: Option<String>,
    /// The path at which AppRole is mounted
    #[arg(long, value_name = "MOUNT", default_value = "approle")]
    auth_mount: String,
    /// The role ID of the AppRole
    #[arg(long, value_name = "ID", required_unless_present = "config")]
    role_id: Option<String>,
    /// The file that contains the secret ID
    #[arg(long, value_name = "FILE")]
    secret_id_file: Option<PathBuf>,
    /// Treat the content of --secret-id-file as a wrapping token, not as the secret ID
    #[arg(long)]
    wrapped: bool,
    /// The path at which the PKI is mounted
    #[arg(long, default_value = "pki")]
    mount: String,
    /// The PKI role that signs the certificate
    #[arg(long, required_unless_present = "config")]
    role: Option<String>,
    /// The Common Name, which Choria's policies use: a node's identity, or a caller such as
    /// alice.mcollective
    #[arg(long, value_name = "NAME")]
    common_name: Option<String>,
    /// A DNS name; may be repeated
    #[arg(long = "dns", value_name = "NAME")]
    dns_names: Vec<String>,
    /// A URI; may be repeated
    #[arg(long = "uri", value_name = "URI")]
    uris: Vec<String>,
    /// The lifetime of the certificate [default: from the PKI role]
    #[arg(long, value_parser = humantime::parse_duration)]
    ttl: Option<std::time::Duration>,
    /// The key type; Choria's protocol v1 needs RSA
    #[arg(long, value_enum, default_value_t)]
    key_type: Kind,
    /// The file to write the certificate to
    #[arg(long, value_name = "FILE", required_unless_present = "config")]
    certificate: Option<PathBuf>,
    /// The file to write the private key to
    #[arg(long, value_name = "FILE", required_unless_present = "config")]
    key: Option<PathBuf>,
    /// The file with the CA certificates; it is created if it does not exist
    #[arg(long, value_name = "FILE", required_unless_present = "config")]
    ca: Option<PathBuf>,
    /// Do nothing if the certificate has more than a third of its lifetime left; useful when a
    /// timer runs the command
    #[arg(long)]
    when_due: bool,
    /// Output format
    #[arg(short, long, value_enum, default_value_t)]
    output: Format,
}

/// The type of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Kind {
    /// RSA with 2048 bits
    #[default]
    #[value(name = "rsa-2048")]
    Rsa2048,
    /// ECDSA with P-256
    #[value(name = "ecdsa-p256")]
    EcdsaP256,
}

/// A condition that a certificate must meet.
type Check = Box<dyn Fn(&Credentials) -> Result<(), IdentityError>>;

/// The request to Vault, the files for the result, and the condition that the issued certificate
/// must meet.
struct Plan {
    vault: VaultConfig,
    files: CredentialFiles,
    check: Check,
    purpose: For,
}

/// Requests a certificate from Vault, and shows it.
///
/// Fails if Vault issues no certificate. The error says what to do, and an unreachable Vault has
/// its own exit code.
pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let plan = match &args.config {
        Some(path) => of_gateway(path)?,
        None => of_arguments(args)?,
    };
    if args.when_due && !is_due(&plan.files, &plan.vault.subject) {
        message(format_args!("{}: renewal is not due", plan.files.certificate.display()));
        return Ok(Exit::Good);
    }
    runtime()?.block_on(enrol(&plan)).map_err(failure)?;
    let rules = Rules { purposes: plan.purpose.purposes(), ..Rules::default() };
    show(&plan.files.certificate, &rules, args.output)?;
    Ok(Exit::Good)
}

async fn enrol(plan: &Plan) -> Result<(), VaultError> {
    let mut enroller = Enroller::new(plan.vault.clone())?;
    let outcome = enroller.enrol(&plan.files, &plan.check).await;
    enroller.leave().await;
    outcome.map(drop)
}

fn failure(error: VaultError) -> Failure {
    let unanswered = matches!(error, VaultError::Unreachable { .. });
    if unanswered { Failure::unanswered(error) } else { Failure::problem(error) }
}

fn of_gateway(path: &std::path::Path) -> Result<Plan, Failure> {
    let config = config::check(path).map_err(|bad| Failure::usage(anyhow!("{bad}")))?;
    let rules = stored_link_rules(&config).map_err(Failure::usage)?;
    let missing = || Failure::usage(anyhow!("{}: [identity.vault] is missing", path.display()));
    Ok(Plan {
        vault: config.vault.ok_or_else(missing)?,
        files: config.link.tls.files,
        check: Box::new(move |own| rules.check_enrolled(own)),
        purpose: For::Gateway,
    })
}

fn of_arguments(args: &Args) -> Result<Plan, Failure> {
    let missing = || {
        Failure::usage(anyhow!("add --address, --role-id, --role, --certificate, --key and --ca"))
    };
    let address = args.address.clone().ok_or_else(missing)?;
    if address.tls && args.vault_ca.is_none() {
        return Err(Failure::usage(anyhow!("add --vault-ca: https needs a CA")));
    }
    let file = |file: &Option<PathBuf>| file.clone().ok_or_else(missing);
    let secret_id = args.secret_id_file.clone();
    let subject = Subject {
        common_name: args.common_name.clone(),
        dns_names: args.dns_names.clone(),
        uris: args.uris.clone(),
    };
    let vault = VaultConfig {
        address,
        namespace: args.namespace.clone().filter(|namespace| !namespace.is_empty()),
        ca: args.vault_ca.clone(),
        auth_mount: args.auth_mount.trim_matches('/').to_owned(),
        role_id: args.role_id.clone().ok_or_else(missing)?,
        secret_id: secret_id.map(|file| SecretId { file, wrapped: args.wrapped }),
        mount: args.mount.trim_matches('/').to_owned(),
        role: args.role.clone().ok_or_else(missing)?,
        subject,
        ttl: args.ttl,
        key_type: match args.key_type {
            Kind::Rsa2048 => KeyType::Rsa2048,
            Kind::EcdsaP256 => KeyType::EcdsaP256,
        },
    };
    let (certificate, key, ca) = (file(&args.certificate)?, file(&args.key)?, file(&args.ca)?);
    let files = CredentialFiles::new(certificate, key, ca);
    Ok(Plan { vault, files, check: Box::new(may_dial), purpose: For::Client })
}

/// Verifies that the certificate is valid for connecting to brokers, as nodes and clients do.
fn may_dial(own: &Credentials) -> Result<(), IdentityError> {
    own.verify(UnixTime::now(), Purpose::ClientAuthentication).map(drop)
}
