//! Tests a plan for `--peer` against the broker and the other gateways, before anything is written.

mod orders;

use std::net::TcpListener;

use antiphon_admin::DialCause;
use antiphon_gateway::{config::Config, preflight};
use antiphon_https::{dns::LOOK_UP_TIMEOUT, tcp};

use super::{
    Args, links,
    notes::Notes,
    plan::{Plan, Run, certificates::OwnCertificate},
    read::{peering::Peering, site::Site},
    report::commands,
    stop,
};
use crate::{
    Exit, Failure,
    output::{human, screen::message},
};

/// Fails if the gateway would not work. One with `--join` may be installed before its broker runs.
pub(super) async fn run(args: &Args, plan: &Plan<'_>, notes: &mut Notes) -> Result<(), Failure> {
    let Some(peering) = &plan.peering else { return Ok(()) };
    let draft = Box::new(plan.check_draft()?);
    Box::pin(orders::require_kept(plan, &draft, notes)).await?;
    require_new_peers(peering, &draft).await?;
    let is_switching = plan.own_certificate == OwnCertificate::Switching;
    if is_switching {
        require_accepted_name(plan, peering, &draft).await?;
    }
    if plan.run != Run::Later || is_switching || !args.broker.is_empty() {
        Box::pin(require_broker(peering, &draft)).await?;
    }
    if plan.run == Run::First {
        require_ports(&draft)?;
    }
    Ok(())
}

/// Fails if a gateway that this run adds shows that an option is wrong. Earlier ones are not tested,
/// so that a region in trouble does not prevent other changes.
async fn require_new_peers(peering: &Peering, draft: &Config) -> Result<(), Failure> {
    use DialCause::{NotAGateway, OtherCa, OtherName, UnknownHost};
    let new =
        || peering.options.gateways().filter(|(region, address)| peering.is_new(region, address));
    let probed = links::probe(draft, new().map(|(_, address)| address.clone()).collect()).await;
    for ((region, address), failure) in new().zip(probed) {
        if let Some(failure) = failure
            && matches!(failure.cause, UnknownHost | NotAGateway | OtherCa | OtherName)
        {
            let text = failure.describe(peering, region, address.port());
            return Err(stop(format_args!(
                "--peer {region}: {address}: {text}. Nothing was changed"
            )));
        }
    }
    Ok(())
}

/// Fails if a running gateway would refuse the gateway's own certificate.
async fn require_accepted_name(
    plan: &Plan<'_>,
    peering: &Peering,
    draft: &Config,
) -> Result<(), Failure> {
    let peers = peering.options.gateways().map(|(_, address)| address);
    let all: Vec<_> = peers.chain(&plan.siblings).cloned().collect();
    let probed = links::probe(draft, all.clone()).await;
    let refusing = all.iter().zip(probed).filter_map(|(address, failure)| {
        (failure?.cause == DialCause::OurNameRejected).then_some(address.host())
    });
    let refusing: Vec<_> = refusing.collect();
    if refusing.is_empty() {
        return Ok(());
    }
    message(format_args!("\n{}", commands::for_own_certificate(plan, peering)));
    let reason = format!(
        "--own-certificate: the new name is not accepted yet by {}. Nothing was changed",
        human::list(refusing)
    );
    Err(Failure { exit: Exit::Problem, ..stop(reason) })
}

/// Returns the cure for a certname that has no address. `--broker` would not help the peers.
fn cure_for_unknown_host(Site { host, aliases, .. }: &Site) -> String {
    if aliases.is_empty() {
        return format!(
            "{host} is not in DNS, and the certificate has no other name for --host: add it to DNS, \
             or to /etc/hosts on all brokers"
        );
    }
    format!(
        "{host} is not in DNS: give --host with another name of the certificate ({}), and use that \
         name in --peer too",
        human::list(aliases)
    )
}

async fn require_broker(peering: &Peering, config: &Config) -> Result<(), Failure> {
    let tried = preflight::try_broker(config).await;
    if let Some(error) = tried.error {
        let is_unknown = peering.options.servers.is_none()
            && tcp::resolve((&peering.site.host, 0), 0, LOOK_UP_TIMEOUT).await.is_err();
        let cure = if is_unknown {
            cure_for_unknown_host(&peering.site)
        } else {
            "start it with systemctl start choria-broker, or give its address with --broker HOST:PORT".to_owned()
        };
        return Err(stop(format_args!("cannot use the broker: {error}: {cure}")));
    }
    match tried.denied.iter().find(|denied| denied.certain) {
        Some(denied) => Err(stop(format_args!(
            "the broker does not let the gateway {} on {}: see docs/reference/broker.md#what-the-broker-must-allow",
            denied.operation, denied.subject
        ))),
        None => Ok(()),
    }
}

fn require_ports(config: &Config) -> Result<(), Failure> {
    for address in [config.link.listen].into_iter().chain(config.http) {
        TcpListener::bind(address).map_err(|error| {
            stop(format_args!(
                "cannot listen on {address}: {error}: stop the program that uses the port, or choose \
                 another one with --advertise HOST:PORT"
            ))
        })?;
    }
    Ok(())
}
