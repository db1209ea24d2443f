//! The source of the console's data: running gateways, or a file.

use std::{path::Path, sync::Arc, time::Duration};

use antiphon_admin::{Address, Answer, Report, ReportQuery, nodes::NodesQuery};
use antiphon_core::{ExplainQuery, Explanation, GatewayId, NodeChangesView, RequestsQuery};
use antiphon_lab::Manifest;
use anyhow::anyhow;
use tokio::sync::Mutex;

use super::{commands::Commands, file::File};
use crate::{
    Failure,
    check::show::Checked,
    command,
    resource::requests::Records,
    source::admin::{AdminArgs, AdminConnection},
    source::archive::Silent,
    source::ask_others,
    source::node_changes::NodeChanges,
    source::nodes::{self, FabricNodes},
    source::spokes::hide_other_spokes,
    source::view::{Scope, View},
    source::whereabouts::Whereabouts,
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
    connection: Mutex<Connection>,
}

struct Connection {
    /// Addresses to try, in this order. Only a lab has several.
    addresses: Vec<Address>,
    open: Option<AdminConnection>,
}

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
        let connection = Mutex::new(Connection { addresses, open: None });
        Ok(Self::Live(Box::new(Live { admin: admin.clone(), connection })))
    }

    /// Returns the commands that read from this source, through the gateway that the console asks.
    pub(super) fn commands(&self, asked: &GatewayId) -> Commands {
        match self {
            Self::Live(live) => Commands::of_gateways(&live.admin, asked),
            Self::File(file) => Commands::of_file(&file.path),
        }
    }

    /// Returns true if the data can change.
    pub(super) fn is_live(&self) -> bool {
        !matches!(self, Self::File(_))
    }

    /// Returns the gateways' records of requests.
    pub(super) async fn requests(&self, wanted: RequestsQuery) -> Result<Records, String> {
        match self {
            Self::Live(live) => live.requests(&wanted).await.map_err(|failure| failure.to_string()),
            Self::File(file) => {
                let mut answers = file.archive.recorded(&wanted);
                if answers.is_empty() {
                    answers = file.ask(|moment| {
                        let names = file.archive.reports.iter().map(|report| &report.core.gateway);
                        names.map(|name| moment.requests(name, &wanted)).collect()
                    })?;
                }
                Ok(Records::of_archive(&file.archive, answers))
            }
        }
    }

    /// Returns the nodes of all regions that are gone, and were connected within the last day.
    pub(super) async fn absent_nodes(&self) -> Result<FabricNodes, String> {
        match self {
            Self::Live(live) => live.absent_nodes().await.map_err(|failure| failure.to_string()),
            Self::File(_) => Err("An archive does not contain the names of nodes.".to_owned()),
        }
    }

    /// Returns the entries of a node in the regions' lists. `own` is the connected gateway's report.
    pub(super) async fn whereabouts(
        &self,
        own: &Report,
        name: &str,
    ) -> Result<Whereabouts, String> {
        match self {
            Self::Live(live) => {
                live.whereabouts(own, name).await.map_err(|failure| failure.to_string())
            }
            Self::File(_) => Ok(Whereabouts::without_lists(name, own, "a file has no node lists")),
        }
    }

    /// Returns the explanation of where a message would go.
    pub(super) async fn explain(&self, asked: ExplainQuery) -> Result<Answer<Explanation>, String> {
        match self {
            Self::Live(live) => live.explain(&asked).await.map_err(|failure| failure.to_string()),
            Self::File(file) => file.ask(|moment| moment.explain(&file.archive.asked, &asked)),
        }
    }

    /// Runs the checks through the gateway that the console asks, without pings to nodes.
    pub(super) async fn check(&self, asked: &GatewayId) -> Result<Checked, String> {
        let checked = match self {
            Self::Live(live) => {
                Box::pin(command::read::check::examine(&live.admin.in_lab_at(asked))).await
            }
            Self::File(file) => command::read::check::examine_archive(file.path.clone()).await,
        };
        checked.map_err(|failure| failure.to_string())
    }
}

impl Live {
    /// Returns the connection to a gateway. Without one, connects to the first gateway that
    /// answers.
    async fn gateway(&self) -> Result<AdminConnection, Failure> {
        let Connection { addresses, open } = &mut *self.connection.lock().await;
        if let Some(asked) = open {
            return Ok(asked.clone());
        }
        let mut failure = None;
        for address in addresses.iter() {
            match self.admin.connect_to(address).await {
                Ok(asked) => return Ok(open.insert(asked).clone()),
                Err(why) => failure = failure.or(Some(why)),
            }
        }
        Err(failure.unwrap_or_else(|| Failure::usage(anyhow!("no gateway is given"))))
    }

    /// Returns the report of the connected gateway, or of its replacement if the connection is
    /// lost.
    pub(super) async fn own(&self) -> Result<Report, Failure> {
        let mut last = None;
        let addresses = self.connection.lock().await.addresses.len();
        for _ in 0..=addresses {
            match self.gateway().await?.report().await {
                Ok(report) => return Ok(report),
                Err(failure) => last = Some(failure),
            }
            self.connection.lock().await.abandon();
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

    async fn requests(&self, wanted: &RequestsQuery) -> Result<Records, Failure> {
        let mut asked = self.gateway().await?;
        let answers = command::read::requests::all::query_all(&mut asked, wanted, PATIENCE);
        Box::pin(answers).await
    }

    async fn absent_nodes(&self) -> Result<FabricNodes, Failure> {
        let mut asked = self.gateway().await?;
        let report = asked.report().await?;
        let wanted = NodesQuery { absent: true, ..NodesQuery::seen_within(GONE_WITHIN, report.at) };
        Box::pin(nodes::query(&asked, &report.core, None, &wanted, PATIENCE)).await
    }

    async fn whereabouts(&self, own: &Report, name: &str) -> Result<Whereabouts, Failure> {
        Box::pin(Whereabouts::query(&self.gateway().await?, own, name)).await
    }

    async fn explain(&self, asked: &ExplainQuery) -> Result<Answer<Explanation>, Failure> {
        command::read::explain::ask(&mut self.gateway().await?, asked).await
    }
}

impl Connection {
    /// Closes the connection, and tries its address last from now on. The socket of a frozen gateway
    /// still accepts connections, so no other gateway would ever get its turn.
    fn abandon(&mut self) {
        let Some(failed) = self.open.take() else { return };
        self.addresses.sort_by_key(|address| address == failed.address());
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
