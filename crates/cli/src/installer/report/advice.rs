//! The consequences of the configuration that is in force.

use antiphon_admin::KeyChange;
use antiphon_gateway::config::{Config, Teams};

use super::{callers, commands, difference};
use crate::{
    installer::{
        AGAIN, folder, may_lose,
        plan::{Plan, Run, certificates::OwnCertificate},
        read::peering::Peering,
        removal::hosts_by_region,
    },
    output::human,
};

/// The number of regions, including this one, from which transit has an effect.
const TRANSIT_REGIONS_MIN: usize = 3;
const BEHIND_FIREWALL: &str = "No connection from other regions has to come in, because this gateway \
    opens all links itself. Other regions behind firewalls are reached through a region with transit.";
const FEDERATION_BROKER: &str = "This machine runs a Federation Broker, which keeps serving federated \
    clients. Halts and policies do not apply to their requests: see docs/migrate.md";

/// Returns the paragraphs that explain what the gateway does for the region. A later run explains only
/// the settings that it has changed, or that it has put into effect as `edits` of the operator.
pub(crate) fn consequences(plan: &Plan<'_>, config: &Config, edits: &[KeyChange]) -> Vec<String> {
    let changes = difference::changes(plan);
    let is_new = |sections: &[&str]| {
        let mut keys = changes.iter().chain(edits).map(|change| &change.key);
        plan.run != Run::Later || keys.any(|key| sections.iter().any(|it| key.starts_with(it)))
    };
    let regions = config.naming.names.len();
    let regions_before = hosts_by_region(&plan.before).len();

    let mut paragraphs = Vec::new();
    if is_new(&["export", "observe", "policy"]) || regions != regions_before && !plan.has_list() {
        paragraphs.push(reach(plan, config));
    }
    if is_new(&["link.reach"]) && !config.reach.is_all() && !config.is_site {
        paragraphs.push(BEHIND_FIREWALL.to_owned());
    }
    // Transit has no effect until there are two other regions.
    let may_carry = regions >= TRANSIT_REGIONS_MIN || plan.has_list() || plan.peering.is_none();
    let begins_to_matter = regions >= TRANSIT_REGIONS_MIN && regions_before < TRANSIT_REGIONS_MIN;
    if plan.orders_transit || begins_to_matter || may_carry && is_new(&["transit"]) {
        paragraphs.push(transit(config));
    }
    let are_separate = config.policy.teams == Teams::Separate;
    if are_separate && regions >= TRANSIT_REGIONS_MIN && is_new(&["separate_teams"]) {
        paragraphs.push(direct_routes(config));
    }
    // Unless the operator has chosen to do without monitors, a step remains to be taken.
    let needs_monitors = plan.peering.as_ref().is_some_and(|peering| {
        let is_chosen = peering.options.monitors.is_some() && !is_new(&["broker.monitors"]);
        config.broker.monitors.is_empty() && !is_chosen
    });
    // The paragraph about the missing monitors covers lost nodes too.
    if (plan.orders_may_lose || is_new(&["nodes.may_lose"])) && !needs_monitors {
        paragraphs.extend(lost_nodes(config));
    }
    if is_new(&["vouch"]) {
        paragraphs.extend(callers::describe(plan, config));
    }
    if let Some(peering) = &plan.peering {
        if is_new(&["federation"]) && peering.site.choria.has_federation_broker() {
            paragraphs.push(FEDERATION_BROKER.to_owned());
        }
        if needs_monitors {
            paragraphs.push(no_monitors(peering));
        }
        if plan.run != Run::Later {
            paragraphs.push(broker(peering));
        }
    }
    if plan.run != Run::Later {
        paragraphs.extend(followed_certificate(plan));
    }
    paragraphs.extend(own_certificate(plan));
    paragraphs
}

/// Returns the warnings about keys that the gateway should not have, and about callers.
pub(crate) fn warnings(plan: &Plan<'_>, config: &Config) -> Vec<String> {
    let mut warnings = callers::warnings(plan, config);
    if config.link.tls.files.load().is_ok_and(|own| own.may_sign_certificates()) {
        let options = if plan.peering.is_some() {
            "--own-certificate"
        } else {
            "--certificate FILE --key FILE"
        };
        warnings.push(format!(
            "the gateway's user has a copy of a key that may sign certificates at Puppet's CA \
             (pp_cli_auth): give the gateway another one with {AGAIN} {options}"
        ));
    }
    let key = plan.folder.file(folder::VOUCH_KEY);
    if config.vouch.is_none() && key.exists() {
        warnings.push(format!(
            "{} can command every node, and is no longer used: delete it and {}, unless another CA will join",
            key.display(),
            folder::VOUCH_CERTIFICATE
        ));
    }
    warnings
}

fn broker(Peering { site, .. }: &Peering) -> String {
    let mut text = format!("The gateway uses the broker {}", human::list(&site.servers));
    if !site.monitors.is_empty() {
        text += &format!(", and reads its node list from {}", human::list(&site.monitors));
    }
    if !site.siblings.is_empty() {
        text += &format!(". The cluster also includes {}", human::list(&site.siblings));
    }
    text + "."
}

fn followed_certificate(plan: &Plan<'_>) -> Option<String> {
    let certificate = &plan.sources.as_ref()?.certificate;
    (!certificate.starts_with(folder::PATH)).then(|| {
        format!(
            "Its certificate is {}, and it picks up renewals automatically.",
            certificate.display()
        )
    })
}

fn no_monitors(peering: &Peering) -> String {
    format!(
        "The gateway cannot list this region's nodes, because it has no monitoring endpoint to read. So \
         clients cannot notice or name the nodes that they miss here, requests \
         for nodes of other regions come here too, and requests to service agents stay in their region. \
         To fix that, {}",
        cure_for_no_monitors(peering)
    )
}

fn cure_for_no_monitors(peering: &Peering) -> String {
    match peering.site.monitors.first() {
        // The operator has emptied the list by hand.
        Some(url) => format!("add {url} to [broker] monitors again, and run: {AGAIN}"),
        None if peering.options.monitors.is_none() && peering.options.servers.is_none() => {
            format!("set choria::broker::stats_port in Hiera, and run: {AGAIN}")
        }
        None => format!("name the broker's monitoring port: {AGAIN} --monitor http://HOST:PORT"),
    }
}

fn reach(plan: &Plan<'_>, config: &Config) -> String {
    let regions = match config.naming.names.len() {
        _ if plan.has_list() || plan.peering.is_none() => "all regions",
        1 => {
            return format!(
                "No other region is joined yet. To join one, run: {AGAIN} --peer REGION=HOST"
            );
        }
        2 => "both regions",
        _ => "all regions",
    };
    let observed = config.observe.clone().unwrap_or_default();
    let forwarded = &config.export - &observed;
    if forwarded.is_empty() {
        return format!(
            "The gateway forwards nothing yet, and antiphon observe shows what it would forward. To let \
             requests run in {regions}, even those with a filter, run on each broker:\n  {AGAIN} --forward"
        );
    }
    let used = plan.peering.iter().flat_map(|peering| peering.site.choria.collectives().value);
    let local: Vec<_> =
        used.filter(|used| forwarded.iter().all(|name| name.as_str() != used)).collect();
    let forwarded = human::list(forwarded);
    let mut text = if local.is_empty() {
        format!("While the regions are linked, requests to {forwarded} run in {regions}")
    } else {
        format!(
            "Requests to {} stay in their region. Only those to {forwarded} go to other regions",
            human::list(local)
        )
    };
    if let Some(file) = &config.policy.file {
        text += &format!(", as far as {} allows", file.display());
    }
    format!(
        "{text}, even with a filter such as -C web.\n  \
         To keep a request in {}, {}.\n  \
         To forward nothing for now, run on each broker: {AGAIN} --observe",
        config.region,
        way_to_stay_local(config)
    )
}

fn way_to_stay_local(config: &Config) -> String {
    let region = &config.region;
    if config.federation.contains_key(region.as_str()) {
        format!(
            "add --federations {region} to antiphon req or choria req. Choria's client then needs its brokers in \
             plugin.choria.federation_middleware_hosts"
        )
    } else {
        format!("filter by a fact that only its nodes have, such as -F datacenter={region}")
    }
}

fn transit(config: &Config) -> String {
    let region = &config.region;
    if !config.transit {
        return format!(
            "Transit is off: {region} does not relay messages between other regions, even if their WAN \
             link fails. To turn it on, run on each broker of {region}: {AGAIN} --transit"
        );
    }
    let others = match config.policy.teams {
        Teams::One => "other regions",
        Teams::Separate => "other regions that allow it",
    };
    format!(
        "Transit is on: {region} relays messages between {others}, for example if their WAN link fails. \
         To turn it off, run on each broker of {region}: {AGAIN} --no-transit"
    )
}

fn direct_routes(config: &Config) -> String {
    let peers = config.naming.names.keys().filter(|region| **region != config.region);
    format!(
        "The teams are separate, so messages to and from {} need a direct link, unless carriers in the \
         policy lists a region to relay them: see docs/security.md#separate-teams",
        human::list(peers)
    )
}

fn lost_nodes(config: &Config) -> Option<String> {
    let (percent, region) = (config.may_lose_percent?, &config.region);
    Some(if config.broker.monitors.is_empty() {
        "Without a monitoring endpoint, the gateway cannot notice that the region loses nodes."
            .to_owned()
    } else if percent == may_lose::ALL {
        format!("Commands exit with 0 even if {region} suddenly loses all its nodes.")
    } else {
        format!(
            "Antiphon's client exits with 2 if {region} suddenly loses more than {percent}% of its nodes. \
             If you autoscale, run on each broker: {AGAIN} --may-lose 100%"
        )
    })
}

fn own_certificate(plan: &Plan<'_>) -> Option<String> {
    const IN_USE: &str =
        "The gateway uses its own certificate, and has no copy of the agent's key.";
    let steps = commands::for_own_certificate(plan, plan.peering.as_deref()?);
    match plan.own_certificate {
        OwnCertificate::Unused => None,
        OwnCertificate::Prepared => Some(format!(
            "The gateway's own certificate is signed, but not used yet. {steps}\n\
             Then run this here, to switch certificates and delete the copy of the agent's key:\n  {AGAIN} --own-certificate"
        )),
        OwnCertificate::Starting => Some(format!("{IN_USE} {steps}")),
        OwnCertificate::InUse if plan.run == Run::Later => None,
        OwnCertificate::Switching | OwnCertificate::InUse => Some(IN_USE.to_owned()),
    }
}
