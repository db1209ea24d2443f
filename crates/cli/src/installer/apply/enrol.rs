//! Gets certificates from Puppet's CA, where an operator signs them.

use std::time::{Duration, Instant};

use antiphon_core::Endpoint;
use antiphon_identity::{
    TrustBundle,
    puppet_ca::{PuppetCa, PuppetCaError, SigningRequest},
};
use tokio::time::sleep;

use crate::{
    Exit, Failure,
    installer::{
        Args,
        args::{self, PUPPET_PORT},
        folder::{self, Folder, Role},
        notes::Notes,
        plan::{
            Plan,
            certificates::{OwnCertificate, PRIVILEGED_SUFFIX, Request},
        },
        read::{peering::Peering, site::Found},
        report::commands,
        stop,
    },
    output::{human, screen::message, text::clean_line},
};

const WAIT_DEFAULT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_secs(2);

/// The exchange with Puppet's CA.
struct Enrolment<'a> {
    folder: &'a Folder,
    peering: &'a Peering,
    address: Endpoint,
    ca: PuppetCa,
}

/// A request that the CA has not signed yet.
struct Waiting<'a> {
    request: &'a Request,
    signing: SigningRequest,
}

/// Submits the requests of a plan, and waits until all certificates are in their pending files.
pub(crate) async fn obtain(args: &Args, plan: &Plan<'_>, notes: &mut Notes) -> Result<(), Failure> {
    let Some(peering) = plan.peering.as_deref().filter(|_| !plan.requests.is_empty()) else {
        return Ok(());
    };
    let Found { value: address, source } = ca_address(peering)?;
    notes.value("puppet ca", &address, &source);
    let trust = TrustBundle::from_file(&peering.site.sources.ca).map_err(Failure::usage)?;
    let ca = PuppetCa::new(address.to_string(), &trust);
    let enrolment = Enrolment { folder: plan.folder, peering, address, ca };
    let earlier_warnings = notes.warnings.len();
    let mut waiting = Vec::new();
    for request in &plan.requests {
        waiting.extend(enrolment.submit(request, notes).await?);
    }
    if waiting.is_empty() {
        return Ok(());
    }
    let wait = args.peers.wait.unwrap_or(WAIT_DEFAULT);
    // The operator should see whose callers the key will serve before signing it.
    notes.details.drain(..).for_each(message);
    // The terminal may be gone by the end of the wait, and the next run cannot detect autosigning.
    notes.warnings.iter().skip(earlier_warnings).for_each(message);
    let callers = if plan.has_list() {
        "listed regions with another CA".to_owned()
    } else {
        human::list(&peering.options.own_cas)
    };
    enrolment.show_requests(&waiting, &callers);
    if plan.own_certificate == OwnCertificate::Starting {
        // The other gateways should accept the name before this one starts.
        message(commands::for_own_certificate(plan, peering));
    }
    message(format_args!(
        "Waiting up to {}. If this is interrupted, run the same command again.\n",
        humantime::format_duration(wait)
    ));
    enrolment.wait_for(waiting, wait).await
}

impl Enrolment<'_> {
    /// Submits a request, with the key of an interrupted run if there is one. Returns it unless it is
    /// signed.
    async fn submit<'r>(
        &self,
        request: &'r Request,
        notes: &mut Notes,
    ) -> Result<Option<Waiting<'r>>, Failure> {
        let pending = self.folder.file(request.pending_key());
        let key = if pending.exists() {
            String::from_utf8_lossy(&folder::read(&pending)?).into_owned()
        } else {
            SigningRequest::generate_key().map_err(Failure::problem)?
        };
        let signing = SigningRequest::new(&request.name, &key).map_err(|error| {
            stop(format_args!("{}: {error}: delete the file to get a new key", pending.display()))
        })?;
        let failed = |error| self.failed(request, &error);
        if let Some(certificate) = self.ca.certificate(&signing).await.map_err(failed)? {
            return self.store(request, &certificate).map(|()| None);
        }
        // The key is stored first, because the CA accepts only one request for a name.
        self.folder.put(request.pending_key(), key.as_bytes(), Role::OriginalKey)?;
        self.ca.submit(&signing).await.map_err(failed)?;
        // With autosign, the CA has signed before it answers the submission.
        let Ok(Some(certificate)) = self.ca.certificate(&signing).await else {
            return Ok(Some(Waiting { request, signing }));
        };
        if request.is_privileged() {
            notes.warn(format_args!(
                "the CA at {} has autosigned {}, so anybody who reaches this CA can get a privileged \
                 certificate, and command every node of {} with it: exclude privileged names from autosign",
                self.address, request.name, self.peering.region
            ));
        }
        self.store(request, &certificate).map(|()| None)
    }

    async fn wait_for(&self, mut waiting: Vec<Waiting<'_>>, wait: Duration) -> Result<(), Failure> {
        let start = Instant::now();
        while let Some(Waiting { request, signing }) = waiting.last() {
            let is_over = start.elapsed() >= wait;
            match self.ca.certificate(signing).await {
                Ok(Some(certificate)) => {
                    self.store(request, &certificate)?;
                    waiting.pop();
                }
                Ok(None) if is_over => return Err(self.unsigned(&waiting)),
                Err(error) if is_over || matches!(error, PuppetCaError::OtherKey) => {
                    return Err(self.failed(request, &error));
                }
                // The Puppet Server may be restarted during the wait.
                Ok(None) | Err(_) => sleep(POLL).await,
            }
        }
        Ok(())
    }

    fn store(&self, request: &Request, certificate: &[u8]) -> Result<(), Failure> {
        self.folder.put(request.pending_certificate(), certificate, Role::Certificate).map(drop)
    }

    /// Prints the requests, and how to sign them. `callers` names the regions to vouch for.
    fn show_requests(&self, waiting: &[Waiting<'_>], callers: &str) {
        let Peering { region, options, site, .. } = self.peering;
        for Waiting { request, signing } in waiting {
            if request.is_privileged() {
                message(format_args!(
                    "The gateway has created a key to vouch for callers of {callers}. Once it is signed, this key \
                     can command every node of {region}. It stays on this machine."
                ));
            } else if site.has_signing_key {
                message(
                    "The key of Puppet's agent may sign certificates, so the gateway has created its \
                     own key, for its links and its broker connection.",
                );
            } else {
                message(
                    "The gateway has created its own key, for its links and its broker connection.",
                );
            }
            message(format_args!("  {}  (SHA256)  {}", request.name, signing.fingerprint()));
        }
        message(format_args!(
            "On {}, compare the fingerprint with puppetserver ca list, and run:\n  {}",
            self.address.host(),
            sign_command(waiting)
        ));
        let vouches = waiting.iter().any(|waiting| waiting.request.is_privileged());
        if vouches && !site.siblings.is_empty() && options.vouch_name.is_none() {
            let others: String =
                site.siblings.iter().map(|host| format!(",{host}{PRIVILEGED_SUFFIX}")).collect();
            message(format_args!(
                "Or, when all brokers of {region} wait and their fingerprints match:\n  {}{others}",
                sign_command(waiting)
            ));
        }
    }

    fn unsigned(&self, waiting: &[Waiting<'_>]) -> Failure {
        let reason = format!(
            "the request is not signed yet: run {} on {}, and then this command again",
            sign_command(waiting),
            self.address.host()
        );
        Failure { exit: Exit::Unanswered, ..stop(reason) }
    }

    fn failed(&self, request: &Request, error: &PuppetCaError) -> Failure {
        let name = &request.name;
        let cure = match error {
            PuppetCaError::OtherKey => format!(
                "run puppetserver ca clean --certname {name} there, and then this command again"
            ),
            PuppetCaError::Key(_)
            | PuppetCaError::Unreachable(_)
            | PuppetCaError::Refused { .. } => {
                let files = if request.is_privileged() {
                    ", or give --vouch-certificate and --vouch-key"
                } else {
                    ""
                };
                format!("name this region's CA with --puppet-ca HOST:PORT{files}")
            }
        };
        let reason =
            format!("cannot get {name} from the Puppet CA at {}: {error}: {cure}", self.address);
        Failure { exit: Exit::Problem, ..stop(clean_line(&reason)) }
    }
}

fn sign_command(waiting: &[Waiting<'_>]) -> String {
    let names: Vec<_> = waiting.iter().map(|waiting| waiting.request.name.as_str()).collect();
    format!("puppetserver ca sign --certname {}", names.join(","))
}

/// Returns the address of the CA that Choria is set to enrol with, or else that of Puppet's agent.
fn ca_address(peering: &Peering) -> Result<Found<Endpoint>, Failure> {
    const OPTION: &str = "--puppet-ca HOST:PORT";
    if let Some(address) = &peering.options.puppet_ca {
        return Ok(Found::new(address.clone(), "--puppet-ca"));
    }
    let parse = |host: Found<String>, port: u16| {
        let first = host.value.split(',').next().unwrap_or_default().trim();
        match args::address(first, port) {
            Ok(address) => Ok(Found::new(address, host.source)),
            Err(error) => Err(stop(format_args!("{}: {error}: give {OPTION}", host.source))),
        }
    };
    let broker = &peering.site.choria.broker;
    if let Some(host) = broker.text("plugin.choria.puppetca_host") {
        return parse(host, broker.port("plugin.choria.puppetca_port", PUPPET_PORT)?.value);
    }
    let setting = |name: &str| peering.site.puppet.setting(name, OPTION);
    let port = setting("ca_port")?.value.parse().unwrap_or(PUPPET_PORT);
    let ca_server = setting("ca_server")?;
    let server_list = setting("server_list")?;
    // Puppet prints `server` for a `ca_server` that is not set, although it then prefers the list.
    let uses_list = !server_list.value.is_empty() && ca_server.value == setting("server")?.value;
    parse(if uses_list { server_list } else { ca_server }, port)
}
