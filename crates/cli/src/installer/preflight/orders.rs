//! The halts, and the links that are out of use. They name regions or belong to one, so a rename would
//! end them.

use antiphon_admin::Address;
use antiphon_core::{OrderView, RegionId, Stop};
use antiphon_gateway::config::Config;

use crate::{
    Failure,
    installer::{
        document::{get, texts},
        notes::Notes,
        plan::Plan,
        rename::Rename,
        stop,
    },
    output::human,
    source::admin::AdminArgs,
};

/// Fails if a host that the run renames would escape an order of the running gateway.
pub(super) async fn require_kept(
    plan: &Plan<'_>,
    draft: &Config,
    notes: &mut Notes,
) -> Result<(), Failure> {
    let renames = plan.renames();
    if renames.is_empty() {
        return Ok(());
    }
    match Box::pin(orders(plan, draft)).await {
        Some(orders) => {
            renames.iter().try_for_each(|rename| check(rename, &orders))?;
            renames
                .iter()
                .flat_map(|rename| orphaned_halts(rename, &orders))
                .for_each(|halt| notes.warn(halt));
            Ok(())
        }
        None => {
            notes.warn(
                "cannot ask the gateway for its halts. A halt between two regions ends if one of them is \
                 renamed: see antiphon halt list",
            );
            Ok(())
        }
    }
}

async fn orders(plan: &Plan<'_>, draft: &Config) -> Option<Vec<OrderView>> {
    // The draft has another socket if the run renames the gateway.
    let listen = texts(get(&plan.before, &["admin", "listen"]));
    let installed = listen.first().and_then(|listen| listen.strip_prefix("unix:"));
    let socket = installed.map(|path| plan.folder.file(path)).or(draft.admin.socket().cloned())?;
    let address = Address::Unix(socket);
    let mut gateway = Box::pin(AdminArgs::default().connect_to(&address)).await.ok()?;
    Some(gateway.report().await.ok()?.core.orders)
}

fn check(Rename { old, new, hosts, .. }: &Rename, orders: &[OrderView]) -> Result<(), Failure> {
    let holding = || orders.iter().filter(|view| view.holds);
    for view in holding() {
        let Some(other) = separated_from(old, view) else { continue };
        let same_kind = |next: &&OrderView| {
            std::mem::discriminant(&next.order.stop) == std::mem::discriminant(&view.order.stop)
        };
        if holding().filter(same_kind).any(|next| separated_from(new, next) == Some(other)) {
            continue;
        }
        let (order, cure) = if matches!(view.order.stop, Stop::Link { .. }) {
            ("antiphon link down", "first end that with antiphon link up".to_owned())
        } else {
            ("the halt", format!("first run antiphon halt --between {other} {new}, or lift it"))
        };
        return Err(stop(format_args!(
            "{} would move from the region {old} to {new}, and so escape {order} between {other} \
             and {old}: {cure}. Nothing was changed",
            human::list(hosts)
        )));
    }
    Ok(())
}

/// Returns a warning for each halt that the region has given under its old name. They do not stop the run,
/// because the region can give them again only once it has the new name.
fn orphaned_halts(Rename { old, new, is_whole, .. }: &Rename, orders: &[OrderView]) -> Vec<String> {
    let given = orders.iter().filter(|view| *is_whole && view.holds && view.region == *old);
    let warning = |view: &OrderView| match &view.order.stop {
        stop @ (Stop::Collective { .. } | Stop::Caller { .. } | Stop::Pair { .. }) => {
            Some(format!(
                "the halt of {stop} belongs to the name {old}, and may end with it: give it again in \
             {new} with antiphon halt"
            ))
        }
        Stop::Link { .. } | Stop::Forwarding { .. } => None,
    };
    given.filter_map(warning).collect()
}

/// Returns the region that an order separates from this one.
fn separated_from<'a>(region: &RegionId, view: &'a OrderView) -> Option<&'a RegionId> {
    let (one, other) = match &view.order.stop {
        Stop::Pair { one, other } => (one, other),
        Stop::Link { with } => (&view.region, with),
        Stop::Collective { .. } | Stop::Caller { .. } | Stop::Forwarding { .. } => return None,
    };
    if one == region { Some(other) } else { (other == region).then_some(one) }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use antiphon_core::Order;

    use super::*;

    fn region(name: &str) -> RegionId {
        name.parse().unwrap()
    }

    fn order_of_eu(stop: Stop) -> OrderView {
        let order = Order {
            stop,
            is_stop: true,
            by: String::new(),
            reason: String::new(),
            made: Duration::ZERO,
            until: Duration::MAX,
            ends: None,
        };
        OrderView { holds: true, ..OrderView::new(region("eu"), order) }
    }

    fn halt(other: &str) -> OrderView {
        order_of_eu(Stop::Pair { one: region("eu"), other: region(other) })
    }

    #[test]
    fn rename_warns_of_the_halts_that_the_region_has_given() {
        let orders = [order_of_eu(Stop::Collective { collective: "mcollective".parse().unwrap() })];
        let warnings = |old| {
            let rename =
                Rename { old: region(old), new: region("new"), hosts: [].into(), is_whole: true };
            orphaned_halts(&rename, &orders).concat()
        };

        assert!(warnings("eu").contains("mcollective belongs to the name eu"));
        assert_eq!(warnings("us"), "");
    }

    #[test]
    fn rename_stops_at_an_order_that_names_only_the_old_region() {
        let hosts = ["broker.us.example.net".to_owned()].into();
        let rename = Rename { old: region("us"), new: region("usa"), hosts, is_whole: true };
        let error = |orders: &[OrderView]| check(&rename, orders).unwrap_err().to_string();

        assert!(error(&[halt("us")]).contains("antiphon halt --between eu usa"));
        assert!(error(&[order_of_eu(Stop::Link { with: region("us") })]).contains("link up"));
        assert!(check(&rename, &[halt("us"), halt("usa")]).is_ok());
        assert!(check(&rename, &[halt("ap"), OrderView { holds: false, ..halt("us") }]).is_ok());
    }
}
