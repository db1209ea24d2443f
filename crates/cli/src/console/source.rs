//! The source of the console's data: running gateways, or a file.

use std::{path::Path, sync::Arc, time::Duration};

use antiphon_admin::{Address, Answer, Report, ReportQuery, nodes::NodesQuery};
use antiphon_core::{ExplainQuery, Explanation, NodeChangesView, RequestsQuery, RequestsView};
use antiphon_lab::Manifest;
use anyhow::anyhow;
use tokio::sync::Mutex;

use super::file::File;
use crate::{
    Failure,
    check::show::Checked,
    command,
    source::admin::{AdminArgs, AdminConnection},
    source::archive::Silent,
    source::ask_others,
    source::node_changes::NodeChanges,
    source::nodes::{self, FabricNodes},
    source::spokes::hide_other_spokes,
    source::view::{Scope, View},
};

/// Longest time for the answer of a gateway that is asked through another one.
const PATIENCE: Duration = Duration::from_secs(2);

/// Time for which nodes that are gone are shown.
const GONE_WITHIN: Duration = Duration::from_secs(86_400);

/// The source of the data.
pub(super) enum Source {
    /// Running gateways.
    Live(Box<Live>),
    /// An archive, which contains the state at one moment.
    File(File),
}

/// The connection to one gateway, and the addresses of others that can replace it.
pub(super) struct Live {
    pub(super) admin: AdminArgs,
    /// Addresses to try, the one from the command line first. Only a lab has several.
    addresses: Vec<Address>,
    connected: Mutex<Option<AdminConnection>>,
}

/// The records of requests from every gateway that answered.
pub(super) type Requests = Vec<Answer<RequestsView>>;

impl Source {
    /// Reads the file, or finds the addresses of the gateways.
    pub(super) fn new(admin: &AdminArgs, archive: Option<&Path>) -> Result<Self, Failure> {
        if let Some(file) = archive {
            return Ok(Self::File(File::read(file)?));
        }
        let mut addresses = vec![admin.address()?];
        if let Some(dir) = admin.lab() {
            let manifest = Manifest::read(dir).map_err(Failure::usage)?;
            let gateways = manifest.regions.values().flat_map(|region| region.gateways.values());
            let others = gateways.filter_map(|gateway| gateway.admin.parse().ok());
            let others: Vec<Address> =
                others.filter(|other| addresses.first() != Some(other)).collect();
            addresses.extend(others);
        }
        Ok(Self::Live(Box::new(Live {
            admin: admin.clone(),
            addresses,
            connected: Mutex::default(),
        })))
    }

    /// Returns true if the data can change.
    pub(super) fn is_live(&self) -> bool {
        !matches!(self, Self::File(_))
    }

    /// Returns the gateways' records of requests.
    pub(super) async fn requests(&self, wanted: RequestsQuery) -> Result<Requests, String> {
        match self {
            Self::Live(live) => live.requests(&wanted).await.map_err(|failure| failure.to_string()),
            Self::File(file) => match file.archive.recorded(&wanted) {
                recorded if !recorded.is_empty() => Ok(recorded),
                _ => file.ask(|moment| {
                    let names = file.archive.reports.iter().map(|report| &report.core.gateway);
                    names.map(|name| moment.requests(name, &wanted)).collect()
                }),
            },
        }
    }

    /// Returns the nodes of all regions that are gone, and were connected within the last day.
    pub(super) async fn absent_nodes(&self) -> Result<FabricNodes, String> {
        match self {
            Self::Live(live) => live.absent_nodes().await.map_err(|failure| failure.to_string()),
            Self::File(_) => Err("An archive does not contain the names of nodes.".to_owned()),
        }
    }

    /// Returns the explanation of where a message would go.
    pub(super) async fn explain(&self, asked: ExplainQuery) -> Result<Answer<Explanation>, String> {
        match self {
            Self::Live(live) => live.explain(&asked).await.map_err(|failure| failure.to_string()),
            Self::File(file) => file.ask(|moment| moment.explain(&file.archive.asked, &asked)),
        }
    }

    /// Runs the checks, without pings to nodes.
    pub(super) async fn check(&self) -> Result<Checked, String> {
        let checked = match self {
            Self::Live(live) => Box::pin(command::read::check::examine(&live.admin)).await,
            Self::File(file) => command::read::check::examine_archive(file.path.clone()).await,
        };
        checked.map_err(|failure| failure.to_string())
    }
}

impl Live {
    /// Returns the connection to a gateway. Without one, connects to the first gateway that
    /// answers.
    async fn gateway(&self) -> Result<AdminConnection, Failure> {
        let mut connected = self.connected.lock().await;
        if let Some(asked) = connected.as_ref() {
            return Ok(asked.clone());
        }
        let mut failure = None;
        for address in &self.addresses {
            match self.admin.connect_to(address).await {
                Ok(asked) => return Ok(connected.insert(asked).clone()),
                Err(why) => failure = failure.or(Some(why)),
            }
        }
        Err(failure.unwrap_or_else(|| Failure::usage(anyhow!("no gateway is given"))))
    }

    /// Returns the report of the connected gateway, or of its replacement if the connection is
    /// lost.
    pub(super) async fn own(&self) -> Result<Report, Failure> {
        let mut last = None;
        for _ in 0..2 {
            match self.gateway().await?.report().await {
                Ok(report) => return Ok(report),
                Err(failure) => last = Some(failure),
            }
            *self.connected.lock().await = None;
        }
        Err(last.unwrap_or_else(|| Failure::unanswered(anyhow!("no gateway answers"))))
    }

    /// Returns the reports of the other gateways, and those gateways that did not answer.
    pub(super) async fn others(
        &self,
        own: &Report,
    ) -> Result<(Vec<Arc<Report>>, Vec<Silent>), Failure> {
        let asked = self.gateway().await?;
        let (reports, silent) = ask_others(&asked, own, |asked, target| async move {
            Ok(asked.ask(&target, &ReportQuery, PATIENCE).await?.map(without_details))
        })
        .await?;
        let reports = reports.into_iter().map(|mut report| {
            hide_other_spokes(&own.core, &mut report);
            Arc::new(report)
        });
        Ok((reports.collect(), silent))
    }

    /// Returns the changes of nodes since the last call, by gateway.
    pub(super) async fn node_changes(
        &self,
        changes: &mut NodeChanges,
        own: &Report,
    ) -> Result<Vec<Answer<NodeChangesView>>, Failure> {
        let asked = self.gateway().await?;
        let (answers, _silent) = changes.next(&asked, own, PATIENCE).await?;
        Ok(answers)
    }

    async fn requests(&self, wanted: &RequestsQuery) -> Result<Requests, Failure> {
        let mut asked = self.gateway().await?;
        let answers = command::read::requests::all::query_all(&mut asked, wanted, PATIENCE);
        Ok(Box::pin(answers).await?.answers)
    }

    async fn absent_nodes(&self) -> Result<FabricNodes, Failure> {
        let mut asked = self.gateway().await?;
        let report = asked.report().await?;
        let wanted = NodesQuery { absent: true, ..NodesQuery::seen_within(GONE_WITHIN, report.at) };
        Box::pin(nodes::query(&asked, &report.core, None, &wanted, PATIENCE)).await
    }

    async fn explain(&self, asked: &ExplainQuery) -> Result<Answer<Explanation>, Failure> {
        command::read::explain::ask(&mut self.gateway().await?, asked).await
    }
}

/// Removes details that are needed only from the connected gateway. In a mesh of a hundred
/// gateways, every report would list the links of all of them.
pub(super) fn without_details(mut report: Report) -> Report {
    let own = report.core.gateway.clone();
    for member in report.core.gateways.iter_mut().filter(|member| member.gateway != own) {
        member.adjacencies.clear();
    }
    report.ways = Vec::new();
    report
}

/// Combines the reports of several gateways, the best informed first.
pub(super) fn view(own: Report, others: Vec<Arc<Report>>, silent: Vec<Silent>) -> View {
    let asked = own.core.gateway.clone();
    let mut reports = vec![Arc::new(own)];
    reports.extend(others);
    View { reports, asked, silent, scope: Scope::All, held: std::collections::BTreeMap::new() }
}
