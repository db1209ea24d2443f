//! Keeps a new gateway from taking messages while it may lack its region's policy. See
//! [`StandbyFile`].

use antiphon_admin::{Report, Standby};
use antiphon_gateway::config::{Config, StandbyFile};

use super::{service, siblings::SiblingReports};
use crate::{
    Failure,
    installer::{
        AGAIN, document, folder,
        plan::{Plan, Run},
    },
    output::text::clean_line,
    source::admin::AdminConnection,
};

/// The policy of one sibling, as far as its report shows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SiblingPolicy {
    File,
    /// The sibling takes messages without a policy.
    None,
    /// The sibling is new too, so its lack of a policy shows nothing about the region.
    Standby(Standby),
}

/// Puts a new gateway on standby, and ends the standby of one that has got a policy.
pub(super) fn begin(plan: &Plan<'_>) -> Result<(), Failure> {
    if document::get(&plan.document, &["policy", "file"]).is_some() {
        return plan.folder.remove(StandbyFile::NAME);
    }
    let mut file = match StandbyFile::beside(&plan.folder.file(folder::CONFIG)) {
        Some(file) => file,
        None if plan.run == Run::First => {
            StandbyFile { reason: Standby::Unasked, siblings: Vec::new() }
        }
        None => return Ok(()),
    };
    if !plan.siblings.is_empty() {
        file.siblings.clone_from(&plan.siblings);
    }
    plan.folder.store(StandbyFile::NAME, &file)
}

/// Lets the gateway take messages if the siblings' reports allow that. Otherwise, returns the steps
/// for the operator.
pub(super) async fn review(
    plan: &Plan<'_>,
    config: &mut Config,
    siblings: &SiblingReports,
    gateway: &mut AdminConnection,
) -> Result<Option<String>, Failure> {
    let Some(before) = config.standby.take() else { return Ok(None) };
    let policies: Vec<_> = siblings.reports.iter().map(SiblingPolicy::of).collect();
    let reason = next_reason(before.reason, &policies, siblings.has_silent);
    config.standby = reason.map(|reason| StandbyFile { reason, ..before });
    match &config.standby {
        Some(file) => plan.folder.store(StandbyFile::NAME, file)?,
        None => plan.folder.remove(StandbyFile::NAME)?,
    }
    Box::pin(service::reload(gateway)).await?;
    Ok(reason.map(|reason| steps(reason, config, &siblings.reports)))
}

impl SiblingPolicy {
    fn of(Report { daemon, .. }: &Report) -> Self {
        if daemon.policy.file.is_empty() {
            daemon.settings.standby.map_or(Self::None, Self::Standby)
        } else {
            Self::File
        }
    }
}

/// Returns the reason why the gateway stays out, or `None` if it may take messages.
fn next_reason(before: Standby, siblings: &[SiblingPolicy], has_silent: bool) -> Option<Standby> {
    let had_policy = before == Standby::LacksPolicy
        || siblings.contains(&SiblingPolicy::Standby(Standby::LacksPolicy));
    let is_refuted = siblings.contains(&SiblingPolicy::None) && !has_silent;
    if siblings.contains(&SiblingPolicy::File) || (had_policy && !is_refuted) {
        Some(Standby::LacksPolicy)
    } else if has_silent || (before == Standby::Unanswered && siblings.is_empty()) {
        // A sibling that has stopped since it was last seen may still have a policy.
        Some(Standby::Unanswered)
    } else {
        None
    }
}

fn steps(reason: Standby, config: &Config, siblings: &[Report]) -> String {
    let (region, file) = (&config.region, config.file.display());
    let copy = config.file.with_file_name("policy.toml");
    let holder = siblings.iter().find(|report| !report.daemon.policy.file.is_empty());
    let original = holder.map_or_else(
        || format!("the policy file of another gateway of {region}"),
        |report| format!("{} from {}", report.daemon.policy.file, report.core.gateway),
    );
    let why = match reason {
        Standby::LacksPolicy => format!("it lacks the policy of {region}. To let it forward:"),
        Standby::Unasked | Standby::Unanswered => format!(
            "another gateway of {region} could not be asked for its policy. Once that one runs and \
             admits this one, run: {AGAIN}\nOr else:"
        ),
    };
    format!(
        "This gateway takes no messages, because {why}\n  \
         1. Copy {} to {}. To allow everything instead, write the line [default] there.\n  \
         2. Copy that gateway's section [policy] to {file}, with file = \"policy.toml\".\n  \
         3. Run: {AGAIN}",
        clean_line(&original),
        copy.display()
    )
}

#[cfg(test)]
mod tests {
    use Standby::{LacksPolicy, Unanswered, Unasked};

    use super::*;

    #[test]
    fn gateway_stays_out_while_its_region_may_have_a_policy() {
        let (file, none, new) = (SiblingPolicy::File, SiblingPolicy::None, SiblingPolicy::Standby);
        for (before, siblings, has_silent, expected) in [
            (Unasked, vec![], false, None),
            (Unasked, vec![none], false, None),
            (Unasked, vec![new(Unasked)], false, None),
            (Unasked, vec![none, file], false, Some(LacksPolicy)),
            (Unasked, vec![new(LacksPolicy)], false, Some(LacksPolicy)),
            (Unasked, vec![none], true, Some(Unanswered)),
            (Unanswered, vec![], false, Some(Unanswered)),
            (Unanswered, vec![new(Unanswered)], false, None),
            (LacksPolicy, vec![], false, Some(LacksPolicy)),
            (LacksPolicy, vec![new(Unasked)], false, Some(LacksPolicy)),
            (LacksPolicy, vec![none], true, Some(LacksPolicy)),
            (LacksPolicy, vec![none, new(LacksPolicy)], false, None),
        ] {
            let next = next_reason(before, &siblings, has_silent);
            assert_eq!(next, expected, "{before:?}, {siblings:?}, {has_silent}");
        }
    }
}
