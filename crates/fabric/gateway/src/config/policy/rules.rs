//! The keys of a policy file.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Display,
    str::FromStr,
};

use antiphon_config::Table;
use antiphon_core::{
    RegionId,
    policy::{
        Direction, Effect, Follow, NodeNames, Policy, RULES_MAX, Rate, RateLimits, Rule, Rules,
    },
};
use antiphon_proto::ADJACENCIES_MAX;
use serde::Deserialize;

use crate::config::{
    Teams,
    core_keys::regions,
    selectors::{self, CallerIds},
};

const OF_GATEWAY: &str = "the gateway's configuration, gateway.toml";

#[derive(Deserialize)]
#[serde(untagged, expecting = "must be \"any\", \"none\" or a list of regions")]
enum RawFollow {
    Word(String),
    Regions(Vec<String>),
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(in crate::config) struct RawRate {
    per_second: u32,
    burst: u32,
}

/// Reads a whole file. Patterns that no request can match are reported as warnings.
pub(in crate::config) fn read(root: &Table<'_>, ids: &CallerIds, teams: Teams) -> Policy {
    root.misplaced(&["separate_teams"], OF_GATEWAY);
    let defaults = teams.default_policy();
    let carriers = regions(root, "carriers");
    let list = |direction: Direction| Rules {
        rules: rules(root, direction, ids),
        otherwise: root.section("default").get(direction.label()).or(Effect::Allow),
    };
    Policy {
        export: list(Direction::Export),
        accept: list(Direction::Accept),
        transit: list(Direction::Transit),
        limits: rates(&root.section("limits"), &defaults.limits),
        follow_halts: follow(root).unwrap_or(defaults.follow_halts),
        halts: root.get("halts").or(defaults.halts),
        carriers: limited(
            root,
            "carriers",
            if root.has("carriers") { carriers } else { defaults.carriers },
        ),
        shut_out: limited(root, "shut_out", root.each("shut_out").optional()).unwrap_or_default(),
        nodes: nodes(root),
    }
}

fn rules(root: &Table<'_>, direction: Direction, ids: &CallerIds) -> Vec<Rule> {
    let tables = root.tables(direction.label());
    if tables.len() > RULES_MAX {
        root.problem(direction.label(), format_args!("has more than {RULES_MAX} rules"));
    }
    let mut names = BTreeSet::new();
    let mut rules = Vec::new();
    for table in &tables {
        let Some(rule) = rule(table, direction) else { continue };
        if !names.insert(rule.name.clone()) {
            table.problem("name", format_args!("{:?} is the name of an earlier rule", rule.name));
        }
        for (list, reason) in selectors::unmatched(&rule, ids) {
            table.warn(list, reason);
        }
        rules.push(rule);
    }
    rules
}

fn rule(table: &Table<'_>, direction: Direction) -> Option<Rule> {
    let (key, reason) = match direction {
        Direction::Export => ("from", "is always our own region in export"),
        Direction::Accept => ("to", "is always our own region in accept"),
        Direction::Transit => (
            "callers",
            "cannot be used in transit: only the first and the last region verify signatures",
        ),
    };
    if table.has(key) {
        table.problem(key, reason);
    }
    let form = "must be 1 to 64 characters out of A-Z a-z 0-9 - _ .";
    let name = table.text("name").check(|name| is_name(name), form).required();
    Some(Rule {
        from: list(table, "from"),
        to: list(table, "to"),
        collectives: list(table, "collectives"),
        agents: list(table, "agents"),
        actions: list(table, "actions"),
        callers: list(table, "callers"),
        effect: table.get("effect").required()?,
        name: name?,
    })
}

fn is_name(name: &str) -> bool {
    let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    (1..=64).contains(&name.len()) && name.bytes().all(plain)
}

/// Parses a list. An absent list matches everything. An empty list is reported, because it would
/// match nothing, which is never intended.
fn list<T: FromStr<Err: Display>, C>(table: &Table<'_>, key: &str) -> C
where
    C: FromIterator<T> + IntoIterator<Item = T>,
{
    let empty = "is empty: leave it out to match everything";
    table.parse_all(key, &table.texts(key).check(|texts| !texts.is_empty(), empty).or_default())
}

/// Checks that a list of regions fits into an advert.
fn limited(
    root: &Table<'_>,
    key: &str,
    regions: Option<BTreeSet<RegionId>>,
) -> Option<BTreeSet<RegionId>> {
    if regions.as_ref().is_some_and(|regions| regions.len() > ADJACENCIES_MAX) {
        root.problem(key, format_args!("has more than {ADJACENCIES_MAX} regions"));
    }
    regions
}

fn nodes(root: &Table<'_>) -> NodeNames {
    let names = root.get::<BTreeMap<String, Vec<String>>>("nodes").parse_keys::<RegionId>();
    let patterns = |(region, texts): (RegionId, Vec<String>)| {
        let patterns = root.parse_all(&format!("nodes.{region}"), &texts);
        (region, patterns)
    };
    NodeNames(names.or_default().into_iter().map(patterns).collect())
}

/// Returns the regions whose halts are in force here, or `None` if the key is absent.
fn follow(root: &Table<'_>) -> Option<Follow> {
    const KEY: &str = "follow_halts";
    let follow = root.get(KEY).try_map(|raw| match raw {
        RawFollow::Word(word) if word == "any" => Ok(Follow::Any),
        RawFollow::Word(word) if word == "none" => Ok(Follow::Regions(BTreeSet::new())),
        RawFollow::Word(word) => {
            Err(format!("is {word:?}: must be \"any\", \"none\" or a list of regions"))
        }
        RawFollow::Regions(names) => Ok(Follow::Regions(root.parse_all(KEY, &names))),
    });
    follow.optional()
}

fn rates(table: &Table<'_>, defaults: &RateLimits) -> RateLimits {
    let of_gateway = [
        "hops",
        "frame_bytes",
        "queue_bytes",
        "retention_bytes",
        "window_bytes",
        "intake_bytes",
        "gateways",
    ];
    table.misplaced(&of_gateway, OF_GATEWAY);
    let regions: BTreeMap<String, RawRate> = table.get("regions").or_default();
    let regions = regions.into_iter().filter_map(|(name, raw)| {
        let key = format!("regions.{name}");
        table.keep(&key, name.parse()).zip(table.keep(&key, rate(raw)))
    });
    RateLimits {
        caller: table.get("caller").try_map(rate).optional(),
        region: table.get("region").try_map(rate).optional(),
        regions: regions.collect(),
        answers: table.get("answers").try_map(rate).optional().or(defaults.answers),
        events: table.get("events").try_map(rate).optional().or(defaults.events),
    }
}

/// Accepts a rate that lets some requests pass.
pub(in crate::config) fn rate(
    RawRate { per_second, burst }: RawRate,
) -> Result<Rate, &'static str> {
    if per_second == 0 || burst == 0 {
        return Err("per_second and burst must be more than zero");
    }
    Ok(Rate { per_second, burst })
}
