//! The rules of the regions that get a request, or carry it. Only their own gateways know them.

use std::collections::BTreeSet;

use antiphon_core::{Arrival, CandidateView, ExplainQuery, Explanation, MessageKind, RegionId};

/// The reason why a region's rules stay unknown, although its gateway has replied.
const UNEXPLAINED: &str = "its gateway does not explain them";

/// Returns the regions that receive a request from another region, if their own rules are not yet
/// known, and those whose transit rules may refuse it. Each is asked once, however often the
/// explanation names it.
pub(crate) fn regions_to_ask(explanation: &Explanation) -> BTreeSet<RegionId> {
    match explanation.kind {
        MessageKind::Request => {
            let all = explanation.candidates.iter();
            let open = all.clone().filter(|candidate| is_open(candidate, &explanation.from));
            let carriers = all.flat_map(|candidate| &candidate.ruled_by);
            open.map(|candidate| &candidate.region).chain(carriers).cloned().collect()
        }
        // Replies pass without rules. The names of a federated client mean something else there.
        MessageKind::Federated | MessageKind::Reply => BTreeSet::new(),
    }
}

fn is_open(candidate: &CandidateView, from: &RegionId) -> bool {
    candidate.way.is_some() && candidate.arrival.is_none() && candidate.region != *from
}

/// Returns the question to a gateway of a region that receives or carries the request. Assumptions about the
/// client's region do not matter there.
pub(crate) fn question(asked: &ExplainQuery, explanation: &Explanation) -> ExplainQuery {
    let from = Some(explanation.from.clone());
    ExplainQuery { from, what_if: Vec::new(), ..asked.clone() }
}

/// Adds the answer of a region, or the reason why the region did not answer.
pub(crate) fn add(
    explanation: &mut Explanation,
    region: &RegionId,
    answer: &Result<Explanation, String>,
) {
    for candidate in &mut explanation.candidates {
        let theirs = answer.as_ref().map_err(String::as_str).and_then(|answer| {
            let mut all = answer.candidates.iter();
            all.find(|it| it.region == candidate.region).ok_or(UNEXPLAINED)
        });
        if candidate.region == *region && is_open(candidate, &explanation.from) {
            match theirs.and_then(|theirs| theirs.arrival.as_ref().ok_or(UNEXPLAINED)) {
                Ok(arrival) => candidate.arrival = Some(arrival.clone()),
                Err(why) => candidate.detail += &format!("; its own rules were not asked: {why}"),
            }
        } else if candidate.ruled_by.contains(region) {
            match theirs.and_then(|theirs| theirs.transit.as_ref().ok_or(UNEXPLAINED)) {
                Ok(Arrival { refused: refused @ Some(_), detail }) => {
                    let detail = format!("{region} does not carry it: {detail}");
                    candidate.block(Arrival { refused: *refused, detail });
                }
                Ok(transit) => {
                    candidate.detail += &format!("; {region} carries it: {}", transit.detail)
                }
                Err(why) => {
                    candidate.detail += &format!(
                        "; on the way {region} may refuse it by transit rules, which were not asked: {why}"
                    );
                }
            }
        }
    }
}
