//! `antiphon halt` and `antiphon resume`: the emergency stop.

mod extent;
mod others;
mod resume;

use std::time::Duration;

use antiphon_admin::{Answer, Fault, Report};
use antiphon_core::{
    FOREVER, ORDER_LASTS_MAX, OrderGiven, OrderTerms, OrderView, RegionId, Stop,
    policy::{Pattern, PatternError},
};
use antiphon_gateway::config::{CallerIds, complete_caller, unmatched_caller};
use antiphon_wire::Collective;
use anyhow::anyhow;

pub use self::resume::{ResumeArgs, resume};
use super::{
    confirmations::{self, Awaited, Goal},
    effect,
};
use crate::command::read::{self, ReadArgs};
use crate::{
    Exit, Failure,
    output::{
        human,
        screen::{Screen, message},
    },
    resource::{Held, Resource, finding::Finding, halts::doubt},
    source::{
        admin::{AdminArgs, AdminConnection},
        target::Target,
    },
};

/// The arguments of `antiphon halt`.
#[derive(Clone, Debug, clap::Args)]
#[command(args_conflicts_with_subcommands = true)]
pub struct HaltArgs {
    #[command(subcommand)]
    list: Option<List>,
    #[command(flatten)]
    what: What,
    #[command(flatten)]
    terms: Terms,
    /// Replace this region's halt of the same requests, even if that one lasts longer
    #[arg(long, conflicts_with = "no_shorten")]
    shorten: bool,
    /// Keep this region's halt of the same requests if it lasts at least as long
    #[arg(long, hide = true)]
    no_shorten: bool,
    #[command(flatten)]
    wait: Wait,
    #[command(flatten)]
    admin: AdminArgs,
}

#[derive(Clone, Debug, clap::Args)]
struct Wait {
    /// How long to wait for the other gateways to confirm; with 0s, the command does not wait
    #[arg(long, value_name = "TIME", default_value = "2s", value_parser = wait)]
    wait: Duration,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum List {
    /// Show the halts of all regions, and the links that were taken out of service
    List {
        /// Also show the halts that were lifted, and who lifted them
        #[arg(long)]
        lifted: bool,
        #[command(flatten)]
        read: ReadArgs,
    },
}

#[derive(Clone, Debug, clap::Args)]
#[group(multiple = false)]
struct What {
    /// Requests in this collective
    #[arg(long, value_name = "NAME")]
    collective: Option<Collective>,
    /// Requests from this caller, such as choria=alice.mcollective or just alice.mcollective; *
    /// matches any characters
    #[arg(long, value_name = "CALLER", value_parser = caller)]
    caller: Option<Pattern>,
    /// Requests between two regions, in both directions
    #[arg(long, num_args = 2, value_names = ["REGION", "REGION"])]
    between: Option<Vec<RegionId>>,
}

/// The duration and the reason of an operator's order.
#[derive(Clone, Debug, clap::Args)]
pub struct Terms {
    /// How long it lasts, such as 30m or 12h; at most 30d [default: until it is lifted]
    #[arg(long = "for", value_name = "TIME", value_parser = lasts)]
    lasts: Option<Duration>,
    /// Last until an operator lifts it, which is the default
    #[arg(long, conflicts_with = "lasts", hide = true)]
    forever: bool,
    /// The reason, which is shown to all operators
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub(super) reason: String,
}

impl Terms {
    pub(super) fn lasts(&self) -> Duration {
        self.lasts.unwrap_or(FOREVER)
    }

    fn is_given(&self) -> bool {
        self.lasts.is_some() || self.forever || !self.reason.is_empty()
    }
}

fn caller(text: &str) -> Result<Pattern, PatternError> {
    complete_caller(text).parse()
}

fn lasts(text: &str) -> Result<Duration, String> {
    let lasts = humantime::parse_duration(text).ok();
    lasts
        .filter(|lasts| (Duration::from_secs(1)..=ORDER_LASTS_MAX).contains(lasts))
        .ok_or_else(|| "expected 1s to 30d, such as 30m; for longer, leave --for out".to_owned())
}

fn wait(text: &str) -> Result<Duration, String> {
    let wait = humantime::parse_duration(text).map_err(|error| error.to_string())?;
    if wait <= Duration::from_secs(3600) { Ok(wait) } else { Err("expected 0s to 1h".to_owned()) }
}

impl What {
    fn stop(&self) -> Result<Option<Stop>, Failure> {
        let collective = self.collective.clone().map(|collective| Stop::Collective { collective });
        let caller = self.caller.clone().map(|caller| Stop::Caller { caller });
        let pair = match self.between.as_deref() {
            None => None,
            Some([region, other]) => Some(Stop::pair(region.clone(), other.clone())),
            Some(_) => return Err(Failure::usage(anyhow!("--between needs two regions"))),
        };
        Ok(collective.or(caller).or(pair))
    }
}

/// Halts the requests of a collective, of a caller, or between two regions. The halt takes effect
/// at once, in every region whose policy follows our halts. Without anything to halt, shows the
/// current halts.
pub async fn halt(args: &HaltArgs) -> Result<Exit, Failure> {
    if let Some(List::List { lifted, read }) = &args.list {
        let resource = if *lifted { Resource::HaltsWithLifted } else { Resource::Halts };
        return Box::pin(read::run(&resource, read)).await;
    }
    match args.what.stop()? {
        Some(stop) => {
            require_callers(&stop)?;
            let asked = args.admin.connect().await?;
            let lasts = args.terms.lasts();
            // A halt without an end shortens none. It replaces the earlier one, because that is how
            // an operator gives a halt again, for example after its signature was revoked.
            let replaces = args.shorten || (lasts == FOREVER && !args.no_shorten);
            let terms = if replaces { OrderTerms::Usual } else { OrderTerms::NoShorten };
            let halt = OrderGiven { terms, ..order(stop, true, &args.terms.reason, Some(lasts)) };
            Ok(give(asked, vec![halt], args.wait.wait).await?.exit)
        }
        None if args.terms.is_given() || args.shorten || args.no_shorten => {
            let wanted = "nothing to halt: add --collective, --caller or --between";
            Err(Failure::usage(anyhow!(wanted)))
        }
        None => {
            let report = args.admin.connect().await?.report().await?;
            Screen::detect().show_tables(&Resource::Halts.tables(&report, &Held::new()))?;
            doubt([&report]).into_iter().for_each(message);
            Ok(Exit::Good)
        }
    }
}

/// Returns an error for a halt of an id that no caller can have, because it would stop no request.
fn require_callers(stop: &Stop) -> Result<(), Failure> {
    let Stop::Caller { caller } = stop else { return Ok(()) };
    match unmatched_caller(caller, &CallerIds::Any) {
        Some(reason) => Err(Failure::usage(anyhow!(reason))),
        None => Ok(()),
    }
}

/// Returns the gateway's report before a lift, and warns if the gateway may have missed orders,
/// because it refuses to lift those.
pub(super) async fn report_before_lift(asked: &mut AdminConnection) -> Result<Report, Failure> {
    let report = asked.report().await?;
    if let Some(doubt) = doubt([&report]) {
        let gateway = &report.core.gateway;
        message(format_args!("{doubt}: see antiphon halt list when {gateway} has a link"));
    }
    Ok(report)
}

pub(super) fn order(
    stop: Stop,
    is_stop: bool,
    reason: &str,
    lasts: Option<Duration>,
) -> OrderGiven {
    OrderGiven {
        stop,
        is_stop,
        by: String::new(),
        reason: reason.to_owned(),
        lasts,
        terms: OrderTerms::Usual,
    }
}

/// The result of an operator's orders.
pub(super) struct OrdersOutcome {
    pub(super) exit: Exit,
    /// The orders that the gateway knew after the last one that it accepted.
    known: Option<Answer<Vec<OrderView>>>,
}

/// Sends an operator's orders to the gateway, one after the other, and prints the result of each. Then
/// waits for the other gateways to confirm them, for `wait` at most.
pub(super) async fn give(
    mut asked: AdminConnection,
    orders: Vec<OrderGiven>,
    wait: Duration,
) -> Result<OrdersOutcome, Failure> {
    let mut exit = Exit::Good;
    let mut in_force = Vec::new();
    let mut last_answer = None;
    for order in &orders {
        let known = match asked.order(order.clone()).await {
            Ok(known) => known,
            // A halt that this region may not lift must not keep the others in force.
            Err(refusal) if orders.len() > 1 && refusal.exit == Exit::Problem => {
                message(refusal);
                exit = Exit::Problem;
                continue;
            }
            Err(failure) => return Err(failure),
        };
        match accepted(order, &known) {
            Some(ours) => {
                tell(&asked, order, &known);
                others::notes(order, ours, &known.content).into_iter().for_each(message);
                in_force.push((order.stop.clone(), ours.id()));
            }
            None => {
                let (address, stop) = (asked.address(), &order.stop);
                message(format_args!(
                    "{address}: {stop}: the gateway has accepted the command, but it is not in \
                         force: see antiphon halt list, and compare the clocks of the gateways"
                ));
                exit = Exit::Problem;
            }
        }
        last_answer = Some(known);
    }
    let giver = last_answer
        .as_ref()
        .map(|known| Target { gateway: known.gateway.clone(), region: known.region.clone() });
    let confirming = async {
        let giver = giver.clone().filter(|_| !wait.is_zero() && !in_force.is_empty())?;
        let awaited = Awaited { orders: in_force, goal: Goal::of(orders.first()?) };
        Some(confirmations::wait(&asked, giver, awaited, wait).await)
    };
    let reaching = async {
        let halt = orders.first().filter(|order| order.is_stop && order.stop.is_halt())?;
        Some(Box::pin(extent::notes(asked.clone(), giver.as_ref()?, &halt.stop)).await)
    };
    let (doubts, reach, confirmed) =
        tokio::join!(doubts(asked.clone(), &orders), reaching, confirming);
    reach.into_iter().chain(confirmed).flatten().for_each(message);
    // These come last, because a mistyped halt is confirmed like any other.
    doubts.into_iter().for_each(message);
    Ok(OrdersOutcome { exit, known: last_answer })
}

/// Returns the order that the gateway has just accepted, unless that has no effect there.
fn accepted<'a>(given: &OrderGiven, known: &'a Answer<Vec<OrderView>>) -> Option<&'a OrderView> {
    let mut about = known.content.iter().filter(|view| view.order.stop == given.stop);
    let ours = about.clone().filter(|view| view.region == known.region);
    if given.terms == OrderTerms::NoShorten {
        // The gateway may have kept an earlier halt instead.
        return ours.filter(|view| view.holds).max_by_key(|view| view.order.until);
    }
    let ours = ours.max_by_key(|view| view.order.made)?;
    let has_effect = !given.is_stop || about.any(|view| view.holds);
    (ours.order.is_stop == given.is_stop && has_effect).then_some(ours)
}

/// Returns notes if an order seems to stop nothing, or if the gateway could not store it.
async fn doubts(mut asked: AdminConnection, orders: &[OrderGiven]) -> Vec<String> {
    let mut doubts = Vec::new();
    for order in orders.iter().filter(|order| order.is_stop) {
        for note in effect::notes(&mut asked, &order.stop).await {
            doubts.push(format!("warning: this may stop nothing: {note}"));
        }
    }
    // An operator who may give orders may lack the right to read reports.
    let Ok(report) = asked.report().await else { return doubts };
    if let Some(reason) = &report.daemon.files.orders_problem {
        doubts.push(Finding::of(&Fault::OrdersNotStored(reason)).text);
    }
    doubts
}

fn tell(asked: &AdminConnection, given: &OrderGiven, known: &Answer<Vec<OrderView>>) {
    let OrderGiven { stop, is_stop, .. } = given;
    if let Stop::Forwarding { collective } = stop {
        let now = if *is_stop { "only observed" } else { "forwarded" };
        let address = asked.address();
        message(format_args!(
            "{address}: requests of {collective} are {now} from now on, by all gateways of the region"
        ));
        if !is_stop {
            message(
                "gateways with this collective in `observe` only observe it again after a restart: \
                 remove it there (`observe = true` means all collectives)",
            );
        }
        return;
    }
    let (held, lifted) =
        if stop.is_halt() { ("halted", "resumed") } else { ("held down", "in use again") };
    // The other end of a link names the same matter after our region.
    let theirs = Stop::Link { with: known.region.clone() };
    let is_same = |view: &OrderView| match stop.link() {
        Some(other) if view.region == *other => view.order.stop == theirs,
        Some(_) | None => view.order.stop == *stop,
    };
    let holding = known.content.iter().filter(|view| view.holds && is_same(view));
    match holding.max_by_key(|view| (view.region == known.region, view.order.until)) {
        Some(OrderView { region, .. }) if !is_stop => {
            let issuer = match &given.terms {
                OrderTerms::IssuedBy(issuer) => format!("region {issuer}"),
                OrderTerms::Usual | OrderTerms::OwnOnly | OrderTerms::NoShorten => {
                    "this region".to_owned()
                }
            };
            message(format_args!(
                "{}: {stop}: the order of {issuer} is lifted, but still {held} by region {region}",
                asked.address()
            ));
        }
        Some(view) => {
            let until = if view.order.is_forever() {
                "it is lifted".to_owned()
            } else {
                human::moment(view.order.until)
            };
            message(format_args!("{}: {stop}: {held} until {until}", asked.address()));
            limits(stop).into_iter().for_each(message);
        }
        None => message(format_args!("{}: {stop}: {lifted}", asked.address())),
    }
}

/// Returns notes on the requests that a halt does not stop. Gateways see only requests that cross
/// regions.
fn limits(stop: &Stop) -> Vec<&'static str> {
    let crossing =
        "this stops requests to other regions; nodes in the caller's own region still answer";
    match stop {
        Stop::Collective { .. } => vec![crossing],
        Stop::Caller { .. } => vec![
            crossing,
            "to stop the caller there too, deny it to publish in the permissions of that region's broker, \
             or remove it from the nodes' policies",
        ],
        Stop::Pair { .. } | Stop::Link { .. } | Stop::Forwarding { .. } => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_halt_that_stops_nobody_is_noticed() {
        let stop = |text: &str| Stop::Caller { caller: caller(text).unwrap() };
        assert!(require_callers(&stop("alice.mcollective")).is_ok());
        for text in ["/alice/", "choria=.*", "(alice|bob)", "choria:alice"] {
            assert!(require_callers(&stop(text)).is_err(), "{text}");
        }
    }
}
