//! The requests that all gateways remember.

use std::time::Duration;

use antiphon_core::RequestsQuery;
use anyhow::anyhow;

use super::{Args, archived};
use crate::{
    Exit, Failure,
    output::{document::sorted, screen::message},
    resource::{
        document::AllGateways,
        requests::{self, Records},
    },
    source::{admin::AdminConnection, ask_others, stopped},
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
    let requests = records.merged(args.limit);
    records.warnings(&requests).into_iter().for_each(message);
    if let (Some(begin), []) = (&args.request, requests.as_slice()) {
        return Err(Failure::problem(anyhow!(
            "no gateway that answered has a record of request {begin}"
        )));
    }
    if let Some(format) = args.output.of_document() {
        let documents = records.answers.iter().map(requests::document);
        let gateways = documents.map(|document| sorted(&document)).collect();
        format.show(&AllGateways { noun: "requests", gateways, silent: &records.silent })?;
    } else {
        let tables = match (&args.request, requests.as_slice()) {
            (Some(_), [request]) => requests::detail(request, records.at()),
            _ => vec![requests::rows(&requests, records.at())],
        };
        args.output.screen().show_tables(&tables)?;
    }
    Ok(if records.is_complete() { Exit::Good } else { Exit::Problem })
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
