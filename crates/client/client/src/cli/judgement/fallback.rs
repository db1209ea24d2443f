//! The verdict of a command if no gateway answers on the broker. There may be none, all may be dead,
//! or the broker may deny them the subject. A gateway's admin API can then predict from its routes.

use antiphon_reach::{INTERRUPTED, Prediction};
use antiphon_wire::reach::{REPLY_PREFIX, SUBJECT};

use super::Purpose;
use crate::config::AskGateways;
use crate::connection::client::Client;
use crate::environment::fabric::{Fabric, ReachQuery};
use crate::gateways::Silence;

/// Returns what is known without evidence. `answered` contains the nodes that answered the request.
pub(super) async fn predict(
    silence: Silence,
    purpose: Purpose<'_>,
    answered: &[&str],
    client: &Client,
) -> Prediction {
    let mut prediction = Prediction::default();
    // The admin API does not know the names that a federated client uses.
    let fabric = client.fabric.as_deref().filter(|_| client.config.federations.is_empty());
    if let Some(fabric) = fabric {
        ask_admin(fabric, purpose, client, &mut prediction).await;
    }
    let has_answered =
        |region: &str| answered.iter().any(|node| client.region(node) == Some(region));
    for list in [&mut prediction.missing.regions, &mut prediction.missing.away] {
        list.retain(|lost| !(lost.is_in_doubt && has_answered(&lost.region)));
    }
    let by_admin = fabric.and_then(Fabric::answers_clients);
    let has_far_reply = answered.iter().any(|node| client.region(node).is_some());
    // A gateway that delivers replies, but has not subscribed to questions, is alive and cannot answer.
    let answers_clients =
        if has_far_reply && silence == Silence::NoSubscriber { Some(false) } else { by_admin };
    prediction.has_mute_gateway = answers_clients == Some(false);
    let cause = match silence {
        Silence::TurnedOff => return prediction,
        Silence::Interrupted => {
            prediction.missing.sources.push(INTERRUPTED.to_owned());
            return prediction;
        }
        Silence::Denied => format!("the broker denies {SUBJECT} or {REPLY_PREFIX}>"),
        Silence::NoSubscriber | Silence::GatewayHangs | Silence::TimedOut => {
            "no gateway answers on the broker".to_owned()
        }
    };
    if let Some(why) = why_unexpected(silence, answers_clients, client) {
        prediction.missing.add_unknown(&format!("{cause}, {why}"));
        return prediction;
    }
    // Plain Choria has no regions, so its users get no note.
    let is_unchecked = has_far_reply && prediction.known_regions.is_empty();
    if silence != Silence::NoSubscriber || by_admin.is_some() || is_unchecked {
        let effect = if prediction.known_regions.is_empty() {
            "the client cannot detect missing regions"
        } else {
            "a region counts as reached if there is a route to it"
        };
        prediction
            .notes
            .push(format!("{cause}, so {effect}: see docs/reference/missing-regions.md"));
    }
    prediction
}

async fn ask_admin(
    fabric: &dyn Fabric,
    purpose: Purpose<'_>,
    client: &Client,
    prediction: &mut Prediction,
) {
    let intent = purpose.intent(client);
    let query = ReachQuery {
        region: client.own_region.clone(),
        caller: intent.caller,
        collective: purpose.collective.clone(),
        agent: intent.agent,
        action: intent.action,
        timeout: purpose.timeout,
    };
    let answer = tokio::select! {
        answer = fabric.unreached(query) => answer,
        () = client.stop.cancelled() => return,
    };
    let missing = &mut prediction.missing;
    match answer {
        Ok(regions) => {
            (missing.away, missing.regions) =
                regions.into_iter().partition(|lost| fabric.is_away(&lost.region));
        }
        Err(why) => missing.add_unknown(&why),
    }
    prediction.known_regions.extend(fabric.regions().into_iter().flatten());
}

/// Returns the reason why a gateway should have answered, if there is one.
fn why_unexpected(
    silence: Silence,
    answers_clients: Option<bool>,
    client: &Client,
) -> Option<String> {
    if client.ask_gateways == AskGateways::Required {
        return Some("and ask_gateways is \"required\"".to_owned());
    }
    if silence == Silence::Denied {
        return None;
    }
    if silence == Silence::GatewayHangs {
        return Some("although one is connected: it hangs or is overloaded".to_owned());
    }
    if let Some(should_answer) = answers_clients {
        return should_answer.then(|| "although one is running".to_owned());
    }
    let entries = client.memory.entries();
    let files: Vec<_> = entries.iter().map(|file| file.display().to_string()).collect();
    (!files.is_empty()).then(|| {
        format!(
            "although one did before; if Antiphon was uninstalled, forget it with: rm {}",
            shlex::try_join(files.iter().map(String::as_str)).unwrap_or_default()
        )
    })
}
