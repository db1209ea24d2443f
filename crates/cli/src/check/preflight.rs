//! Checks of a gateway's configuration and environment, before its first start.

mod broker;
mod places;

use std::time::Duration;

use antiphon_gateway::preflight::Preflight;
use antiphon_identity::Lifetime;

use super::{Advice, Check, Finding, Outcome, Test, facts::ServerFacts, identity::shared_cas};
use crate::output::{CommandLine, human};

/// Largest clock difference from the broker without a warning: NTP keeps clocks closer than this.
const SKEW_MAX: Duration = Duration::from_secs(5);
/// Lowest limit of open files without a warning: enough for a hundred gateways at a busy moment.
const OPEN_FILES_MIN: u64 = 1024;

/// The results of trying what a gateway needs at its start.
#[derive(Clone, Debug, Default)]
pub struct PreflightEvidence {
    /// Results of the gateway's own preflight.
    pub tried: Preflight,
    /// Servers of the broker, as their monitoring ports describe them.
    pub servers: Vec<ServerFacts>,
    /// True if the gateway of this configuration is running.
    pub running: bool,
}

pub(super) const CHECKS: &[&[Check]] = &[FILES, places::CHECKS, broker::CHECKS];

const FILES: &[Check] = &[
    Check {
        code: "PRE-001",
        title: "The configuration is good",
        meaning: "The configuration has errors, each with its line and key: unknown keys, invalid \
                  values, certificates that cannot be read or have expired, keys that do not \
                  belong to their certificate, names that do not agree with the certificate. The \
                  gateway does not start with it.",
        next: Advice::hint("correct it; antiphon config check FILE checks it again"),
        test: Test::Preflight(configuration),
    },
    Check {
        code: "PRE-002",
        title: "Certificates are signed by the configured CA",
        meaning: "A certificate is not signed by the CA bundle that is configured with it, or \
                  lacks a usage that it needs: links are dialled and accepted, so their \
                  certificate needs client and server authentication. Other gateways with the same \
                  bundle will refuse it.",
        next: Advice::hint(
            "add intermediates to the certificate's file and the root to the CA's file, or have \
               it issued for both usages",
        ),
        test: Test::Preflight(chains),
    },
    Check {
        code: "PRE-003",
        title: "No certificate expires soon",
        meaning: "A certificate expires within 30 days, and less than a sixth of its lifetime is \
                  left. Or a CA above it expires within 30 days.",
        next: Advice::hint("renew it, and make sure that it is renewed automatically"),
        test: Test::Preflight(expiry),
    },
    Check {
        code: "PRE-004",
        title: "Only the gateway's user and group have access to keys",
        meaning: "Every user of this host may read or replace a key. With the key, any program can \
                  pretend to be this gateway.",
        next: Advice::hint("chmod 600 the key's file, owned by the user that runs the gateway"),
        test: Test::Preflight(open_keys),
    },
    Check {
        code: "PRE-024",
        title: "One CA speaks for all regions, or each for its own",
        meaning: "Several CAs in [link] tls.ca can sign certificates for any region, so the \
                  owner of any of them can run a gateway in the name of every region. During a \
                  rollover of the CA this is normal. Or [identity] cas binds one CA to several \
                  regions, so that each of them can run gateways of the others. That is only advice if \
                  gateways are named by host.",
        next: Advice::hint("[identity] cas = { us = \"us-ca.pem\" } binds a CA to its region"),
        test: Test::Preflight(general_cas),
    },
    Check {
        code: "PRE-005",
        title: "Enough files may be opened",
        meaning: "The limit of open files is low for this command, and so for a gateway that is \
                  started in the same way. Each link needs two, each operator's command and each \
                  scrape one.",
        next: Advice::hint(
            "set LimitNOFILE=65536 in the systemd unit, or raise the ulimits of the container",
        ),
        test: Test::Preflight(files),
    },
    Check {
        code: "PRE-006",
        title: "The clock agrees with the broker's",
        meaning: "The clocks of this host and of the broker's differ. Nodes refuse requests that are \
                  older than their time to live, or from the future.",
        next: Advice::hint("run chronyc tracking, or timedatectl, on both hosts"),
        test: Test::Preflight(clock),
    },
    Check {
        code: "PRE-023",
        title: "Vault signs the certificate",
        meaning: "[identity.vault] is configured, and Vault does not sign the certificate: it \
                  cannot be reached or is sealed, refuses the login, or the policy or the role \
                  does not allow it. (The check has Vault sign a certificate that lasts a minute, \
                  and throws it away. It does not unwrap a wrapped secret id.)",
        next: Advice::hint("correct what the finding names; deploy/vault/setup configures Vault"),
        test: Test::Preflight(vault),
    },
];

fn vault(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| match &tried.vault {
        None => Outcome::inapplicable("[identity.vault] is not configured"),
        Some(tried) => match &tried.outcome {
            Ok(what) => Outcome::good(format!("{}: {what}", tried.by)),
            Err(why) => Outcome::of([Finding::problem(why.as_str())], ""),
        },
    })
}

/// Runs `look` if the configuration has no errors; the result is unknown otherwise.
fn when_good(evidence: &PreflightEvidence, look: impl FnOnce(&Preflight) -> Outcome) -> Outcome {
    match evidence.tried.names {
        Some(_) => look(&evidence.tried),
        None => Outcome::unknown("the configuration has errors"),
    }
}

fn configuration(evidence: &PreflightEvidence) -> Outcome {
    let problems = &evidence.tried.problems;
    let who = evidence.tried.names.as_ref();
    let who =
        who.map(|who| format!("{} of region {}, fabric {}", who.gateway, who.region, who.fabric));
    Outcome::of(problems.iter().map(Finding::problem), who.unwrap_or_default())
}

fn chains(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let findings = tried.certificates.iter().filter_map(|certificate| {
            let why = certificate.untrusted.as_ref()?;
            Some(Finding::problem(format!("{}: {}: {why}", certificate.setting, certificate.file)))
        });
        Outcome::of(findings, human::count(tried.certificates.len() as u64, "certificate"))
    })
}

fn expiry(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let findings = tried.certificates.iter().filter_map(|certificate| {
            let stage = certificate.lifetime.expiry_stage(tried.at)?;
            let left = human::days(certificate.lifetime.left(tried.at));
            let (setting, file, end) =
                (certificate.setting, &certificate.file, &certificate.not_after_date);
            let text = format!("{setting}: {file} expires in {left}, at {end}");
            Some(Finding::new(stage.into(), text))
        });
        let issuers = tried.certificates.iter().flat_map(|certificate| &certificate.issuers);
        let of_cas = issuers.clone().filter_map(|ca| {
            let stage = Lifetime { end: ca.not_after, length: None }.expiry_stage(tried.at)?;
            let expires = if ca.not_after < tried.at { "expired" } else { "expires" };
            let (name, end) = (&ca.name, &ca.not_after_date);
            let text = format!(
                "the CA {name}, which is above a certificate of the gateway, {expires} at {end}"
            );
            Some(
                Finding::new(stage.into(), text)
                    .next("replace the CA: docs/certificates.md#change-the-ca"),
            )
        });
        let ends = tried.certificates.iter().map(|certificate| certificate.lifetime.end);
        let first = ends.chain(issuers.map(|ca| ca.not_after)).min().unwrap_or_default();
        let least = first.saturating_sub(tried.at);
        Outcome::of(findings.chain(of_cas), format!("the first expires in {}", human::days(least)))
    })
}

fn general_cas(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let several = (tried.general_cas.len() > 1).then(|| {
            let names = human::list(&tried.general_cas);
            Finding::warning(format!(
                "each of these CAs may issue certificates for gateways of every region: {names}"
            ))
        });
        let shared = shared_cas(&tried.shared_cas, &tried.settings);
        Outcome::of(several.into_iter().chain(shared), "no two CAs can name the same region")
    })
}

fn open_keys(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let open =
            tried.certificates.iter().filter_map(|certificate| certificate.open_key.as_ref());
        let findings = open.map(|key| {
            Finding::warning(format!("every user may read or write {key}"))
                .next(Advice::hint("").line(&CommandLine::new("chmod 600").value(key)))
        });
        Outcome::of(findings, human::count(tried.certificates.len() as u64, "key"))
    })
}

fn files(evidence: &PreflightEvidence) -> Outcome {
    when_good(evidence, |tried| {
        let most = tried.process.open_files_max;
        let text =
            format!("a gateway that is started like this command may open only {most} files");
        Outcome::of(
            (most < OPEN_FILES_MIN).then(|| Finding::warning(text)),
            human::count(most, "file"),
        )
    })
}

fn clock(evidence: &PreflightEvidence) -> Outcome {
    let clocks = evidence.servers.iter().filter_map(|server| Some((server, server.skew_millis?)));
    let clocks: Vec<_> = clocks.collect();
    if clocks.is_empty() {
        return Outcome::unknown("no monitoring port of the broker shows its clock");
    }
    let skew = |millis: i64| Duration::from_millis(millis.unsigned_abs());
    let findings =
        clocks.iter().filter(|(_, millis)| skew(*millis) > SKEW_MAX).map(|(server, by)| {
            let way = if *by < 0 { "behind" } else { "ahead of" };
            let by = human::span(skew(*by));
            Finding::warning(format!(
                "the clock of the broker at {} is {by} {way} ours",
                server.url
            ))
        });
    let most = clocks.iter().map(|(_, millis)| skew(*millis)).max().unwrap_or_default();
    Outcome::of(findings, format!("{} at most", human::span(most)))
}
