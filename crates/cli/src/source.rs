//! The sources of reports: one gateway, others through it, or a file.

pub mod absence;
pub mod admin;
pub mod archive;
pub(crate) mod arrivals;
pub(crate) mod node_changes;
pub mod nodes;
pub(crate) mod patience;
pub mod predicted_gaps;
pub mod spokes;
pub mod target;
pub mod view;
pub mod whereabouts;

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use antiphon_admin::{AdvertQuery, Report, ReportQuery};
use antiphon_core::{GatewayId, GatewayState, MemberView, RegionId, RegionView, Stamp};
use anyhow::anyhow;
use tokio::task::JoinSet;

use crate::{
    Failure,
    output::human,
    source::{
        admin::{AdminArgs, AdminConnection},
        archive::{Archive, Silent},
        target::Target,
        view::{View, held_in},
    },
    suggest::did_you_mean,
};

/// The time that `antiphon gateways` waits for the adverts that other gateways hold. It is short,
/// because the command should answer at once.
const HELD_TIMEOUT: Duration = Duration::from_millis(500);

/// The arguments that select the gateways to query, or a file.
#[derive(Clone, Debug, clap::Args)]
#[command(next_help_heading = "Which gateway")]
#[command(mut_arg("gateway", |arg| {
    arg.help("Query this gateway through the one that you connect to; in a lab, query it directly")
}))]
pub struct SourceArgs {
    /// Query all gateways of the fabric through this one
    #[arg(short = 'A', long)]
    all_gateways: bool,
    /// Timeout for the answers of other gateways
    #[arg(long, value_name = "TIME", default_value = "3s", value_parser = humantime::parse_duration)]
    timeout: Duration,
    /// Read a file from `antiphon archive` instead of querying gateways
    #[arg(long, value_name = "FILE", conflicts_with_all = ["admin", "lab"])]
    archive: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Data that a resource needs in addition to the reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Extra {
    /// Nothing.
    None,
    /// The version of the gateway's advert that each other gateway holds.
    Held,
}

impl SourceArgs {
    /// Returns the reports to show.
    pub async fn view(&self, extra: Extra) -> Result<View, Failure> {
        match &self.archive {
            Some(file) => self.of_archive(Archive::read(file).map_err(Failure::usage)?),
            None => self.of_gateways(extra).await,
        }
    }

    /// Returns the reports of all gateways, unless the user has named one.
    pub async fn widest_view(&self) -> Result<View, Failure> {
        let names_one = self.admin.connection_and_target().1.is_some();
        let all_gateways = self.all_gateways || !names_one;
        Self { all_gateways, ..self.clone() }.view(Extra::None).await
    }

    /// Returns true if the user has given `--all-gateways`.
    pub const fn is_for_all(&self) -> bool {
        self.all_gateways
    }

    fn of_archive(&self, archive: Archive) -> Result<View, Failure> {
        if self.all_gateways {
            return Ok(View::of_all(archive));
        }
        let (_, other) = self.admin.connection_and_target();
        let wanted = other.as_ref().unwrap_or(&archive.asked);
        let Some(report) = archive.report(wanted).cloned() else {
            let known = human::list(archive.reports.iter().map(|report| &report.core.gateway));
            return Err(Failure::usage(anyhow!(
                "the archive has no report of {wanted}, only of {known}"
            )));
        };
        let held = held_in(&archive.reports, wanted);
        Ok(View { held, ..View::of_one(report) })
    }

    async fn of_gateways(&self, extra: Extra) -> Result<View, Failure> {
        let (admin, other) = self.admin.connection_and_target();
        let other = other.as_ref();
        if let (true, Some(other)) = (self.all_gateways, other) {
            let text = "use either --all-gateways or --gateway";
            return Err(Failure::usage(anyhow!("{text} {other}")));
        }
        let mut asked = admin.connect().await?;
        if self.all_gateways {
            return Ok(View::of_all(query_all(&asked, self.timeout).await?));
        }
        let own = asked.report().await?;
        let Some(other) = other else {
            // A gateway can ask the others only about its own advert.
            let held = match extra {
                Extra::Held => held(&asked, &own).await?,
                Extra::None => BTreeMap::new(),
            };
            return Ok(View { held, ..View::of_one(own) });
        };
        let answer = asked.ask(&known(&own, other)?, &ReportQuery, self.timeout).await?;
        let silence = |why: String| Failure::unanswered(anyhow!("{other}: {why}"));
        answer.map(View::of_one).map_err(silence)
    }
}

/// Returns the gateway of this name. If it is unknown, suggests a similar name.
fn known(report: &Report, name: &GatewayId) -> Result<Target, Failure> {
    let members = &report.core.gateways;
    if let Some(member) = members.iter().find(|member| member.gateway == *name) {
        return Ok(member.into());
    }
    let (us, known) = (&report.core.gateway, members.iter().map(|member| member.gateway.as_str()));
    let hint = did_you_mean(name.as_str(), known.clone());
    let known = human::list(known);
    Err(Failure::usage(anyhow!("{us} does not know gateway {name}; it knows {known}{hint}")))
}

/// Returns the other gateways in a report that have not left.
pub(crate) fn others(report: &Report) -> Vec<Target> {
    let others = report.core.gateways.iter().filter(|it| it.gateway != report.core.gateway);
    others.filter(|member| !has_left(report, member)).map(Target::from).collect()
}

/// Returns true if a gateway has stopped in order, unless its region is now away or lost.
fn has_left(report: &Report, member: &MemberView) -> bool {
    let is_missed = |view: &RegionView| view.region == member.region && view.absence.is_some();
    member.state == Some(GatewayState::Left) && !report.core.regions.iter().any(is_missed)
}

/// Returns the gateways that have stopped in order, or only those of one region. What they remembered
/// is lost.
pub(crate) fn stopped(report: &Report, region: Option<&RegionId>) -> Vec<Silent> {
    let members = report.core.gateways.iter().filter(|member| {
        member.gateway != report.core.gateway
            && has_left(report, member)
            && region.is_none_or(|region| *region == member.region)
    });
    members
        .map(|member| Silent::new(member.into(), "it has stopped, and its records are lost"))
        .collect()
}

/// Returns the other gateways of a report's region that have not left.
pub(crate) fn siblings(report: &Report) -> Vec<Target> {
    let mut siblings = others(report);
    siblings.retain(|target| target.region == report.core.region);
    siblings
}

/// Returns the gateway of a report and the others that have not left, or only those of one region.
pub(crate) fn gateways(report: &Report, region: Option<&RegionId>) -> Vec<Target> {
    let mut gateways = others(report);
    gateways.push(Target::of(&report.core));
    gateways.retain(|target| region.is_none_or(|region| *region == target.region));
    gateways
}

/// Queries the connected gateway and all gateways that it knows, in parallel.
pub(crate) async fn query_all(
    asked: &AdminConnection,
    patience: Duration,
) -> Result<Archive, Failure> {
    let own = asked.clone().report().await?;
    let (mut reports, silent) = ask_others(asked, &own, |asked, target| {
        let round_trip = patience::first_hop(&own.core, &target.gateway);
        let patience = patience::with_travel(patience, round_trip);
        async move { asked.ask(&target, &ReportQuery, patience).await }
    })
    .await?;
    for report in &mut reports {
        spokes::hide_other_spokes(&own.core, report);
    }
    let first = own.core.gateway.clone();
    reports.push(own);
    Ok(Archive::new(first, reports, silent))
}

/// Queries the other gateways that a report contains: see [`ask_all`].
pub(crate) async fn ask_others<T: Send + 'static, F>(
    asked: &AdminConnection,
    own: &Report,
    ask: impl Fn(AdminConnection, Target) -> F,
) -> Result<(Vec<T>, Vec<Silent>), Failure>
where
    F: Future<Output = Result<Result<T, String>, Failure>> + Send + 'static,
{
    let (answers, mut silent) = ask_all(asked, others(own), ask).await?;
    absence::excuse(&mut silent, &own.core);
    Ok((answers, silent))
}

/// Queries gateways through the connected one, in parallel. Returns their answers in any order, and
/// the gateways that did not answer.
pub(crate) async fn ask_all<T: Send + 'static, F>(
    asked: &AdminConnection,
    gateways: Vec<Target>,
    ask: impl Fn(AdminConnection, Target) -> F,
) -> Result<(Vec<T>, Vec<Silent>), Failure>
where
    F: Future<Output = Result<Result<T, String>, Failure>> + Send + 'static,
{
    let mut asking = JoinSet::new();
    for target in gateways {
        let answer = ask(asked.clone(), target.clone());
        asking.spawn(async move { (target, answer.await) });
    }
    let (mut answers, mut silent) = (Vec::new(), Vec::new());
    while let Some(answered) = asking.join_next().await {
        let (target, answer) = answered.map_err(Failure::problem)?;
        match answer {
            Ok(Ok(answer)) => answers.push(answer),
            Ok(Err(reason)) => silent.push(Silent::new(target, reason)),
            Err(failure) => silent.push(Silent::new(target, failure.to_string())),
        }
    }
    Ok((answers, silent))
}

/// Returns the report of the connected gateway.
pub(crate) async fn only(mut asked: AdminConnection) -> Result<View, Failure> {
    asked.report().await.map(View::of_one)
}

/// Returns the version of the gateway's topology advert that each other gateway holds. Gateways
/// that do not answer are left out.
async fn held(
    asked: &AdminConnection,
    report: &Report,
) -> Result<BTreeMap<GatewayId, Stamp>, Failure> {
    let members = report.core.gateways.iter().filter(|member| member.route.is_some());
    let (held, _) =
        ask_all(asked, members.map(Target::from).collect(), |asked, target| async move {
            let answer = asked.ask(&target, &AdvertQuery, HELD_TIMEOUT).await?;
            Ok(answer.map(|stamp| (target.gateway, stamp)))
        })
        .await?;
    Ok(held.into_iter().filter_map(|(gateway, stamp)| Some((gateway, stamp?))).collect())
}
