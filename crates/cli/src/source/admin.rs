//! The connection to a gateway: how it is selected, and the requests that it answers.

mod address;
mod silence;
pub(crate) mod ssh;
mod tls;

use std::{path::Path, path::PathBuf, sync::Arc, time::Duration};

use antiphon_admin::{
    Address, AdminError, Answer, Client, PolicyOutcome, Purpose, Question, Report, TraceQuery,
    regions::{ListFile, Submitted},
};
use antiphon_core::{
    DrainEnd, DrainStart, ExplainQuery, Explanation, GatewayId, OrderGiven, OrderView, RegionId,
    RequestsQuery, RequestsView, Trace,
};
use antiphon_errors::with_sources;
use antiphon_gateway::config::ADMIN_FOLDER_DEFAULT;
use anyhow::anyhow;
use clap::{Args, Command, FromArgMatches};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use super::target::Target;
use crate::{Failure, context::Context, output::text::clean_line};

pub use address::{ChoiceError, LabError};

/// The time that a gateway may take to answer. A healthy one answers at once.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);
/// The further time for each entry of a list of regions, whose signatures the gateway verifies.
const ENTRY_TIMEOUT: Duration = Duration::from_millis(100);

/// The most open questions on one connection. A gateway takes 32 calls on a connection, and the time
/// that a further one waits would count against its timeout.
pub(crate) const QUESTIONS_MAX: usize = 24;

/// The environment variable that selects the gateway if the command line does not.
const ADMIN_VARIABLE: &str = "ANTIPHON_ADMIN";

/// The interval between two attempts to reach a gateway that is about to exit.
const POLL: Duration = Duration::from_millis(200);

/// The arguments that select a gateway.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Which gateway")]
pub struct AdminArgs {
    /// The gateway's admin address: unix:PATH, host:port or
    /// ssh[+sudo]://[USER@]HOST[:PORT][/SOCKET] [default: $ANTIPHON_ADMIN, or the only socket in
    /// /run/antiphon]
    #[arg(long, value_name = "ADDR")]
    admin: Option<Address>,
    /// Use the first gateway of the lab in this directory
    #[arg(long, value_name = "DIR", conflicts_with = "admin")]
    lab: Option<PathBuf>,
    /// Use the lab gateway with this name
    #[arg(long, value_name = "NAME")]
    gateway: Option<GatewayId>,
    /// The client certificate, key and CA for an address on TCP.
    #[command(flatten)]
    tls: tls::TlsArgs,
}

/// A connection to a gateway.
#[derive(Clone)]
pub struct AdminConnection {
    client: Client,
    address: Address,
    /// The places for open questions, which all clones share.
    questions: Arc<Semaphore>,
}

impl AdminArgs {
    /// Returns the arguments for the first gateway of a lab, or without options if there is no lab.
    pub fn of_lab(lab: Option<PathBuf>) -> Self {
        Self { lab, ..Self::default() }
    }

    /// Returns the arguments that a command has by default if this context is in use.
    pub fn of_context(context: &Context) -> Self {
        let command = context.set_defaults(Self::augment_args(Command::new("gateway")));
        let matches = command.try_get_matches_from(["gateway"]);
        matches.and_then(|matches| Self::from_arg_matches(&matches)).unwrap_or_default()
    }

    /// Returns the address of the gateway. The command line takes precedence over the environment.
    ///
    /// Fails if no gateway was named and there is not exactly one on this host, or if the lab has
    /// no gateway of that name.
    pub fn address(&self) -> Result<Address, Failure> {
        if self.lab.is_none() && self.gateway.is_some() {
            let text = "--gateway needs a lab: add --lab DIR, or use --admin ADDR instead";
            return Err(Failure::usage(anyhow!(text)));
        }
        match (&self.admin, &self.lab) {
            (Some(address), _) => Ok(address.clone()),
            (None, Some(dir)) => {
                let gateway = self.gateway.as_ref().map(GatewayId::as_str);
                address::of_lab(dir, gateway).map_err(Failure::usage)
            }
            (None, None) => match std::env::var(ADMIN_VARIABLE) {
                Ok(text) if !text.is_empty() => address::of_variable(ADMIN_VARIABLE, &text),
                _ => address::only_socket(ADMIN_FOLDER_DEFAULT).map_err(ChoiceError::into_failure),
            },
        }
    }

    /// Returns the arguments for the connection, and the gateway to query through it. Without a
    /// lab, `--gateway` names a gateway to which the command has no connection of its own.
    pub fn connection_and_target(&self) -> (Self, Option<GatewayId>) {
        let mut first = self.clone();
        let other = if self.lab.is_none() { first.gateway.take() } else { None };
        (first, other)
    }

    /// Returns true if the user named a gateway.
    pub fn is_named(&self) -> bool {
        let by_variable = std::env::var(ADMIN_VARIABLE).is_ok_and(|text| !text.is_empty());
        self.admin.is_some() || self.lab.is_some() || by_variable
    }

    /// Connects to the gateway.
    pub async fn connect(&self) -> Result<AdminConnection, Failure> {
        self.connect_to(&self.address()?).await
    }

    /// Returns the folder of the lab, if the user named one.
    pub fn lab(&self) -> Option<&Path> {
        self.lab.as_deref()
    }

    /// Returns the gateway that `--gateway` names.
    pub(crate) fn gateway(&self) -> Option<&GatewayId> {
        self.gateway.as_ref()
    }

    /// Returns the arguments for another gateway of the same lab. Without a lab, they stay the same.
    pub(crate) fn in_lab_at(&self, gateway: &GatewayId) -> Self {
        let in_lab = self.lab.as_ref().map(|_| gateway.clone());
        Self { gateway: in_lab.or_else(|| self.gateway.clone()), ..self.clone() }
    }

    /// Returns options that select the same gateway for another command, in any folder. They are
    /// empty if the other command finds the gateway without them.
    pub(crate) fn options(&self) -> Vec<(&'static str, String)> {
        let address = |text: String| match text.strip_prefix("unix:") {
            Some(path) => format!("unix:{}", absolute_path(Path::new(path))),
            None => text,
        };
        let variable = || std::env::var(ADMIN_VARIABLE).ok().filter(|text| !text.is_empty());
        let place = match (&self.admin, &self.lab) {
            (Some(admin), _) => Some(("--admin", address(admin.to_string()))),
            (None, Some(dir)) => Some(("--lab", absolute_path(dir))),
            (None, None) => variable().map(|text| ("--admin", address(text))),
        };
        place.into_iter().chain(self.tls.options()).collect()
    }

    /// Logs in if the gateway is reached through `ssh`. Call it before a time limit starts, because
    /// a login may wait for the user. If it fails, [`connect`](Self::connect) returns the reason.
    pub(crate) async fn log_in(&self) {
        if let Ok(Address::Ssh(remote)) = self.address() {
            ssh::connect(&remote).await.ok();
        }
    }

    /// Connects to the gateway at the given address. All connections through `ssh` share one login.
    pub async fn connect_to(&self, address: &Address) -> Result<AdminConnection, Failure> {
        if let Address::Ssh(remote) = address {
            return ssh::connect(remote).await;
        }
        let tls = self.tls.files();
        let client = in_time(address, Box::pin(Client::connect(address, tls.as_ref()))).await?;
        Ok(AdminConnection::new(client, address.clone()))
    }
}

impl AdminConnection {
    fn new(client: Client, address: Address) -> Self {
        Self { client, address, questions: Arc::new(Semaphore::new(QUESTIONS_MAX)) }
    }

    /// Returns the address of the gateway.
    pub fn address(&self) -> &Address {
        &self.address
    }

    /// Returns the report of the gateway.
    pub async fn report(&mut self) -> Result<Report, Failure> {
        in_time(&self.address, self.client.snapshot()).await
    }

    /// Asks any gateway through this one. If that gateway does not answer, the inner `Err` contains
    /// the reason.
    pub async fn ask<Q: Question>(
        &self,
        target: &Target,
        query: &Q,
        patience: Duration,
    ) -> Result<Result<Q::Reply, String>, Failure> {
        let _place = self.questions.acquire().await.map_err(Failure::problem)?;
        let gateway = &target.gateway;
        let mut client = self.client.clone();
        let asking = client.ask(gateway, query, patience);
        let limit = patience.saturating_add(ANSWER_TIMEOUT);
        let late = |_| anyhow!("{}: no answer within {}s", self.address, limit.as_secs());
        // Both errors contain untrusted text of the other gateway: remove control characters.
        match timeout(limit, asking).await.map_err(late).map_err(Failure::unanswered)? {
            Ok(reply) => Ok(target.accept(reply)),
            Err(AdminError::Declined(why)) => Ok(Err(clean_line(&why).into_owned())),
            Err(AdminError::Answer(error)) => {
                let error = clean_line(&error.to_string()).into_owned();
                Err(Failure::problem(anyhow!("invalid answer from {gateway}: {error}")))
            }
            Err(error) => Err(failure(&self.address, error)),
        }
    }

    /// Traces the route to a region from any gateway, including this one. If that is not possible,
    /// the inner `Err` contains the reason.
    pub async fn trace(
        &self,
        target: &Target,
        to: RegionId,
        timeout: Duration,
    ) -> Result<Result<Trace, String>, Failure> {
        self.ask(target, &TraceQuery { to, timeout }, timeout.saturating_add(ANSWER_TIMEOUT)).await
    }

    /// Returns the requests that the gateway remembers.
    pub async fn requests(
        &mut self,
        wanted: &RequestsQuery,
    ) -> Result<Answer<RequestsView>, Failure> {
        in_time(&self.address, self.client.requests(wanted)).await
    }

    /// Returns what the gateway would do with a message.
    pub async fn explain(&mut self, asked: &ExplainQuery) -> Result<Answer<Explanation>, Failure> {
        in_time(&self.address, self.client.explain(asked)).await
    }

    /// Starts to drain the gateway, within the given time or the configured one. Returns the time
    /// that applies.
    pub async fn drain(&mut self, grace: Option<Duration>) -> Result<DrainStart, Failure> {
        in_time(&self.address, self.client.drain(grace, who())).await
    }

    /// Gives an operator's order in the name of the gateway's region. Returns all orders that the
    /// gateway knows afterwards.
    pub async fn order(&mut self, order: OrderGiven) -> Result<Answer<Vec<OrderView>>, Failure> {
        let order = OrderGiven { by: who(), ..order };
        in_time(&self.address, self.client.order(&order)).await
    }

    /// Cancels the drain of the gateway.
    pub async fn undrain(&mut self) -> Result<(), Failure> {
        in_time(&self.address, self.client.undrain(who())).await
    }

    /// Changes the log filter until the gateway exits. Without a filter, changes nothing. Returns
    /// the current and the previous filter.
    pub async fn log(&mut self, filter: Option<String>) -> Result<(String, String), Failure> {
        in_time(&self.address, self.client.log(filter, who())).await
    }

    /// Applies a policy, or only tries it. Without a text and its name, the gateway reads the
    /// configured file.
    pub async fn apply_policy(
        &mut self,
        text: Option<(String, String)>,
        purpose: Purpose,
    ) -> Result<PolicyOutcome, Failure> {
        in_time(&self.address, self.client.apply_policy(text, purpose)).await
    }

    /// Gives entries of the list of regions to the gateway, which passes them on, or only tries them.
    pub async fn submit_regions(
        &mut self,
        entries: &ListFile,
        purpose: Purpose,
    ) -> Result<Submitted, Failure> {
        let count = u32::try_from(entries.entries.len()).unwrap_or(u32::MAX);
        let limit = ANSWER_TIMEOUT + ENTRY_TIMEOUT * count;
        within(limit, &self.address, self.client.submit_regions(entries, purpose, who())).await
    }

    /// Waits until the gateway no longer answers. Its admin service ends with the process.
    ///
    /// Returns the result of its drain.
    pub async fn gone(&mut self) -> Result<DrainEnd, AdminError> {
        let end = self.client.drained().await;
        while self.client.is_answering().await {
            sleep(POLL).await;
        }
        end
    }
}

/// Returns the path in a form that is valid in every folder.
pub fn absolute_path(path: &Path) -> String {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned()).display().to_string()
}

/// Returns the operator's user name and host, which the gateway records with each change. They are
/// not verified, because the operator's own machine supplies them.
pub(crate) fn who() -> String {
    let user = ["SUDO_USER", "USER", "LOGNAME"].iter().find_map(|name| std::env::var(name).ok());
    format!("{}@{}", user.unwrap_or_else(|| "unknown".to_owned()), host_name())
}

/// Returns the name of this machine, as its kernel knows it.
pub(crate) fn host_name() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

async fn in_time<T>(
    address: &Address,
    answer: impl Future<Output = Result<T, AdminError>>,
) -> Result<T, Failure> {
    within(ANSWER_TIMEOUT, address, answer).await
}

async fn within<T>(
    limit: Duration,
    address: &Address,
    answer: impl Future<Output = Result<T, AdminError>>,
) -> Result<T, Failure> {
    let late = || anyhow!("{address}: no answer within {}s", limit.as_secs());
    let answer = antiphon_https::dns::timeout(limit, answer).await;
    let answer = answer.ok_or_else(late).map_err(Failure::unanswered)?;
    answer.map_err(|error| failure(address, error))
}

/// Converts an error of the admin service. Invalid certificates and questions are usage errors, and
/// an invalid answer is a problem. Any other error means that the gateway did not answer.
fn failure(address: &Address, error: AdminError) -> Failure {
    use AdminError::{Answer, Credentials, Declined, InvalidRequest, NoCertificate, Protocol};
    if matches!(error, NoCertificate { .. } | Credentials(_) | InvalidRequest(_)) {
        Failure::usage(error)
    } else if matches!(error, Answer(_)) {
        Failure::problem(anyhow::Error::from(error).context(address.to_string()))
    } else if matches!(error, Protocol { .. } | Declined(_)) {
        Failure::problem(error)
    } else {
        let advice = silence::advice(address, &error);
        Failure::unanswered(match advice {
            Some(advice) => anyhow!("{}; {advice}", with_sources(&error)),
            None => error.into(),
        })
    }
}
