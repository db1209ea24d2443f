//! The consequences of the configuration that is in force.

use antiphon_gateway::config::{Config, Teams};

use super::{callers, commands};
use crate::{
    installer::{
        AGAIN, folder, may_lose,
        plan::{Plan, Run, certificates::OwnCertificate},
        read::peering::Peering,
    },
    output::human,
};

/// Returns the paragraphs that explain what the gateway does for the region.
pub(crate) fn consequences(plan: &Plan<'_>, config: &Config) -> Vec<String> {
    let mut paragraphs = Vec::new();
    if let Some(peering) = &plan.peering {
        paragraphs.extend(broker(peering, config));
    }
    paragraphs.extend(callers::describe(plan, config));
    paragraphs.push(reach(plan, config));
    if plan.run != Run::Later || plan.orders_transit {
        paragraphs.push(transit(config));
    }
    if plan.run != Run::Later || plan.orders_may_lose {
        paragraphs.extend(lost_nodes(config));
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

fn broker(peering: &Peering, config: &Config) -> Vec<String> {
    let mut paragraphs = Vec::new();
    if config.broker.monitors.is_empty() {
        paragraphs.push(format!(
            "The gateway has no monitors. So clients cannot name the nodes that they miss here, requests \
             for single nodes of other regions come here too, and requests to service agents stay in \
             their region. To change that, {}",
            cure_for_no_monitors(peering)
        ));
    }
    if peering.site.choria.has_federation_broker() {
        paragraphs.push(
            "This machine runs a Federation Broker, so federated clients are left to it. Their \
             requests pass no halt or policy: see docs/migrate.md"
                .to_owned(),
        );
    }
    paragraphs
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
                "No other region is joined, so no request crosses. Antiphon's client asks the \
                 gateway which nodes a command has missed.\n  \
                 To join a region:  {AGAIN} --peer REGION=HOST"
            );
        }
        2 => "both regions",
        _ => "all regions",
    };
    let observed = config.observe.clone().unwrap_or_default();
    let forwarded = &config.export - &observed;
    if forwarded.is_empty() {
        return format!(
            "The gateway only observes: antiphon observe shows what would cross. To let requests \
             run in {regions}, with or without a filter, run at each gateway:\n  {AGAIN} --forward"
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
            "Requests to {} stay in their region. Only those to {forwarded} cross",
            human::list(local)
        )
    };
    if let Some(file) = &config.policy.file {
        text += &format!(", as far as {} allows", file.display());
    }
    format!(
        "{text}. A filter does not keep a request here: -C web also selects the web servers of other \
         regions.\n  \
         To stay in this region:  {}\n  \
         To observe first or go back, at each gateway:  {AGAIN} --observe\n  \
         To stop the gateway:  systemctl disable --now antiphon-gateway",
        way_to_stay_local(config)
    )
}

fn way_to_stay_local(config: &Config) -> String {
    let region = &config.region;
    if config.federation.contains_key(region.as_str()) {
        format!(
            "add --federations {region} to the request. Choria's client then needs its usual brokers \
             in plugin.choria.federation_middleware_hosts"
        )
    } else {
        format!("filter by a fact that only its nodes have, such as -F datacenter={region}")
    }
}

fn transit(config: &Config) -> String {
    if !config.transit {
        return format!(
            "Transit is off: this region carries no messages between others, even if their line fails. \
             To allow that, at each of its gateways: {AGAIN} --transit"
        );
    }
    let others = match config.policy.teams {
        Teams::One => "others",
        Teams::Separate => "others that accept it as a carrier",
    };
    format!(
        "Transit is on: this region carries messages between {others}, such as when their line fails. \
         To end that, at each of its gateways: {AGAIN} --no-transit"
    )
}

fn lost_nodes(config: &Config) -> Option<String> {
    let percent = config.may_lose_percent?;
    Some(if config.broker.monitors.is_empty() {
        "Without monitors, this gateway cannot notice that the region loses nodes.".to_owned()
    } else if percent == may_lose::ALL {
        "This region may suddenly lose any number of nodes: commands still exit with 0.".to_owned()
    } else {
        format!(
            "If this region suddenly loses more than {percent}% of its nodes, Antiphon's client exits \
             with 2. If an autoscaler removes its nodes, run at each of its gateways: {AGAIN} \
             --may-lose 100%"
        )
    })
}

fn own_certificate(plan: &Plan<'_>) -> Option<String> {
    const IN_USE: &str =
        "The gateway uses a certificate of its own, and has no copy of the agent's key.";
    let steps = commands::for_own_certificate(plan, plan.peering.as_deref()?);
    match plan.own_certificate {
        OwnCertificate::Unused => None,
        OwnCertificate::Prepared => Some(format!(
            "The gateway's own certificate is signed, but not used yet. {steps}\n\
             Then, to switch and to delete the copy of the agent's key, here:\n  {AGAIN} --own-certificate"
        )),
        OwnCertificate::InUse if plan.run == Run::First => Some(format!("{IN_USE} {steps}")),
        OwnCertificate::Switching | OwnCertificate::InUse => Some(IN_USE.to_owned()),
    }
}
