//! The keys that reach the state machine. Their defaults are those of [`Core::new`].

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use antiphon_config::Table;
use antiphon_core::{
    Config as Core, KNOWN_FOR_MAX, Limits, RegionId, SPOKE_PATTERNS_MAX, Spokes, WantedEvents,
    policy::Pattern,
};
use antiphon_wire::{Cluster, Collective};
use serde::Deserialize;

use super::{HINTS_POLL_MIN, Teams, admin};

/// Most bytes that identities and headers add to the size of a frame.
const FRAME_OVERHEAD_MAX: u64 = 2 << 20;

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected true, false or a list of collectives")]
enum Observe {
    All(bool),
    Collectives(Vec<String>),
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected \"all\" or a list of regions")]
enum Regions {
    All(All),
    Listed(Vec<String>),
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum All {
    All,
}

/// Changes the defaults in `core` to the values that the file sets.
pub(super) fn read(root: &Table<'_>, teams: Teams, core: &mut Core) {
    let broker = root.section("broker");
    broker.text("reply_subject").try_map(template).assign(&mut core.reply_template);
    core.joinable = regions(&broker, "joined");
    if teams == Teams::Separate && !broker.has("joined") {
        core.joinable = Some(BTreeSet::new());
    }

    let export = root.section("export");
    core.export = export.each("collectives").required().unwrap_or_default();
    export.texts("reply_subjects").try_each(subject).assign(&mut core.reply_subjects);
    core.observe = observe(root, &core.export);

    let transit = root.section("transit");
    transit.flag("allow").assign(&mut core.transit);
    // A `gateway.toml` from 0.2.0 may have this key.
    if transit.each::<RegionId, Vec<_>>("trust").optional().is_some() {
        transit.warn("trust", "has no effect, because all gateways sign their messages: remove it");
    }

    let names = root.section("federation").texts_by_name("names").parse_keys::<Cluster>();
    let names = names.parse_values().or_default().into_iter();
    core.federation = names.map(|(name, region)| (name.to_string(), region)).collect();
    admin::answer(&root.section("admin").section("answer"), teams, core);

    root.section("services").each("remote").assign(&mut core.hints.remote_services);
    if !core.hints.monitors && !core.hints.remote_services.is_empty() {
        root.section("services").warn("remote", "has no effect without broker.monitors");
    }
    core.may_lose_percent =
        root.section("nodes").text("may_lose").try_map(|text: String| percent(&text)).optional();
    core.declared_known_for =
        root.section("nodes").duration("known_for").try_map(known_for).optional();
    link(&root.section("link"), core);
    core.spokes = spokes(&root.section("spokes")).around(&core.region);
    core.away = root.section("spokes").duration("away").optional();
    if core.away.is_some() && core.spokes.is_empty() {
        root.section("spokes").warn("away", "has no effect without spokes.regions");
    }
    if core.is_site && !core.spokes.is_empty() {
        root.section("link")
            .problem("site", "a site cannot be a hub: remove it, or spokes.regions");
    }
    if core.seeds.is_empty() && !core.reach.is_all() && !root.has("regions") {
        let reason =
            "is missing, but gateways of other regions cannot dial this one: name one of them";
        root.section("link").warn("seeds", reason);
    }
    hints(&root.section("hints"), core);
    events(&root.section("events"), core);
    limits(&root.section("limits"), &mut core.limits);
}

fn link(table: &Table<'_>, core: &mut Core) {
    table.each("seeds").assign(&mut core.seeds);
    core.peers = regions(table, "peers");
    table.get("reach").assign(&mut core.reach);
    table.flag("site").assign(&mut core.is_site);
    table.get::<BTreeMap<String, u32>>("costs").parse_keys().assign(&mut core.costs);
    table.duration("ping").assign(&mut core.periods.ping);
    table.duration("timeout").assign(&mut core.periods.link_timeout);
    table.duration("resume").assign(&mut core.periods.resume);
    if core.periods.link_timeout < core.periods.ping.saturating_mul(2) {
        table.problem("timeout", "must be at least twice link.ping, to tolerate a lost ping");
    }
}

fn spokes(table: &Table<'_>) -> Spokes {
    let patterns = |name: &str| {
        let patterns: BTreeSet<Pattern> = table.each(name).or_default();
        for pattern in &patterns {
            if !RegionId::is_legal(&pattern.as_str().replace('*', "x")) {
                let reason =
                    "matches no region: expected A-Z a-z 0-9 - _, and * for any characters";
                table.problem(name, format_args!("{pattern:?} {reason}"));
            }
        }
        // The gateway may have to add its own region to the exceptions.
        if patterns.len() >= SPOKE_PATTERNS_MAX {
            let reason =
                format!("must have fewer than {SPOKE_PATTERNS_MAX} entries: use * in them");
            table.problem(name, reason);
        }
        patterns
    };
    let spokes = Spokes { regions: patterns("regions"), except: patterns("except") };
    if spokes.is_empty() && !spokes.except.is_empty() {
        table.warn("except", "has no effect without spokes.regions");
    }
    spokes
}

/// Parses a share, such as `25%`.
pub fn percent(text: &str) -> Result<u8, String> {
    let number = text.strip_suffix('%').and_then(|number| number.trim_end().parse().ok());
    number.filter(|percent| *percent <= 100).ok_or_else(|| {
        format!("expected a whole percentage from \"0%\" to \"100%\", found {text:?}")
    })
}

/// Accepts a time for which absent nodes are known.
pub fn known_for(time: Duration) -> Result<Duration, String> {
    if (Duration::from_secs(1)..=KNOWN_FOR_MAX).contains(&time) {
        return Ok(time);
    }
    Err("must be from a second to 30 days, after which the list forgets a node".to_owned())
}

fn hints(table: &Table<'_>, core: &mut Core) {
    let poll = table.duration("poll");
    poll.check(|poll| *poll >= HINTS_POLL_MIN, "must be at least a second")
        .assign(&mut core.hints.poll);
    table.flag("lifecycle").assign(&mut core.hints.lifecycle);
    table.each("identities").assign(&mut core.hints.identities);
    table.get("services").assign(&mut core.hints.services);
}

fn events(table: &Table<'_>, core: &mut Core) {
    table.get("send").assign(&mut core.events.send);
    table.bytes("bytes_per_second").positive().assign(&mut core.events.bytes_per_second);
    let receive = table.section("receive");
    let kinds = receive.get("kinds").or_default();
    core.events.receive = match regions(&receive, "from") {
        // For other gateways, an empty list means all regions.
        Some(from) if from.is_empty() => WantedEvents::default(),
        from => WantedEvents { kinds, from: from.unwrap_or_default() },
    };
}

fn limits(table: &Table<'_>, limits: &mut Limits) {
    table.get("hops").positive().assign(&mut limits.hops);
    table.bytes("frame_bytes").positive().assign(&mut limits.frame_bytes_max);
    if let Some(bytes) = table.bytes("queue_bytes").positive().optional() {
        limits.queue_bytes_max = bytes;
        // A limit that the operator has set is never exceeded.
        limits.queue_spare_bytes = 0;
    }
    table.bytes("retention_bytes").positive().assign(&mut limits.retention_bytes_max);
    if let Some(bytes) = table.bytes("window_bytes").positive().optional() {
        limits.window_bytes = bytes;
        limits.window_spare_bytes = 0;
    }
    table.get("gateways").positive().assign(&mut limits.gateways_max);
    if limits.window_bytes < limits.frame_bytes_max.saturating_add(FRAME_OVERHEAD_MAX) {
        let reason = "must exceed limits.frame_bytes by 2 MiB, so that the largest frame fits";
        table.problem("window_bytes", reason);
    }
}

/// Returns the exported collectives that the gateway only observes, or `None` if it forwards all.
fn observe(root: &Table<'_>, export: &BTreeSet<Collective>) -> Option<BTreeSet<Collective>> {
    let names = match root.get("observe").optional()? {
        Observe::All(observes) => return observes.then(|| export.clone()),
        Observe::Collectives(names) => names,
    };
    let observed: BTreeSet<Collective> = root.parse_all("observe", &names);
    for collective in observed.difference(export) {
        root.problem("observe", format_args!("{collective} is not in export.collectives"));
    }
    Some(observed).filter(|observed| !observed.is_empty())
}

/// Returns a list of regions, or `None` for all regions, which is the default.
pub(super) fn regions(table: &Table<'_>, name: &str) -> Option<BTreeSet<RegionId>> {
    match table.get(name).optional()? {
        Regions::All(All::All) => None,
        Regions::Listed(regions) => Some(table.parse_all(name, &regions)),
    }
}

/// Accepts a subject. It may contain `{region}` and `{collective}`, but no wildcards.
fn template(text: String) -> Result<String, String> {
    let example = text.replace("{region}", "r").replace("{collective}", "c");
    if example.contains(['{', '}']) {
        return Err(format!(
            "{text:?} may contain {{region}} and {{collective}}, but no other braces"
        ));
    }
    if example.contains(['*', '>']) {
        return Err(format!("{text:?} must not contain wildcards"));
    }
    subject(text)
}

/// Accepts a NATS subject. Wildcards are allowed.
fn subject(text: String) -> Result<String, String> {
    const FORM: &str = "tokens with dots in between, * for one token, > for the rest";
    let is_odd = |c: char| c.is_whitespace() || c.is_control() || c == '*' || c == '>';
    let is_token = |token: &str| token == "*" || !(token.is_empty() || token.contains(is_odd));
    if text == ">" || text.strip_suffix(".>").unwrap_or(&text).split('.').all(is_token) {
        return Ok(text);
    }
    Err(format!("{text:?} is not a NATS subject: {FORM}"))
}
