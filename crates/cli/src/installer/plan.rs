//! The second step: computes the new configuration and the files to copy. Writes nothing.

pub(super) mod certificates;
mod conversion;
mod given;
mod listed;
mod mentions;
mod merge;
mod peering;
mod peering_text;
pub(super) mod text;
mod trust;

use antiphon_core::{Endpoint, MAY_LOSE_PERCENT_DEFAULT};
use antiphon_gateway::config::{self, Config};
use toml_edit::{DocumentMut, Item, value};

use self::{
    certificates::{OwnCertificate, Request},
    text::quoted,
    trust::CaChange,
};
use super::{
    Args,
    copy::Sources,
    document::{self, set, set_in},
    folder::{self, FileCopy, Folder},
    known_for, may_lose,
    read::{KEPT, Machine, Values, peering::Peering},
    rename::Rename,
    show_problems, stop,
};
use crate::Failure;

/// The changes that a run makes.
pub(crate) struct Plan<'a> {
    pub(crate) folder: &'a Folder,
    pub(crate) run: Run,
    /// The installed configuration; empty at the first run.
    pub(crate) before: DocumentMut,
    /// The new configuration, with the operator's edits.
    pub(crate) document: DocumentMut,
    /// The certificates to get from Puppet's CA.
    pub(crate) requests: Vec<Request>,
    /// The files to copy, including those that the requests will bring.
    pub(crate) copies: Vec<FileCopy>,
    /// The installed files of CAs that these copies change.
    pub(crate) ca_changes: Vec<CaChange>,
    /// The originals whose renewals are followed from now on.
    pub(crate) sources: Option<Sources>,
    pub(crate) own_certificate: OwnCertificate,
    /// The addresses at which the other gateways of the region may run.
    pub(crate) siblings: Vec<Endpoint>,
    /// True if an option decides on transit.
    pub(crate) orders_transit: bool,
    /// True if an option decides on the share of nodes that the region may lose.
    pub(crate) orders_may_lose: bool,
    /// True if an option sets the time for which absent nodes are known.
    pub(crate) orders_known_for: bool,
    /// The values of an installation on Choria's broker.
    pub(crate) peering: Option<Box<Peering>>,
    pub(crate) warnings: Vec<String>,
}

/// The relation of a run to what is installed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Run {
    First,
    /// A run that changes what its options name, and what Choria's files have changed.
    Later,
    /// A run with `--force` that replaces a configuration.
    Afresh,
}

impl<'a> Plan<'a> {
    pub(crate) fn make(args: &Args, folder: &'a Folder, machine: Machine) -> Result<Self, Failure> {
        let run = match machine.before {
            None => Run::First,
            Some(_) if args.force => Run::Afresh,
            Some(_) => Run::Later,
        };
        let before = machine.before.unwrap_or_default();
        let mut plan = Self {
            folder,
            run,
            document: before.clone(),
            before,
            requests: Vec::new(),
            copies: Vec::new(),
            ca_changes: Vec::new(),
            sources: machine.sources,
            own_certificate: OwnCertificate::Unused,
            siblings: Vec::new(),
            orders_transit: args.transit().is_some(),
            orders_may_lose: args.may_lose.is_some(),
            orders_known_for: args.known_for.is_some(),
            peering: None,
            warnings: Vec::new(),
        };
        match machine.values {
            Values::Peering(peering) => plan.use_peering(args, peering, machine.join.as_ref())?,
            Values::Given(answers) => plan.use_answers(args, *answers)?,
            Values::Installed => plan.change_installed(args, machine.join.as_ref())?,
        }
        plan.require_no_new_signing_key()?;
        plan.require_unexpired_vouch_certificate(args)?;
        if run == Run::Afresh {
            for section in KEPT {
                set(plan.document.as_table_mut(), section, plan.before.get(section));
            }
        }
        plan.set_switches(args);
        if let Some(allow) = plan.transit(args) {
            set_in(&mut plan.document, "transit", "allow", &value(allow));
        }
        if let Some(percent) = plan.may_lose(args) {
            may_lose::set(&mut plan.document, Some(percent));
        }
        if let Some(time) = args.known_for {
            known_for::set(&mut plan.document, time);
        }
        if run != Run::First {
            plan.compare_regions()?;
            plan.compare_trust();
        }
        Ok(plan)
    }

    /// Returns the hosts that this run puts into another region.
    pub(crate) fn renames(&self) -> Vec<Rename> {
        Rename::between(&self.before, &self.document)
    }

    /// Applies the options that are orders, and so also change a value that was edited by hand.
    fn set_switches(&mut self, args: &Args) {
        let root = self.document.as_table_mut();
        if args.observe || (args.forward && root.contains_key("observe")) {
            set(root, "observe", Some(&value(args.observe)));
        }
        if args.separate_teams {
            set(root, "separate_teams", Some(&value(true)));
        }
        if args.behind_firewall {
            self.set_behind_firewall();
        }
    }

    fn set_behind_firewall(&mut self) {
        set_in(&mut self.document, "link", "reach", &value("siblings"));
    }

    /// Returns the setting for transit, if this run writes one.
    fn transit(&self, args: &Args) -> Option<bool> {
        let is_default = self.run == Run::First && !args.separate_teams && args.hub.is_empty();
        args.transit().or(is_default.then_some(true))
    }

    /// Returns the share of nodes that the region may lose, if this run writes one. A site needs
    /// none, because it may lose all.
    fn may_lose(&self, args: &Args) -> Option<u8> {
        let is_default = self.run == Run::First && args.hub.is_empty();
        args.may_lose.or(is_default.then_some(MAY_LOSE_PERCENT_DEFAULT))
    }

    /// Returns true if the gateway uses a signed list of regions.
    pub(crate) fn has_list(&self) -> bool {
        self.document.contains_key("regions")
    }

    /// Returns true if a key of the new configuration has this text.
    pub(crate) fn has_text(&self, keys: &[&str], text: &str) -> bool {
        document::get(&self.document, keys).and_then(Item::as_str) == Some(text)
    }

    /// Checks the configuration as far as that is possible before the CA has signed the requests.
    pub(crate) fn check_draft(&self) -> Result<Config, Failure> {
        let mut document = self.document.clone();
        document.remove("vouch");
        let mut text = document.to_string();
        if let Some(peering) = &self.peering
            && self.requests.iter().any(|request| !request.is_privileged())
        {
            text = with_originals(text, &peering.site.sources.files());
        }
        self.check(text)
    }

    /// Checks a text with the original files in place of their copies, which may not exist yet.
    pub(crate) fn check(&self, text: String) -> Result<Config, Failure> {
        let file = self.folder.file(folder::CONFIG);
        config::check_text(&file, &with_originals(text, &self.copies)).map_err(|problems| {
            show_problems(&problems);
            stop(format_args!(
                "{} not written: a gateway would not start with these values",
                file.display()
            ))
        })
    }
}

fn with_originals(text: String, copies: &[FileCopy]) -> String {
    copies.iter().fold(text, |text, copy| {
        let original = quoted(copy.original.display());
        text.replace(&quoted(&copy.name), &original).replace(&format!("'{}'", copy.name), &original)
    })
}

fn parse_generated(text: &str) -> Result<DocumentMut, Failure> {
    text.parse()
        .map_err(|error| stop(format_args!("the generated configuration is invalid: {error}")))
}
