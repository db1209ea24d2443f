//! Gives a new gateway the settings of its running siblings that apply to the whole region.
//!
//! Only a linked gateway can ask them, so it starts with the defaults of a new region. That opens no
//! route against their will, because a region carries transit only if all its gateways agree.

use antiphon_admin::Settings;
use antiphon_gateway::config::{self, Config};
use toml_edit::DocumentMut;

use super::{service, siblings::SiblingReports};
use crate::{
    Failure,
    installer::{
        AGAIN,
        document::set_in,
        folder::{self, Role},
        known_for, may_lose,
        notes::Notes,
        plan::{Plan, Run},
    },
    output::human,
    source::admin::AdminConnection,
};

/// A setting on which the gateways of a region must agree.
#[derive(Clone, Copy)]
enum Shared {
    Transit,
    MayLose,
    KnownFor,
}

impl Shared {
    const ALL: [Self; 3] = [Self::Transit, Self::MayLose, Self::KnownFor];

    /// Returns the file that contains the default, until siblings or the operator have decided.
    const fn pending_file(self) -> &'static str {
        match self {
            Self::Transit => "transit.pending",
            Self::MayLose => "may-lose.pending",
            Self::KnownFor => "known-for.pending",
        }
    }

    /// Returns the value as that file stores it.
    fn stored(self, config: &Config) -> String {
        let value = match self {
            Self::Transit => Some(config.transit.to_string()),
            Self::MayLose => config.may_lose_percent.map(|percent| format!("{percent}%")),
            Self::KnownFor => config.declared_known_for.map(known_for::text),
        };
        format!("{}\n", value.as_deref().unwrap_or("unset"))
    }

    fn is_ordered(self, plan: &Plan<'_>) -> bool {
        match self {
            Self::Transit => plan.orders_transit,
            Self::MayLose => plan.orders_may_lose,
            Self::KnownFor => plan.orders_known_for,
        }
    }

    /// Writes the value of the siblings into the document of `config`.
    fn adopt(self, document: &mut DocumentMut, config: &Config, siblings: &[Settings]) {
        match self {
            Self::Transit => {
                let allow = siblings.iter().all(|sibling| sibling.transit);
                if allow != config.transit {
                    set_in(document, "transit", "allow", &toml_edit::value(allow));
                }
            }
            Self::MayLose => {
                let shares = siblings.iter().map(|sibling| sibling.may_lose_percent);
                may_lose::set(document, may_lose::of_region(shares));
            }
            Self::KnownFor => {
                if let Some(time) = siblings.iter().filter_map(|sibling| sibling.known_for).max() {
                    known_for::set(document, time);
                }
            }
        }
    }
}

/// Notes which settings are still the defaults of the first run.
pub(super) fn note_defaults(plan: &Plan<'_>, config: &Config) -> Result<(), Failure> {
    for setting in Shared::ALL {
        let file = setting.pending_file();
        let value = setting.stored(config);
        if plan.run == Run::First {
            plan.folder.put(file, value.as_bytes(), Role::Public)?;
        }
        if setting.is_ordered(plan) || plan.folder.differs(file, value.as_bytes(), Role::Public) {
            plan.folder.remove(file)?;
        }
    }
    Ok(())
}

/// Returns true if a setting is still the default of the first run.
pub(super) fn is_pending(plan: &Plan<'_>) -> bool {
    !pending_settings(plan).is_empty()
}

fn pending_settings(plan: &Plan<'_>) -> Vec<Shared> {
    let mut pending = Shared::ALL.to_vec();
    pending.retain(|setting| plan.folder.file(setting.pending_file()).exists());
    pending
}

/// Replaces the pending defaults by the settings of the siblings.
pub(super) async fn follow_siblings(
    plan: &Plan<'_>,
    config: &mut Config,
    siblings: &SiblingReports,
    gateway: &mut AdminConnection,
    notes: &mut Notes,
) -> Result<(), Failure> {
    let folder = plan.folder;
    let pending = pending_settings(plan);
    if pending.is_empty() {
        return Ok(());
    }
    let answers: Vec<_> =
        siblings.reports.iter().map(|report| report.daemon.settings.clone()).collect();
    if !answers.is_empty() {
        let mut document = plan.document.clone();
        for setting in &pending {
            setting.adopt(&mut document, config, &answers);
        }
        Box::pin(replace_config(plan, &document.to_string(), config, gateway, notes)).await?;
    } else if siblings.has_silent {
        notes.detail(format_args!(
            "The other gateways of this region are not linked with this one yet. Once they are, run \
             {AGAIN} to copy their settings for transit, --may-lose and --known-for."
        ));
        return Ok(());
    }
    pending.iter().try_for_each(|setting| folder.remove(setting.pending_file()))
}

/// Puts a text into effect and notes its changes, unless it has the planned settings.
async fn replace_config(
    plan: &Plan<'_>,
    text: &str,
    config: &mut Config,
    gateway: &mut AdminConnection,
    notes: &mut Notes,
) -> Result<(), Failure> {
    let changes = config::changes(&plan.document.to_string(), text).unwrap_or_default();
    if changes.is_empty() {
        return Ok(());
    }
    plan.folder.edit(folder::CONFIG, text)?;
    notes.detail(format_args!(
        "Copied from the other gateways of this region: {}",
        human::list(&changes)
    ));
    *config = config::check(&config.file).map_err(Failure::usage)?;
    Box::pin(service::reload(gateway)).await?;
    Ok(())
}
