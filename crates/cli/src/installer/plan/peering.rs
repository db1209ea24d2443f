//! The plan for an installation with `--peer`.

use toml_edit::{DocumentMut, Item, TableLike, value};

use super::{
    Plan,
    certificates::OwnCertificate,
    conversion::leave_trust_to_list,
    merge::{Change, merge},
    parse_generated,
};
use crate::{
    Failure,
    installer::{
        Args,
        document::{entries_mut, get, get_mut, list, set, set_in, texts},
        folder,
        read::{join::Join, peer_ca::PeerCa, peering::Peering, teams},
        record::Record,
        rename::Rename,
        stop,
    },
};

/// The ends of the names that an entry of `[[vouch.callers]]` admits if it has no `allow`.
const DEFAULT_SUFFIXES: [&str; 2] = [".mcollective", ".choria"];

impl Plan<'_> {
    pub(super) fn use_peering(
        &mut self,
        args: &Args,
        mut peering: Box<Peering>,
        join: Option<&Join>,
    ) -> Result<(), Failure> {
        self.choose_certificate(args, &peering)?;
        if self.own_certificate != OwnCertificate::Unused {
            peering.options.own_certificates.insert(peering.site.host.clone());
        }
        match &peering.previous {
            Some(previous) => self.merge_changes(args, &peering, previous)?,
            None => self.document = parse_generated(&peering.generated())?,
        }
        if let Some(join) = join {
            self.use_list(args, join, Some(&peering))?;
        }
        if args.peers.apply_whitelist {
            self.apply_whitelist(&peering)?;
        }
        self.choose_vouch_certificate(args, &peering)?;
        self.copies.extend(peering.peer_cas.iter().flat_map(PeerCa::files));
        // The list knows the addresses better, if it has any.
        if self.siblings.is_empty() {
            self.siblings = peering.sibling_addresses();
        }
        self.peering = Some(peering);
        Ok(())
    }

    /// Carries the changes since the last run over to the installed configuration.
    fn merge_changes(
        &mut self,
        args: &Args,
        peering: &Peering,
        previous: &Record,
    ) -> Result<(), Failure> {
        let removal = &peering.removal;
        if self.has_list()
            && (previous.options.peers != peering.options.peers || !removal.is_empty())
        {
            return Err(stop(
                "this gateway uses a list of regions, which --peer and --remove do not change: use \
                 antiphon region add, update or remove",
            ));
        }
        let mut old = parse_generated(&previous.generated)?;
        let mut new = parse_generated(&peering.generated())?;
        if self.has_list() && !self.document.contains_key("identity") {
            // The list has replaced these settings, so their changes must not return.
            for generated in [&mut old, &mut new] {
                leave_trust_to_list(generated, |_| true);
            }
        }
        for rename in Rename::between(&self.before, &new) {
            // A new entry of `[[vouch.callers]]` would admit callers that the operator has excluded.
            if rename.is_whole
                && previous.options.own_cas.contains(&rename.old)
                && peering.options.own_cas.contains(&rename.new)
            {
                rename.apply(&mut old);
                rename.apply(&mut self.document);
            }
        }
        // Without the removal in the old text too, it would look like an edit of the operator.
        removal.apply(&mut old);
        removal.apply(&mut self.document);
        self.set_switches(args);
        if args.monitor.is_empty() && self.has_replaced_monitors(&old) {
            // The merge would add a second address for a server that the operator has named.
            set_in(&mut old, "broker", "monitors", &list(&peering.site.monitors));
        }
        let change: Change<&dyn TableLike> = Change { old: old.as_table(), new: new.as_table() };
        let had_allow: Vec<_> =
            self.callers().iter().map(|entry| entry.contains_key("allow")).collect();
        let mut conflicts = merge(self.document.as_table_mut(), change);
        if peering.has_separate_teams {
            // The generated text knows nothing of a `separate_teams` that was set by hand.
            for added in self.callers().into_iter().skip(had_allow.len()) {
                let names = teams::renamed(&texts(added.get("from")).concat());
                set(added, "as", Some(&value(names)));
            }
        }
        for (entry, had_allow) in self.callers().into_iter().zip(had_allow) {
            if !had_allow && entry.contains_key("allow") {
                keep_default_suffixes(entry);
            }
        }
        self.add_collectives(args);
        if !removal.regions.is_empty() {
            // The section stays as long as it has callers, whether it was edited or not.
            conflicts.retain(|key| key != "vouch");
            if self.callers().is_empty() {
                self.document.remove("vouch");
            }
        }
        let file = self.folder.file(folder::CONFIG);
        self.warnings.extend(conflicts.iter().map(|key| {
            format!("{}: {key} is not updated, because it was edited by hand", file.display())
        }));
        Ok(())
    }

    /// Returns true if the operator has written monitors in place of the generated ones.
    fn has_replaced_monitors(&self, generated: &DocumentMut) -> bool {
        let installed = texts(get(&self.document, &["broker", "monitors"]));
        let generated = texts(get(generated, &["broker", "monitors"]));
        !installed.is_empty() && installed.iter().all(|url| !generated.contains(url))
    }

    /// Adds the collectives of this run that the merge leaves out, because they were removed by hand.
    fn add_collectives(&mut self, args: &Args) {
        let exported = get_mut(&mut self.document, &["export", "collectives"]);
        let Some(exported) = exported.and_then(Item::as_array_mut) else { return };
        for name in &args.collective {
            if exported.iter().all(|value| value.as_str() != Some(name.as_str())) {
                exported.push(name.as_str());
            }
        }
    }

    /// Narrows the operator's own entries too, unless they have their own patterns.
    fn apply_whitelist(&mut self, peering: &Peering) -> Result<(), Failure> {
        let whitelist = peering.site.choria.allowed_users().ok_or_else(|| {
            stop("--apply-whitelist: server.conf sets no plugin.choria.security.certname_whitelist")
        })?;
        for entry in self.callers() {
            let keeps_names = entry.get("as").and_then(Item::as_str) == Some(teams::SAME_NAMES);
            if keeps_names && !entry.contains_key("allow") {
                set(entry, "allow", Some(&list(&whitelist.value)));
                keep_default_suffixes(entry);
            }
        }
        Ok(())
    }

    pub(super) fn callers(&mut self) -> Vec<&mut dyn TableLike> {
        entries_mut(get_mut(&mut self.document, &["vouch", "callers"]))
    }
}

/// Restricts the `callers` of an entry that has just got `allow`. That key replaces the default
/// suffixes, so a pattern such as `*` would admit further names of the whitelist.
fn keep_default_suffixes(entry: &mut dyn TableLike) {
    // The patterns of such an entry also match callers with tokens, whose names have no suffix.
    if entry.contains_key("issuers") || entry.contains_key("trusted_signers") {
        return;
    }
    let patterns = texts(entry.get("callers"));
    let mut narrowed = Vec::new();
    for pattern in &patterns {
        if pattern.ends_with('*') {
            narrowed.extend(DEFAULT_SUFFIXES.map(|suffix| format!("{pattern}{suffix}")));
        } else if DEFAULT_SUFFIXES.iter().any(|suffix| pattern.ends_with(suffix)) {
            narrowed.push((*pattern).to_owned());
        }
    }
    if narrowed.is_empty() {
        // The entry has admitted no caller so far.
        entry.remove("allow");
    } else if narrowed != patterns {
        set(entry, "callers", Some(&list(narrowed)));
    }
}
