//! Asks all gateways whether a halt or a lift is in force there, and names those that do not confirm.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_admin::orders::{EffectsQuery, EffectsView};
use antiphon_core::{GatewayId, ORDERS_MAX, OrderEffect, OrderGiven, OrderId, OrderTerms, Stop};
use tokio::time::{Instant, sleep, timeout_at};

use crate::{
    output::{human, summary::names},
    source::{admin::AdminConnection, ask_all, target::Target},
};

/// The pause before a gateway is asked again. A region may ask another one 20 questions in a second.
const PAUSE: Duration = Duration::from_millis(100);

/// The orders of one command.
#[derive(Clone, Debug)]
pub(super) struct Awaited {
    pub(super) orders: Vec<(Stop, OrderId)>,
    pub(super) goal: Goal,
}

/// The effect that a gateway has to confirm.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Goal {
    Halted,
    /// The halts that a lift with these terms is meant to end have ended. Others may stay.
    Lifted(OrderTerms),
}

impl Goal {
    pub(super) fn of(given: &OrderGiven) -> Self {
        if given.is_stop { Self::Halted } else { Self::Lifted(given.terms.clone()) }
    }
}

/// The result of one question.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Progress {
    Confirmed,
    /// The gateway may still confirm. The text is the reason why it has not.
    Pending(String),
    /// It will not, for this reason.
    Declined(String),
}

/// Asks until all gateways have confirmed the orders, or until `limit` has passed. Returns the lines
/// to print. Nothing here fails the command, because the orders are in force at `giver`.
pub(super) async fn wait(
    asked: &AdminConnection,
    giver: Target,
    awaited: Awaited,
    limit: Duration,
) -> Vec<String> {
    let deadline = Instant::now() + limit;
    let fabric = match asked.ask(&giver, &EffectsQuery::default(), limit).await {
        Ok(Ok(answer)) => answer.content,
        Ok(Err(reason)) => return vec![unasked(&giver, &reason)],
        Err(failure) => return vec![unasked(&giver, &failure.to_string())],
    };
    let targets = fabric.gateways.into_iter().map(|(gateway, region)| Target { gateway, region });
    let asking = ask_all(asked, targets.collect(), |asked, target| {
        let awaited = awaited.clone();
        async move { Ok(confirm(&asked, &target, &awaited, deadline).await.map(|()| target.region)) }
    });
    let (confirmed, silent) = match asking.await {
        Ok(results) => results,
        Err(failure) => return vec![unasked(&giver, &failure.to_string())],
    };
    let all = human::count((confirmed.len() + silent.len()) as u64, "gateway");
    let mut by_reason = BTreeMap::<String, Vec<GatewayId>>::new();
    silent.into_iter().for_each(|it| by_reason.entry(it.reason).or_default().push(it.gateway));
    let missing = by_reason.into_iter().map(|(reason, mut gateways)| {
        gateways.sort();
        format!("not confirmed by {}: {reason}", human::list(gateways))
    });
    let lost = (!fabric.lost.is_empty()).then(|| {
        format!("not confirmed in {}: no gateway can be reached there", human::list(&fabric.lost))
    });
    let reach = match awaited.goal {
        Goal::Halted => names(confirmed.iter().collect::<BTreeSet<_>>()),
        Goal::Lifted(_) => None,
    };
    let reach =
        reach.map(|regions| format!("the halt applies to requests that enter or leave {regions}"));
    reach
        .into_iter()
        .chain(missing)
        .chain(lost)
        .chain(antiphon_client::away_line(&fabric.away))
        .chain([format!("confirmed by {} of {all}", confirmed.len())])
        .collect()
}

fn unasked(giver: &Target, reason: &str) -> String {
    format!("cannot ask other gateways through {} for confirmations: {reason}", giver.gateway)
}

/// Asks one gateway until it has confirmed all orders. Returns the reason if it has not.
async fn confirm(
    asked: &AdminConnection,
    target: &Target,
    awaited: &Awaited,
    deadline: Instant,
) -> Result<(), String> {
    for part in awaited.orders.chunks(ORDERS_MAX) {
        let query = EffectsQuery { orders: part.to_vec() };
        let mut reason = "no answer in time".to_owned();
        loop {
            let left = deadline.saturating_duration_since(Instant::now());
            let progress = match timeout_at(deadline, asked.ask(target, &query, left)).await {
                Ok(Ok(Ok(answer))) => progress(&answer.content, part, &awaited.goal),
                Ok(Ok(Err(why))) => Progress::Pending(why),
                Ok(Err(failure)) => Progress::Declined(failure.to_string()),
                Err(_) => return Err(reason),
            };
            match progress {
                Progress::Confirmed => break,
                Progress::Pending(why) if left > PAUSE => reason = why,
                Progress::Pending(why) | Progress::Declined(why) => return Err(why),
            }
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

fn progress(view: &EffectsView, orders: &[(Stop, OrderId)], goal: &Goal) -> Progress {
    let effects = view.effects.iter().chain(std::iter::repeat(&OrderEffect::Missing));
    for ((stop, id), effect) in orders.iter().zip(effects) {
        return match effect {
            OrderEffect::InForce => continue,
            OrderEffect::StillStopped(region) if matches!(goal, Goal::Lifted(terms) if !terms.lifts_halts_of(region, &id.region)) =>
            {
                continue;
            }
            OrderEffect::Missing => {
                Progress::Pending("the command has not arrived there".to_owned())
            }
            OrderEffect::NotFollowed => {
                Progress::Declined(format!("the policy there does not follow region {}", id.region))
            }
            OrderEffect::Ended => Progress::Declined(
                "the halt has been lifted there, or has expired by the clock there".to_owned(),
            ),
            OrderEffect::StillStopped(region) => {
                Progress::Declined(format!("{stop} is still halted there by region {region}"))
            }
        };
    }
    if view.is_stored {
        return Progress::Confirmed;
    }
    Progress::Pending(
        "in force, but not stored for the next start: see antiphon status there".into(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_order_that_is_in_force_and_stored_is_confirmed() {
        let id = OrderId { region: "eu".parse().unwrap(), made: Duration::ZERO };
        let order = (Stop::Caller { caller: "choria=alice".parse().unwrap() }, id);
        let of = |effects: &[OrderEffect], is_stored| {
            let view = EffectsView { effects: effects.to_vec(), is_stored, ..Default::default() };
            progress(&view, &[order.clone(), order.clone()], &Goal::Halted)
        };
        use OrderEffect::{InForce, Missing, NotFollowed};
        assert_eq!(of(&[InForce, InForce], true), Progress::Confirmed);
        assert!(matches!(of(&[InForce, InForce], false), Progress::Pending(_)));
        assert!(matches!(of(&[InForce, Missing], true), Progress::Pending(_)));
        assert!(matches!(of(&[InForce], true), Progress::Pending(_)), "an answer is missing");
        assert!(matches!(of(&[InForce, NotFollowed], true), Progress::Declined(_)));
    }
}
