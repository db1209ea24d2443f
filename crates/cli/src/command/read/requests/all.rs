//! The requests that all gateways remember.

use std::time::Duration;

use antiphon_admin::Answer;
use antiphon_core::{GatewayId, RequestsQuery, RequestsView};
use anyhow::anyhow;

use super::{Args, archived};
use crate::{
    Exit, Failure,
    output::{document::sorted, screen::message},
    resource::{document::AllGateways, requests},
    source::{admin::AdminConnection, archive::Silent, ask_others, stopped},
};

/// Shows one row for each request, merged from the records of all gateways. JSON and YAML output
/// has each gateway's own document instead.
pub(super) async fn show(args: &Args) -> Result<Exit, Failure> {
    let records = match &args.archive {
        Some(file) => archived::of_all(file, &args.wanted(0)).map_err(Failure::usage)?,
        None => {
            let mut asked = args.admin.connect().await?;
            query_all(&mut asked, &args.wanted(0), args.timeout).await?
        }
    };
    let at = records.at();
    let Records { answers, silent, .. } = records;
    let missing = crate::source::absence::print_away(&silent);
    for gateway in &missing {
        message(format_args!("{} of {}: {}", gateway.gateway, gateway.region, gateway.reason));
    }
    let requests = requests::merge(&answers, args.limit);
    if let (Some(begin), []) = (&args.request, requests.as_slice()) {
        return Err(Failure::problem(anyhow!(
            "no gateway that answered has a record of request {begin}"
        )));
    }
    if let Some(format) = args.output.of_document() {
        let gateways = answers.iter().map(|answer| sorted(&requests::document(answer))).collect();
        format.show(&AllGateways { noun: "requests", gateways, silent: &silent })?;
    } else {
        let tables = match (&args.request, requests.as_slice()) {
            (Some(_), [request]) => requests::detail(request, at),
            _ => vec![requests::rows(&requests, at)],
        };
        args.output.screen().show_tables(&tables)?;
    }
    Ok(if missing.is_empty() { Exit::Good } else { Exit::Problem })
}

/// The requests that several gateways remember.
pub(crate) struct Records {
    /// The gateway that was queried first.
    pub(crate) asked: GatewayId,
    /// The answers, ordered by gateway.
    pub(crate) answers: Vec<Answer<RequestsView>>,
    /// Gateways that did not answer.
    pub(crate) silent: Vec<Silent>,
}

impl Records {
    /// Returns the time of the answers, by the clock of the gateway that was queried first. Clocks
    /// of other regions may be wrong.
    fn at(&self) -> Duration {
        let own = self.answers.iter().find(|answer| answer.gateway == self.asked);
        own.or(self.answers.first()).map(|answer| answer.at).unwrap_or_default()
    }
}

/// Queries every gateway in parallel.
pub(crate) async fn query_all(
    asked: &mut AdminConnection,
    wanted: &RequestsQuery,
    timeout: Duration,
) -> Result<Records, Failure> {
    let report = asked.report().await?;
    let (mut answers, mut silent) = ask_others(asked, &report, |asked, target| {
        let wanted = wanted.clone();
        async move { asked.ask(&target, &wanted, timeout).await }
    })
    .await?;
    silent.extend(stopped(&report, None));
    answers.push(asked.requests(wanted).await?);
    answers.sort_by(|answer, other| answer.gateway.cmp(&other.gateway));
    Ok(Records { asked: report.core.gateway, answers, silent })
}
