//! `antiphon resume`: lifts the halts of one region, and names those that still block the requests.

use std::collections::BTreeSet;

use antiphon_admin::{Report, orders::name_halt};
use antiphon_core::{OrderGiven, OrderTerms, OrderView, RegionId, Snapshot, Stop, policy::Halts};
use anyhow::anyhow;

use super::{OrdersOutcome, Wait, What, give, order, report_before_lift};
use crate::{
    Exit, Failure,
    output::{CommandLine, screen::message, text::clean_line},
    resource::halts::with_subject,
    source::admin::AdminArgs,
};

/// The arguments of `antiphon resume`.
#[derive(Clone, Debug, clap::Args)]
pub struct ResumeArgs {
    #[command(flatten)]
    what: What,
    /// Lift every halt that this region has issued
    #[arg(long, conflicts_with_all = ["collective", "caller", "between"])]
    all: bool,
    /// Lift the halts of this other region instead, for example because it is lost
    #[arg(long, value_name = "REGION", conflicts_with = "own")]
    issued_by: Option<RegionId>,
    /// Exit with 0 even if another region's halt still blocks these requests
    #[arg(long)]
    own: bool,
    /// The reason, which is shown to all operators
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    reason: String,
    #[command(flatten)]
    wait: Wait,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Lifts halts.
pub async fn resume(args: &ResumeArgs) -> Result<Exit, Failure> {
    let subject = args.what.stop()?;
    if subject.is_none() && !args.all {
        let wanted = "name the halt with --collective, --caller or --between, or add --all: see antiphon halt list";
        return Err(Failure::usage(anyhow!(wanted)));
    }
    let mut asked = args.admin.connect().await?;
    let report = report_before_lift(&mut asked).await;
    let (subjects, report) = match &subject {
        // An operator who may give orders may lack the right to read reports.
        Some(stop) => (args.subject_to_lift(stop, report.as_ref().ok()), report.ok()),
        None => {
            let report = report?;
            (args.all_subjects(&report.core), Some(report))
        }
    };
    let terms = args.issued_by.clone().map_or(OrderTerms::OwnOnly, OrderTerms::IssuedBy);
    let lift = |stop: &Stop| OrderGiven {
        terms: terms.clone(),
        ..order(stop.clone(), false, &args.reason, None)
    };
    let OrdersOutcome { exit, known } =
        give(asked, subjects.iter().map(lift).collect(), args.wait.wait).await?;

    let core = report.as_ref().map(|report| &report.core);
    let orders = known.as_ref().map(|known| &known.content).or(core.map(|core| &core.orders));
    let is_concerned = |halt: &&OrderView| match &subject {
        Some(stop) => blocks(halt, stop),
        None if args.issued_by.is_some() && !subjects.is_empty() => {
            subjects.iter().any(|stop| blocks(halt, stop))
        }
        None => halt.holds && halt.order.stop.is_halt(),
    };
    let remaining: Vec<_> = orders.into_iter().flatten().filter(is_concerned).collect();
    for halt in &remaining {
        let name = name_halt(&halt.region, &halt.order);
        message(clean_line(&format!("still in force: {name}, issued by {}", halt.order.by)));
        message(format_args!("  {}", way_to_lift(halt, core)));
    }
    let ours = known.as_ref().map(|known| &known.region).or(core.map(|core| &core.region));
    // The name of the region may be misspelt.
    let has_lifted_nothing = args.issued_by.is_some() && subjects.is_empty();
    let is_blocked = remaining.iter().any(|halt| has_lifted_nothing || Some(&halt.region) != ours);
    Ok(if exit == Exit::Good && is_blocked && !args.own { Exit::Warning } else { exit })
}

impl ResumeArgs {
    /// Returns the subject, unless only other regions have halted it. The gateway would then just
    /// refuse the lift, and the operator would not learn which region to ask.
    fn subject_to_lift(&self, stop: &Stop, report: Option<&Report>) -> BTreeSet<Stop> {
        if let Some(Report { core, .. }) = report
            && self.issued_by.is_none()
            && !self.own
            && !halted_by(&core.region, core).contains(stop)
            && core.orders.iter().any(|halt| blocks(halt, stop))
        {
            message(format_args!("{stop}: this region has no such halt"));
            return BTreeSet::new();
        }
        [stop.clone()].into()
    }

    fn all_subjects(&self, core: &Snapshot) -> BTreeSet<Stop> {
        let issuer = self.issued_by.as_ref().unwrap_or(&core.region);
        let subjects = halted_by(issuer, core);
        if subjects.is_empty() {
            message(if core.is_uncompared {
                "no halt is known".to_owned()
            } else if core.orders.iter().any(|view| view.holds && view.order.stop.is_halt()) {
                format!("region {issuer} has halted nothing")
            } else {
                "nothing is halted".to_owned()
            });
        }
        subjects
    }
}

/// Returns the subjects of a region's halts that a lift at this gateway can name.
fn halted_by(issuer: &RegionId, core: &Snapshot) -> BTreeSet<Stop> {
    let halts = core.orders.iter().filter(|view| {
        // Our own halt may hold in another region, even if it does not hold here.
        let may_hold = view.holds || *issuer == core.region;
        view.region == *issuer && view.order.is_stop && view.order.stop.is_halt() && may_hold
    });
    halts.map(|view| view.order.stop.clone()).collect()
}

/// Returns true if a halt is in force for this subject, or for a pattern that includes this caller.
fn blocks(halt: &OrderView, subject: &Stop) -> bool {
    let includes = matches!(
        (&halt.order.stop, subject),
        (Stop::Caller { caller: pattern }, Stop::Caller { caller }) if pattern.matches(caller.as_str())
    );
    halt.holds && (halt.order.stop == *subject || includes)
}

/// Returns the next step for a halt that stays. Only a region that cannot be asked is overruled.
fn way_to_lift(halt: &OrderView, core: Option<&Snapshot>) -> String {
    let issuer = &halt.region;
    let command = |line: CommandLine| with_subject(line, &halt.order.stop);
    let resume = || CommandLine::new("antiphon resume");
    match core {
        Some(core) if core.region == *issuer => format!("to lift it: {}", command(resume())),
        Some(core) if is_lost(issuer, core) && lift_counts(issuer, core) => format!(
            "ask the operators of {issuer} whether it may end; their region is lost, so you can \
             lift it here: {}",
            command(resume().option("--issued-by", issuer))
        ),
        Some(_) | None => format!("ask the operators of {issuer} to lift it"),
    }
}

fn is_lost(region: &RegionId, core: &Snapshot) -> bool {
    let view = core.regions.iter().find(|view| view.region == *region);
    view.is_none_or(|view| view.route.is_none() && !view.suspect && !view.is_away())
}

/// Returns true if this region's lift would end a halt of `issuer`. A site can end only those that
/// it received from another site before it knew its role.
fn lift_counts(issuer: &RegionId, core: &Snapshot) -> bool {
    let is_site = core.is_site(&core.region);
    core.policy.policy.halts == Halts::Shared
        && (!is_site || core.spokes.separates(&core.region, issuer))
}
