//! Checks of the gateways' configurations and policies, and of whether the regions' settings fit
//! together.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_admin::{Report, Settings};
use antiphon_core::{DropReason, GatewayId, Order, OrderView, RegionId, policy::Direction};

use super::{
    Advice, Check, Cure, Evidence, Finding, Outcome, Test, collectives, coverage,
    dialling::Dialling, evidence::RECENT, halts::advice_if_kept, losses, never_linked::NeverLinked,
    refused,
};
use crate::{output::human, resource::halts, suggest::did_you_mean};

/// One example of each kind of subject on which answers are never published, whatever is
/// configured.
const NEVER: [&str; 6] = [
    "$SYS.a",
    "$JS.a",
    "_INBOX.a",
    "c.broadcast.agent.a",
    "c.node.a",
    "choria.federation.a.federation",
];
/// The subjects on which clients publish requests.
const REQUESTS: [&str; 3] = ["*.broadcast.>", "*.node.>", "choria.federation.*.federation"];

pub(super) const CHECKS: &[Check] = &[
    Check {
        code: "POLI-001",
        title: "Every region exports a collective",
        meaning: "A region does not export any collective, so no requests enter or leave it. That \
                  is fine if it is only a transit region ([transit] allow).",
        next: Advice::hint("add one: [export] collectives = [\"mcollective\"]"),
        test: Test::Running(exports_nothing),
    },
    Check {
        code: "POLI-002",
        title: "A region's gateways export the same collectives",
        meaning: "[export] collectives differs between a region's gateways, so whether a message \
                  is forwarded depends on which one handles it.",
        next: Advice::hint(
            "use the same [export] on all of the region's gateways, and reload them",
        ),
        test: Test::Running(exports),
    },
    Check {
        code: "POLI-003",
        title: "A region's gateways expect replies on the same subjects",
        meaning: "[broker] reply_subject or [export] reply_subjects differs between a region's \
                  gateways, so a reply may reach a gateway that does not expect it.",
        next: Advice::hint("use the same values on all of the region's gateways"),
        test: Test::Running(reply_settings),
    },
    Check {
        code: "POLI-004",
        title: "A region's gateways agree about transit",
        meaning: "[transit] allow differs between a region's gateways. A region relays other \
                  regions' traffic only if all its gateways allow it.",
        next: Advice::hint("use the same [transit] allow on all of the region's gateways"),
        test: Test::Running(transit),
    },
    Check {
        code: "POLI-005",
        title: "Replies to --reply-to come back",
        meaning: "A client requested replies on a custom subject (choria req --reply-to) that its \
                  region does not allow, so they were dropped as reply-subject-refused. Subjects \
                  reserved for NATS, JetStream, inboxes, requests and federations are never \
                  allowed.",
        next: Advice::hint("allow the subject in [export] reply_subjects of the client's region"),
        test: Test::Running(reply_to),
    },
    Check {
        code: "POLI-006",
        title: "Entries of [export] reply_subjects have an effect",
        meaning: "An entry in [export] reply_subjects covers request, system, JetStream, inbox or \
                  federation subjects. Gateways never publish replies there, whatever you \
                  configure.",
        next: Advice::hint("use your own subject, such as \"reports.>\""),
        test: Test::Running(useless_reply_subjects),
    },
    Check {
        code: "POLI-007",
        title: "[federation] names lead to regions that exist",
        meaning: "A name that federated clients use points to a region that no gateway knows, so \
                  messages for it are dropped.",
        next: Advice::hint("correct the region in [federation] names"),
        test: Test::Running(federation_regions),
    },
    Check {
        code: "POLI-008",
        title: "A region's gateways have the same [federation] names",
        meaning: "A region's gateways offer different names to federated clients, or map the same \
                  name to different regions.",
        next: Advice::hint("use the same [federation] names on all of the region's gateways"),
        test: Test::Running(federation_names),
    },
    Check {
        code: "POLI-009",
        title: "[link] peers and costs list only known regions",
        meaning: "[link] peers or [link] costs lists a region that no gateway knows.",
        next: Advice::hint("correct the name, or remove it"),
        test: Test::Running(peers),
    },
    Check {
        code: "POLI-010",
        title: "[identity] names lists only known regions",
        meaning: "[identity] names maps host names to a region that no gateway knows.",
        next: Advice::hint("correct the name, or remove it"),
        test: Test::Running(identity_names),
    },
    Check {
        code: "POLI-011",
        title: "Any two regions may link",
        meaning: "Two regions never link, because [link] peers keeps each from dialling the other. \
                  If a third region relays their traffic, this is only advice, and changes no exit \
                  code. Two regions behind firewalls cannot link, and are not reported.",
        next: Advice::hint("add one of the two to [link] peers of the other"),
        test: Test::Running(no_dialler),
    },
    Check {
        code: "POLI-012",
        title: "Policies reject only what they should",
        meaning: "Messages were dropped in the last five minutes, because a region does not \
                  export, accept or relay them, a caller was not verified, or events exceeded their \
                  limit. If a rule denied this command's ping, that is only advice. Other rejections \
                  by rules or rate limits are only noted in the result.",
        next: Advice::run_and(
            "antiphon drops",
            " ",
            "lists the reasons; see [export] collectives, [transit] allow and the policy",
        ),
        test: Test::Running(refused::recently),
    },
    Check {
        code: "POLI-013",
        title: "Policies refer only to known regions",
        meaning: "A policy rule refers to a region that no gateway knows, so it never matches.",
        next: Advice::hint("correct the name in the [policy] file, then run antiphon policy apply"),
        test: Test::Running(policy_regions),
    },
    Check {
        code: "POLI-014",
        title: "A region's gateways have the same policy",
        meaning: "A region's gateways have different policies, so whether a message is allowed \
                  depends on which one handles it.",
        next: Advice::hint(
            "use the same [policy] file on all of the region's gateways, then run antiphon policy \
             apply",
        ),
        test: Test::Running(policies),
    },
    Check {
        code: "POLI-015",
        title: "No operator has halted anything",
        meaning: "An operator has halted a collective, a caller or the requests between two \
                  regions, or has disabled links. Halted requests are dropped, and messages avoid \
                  disabled links. These orders last until they are lifted, unless they were given \
                  with --for.",
        next: Advice::hint(
            "once the reason is gone, run antiphon resume, or antiphon link up REGION, in the region \
             that gave the order",
        ),
        test: Test::Running(orders),
    },
    Check {
        code: "POLI-016",
        title: "No policy denies everything",
        meaning: "A region's policy does not allow any request, either by a rule or by default. \
                  This is only advice, and changes no exit code.",
        next: Advice::run_and("antiphon policy show", "; ", "add an allow rule: docs/policy.md"),
        test: Test::Running(refused::everything),
    },
    Check {
        code: "POLI-017",
        title: "Regions export the collectives of their nodes",
        meaning: "A region has nodes in a collective that only other regions export, so clients \
                  there cannot reach these nodes.",
        next: Advice::hint("add it to [export] collectives on that region's gateways"),
        test: Test::Running(collectives::exported),
    },
    Check {
        code: "POLI-018",
        title: "A region's gateways observe the same collectives",
        meaning: "Some of a region's gateways forward a collective's requests, while others only \
                  observe them. Nothing is lost, but the observing gateways do not share the load, \
                  and cannot take over.",
        next: Advice::hint(
            "use the same observe setting on all of the region's gateways, and reload them",
        ),
        test: Test::Running(observed),
    },
];

fn reported(evidence: &Evidence) -> impl Iterator<Item = (&Report, &Settings)> {
    let settings = evidence.reports().map(|report| (report, &report.daemon.settings));
    settings.filter(|(_, settings)| !settings.servers.is_empty())
}

fn exports_nothing(evidence: &Evidence) -> Outcome {
    let views = evidence.reports().flat_map(|report| &report.core.regions);
    let mut exported: BTreeMap<&RegionId, bool> = BTreeMap::new();
    let lost = coverage::lost_regions(evidence);
    for view in views.filter(|view| !lost.contains(&view.region)) {
        let exports = !view.collectives.is_empty() || !view.observed.is_empty();
        let useful = exports || view.transit;
        *exported.entry(&view.region).or_default() |= useful;
    }
    let nothing = exported.iter().filter(|(_, useful)| !**useful);
    let findings = nothing
        .map(|(region, _)| Finding::warning(format!("region {region} exports no collective")));
    let outcome = Outcome::of(findings, human::count(exported.len() as u64, "region"));
    outcome.lacking(coverage::unknown_exports(evidence)).independent()
}

/// Compares a setting between the gateways of each region.
fn alike(evidence: &Evidence, what: &str, of: fn(&Report, &Settings) -> String) -> Outcome {
    let mut regions: BTreeMap<&RegionId, BTreeMap<String, Vec<&GatewayId>>> = BTreeMap::new();
    for (report, settings) in reported(evidence) {
        let values = regions.entry(&report.core.region).or_default();
        values.entry(of(report, settings)).or_default().push(&report.core.gateway);
    }
    if !regions.values().any(|values| values.values().map(Vec::len).sum::<usize>() > 1) {
        return Outcome::inapplicable("no two gateways of one region were asked");
    }
    let differ = regions.iter().filter(|(_, values)| values.len() > 1);
    let findings = differ.map(|(region, values)| {
        Finding::problem(format!(
            "the gateways of region {region} differ in {what}: {}",
            by_value(values)
        ))
    });
    Outcome::of(findings, human::count(regions.len() as u64, "region"))
}

/// Returns each value of a setting with its gateways, as text: `false at eu-1; true at eu-2`.
pub(super) fn by_value(gateways: &BTreeMap<String, Vec<&GatewayId>>) -> String {
    let each = gateways.iter().map(|(value, names)| {
        // `human::list` returns `-` for an empty list.
        let value = if value == "-" { "none" } else { value };
        format!("{value} at {}", human::list(names))
    });
    each.collect::<Vec<_>>().join("; ")
}

fn exports(evidence: &Evidence) -> Outcome {
    alike(evidence, "[export] collectives", |_, settings| human::list(&settings.collectives))
}

/// Compares what the gateways of each region observe. Observing is no fault.
fn observed(evidence: &Evidence) -> Outcome {
    let (mut findings, mut observing) = (Vec::new(), Vec::new());
    for (region, reports) in evidence.by_region() {
        let mut gateways: BTreeMap<String, Vec<&GatewayId>> = BTreeMap::new();
        for report in reports {
            let names = report.core.observed.iter().map(|view| &view.collective);
            gateways.entry(human::list(names)).or_default().push(&report.core.gateway);
        }
        if gateways.len() > 1 {
            let each = by_value(&gateways);
            findings.push(Finding::warning(format!(
                "the gateways of region {region} differ in the collectives that they only observe: {each}"
            )));
        } else if let Some(names) = gateways.keys().find(|names| *names != "-") {
            observing.push(format!("region {region} only observes {names}"));
        }
    }
    let good =
        if observing.is_empty() { "none is observed".to_owned() } else { observing.join("; ") };
    Outcome::of(findings, good)
}

fn reply_settings(evidence: &Evidence) -> Outcome {
    alike(evidence, "their reply subjects", |_, settings| {
        let more: BTreeSet<_> = settings.reply_subjects.iter().collect();
        human::list(std::iter::once(&settings.reply_subject).chain(more))
    })
}

fn transit(evidence: &Evidence) -> Outcome {
    alike(evidence, "[transit] allow", |_, settings| settings.transit.to_string())
}

fn federation_names(evidence: &Evidence) -> Outcome {
    alike(evidence, "[federation] names", |report, settings| {
        let ours = &report.core.region;
        // Such a gateway serves each listed region under its own name, with or without an entry.
        let serves_listed =
            report.daemon.regions.is_some() && settings.federation.get(ours.as_str()) == Some(ours);
        let names = settings.federation.iter().filter(|(name, region)| {
            !serves_listed || *region == ours || name.as_str() != region.as_str()
        });
        human::list(names.map(|(name, region)| format!("{name}={region}")))
    })
}

fn reply_to(evidence: &Evidence) -> Outcome {
    let refused = evidence.recent_drops(RECENT);
    let refused = refused.filter(|(_, dropped)| dropped.reason == DropReason::ReplySubjectRefused);
    let findings = refused.map(|(report, dropped)| {
        let (subject, to) = (&dropped.subject, dropped.to.as_ref());
        let home = to.unwrap_or(&report.core.region);
        if REQUESTS.iter().any(|requests| covers(requests, subject)) {
            let text = format!(
                "a request on {subject} was dropped in region {home}: it wants answers on a \
                 reserved subject"
            );
            return Finding::warning(text)
                .next("the client must use another subject for --reply-to, such as reports.mine");
        }
        let next = Advice::hint("add ").value(subject).words(" to [export] reply_subjects");
        Finding::warning(format!(
            "replies on {subject} were dropped in region {home}, which does not allow that subject"
        ))
        .next(next.words(" in region ").value(home))
    });
    let unlisted = losses::unlisted(evidence, |reason| reason == DropReason::ReplySubjectRefused);
    let findings = findings.chain(unlisted.map(|drops| Finding::warning(drops.text())));
    Outcome::of(findings, "none was refused recently")
}

fn useless_reply_subjects(evidence: &Evidence) -> Outcome {
    let entries = reported(evidence).flat_map(|(report, settings)| {
        settings.reply_subjects.iter().map(move |entry| (report, entry))
    });
    let useless = entries.filter(|(_, entry)| NEVER.iter().any(|never| covers(entry, never)));
    let findings = useless.map(|(report, entry)| {
        let gateway = &report.core.gateway;
        Finding::warning(format!(
            "{entry} in [export] reply_subjects of {gateway} covers subjects on which answers are never published"
        ))
    });
    Outcome::of(findings, "every entry")
}

/// Returns true if a NATS pattern matches a subject.
fn covers(pattern: &str, subject: &str) -> bool {
    let (mut pattern, mut subject) = (pattern.split('.'), subject.split('.'));
    loop {
        match (pattern.next(), subject.next()) {
            (Some(">"), Some(_)) | (None, None) => return true,
            (Some(token), Some(other)) if token == "*" || token == other => {}
            (Some(_) | None, _) => return false,
        }
    }
}

fn federation_regions(evidence: &Evidence) -> Outcome {
    unknown_regions(evidence, "[federation] names", |settings| {
        settings.federation.values().collect()
    })
}

fn peers(evidence: &Evidence) -> Outcome {
    unknown_regions(evidence, "[link] peers or costs", |settings| {
        settings.peers.iter().flatten().chain(settings.costs.keys()).collect()
    })
}

fn identity_names(evidence: &Evidence) -> Outcome {
    unknown_regions(evidence, "[identity] names", |settings| {
        settings.named_regions.iter().collect()
    })
}

/// Reports regions that a setting names and no gateway knows.
pub(super) fn unknown_regions(
    evidence: &Evidence,
    setting: &str,
    of: fn(&Settings) -> Vec<&RegionId>,
) -> Outcome {
    let known = evidence.joined_regions();
    let named = reported(evidence).flat_map(|(report, settings)| {
        of(settings).into_iter().map(move |region| (report, region))
    });
    // The removal of a region needs no edit at the others.
    let is_removed = |report: &Report, region: &RegionId| {
        report.daemon.regions.as_ref().is_some_and(|list| list.removed.contains(region))
    };
    let unknown = named.filter(|(report, region)| {
        !known.contains(region) && !evidence.is_hidden(region) && !is_removed(report, region)
    });
    let never_linked = NeverLinked::of(evidence);
    let (explained, unknown): (Vec<_>, Vec<_>) =
        unknown.partition(|(_, region)| never_linked.contains(region.as_str()));
    let findings = unknown.into_iter().map(|(report, region)| {
        let hint = did_you_mean(region.as_str(), known.iter().map(|known| known.as_str()));
        let gateway = &report.core.gateway;
        let settings = &report.daemon.settings;
        let removal = Cure::Remove(region.as_str()).at(settings);
        match removal.filter(|_| settings.named_regions.contains(region)) {
            Some(next) => {
                Finding::warning(format!("the peer {region} of {gateway} is unknown{hint}"))
                    .next(next)
            }
            None => Finding::warning(format!(
                "{setting} of {gateway} names region {region}, which is unknown{hint}"
            )),
        }
    });
    Outcome::of(findings, "all do").lacking(never_linked.gap(!explained.is_empty()))
}

fn policy_regions(evidence: &Evidence) -> Outcome {
    let known = evidence.region_names();
    let mut findings = Vec::new();
    for report in evidence.reports() {
        let (gateway, policy) = (&report.core.gateway, &report.core.policy.policy);
        let rules = Direction::ALL.iter().flat_map(|way| &policy.rules(*way).rules);
        let named = rules.flat_map(|rule| {
            rule.from
                .iter()
                .chain(&rule.to)
                .map(|region| (format!("the policy rule {}", rule.name), region))
        });
        for (place, region) in
            named.filter(|(_, region)| !known.contains(region) && !evidence.is_hidden(region))
        {
            let hint = did_you_mean(region.as_str(), known.iter().map(|known| known.as_str()));
            let text =
                format!("{place} at {gateway} names region {region}, which is unknown{hint}");
            findings.push(Finding::warning(text));
        }
    }
    Outcome::of(findings, "all do")
}

fn policies(evidence: &Evidence) -> Outcome {
    let regions = evidence.by_region();
    if !regions.values().any(|reports| reports.len() > 1) {
        return Outcome::inapplicable("no two gateways of one region were asked");
    }
    let differ = regions.iter().filter(|(_, reports)| {
        reports.iter().any(|one| reports.iter().any(|other| !one.has_same_policy(other)))
    });
    let findings = differ.map(|(region, reports)| {
        let names = human::list(reports.iter().map(|report| &report.core.gateway));
        Finding::problem(format!(
            "the gateways of region {region} do not all have the same policy in force: {names}"
        ))
    });
    Outcome::of(findings, human::count(regions.len() as u64, "region"))
}

fn no_dialler(evidence: &Evidence) -> Outcome {
    let dialling = Dialling::of(evidence);
    let regions: BTreeSet<_> = reported(evidence).map(|(report, _)| &report.core.region).collect();
    let hubs: BTreeSet<_> = regions.iter().copied().filter(|it| !evidence.is_spoke(it)).collect();
    let routed = evidence.other_regions().filter(|(_, view)| view.route.is_some());
    let routed: BTreeSet<_> =
        routed.map(|(report, view)| (&report.core.region, &view.region)).collect();
    let mut findings = Vec::new();
    for &region in &regions {
        let others = if evidence.is_spoke(region) { &hubs } else { &regions };
        for &other in others.iter().filter(|other| **other > region) {
            let (from, to) =
                if dialling.is_closed(other) { (other, region) } else { (region, other) };
            if dialling.may_link(region, other) || dialling.is_closed(to) {
                continue;
            }
            let text = format!("regions {region} and {other} never link, because of [link] peers");
            let finding = if routed.contains(&(region, other)) {
                // A site is meant to reach other data centres through its hub.
                if evidence.is_spoke(region) || evidence.is_spoke(other) {
                    continue;
                }
                Finding::advice(text)
            } else {
                Finding::warning(text)
            };
            let next = Advice::hint("for a direct link, add ").value(to);
            findings.push(finding.next(next.words(" to [link] peers in ").value(from)));
        }
    }
    Outcome::of(findings, human::count(regions.len() as u64, "region"))
}

/// Reports each order once, with the regions where it is in force, because every gateway knows all
/// orders.
fn orders(evidence: &Evidence) -> Outcome {
    let mut held: BTreeMap<(String, &str), (&OrderView, &Report, BTreeSet<&str>)> = BTreeMap::new();
    for report in evidence.reports() {
        let orders = report.core.orders.iter().filter(|view| view.holds && view.order.is_stop);
        for view in orders.filter(|view| halts::stops_messages(view)) {
            let key = (view.order.stop.to_string(), view.region.as_str());
            let known = held.entry(key).or_insert((view, report, BTreeSet::new()));
            known.2.insert(report.core.region.as_str());
        }
    }
    let findings = held.iter().map(|((what, region), (view, report, places))| {
        let at = report.at;
        let Order { by, reason, made, until, .. } = &view.order;
        let since = human::span(at.saturating_sub(*made));
        let left = if view.order.is_forever() {
            "until it is lifted".to_owned()
        } else {
            format!("for another {}", human::span(until.saturating_sub(at)))
        };
        let places = human::list(places);
        let what = format!("{what}: halted in {places} {since} ago by {by} of region {region}");
        let because = if reason.is_empty() { String::new() } else { format!(" ({reason})") };
        let finding = Finding::warning(format!("{what}{because}, {left}"));
        finding.next(advice_if_kept(evidence, &report.core, view).unwrap_or_else(|| {
            let lift = Advice::run_line(halts::lift(view), " ", "in ").value(region);
            lift.words(", once the reason is gone")
        }))
    });
    let is_known = evidence.reports().any(|report| !report.core.is_uncompared);
    let good = if is_known { "nothing is halted" } else { "" };
    Outcome::of(findings, good).lacking(halts::doubt(evidence.reports()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pattern_covers_what_nats_says_it_does() {
        for (pattern, subject) in [(">", "a"), ("*.node.>", "c.node.a"), ("a.*", "a.b")] {
            assert!(covers(pattern, subject), "{pattern} {subject}");
        }
        for (pattern, subject) in [("a.>", "a"), ("*", "a.b"), ("a.b", "a"), ("a", "b")] {
            assert!(!covers(pattern, subject), "{pattern} {subject}");
        }
    }
}
