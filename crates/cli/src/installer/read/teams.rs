//! The choice between `--same-team` and `--separate-teams`.
//!
//! Another region's CA can issue a certificate for any name. One team wants such callers to keep their
//! names and rights, and two teams do not, so the installer never guesses.

use std::{collections::BTreeSet, str::FromStr};

use antiphon_core::RegionId;
use toml_edit::{DocumentMut, Item};

use super::prompt::Prompt;
use crate::{
    Failure,
    installer::{
        Args,
        document::{entries_mut, get_mut, texts},
        record::Record,
        removal::{hosts_by_region, plain_host},
        stop,
    },
    output::{human, screen::message},
};

/// The value of `as` in `[[vouch.callers]]` with which callers keep their names.
pub(crate) const SAME_NAMES: &str = "{id}";

/// The operator's answer at a terminal.
enum Choice {
    Same,
    Separate,
}

/// An entry of `[[vouch.callers]]` in the installed configuration.
struct Callers {
    from: Vec<String>,
    patterns: Vec<String>,
    keep_names: bool,
}

/// Returns the value of `as` that renames the callers of a region.
pub(crate) fn renamed(region: &str) -> String {
    format!("choria={{name}}.{region}")
}

/// Returns true if a configuration sets `separate_teams`.
pub(crate) fn are_separate(config: &DocumentMut) -> bool {
    config.get("separate_teams").and_then(Item::as_bool) == Some(true)
}

/// Adds the choice to `args` if the run needs one. `before` is the installed configuration, and
/// `previous` its record, unless the run starts afresh.
pub(super) fn choose(
    args: &mut Args,
    before: &DocumentMut,
    previous: Option<&Record>,
) -> Result<(), Failure> {
    let were_separate =
        are_separate(before) || previous.is_some_and(|last| last.options.separate_teams);
    if args.peers.same_team && were_separate && previous.is_some() {
        return Err(stop(
            "--same-team: this gateway has separate_teams, which applies to all its peers: leave the \
             option out, or start again with --force to give other CAs' callers the rights of your own",
        ));
    }
    if args.peers.same_team || args.separate_teams || args.peers.peer_ca.is_empty() {
        return Ok(());
    }
    let installed = Callers::all_in(before);
    let mut undecided = BTreeSet::new();
    for (region, _) in &args.peers.peer_ca {
        let name = installed_name(args, before, region);
        let is_decided = match previous {
            Some(last) => {
                were_separate || last.options.own_cas.iter().any(|it| it.as_str() == name)
            }
            // `--force` writes the entries again. That must not change the names that the nodes see.
            None => {
                let mut entries = installed.iter().filter(|it| it.from.contains(&name)).peekable();
                (were_separate || entries.peek().is_some())
                    && entries.all(|entry| entry.keep_names != were_separate)
            }
        };
        if !is_decided {
            undecided.insert(region);
        }
    }
    if undecided.is_empty() {
        args.separate_teams = were_separate && previous.is_none();
        return Ok(());
    }
    let mut explanation = explain_options(&undecided);
    // A later run keeps the peers and callers that its options do not name.
    let kept = previous.iter().flat_map(|last| last.options.peers.keys());
    let kept = kept.filter(|region| !args.peers.remove.iter().any(|name| name == region.as_str()));
    let peers = kept.chain(args.peers.peer.iter().map(|peer| &peer.region)).collect();
    explanation.extend(effect_on_other_peers(&installed, &peers).map(|text| format!("\n{text}")));
    match ask(&explanation)? {
        Choice::Same => args.peers.same_team = true,
        Choice::Separate => args.separate_teams = true,
    }
    Ok(())
}

/// Returns the name of a region in the installed configuration, which differs if this run renames it.
fn installed_name(args: &Args, before: &DocumentMut, region: &RegionId) -> String {
    let peers = args.peers.peer.iter().filter(|peer| peer.region == *region);
    let hosts: BTreeSet<_> =
        peers.flat_map(|peer| &peer.gateways).map(|it| plain_host(it.host())).collect();
    let regions = hosts_by_region(before);
    let old = regions.iter().find(|(name, old_hosts)| {
        !old_hosts.is_disjoint(&hosts)
            && (old_hosts.is_subset(&hosts) || args.peers.remove.contains(name))
    });
    match old {
        Some((name, _)) if !regions.contains_key(region.as_str()) => name.clone(),
        Some(_) | None => region.to_string(),
    }
}

fn explain_options(regions: &BTreeSet<&RegionId>) -> String {
    let example = regions.first().map_or("REGION", |region| region.as_str());
    format!(
        "--peer-ca {}: that CA can issue a certificate for any name, so choose what its callers may do here:\n  \
         --same-team       They keep their names. Its admin.mcollective has all the rights of your own.\n  \
         --separate-teams  The nodes see them as admin.mcollective.{example}, and allow only what you grant to\n                    \
         that name. Other regions cannot lift this region's halts or read its requests.",
        human::list(regions)
    )
}

/// Returns the callers and the routes that `--separate-teams` would change, if there are any.
fn effect_on_other_peers(installed: &[Callers], peers: &BTreeSet<&RegionId>) -> Option<String> {
    let stays = |region: &&String| peers.iter().any(|peer| peer.as_str() == *region);
    let mut effects = Vec::new();
    for entry in installed.iter().filter(|entry| entry.keep_names) {
        effects.extend(entry.from.iter().filter(stays).map(|region| {
            format!(
                "The callers {} of {region} would be renamed to {}, and lose their present rights.",
                human::list(&entry.patterns),
                renamed(region)
            )
        }));
    }
    if peers.len() > 1 {
        effects.push(format!(
            "Messages to and from {} would need a direct link, unless carriers in the policy lists a \
             region to relay them.",
            human::list(peers)
        ));
    }
    (!effects.is_empty())
        .then(|| format!("--separate-teams applies to all peers:\n  {}", effects.join("\n  ")))
}

fn ask(explanation: &str) -> Result<Choice, Failure> {
    let mut prompt = Prompt::at_terminal();
    if !prompt.answers {
        return Err(stop(format_args!(
            "{explanation}\nAdd one of these options; in the Puppet module, set separate_teams. \
             Nothing was changed"
        )));
    }
    message(explanation);
    let option = "--same-team or --separate-teams";
    let choice = prompt.want(None, option, "Same team or separate teams (same or separate)");
    choice.ok_or_else(|| prompt.missing())
}

impl Callers {
    fn all_in(config: &DocumentMut) -> Vec<Self> {
        let owned = |item: Option<&Item>| texts(item).into_iter().map(str::to_owned).collect();
        let mut config = config.clone();
        let entries = entries_mut(get_mut(&mut config, &["vouch", "callers"]));
        let callers = entries.iter().map(|entry| Self {
            from: owned(entry.get("from")),
            patterns: owned(entry.get("callers")),
            keep_names: texts(entry.get("as")) == [SAME_NAMES],
        });
        callers.collect()
    }
}

impl FromStr for Choice {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.trim_start_matches('-').to_ascii_lowercase().as_str() {
            "same" | "same-team" | "same team" => Ok(Self::Same),
            "separate" | "separate-teams" | "separate teams" => Ok(Self::Separate),
            _ => Err("type same or separate"),
        }
    }
}
