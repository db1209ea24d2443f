//! The certificate with which the gateway vouches for the callers of regions with another CA.

use std::{
    path::{PathBuf, absolute},
    time::{Duration, Instant},
};

use antiphon_core::Endpoint;
use antiphon_identity::{
    TrustBundle,
    inspect::Inspected,
    puppet_ca::{PuppetCa, PuppetCaError, SigningRequest},
    v1::CallerLists,
};
use tokio::time::sleep;

use super::{
    Args,
    args::{self, PUPPET_PORT},
    plan::Plan,
    site::{Found, show},
    stop,
};
use crate::{
    Exit, Failure,
    installer::folder::{self, Folder, Role},
    output::{human, screen::message, text::clean_line},
};

/// The files of a request that is not installed yet. The gateway keeps its old ones meanwhile.
const PENDING_KEY: &str = "vouch-key.pending.pem";
const PENDING_CERTIFICATE: &str = "vouch.pending.pem";
/// The end of the names that Choria's nodes accept as privileged by default.
const SUFFIX: &str = ".privileged.mcollective";
const WAIT_DEFAULT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_secs(2);

/// A certificate and its key, which are not installed yet.
pub(super) struct NewVouch {
    certificate: PathBuf,
    key: PathBuf,
}

impl NewVouch {
    /// Returns the name of each copy, with its original.
    pub(super) fn files(&self) -> [(&'static str, &PathBuf, Role); 2] {
        [
            (folder::VOUCH_KEY, &self.key, Role::Key),
            (folder::VOUCH_CERTIFICATE, &self.certificate, Role::Certificate),
        ]
    }

    pub(super) fn install(&self, folder: &Folder) -> Result<(), Failure> {
        for (name, original, role) in self.files() {
            folder.put(name, &folder::read(original)?, role)?;
        }
        folder.remove(PENDING_CERTIFICATE)?;
        folder.remove(PENDING_KEY)
    }
}

/// Returns the operator's files, or asks Puppet's CA and waits. Returns `None` if the gateway needs
/// no new certificate.
pub(super) async fn obtain(args: &Args, plan: &Plan<'_>) -> Result<Option<NewVouch>, Failure> {
    let folder = plan.folder;
    if !plan.needs_vouch_key() {
        if args.peers.renew_vouch || args.vouch_key.is_some() {
            return Err(stop(format_args!(
                "this gateway does not vouch with {}: for a region with another CA, add --peer-ca REGION=FILE",
                folder::VOUCH_KEY
            )));
        }
        return Ok(None);
    }
    if let (Some(certificate), Some(key)) = (&args.vouch_certificate, &args.vouch_key) {
        return Ok(Some(NewVouch { certificate: absolute(certificate)?, key: absolute(key)? }));
    }
    if folder.file(folder::VOUCH_CERTIFICATE).exists() && !args.peers.renew_vouch {
        if let Some(name) = &args.peers.vouch_name {
            require_installed_name(folder, name)?;
        }
        return Ok(None);
    }
    let enrolment = Enrolment::prepare(plan)?;
    let certificate = enrolment.complete(args.peers.wait.unwrap_or(WAIT_DEFAULT)).await?;
    folder.put(PENDING_CERTIFICATE, &certificate, Role::Certificate)?;
    Ok(Some(NewVouch {
        certificate: folder.file(PENDING_CERTIFICATE),
        key: folder.file(PENDING_KEY),
    }))
}

/// Fails if the installed certificate has another name. An operator changes the name after a theft,
/// and must not assume that this alone has replaced the key.
fn require_installed_name(folder: &Folder, name: &str) -> Result<(), Failure> {
    let file = folder.file(folder::VOUCH_CERTIFICATE);
    let chain = Inspected::from_file(&file).map_err(Failure::usage)?;
    let mut names = chain.iter().take(1).flat_map(|certificate| &certificate.leaf.common_names);
    if names.any(|installed| installed.eq_ignore_ascii_case(name)) {
        return Ok(());
    }
    Err(stop(format_args!(
        "--vouch-name {name}: {} has another name: to replace it and its key, add --renew-vouch",
        file.display()
    )))
}

/// A request to Puppet's CA.
struct Enrolment<'a> {
    plan: &'a Plan<'a>,
    name: String,
    address: Endpoint,
    ca: PuppetCa,
    key: String,
    request: SigningRequest,
}

impl<'a> Enrolment<'a> {
    /// Makes the request, with the key of an interrupted run if there is one.
    fn prepare(plan: &'a Plan<'a>) -> Result<Self, Failure> {
        let name = name(plan)?;
        let Found { value: address, source } = ca_address(plan)?;
        show("puppet ca", &address, &source);
        let trust = TrustBundle::from_file(&plan.site.sources.ca).map_err(Failure::usage)?;
        let pending = plan.folder.file(PENDING_KEY);
        let key = if pending.exists() {
            String::from_utf8_lossy(&folder::read(&pending)?).into_owned()
        } else {
            SigningRequest::generate_key().map_err(Failure::problem)?
        };
        let request = SigningRequest::new(&name, &key).map_err(|error| {
            stop(format_args!("{}: {error}: delete the file to get a new key", pending.display()))
        })?;
        Ok(Self {
            ca: PuppetCa::new(address.to_string(), &trust),
            plan,
            name,
            address,
            key,
            request,
        })
    }

    /// Submits the request, and returns the certificate once an operator has signed it.
    async fn complete(&self, wait: Duration) -> Result<Vec<u8>, Failure> {
        let signed =
            self.ca.certificate(&self.request).await.map_err(|error| self.failed(&error))?;
        if let Some(certificate) = signed {
            return Ok(certificate);
        }
        // The key is stored first, because the CA accepts only one request for a name.
        self.plan.folder.put(PENDING_KEY, self.key.as_bytes(), Role::Key)?;
        self.ca.submit(&self.request).await.map_err(|error| self.failed(&error))?;
        self.show_request(wait);
        let start = Instant::now();
        loop {
            let is_over = start.elapsed() >= wait;
            match self.ca.certificate(&self.request).await {
                Ok(Some(certificate)) => return Ok(certificate),
                Ok(None) if is_over => return Err(self.unsigned()),
                Err(error) if is_over || matches!(error, PuppetCaError::OtherKey) => {
                    return Err(self.failed(&error));
                }
                // The Puppet Server may be restarted during the wait.
                Ok(None) | Err(_) => sleep(POLL).await,
            }
        }
    }

    fn show_request(&self, wait: Duration) {
        let Self { plan, name, .. } = self;
        message(format_args!(
            "\nThe gateway has made a key to vouch for callers of {peers}. Once it is signed, this key \
             can command every node of {region}. It stays on this machine.\n  \
             {name}  (SHA256)  {fingerprint}\n\
             On {server}, compare the fingerprint with puppetserver ca list, and run:\n  \
             puppetserver ca sign --certname {name}",
            peers = human::list(&plan.options.own_cas),
            region = plan.region,
            fingerprint = self.request.fingerprint(),
            server = self.address.host(),
        ));
        if !plan.site.siblings.is_empty() && plan.options.vouch_name.is_none() {
            let all: Vec<_> =
                plan.site.hosts().iter().map(|host| format!("{host}{SUFFIX}")).collect();
            message(format_args!(
                "Or, when all brokers of {} wait and their fingerprints match:\n  \
                 puppetserver ca sign --certname {}",
                plan.region,
                all.join(",")
            ));
        }
        let wait = humantime::format_duration(wait);
        message(format_args!(
            "Waiting up to {wait}. After an interruption, the same command resumes."
        ));
    }

    fn unsigned(&self) -> Failure {
        let reason = format!(
            "the request is not signed yet: run puppetserver ca sign --certname {} on {}, and then \
             this command again",
            self.name,
            self.address.host()
        );
        Failure { exit: Exit::Unanswered, ..stop(reason) }
    }

    fn failed(&self, error: &PuppetCaError) -> Failure {
        let Self { name, address, .. } = self;
        let cure = match error {
            PuppetCaError::OtherKey => format!("run puppetserver ca clean --certname {name} there, and then this command again"),
            PuppetCaError::Key(_) | PuppetCaError::Unreachable(_) | PuppetCaError::Refused { .. } => {
                "name this region's CA with --puppet-ca HOST:PORT, or give --vouch-certificate and --vouch-key".to_owned()
            }
        };
        let reason = format!("cannot get {name} from the Puppet CA at {address}: {error}: {cure}");
        Failure { exit: Exit::Problem, ..stop(clean_line(&reason)) }
    }
}

/// Returns the certname to request. Fails if the node on this machine would not accept it.
fn name(plan: &Plan<'_>) -> Result<String, Failure> {
    let name =
        plan.options.vouch_name.clone().unwrap_or_else(|| format!("{}{SUFFIX}", plan.site.host));
    let patterns = plan.site.choria.privileged_users();
    let lists =
        CallerLists::configured(None, patterns.as_ref().map(|found| found.value.as_slice()));
    if lists.map_err(Failure::usage)?.is_privileged(&name) {
        return Ok(name);
    }
    let rule = match patterns {
        Some(found) => format!("matches privileged_users in {}", found.source),
        None => format!("ends in {SUFFIX}"),
    };
    Err(stop(format_args!(
        "nodes would not accept {name} as privileged: give a --vouch-name that {rule}"
    )))
}

/// Returns the address of the CA that Choria is set to enrol with, or else that of Puppet's agent.
fn ca_address(plan: &Plan<'_>) -> Result<Found<Endpoint>, Failure> {
    const OPTION: &str = "--puppet-ca HOST:PORT";
    if let Some(address) = &plan.options.puppet_ca {
        return Ok(Found::new(address.clone(), "--puppet-ca"));
    }
    let parse = |host: Found<String>, port: u16| {
        let first = host.value.split(',').next().unwrap_or_default().trim();
        match args::address(first, port) {
            Ok(address) => Ok(Found::new(address, host.source)),
            Err(error) => Err(stop(format_args!("{}: {error}: give {OPTION}", host.source))),
        }
    };
    let broker = &plan.site.choria.broker;
    if let Some(host) = broker.text("plugin.choria.puppetca_host") {
        return parse(host, broker.port("plugin.choria.puppetca_port", PUPPET_PORT)?.value);
    }
    let setting = |name: &str| plan.site.puppet.setting(name, OPTION);
    let port = setting("ca_port")?.value.parse().unwrap_or(PUPPET_PORT);
    let ca_server = setting("ca_server")?;
    let server_list = setting("server_list")?;
    // Puppet prints `server` for a `ca_server` that is not set, although it then prefers the list.
    let uses_list = !server_list.value.is_empty() && ca_server.value == setting("server")?.value;
    parse(if uses_list { server_list } else { ca_server }, port)
}
