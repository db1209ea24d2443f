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
        title: "The configuration is valid",
        meaning: "The gateway would not start with this configuration. Each error shows its line \
                  and key. Errors include unknown keys, invalid values, unreadable or expired \
                  certificates, and private keys or names that do not match their certificate.",
        next: Advice::hint("correct it; antiphon config check FILE checks it again"),
        test: Test::Preflight(configuration),
    },
    Check {
        code: "PRE-002",
        title: "Certificates are signed by the configured CA",
        meaning: "A certificate is not signed by its configured CA bundle, or lacks a required \
                  usage: link certificates need both client and server authentication. Other \
                  gateways with the same bundle will reject it.",
        next: Advice::hint(
            "add intermediates to the certificate's file and the root to the CA's file, or have \
               it issued for both usages",
        ),
        test: Test::Preflight(chains),
    },
    Check {
        code: "PRE-003",
        title: "No certificate expires soon",
        meaning: "A certificate expires within 30 days and has less than a sixth of its lifetime \
                  left, or a CA in its chain expires within 30 days.",
        next: Advice::hint("renew it, and make sure that it is renewed automatically"),
        test: Test::Preflight(expiry),
    },
    Check {
        code: "PRE-004",
        title: "Only the gateway's user and group can access keys",
        meaning: "Any user on this host can read or replace a key, and so impersonate this \
                  gateway.",
        next: Advice::hint("chmod 600 the key file, and make the gateway's user its owner"),
        test: Test::Preflight(open_keys),
    },
    Check {
        code: "PRE-024",
        title: "Regions share one CA, or each has its own",
        meaning: "Several CAs in [link] tls.ca can sign certificates for any region, so each CA's \
                  owner can impersonate every region. This is normal while you replace a CA. Or \
                  [identity] cas binds one CA to several regions, which can then impersonate each \
                  other. That is only advice if gateways are listed by host name.",
        next: Advice::hint("[identity] cas = { us = \"us-ca.pem\" } binds a CA to its region"),
        test: Test::Preflight(general_cas),
    },
    Check {
        code: "PRE-005",
        title: "The open file limit is high enough",
        meaning: "This command has a low open file limit, and so would a gateway that is started \
                  the same way. A gateway needs two files per link, and one per operator command \
                  or scrape.",
        next: Advice::hint(
            "set LimitNOFILE=65536 in the systemd unit, or raise the ulimits of the container",
        ),
        test: Test::Preflight(files),
    },
    Check {
        code: "PRE-006",
        title: "The clock agrees with the broker's",
        meaning: "This host's clock differs from the broker's. Nodes reject requests that are \
                  older than their time to live, or that come from the future.",
        next: Advice::hint("run chronyc tracking, or timedatectl, on both hosts"),
        test: Test::Preflight(clock),
    },
    Check {
        code: "PRE-023",
        title: "Vault signs the certificate",
        meaning: "Vault ([identity.vault]) does not sign the certificate. It is sealed or \
                  unreachable, rejects the login, or has a policy or role that forbids it. The \
                  check requests a one-minute certificate and discards it. It does not unwrap a \
                  wrapped secret id.",
        next: Advice::hint("fix the reported error; deploy/vault/setup configures Vault"),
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
