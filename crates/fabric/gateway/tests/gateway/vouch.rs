//! Tests of `[vouch]`, for two regions with their own CAs: from the configuration file to the
//! decision of a node.

mod listed;
mod region;
mod settings;

use std::{fs, sync::Arc, time::Duration};

use antiphon_gateway::{
    OwnCertificates,
    vouch::{VouchError, Voucher, Vouching},
};
use antiphon_identity::{UnixTime, v2::ClientPermissions};
use bytes::Bytes;
use proptest::prelude::*;

use region::{Region, now, ping};
use settings::{Fabric, V1, V2, check};

const ALICE: &str = "choria=alice.mcollective";

fn vouching(fabric: &Fabric, settings: &str) -> Arc<Vouching> {
    check(fabric, settings).unwrap()
}

/// Returns the caller for whom a node of `eu` runs a request that entered the fabric in `us`.
fn run_in_eu(
    fabric: &Fabric,
    vouching: &Vouching,
    payload: &Bytes,
) -> Result<Option<String>, &'static str> {
    let from = "us".parse().unwrap();
    let vouched = vouching.vouch(&from, payload, now());
    let proved = vouching.prove(&from, payload, now()).map_err(|refusal| refusal.kind());
    assert_eq!(proved, vouched.as_ref().map(|one| one.proved.clone()).map_err(VouchError::kind));
    vouched.map(|one| fabric.eu.runs(&one.payload)).map_err(|refusal| refusal.kind())
}

#[test]
fn a_node_runs_a_request_of_a_caller_whom_its_ca_has_never_seen() {
    let fabric = Fabric::new();
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    assert_eq!(fabric.us.runs(&payload), Some(ALICE.to_owned()));
    assert_eq!(fabric.eu.runs(&payload), None);
    let ran = run_in_eu(&fabric, &vouching(&fabric, V1), &payload);
    assert_eq!(ran, Ok(Some(format!("{ALICE}.us"))));
}

#[test]
fn the_same_with_tokens_of_another_issuer() {
    let fabric = Fabric::new();
    let payload = fabric.us.v2("alice", None, ping("up=alice"));
    assert_eq!(fabric.us.runs(&payload), Some("up=alice".to_owned()));
    assert_eq!(fabric.eu.runs(&payload), None);
    let ran = run_in_eu(&fabric, &vouching(&fabric, V2), &payload);
    assert_eq!(ran, Ok(Some("up=alice.us".to_owned())));
}

#[test]
fn nothing_is_signed_that_does_not_prove_its_caller() {
    let fabric = Fabric::new();
    let us = &fabric.us;
    for name in ["bob.mcollective", "aaa.privileged.mcollective", "host.example.net"] {
        us.certify(name, 4000);
    }
    us.certify("old.mcollective", 2001);
    us.certify("gone.mcollective", 4000);
    us.revoke(&["gone.mcollective"]);
    let stranger = Region::new("us");
    stranger.certify("alice.mcollective", 4000);
    let good = us.v1("alice.mcollective", ping(ALICE));
    let text = |from: &str, to: &str| {
        let transport = antiphon_wire::Transport::decode(good.clone()).unwrap();
        let request = transport.request().unwrap();
        let changed = String::from_utf8(request.proof.signed.to_vec()).unwrap().replace(from, to);
        let antiphon_wire::Credentials::X509 { pubcert } = &request.proof.credentials else {
            panic!()
        };
        let signature = request.proof.signature.as_ref().unwrap();
        let request = changed.as_bytes();
        let secure = antiphon_wire::NewSecureRequest::X509 { request, signature, pubcert };
        transport.with_request(&secure).unwrap()
    };
    let mut late = ping(ALICE);
    late.at = now() - Duration::from_secs(60);
    let own = |name: &str| us.v1(name, ping(&format!("choria={name}")));
    let cases = [
        ("untrusted", stranger.v1("alice.mcollective", ping(ALICE))),
        ("name-mismatch", us.v1("bob.mcollective", ping(ALICE))),
        ("expired", own("old.mcollective")),
        ("revoked", own("gone.mcollective")),
        ("not-allowed", own("host.example.net")),
        ("stale", us.v1("alice.mcollective", late)),
        ("bad-signature", text("ping", "exec")),
        ("name-mismatch", text("choria=alice", "choria=alicf")),
        ("disguised-caller-id", us.v1("alice.mcollective", ping("choria=alice.mcollective/x"))),
        ("foreign-service", us.v1("aaa.privileged.mcollective", ping(ALICE))),
        ("foreign-service", own("aaa.privileged.mcollective")),
        ("unbelieved", us.v2("alice", None, ping("choria=alice"))),
        ("unknown-caller", us.v1("alice.mcollective", ping("x=alice.mcollective"))),
        ("malformed", Bytes::from_static(b"{}")),
    ];
    let vouching = vouching(&fabric, V1);
    for (expected, payload) in cases {
        assert_eq!(run_in_eu(&fabric, &vouching, &payload), Err(expected));
    }
    let elsewhere = vouching.vouch(&"ap".parse().unwrap(), &good, now()).unwrap_err();
    assert_eq!(elsewhere.kind(), "unknown-caller");
    assert!(!vouching.concerns(&"ap".parse().unwrap()));
}

#[test]
fn callers_of_other_cas_below_the_same_root_prove_nothing() {
    let fabric = Fabric::new();
    let own = Region::below("us, issuing", &fabric.us);
    let settings = V1.replace("{us}/ca.pem", &own.path("ca.pem").display().to_string());
    let vouching = vouching(&fabric, &settings);
    let ran = |ca: &Region| {
        ca.certify("alice.mcollective", 4000);
        let file = ca.path("alice.mcollective.pem");
        let chain = [&file, &ca.path("ca.pem")].map(|file| fs::read_to_string(file).unwrap());
        fs::write(file, chain.concat()).unwrap();
        run_in_eu(&fabric, &vouching, &ca.v1("alice.mcollective", ping(ALICE)))
    };
    assert_eq!(ran(&own), Ok(Some(format!("{ALICE}.us"))));
    assert_eq!(ran(&Region::below("another site", &fabric.us)), Err("untrusted"));
}

#[test]
fn a_signed_request_lives_no_longer_than_ttl_max() {
    let fabric = Fabric::new();
    let vouching = vouching(&fabric, V1);
    let ten_years = |caller, age| region::Ask {
        ttl: 10 * region::YEAR,
        at: now() - Duration::from_secs(age),
        ..ping(caller)
    };
    let payload = fabric.us.v1("alice.mcollective", ten_years(ALICE, 0));
    let signed = vouching.vouch(&"us".parse().unwrap(), &payload, now()).unwrap().payload;
    let head = antiphon_wire::Transport::decode(signed.clone()).unwrap().request_head().unwrap();
    assert_eq!(head.ttl, Duration::from_secs(600));
    assert_eq!(fabric.eu.runs(&signed), Some(format!("{ALICE}.us")));
    let old = fabric.us.v1("alice.mcollective", ten_years(ALICE, 601));
    assert_eq!(run_in_eu(&fabric, &vouching, &old), Err("stale"));
}

#[test]
fn a_revoked_caller_does_not_match_rules_about_callers() {
    let fabric = Fabric::new();
    let settings = "[policy]\ncallers = { ca = \"{us}/ca.pem\", crl = [\"{us}/revoked.pem\"] }\n";
    let callers = fabric.check(settings).unwrap().policy.callers.unwrap();
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    assert!(callers.prove(&payload, UnixTime::now()));
    fabric.us.revoke(&["alice.mcollective", "bob.mcollective"]);
    assert!(!callers.prove(&payload, UnixTime::now()), "the new list is read without a restart");
    fabric.us.revoke(&["bob.mcollective"]);
    let reloaded = fabric.check(settings).unwrap().policy.callers.unwrap();
    assert!(reloaded.prove(&payload, UnixTime::now()));
}

#[test]
fn signing_services_of_another_region_count_only_if_they_are_named() {
    let fabric = Fabric::new();
    let name = "aaa.privileged.mcollective";
    fabric.us.certify(name, 4000);
    let payload = fabric.us.v1(name, ping("choria=carol"));
    let named = format!("{V1}privileged = ['^aaa\\.privileged']\n");
    let ran = run_in_eu(&fabric, &vouching(&fabric, &named), &payload);
    assert_eq!(ran, Ok(Some("choria=carol.us".to_owned())));

    let delegator = ClientPermissions { authentication_delegator: true, ..Default::default() };
    fabric.us.token("aaa", "up=aaa", &[], delegator);
    let payload = fabric.us.v2("alice", Some("aaa"), ping("up=alice"));
    assert_eq!(run_in_eu(&fabric, &vouching(&fabric, V2), &payload), Err("foreign-service"));
    let named = vouching(&fabric, &format!("{V2}privileged = ['^up=aaa$']\n"));
    assert_eq!(run_in_eu(&fabric, &named, &payload), Ok(Some("up=alice.us".to_owned())));
    // The signature does not cover the caller's token. Without this check, a request of another
    // caller could be sent with a token that has more rights.
    let payload = fabric.us.v2("alice", Some("aaa"), ping("up=bob"));
    assert_eq!(run_in_eu(&fabric, &named, &payload), Err("caller-mismatch"));
}

#[test]
fn a_caller_keeps_the_limits_of_its_own_token() {
    let fabric = Fabric::new();
    let vouching = vouching(&fabric, V2);
    let body = r#"{"agent":"package","action":"install","data":{}}"#;
    let install = region::Ask { agent: "package", body, ..ping("up=alice") };
    let payload = fabric.us.v2("alice", None, install);
    assert_eq!(run_in_eu(&fabric, &vouching, &payload), Err("not-its-right"));
    let discovery = region::Ask { agent: "discovery", body: "cGluZw==", ..ping("up=alice") };
    let payload = fabric.us.v2("alice", None, discovery);
    assert!(vouching.vouch(&"us".parse().unwrap(), &payload, now()).is_ok());
}

#[test]
fn no_caller_gets_the_name_of_a_caller_of_our_region() {
    let fabric = Fabric::new();
    let settings = format!("{V1}[extra]\n").replace("[extra]\n", "allow = ['.']\n");
    let ours = settings.replace("ca = \"ca.pem\"", "ca = \"ca.pem\"\nnode_allow = ['^ops\\.']");
    let vouching = vouching(&fabric, &ours);
    fabric.us.certify("ops.mcollective", 4000);
    let payload = fabric.us.v1("ops.mcollective", ping("choria=ops.mcollective"));
    assert_eq!(run_in_eu(&fabric, &vouching, &payload), Err("one-of-ours"));
}

#[test]
fn every_mistake_is_reported_with_line_and_key() {
    let fabric = Fabric::new();
    fabric.eu.certify("eu.mcollective", 4000);
    fabric.us.certify("us.privileged.mcollective", 4000);
    let with = |from: &str, to: &str| {
        assert!(V1.contains(from), "{from}");
        V1.replace(from, to)
    };
    let second = "[[vouch.callers]]\nfrom = [\"ap\"]\nca = \"ca.pem\"\ncallers = [\"choria=*\"]\n";
    let cases = [
        (
            with("eu.privileged.mcollective", "eu.mcollective"),
            "14 vouch.certificate: ",
            "eu.mcollective",
        ),
        (
            with("certificate = \"eu", "certificate = \"{us}/us")
                .replace("key = \"eu", "key = \"{us}/us"),
            "14 vouch.certificate: ",
            "reject",
        ),
        (with("certificate = ", "#"), "- vouch.certificate: ", "is missing"),
        (with("[\"us\"]", "[\"eu\"]"), "18 vouch.callers.0.from: ", "our own region"),
        (with("{us}/ca.pem", "{us}/none.pem"), "19 vouch.callers.0.ca: ", "cannot be read"),
        (with("{us}/revoked.pem", "{us}/ca.pem"), "20 vouch.callers.0.crl: ", "no CRL"),
        (with("as = ", "#"), "17 vouch.callers.0.as: ", "is missing"),
        (with("{name}.us", "{name}"), "22 vouch.callers.0.as: ", "{id}"),
        (with("{name}.us", "us"), "22 vouch.callers.0.as: ", "the same name"),
        (
            with("{name}.us", "us.{name}").replace("=*", "=*.mcollective"),
            "22 vouch.callers.0.as: ",
            "our own region",
        ),
        (with("choria=*", "*"), "21 vouch.callers.0.callers: ", "several kinds"),
        (
            format!("{V1}{second}as = \"choria={{name}}.x.us\"\n"),
            "27 vouch.callers.1.as: ",
            "two callers",
        ),
        (format!("{V1}token = \"gw.seed\"\n"), "23 vouch.callers.0.token: ", "token"),
        (V2.replace("token = \"callers", "#"), "15 vouch.callers.0.token: ", "is missing"),
        (
            V2.replace("gw.jwt", "callers-of-us.jwt"),
            "14 vouch.signer.token: ",
            "authentication_delegator",
        ),
        ("[vouch]\n".to_owned(), "- vouch.callers: ", "is missing"),
        (with("[vouch]\n", "[vouch]\nttl_max = \"20s\"\n"), "14 vouch.ttl_max: ", "at least 30s"),
        (V2.replace("callers-of-us", "{us}/alice"), "20 vouch.callers.0.token: ", "another issuer"),
        (
            V2.replace("callers-of-us", "{us}/alice").replace(", issuer = \"{own-issuer}\"", ""),
            "20 vouch.callers.0.token: ",
            "another issuer",
        ),
        (V2.replace("{own-issuer}", "{issuer}"), "14 vouch.signer.token: ", "another issuer"),
        (V2.replace("{own-issuer}", "12ab"), "14 vouch.signer.issuer: ", "key"),
    ];
    let missed = cases.iter().filter_map(|(settings, place, reason)| {
        let problems = check(&fabric, settings).err().unwrap_or_default();
        let found = problems.iter().any(|one| one.starts_with(place) && one.contains(reason));
        (!found).then(|| format!("{place}{reason} not in {problems:#?}"))
    });
    let missed: Vec<_> = missed.collect();
    assert!(missed.is_empty(), "{}", missed.join("\n"));
}

#[test]
fn kept_ids_are_allowed_and_warned_of() {
    let fabric = Fabric::new();
    let config = fabric.check(&V1.replace("choria={name}.us", "{id}")).unwrap();
    let [warning] = &*config.warnings else { panic!("{:?}", config.warnings) };
    assert_eq!((warning.line, &*warning.key), (Some(22), "vouch.callers.0.as"));
    assert!(fabric.check(V1).unwrap().warnings.is_empty());
    assert!(fabric.check(V2).unwrap().warnings.is_empty());
}

#[test]
fn callers_are_named_like_in_policies() {
    let fabric = Fabric::new();
    let config = fabric.check(&V1.replace("choria=*", "alice.mcollective")).unwrap();
    let callers = &config.vouch.as_ref().unwrap().settings().callers[0].callers;
    assert_eq!(*callers, ["choria=alice.mcollective".parse().unwrap()]);
    assert!(config.warnings.is_empty(), "{:?}", config.warnings);
    let config = fabric.check(&V1.replace("choria=*", "choria=.*")).unwrap();
    let [warning] = &*config.warnings else { panic!("{:?}", config.warnings) };
    assert!(warning.line == Some(21) && warning.reason.contains("write \"choria=*\""));
}

#[tokio::test]
async fn a_caller_with_a_revoked_certificate_is_rejected_without_a_restart() {
    let fabric = Fabric::new();
    let own = OwnCertificates::default();
    let (voucher, follow) = Voucher::start(vouching(&fabric, V1), own.clone());
    tokio::spawn(follow);
    assert_eq!(own.all().len(), 1, "the certificate is reported");
    let payload = fabric.us.v1("alice.mcollective", ping(ALICE));
    let outcome = || voucher.current().vouch(&"us".parse().unwrap(), &payload, now());
    assert!(outcome().is_ok());
    fabric.us.revoke(&["alice.mcollective"]);
    let revoked = async {
        while outcome().is_ok() {
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(60), revoked).await.unwrap();
    assert_eq!(outcome().unwrap_err().kind(), "revoked");
    fs::write(fabric.us.path("ca.pem"), "nothing").unwrap();
    assert_eq!(outcome().unwrap_err().kind(), "revoked", "the previous settings stay in use");
}

/// A `[[vouch.callers]]` entry.
#[derive(Clone, Debug)]
struct Rule {
    from: &'static str,
    ca: &'static str,
    callers: &'static str,
    /// The text that is added to their names.
    suffix: &'static str,
    /// True if the signing services of that region are accepted.
    services: bool,
}

/// A request: the region whose CA issued the signer's certificate, the signer's name, and the
/// caller.
type Signed = (&'static str, &'static str, &'static str);

const SERVICE: &str = "aaa.privileged.mcollective";
const SIGNED: [Signed; 8] = [
    ("us", "alice.mcollective", "choria=alice.mcollective"),
    ("us", "bob.mcollective", "choria=bob.mcollective"),
    ("us", "bob.mcollective", "choria=alice.mcollective"),
    ("us", "bob.mcollective", "okta=bob.mcollective"),
    ("us", SERVICE, "choria=alice.mcollective"),
    ("us", SERVICE, "okta=carol"),
    ("ap", "alice.mcollective", "choria=alice.mcollective"),
    ("ap", SERVICE, "okta=carol"),
];

fn rules() -> impl Strategy<Value = Vec<Rule>> {
    let region = || prop::sample::select(&["us", "ap"][..]);
    let callers =
        ["choria=*", "choria=alice.*", "choria=*.mcollective", "okta=*", "choria=bob.mcollective"];
    let callers = prop::sample::select(callers.to_vec());
    let suffix = prop::sample::select(&[".us", ".ap", "-x", "-of-us"][..]);
    let rule = (region(), region(), callers, suffix, any::<bool>());
    let rule = rule.prop_map(|(from, ca, callers, suffix, services)| Rule {
        from,
        ca,
        callers,
        suffix,
        services,
    });
    prop::collection::vec(rule, 1..5)
}

impl Rule {
    fn text(&self, fabric: &Fabric, ap: &Region) -> String {
        let Self { from, callers, suffix, .. } = self;
        let ca = if self.ca == "us" { &fabric.us } else { ap }.path("ca.pem");
        let privileged = if self.services { "['^aaa\\.']" } else { "[]" };
        format!(
            "[[vouch.callers]]\nfrom = ['{from}']\nca = '{}'\nprivileged = {privileged}\n\
             callers = ['{callers}']\nas = 'choria={{name}}{suffix}'\n",
            ca.display()
        )
    }

    /// Returns the name under which the nodes of `eu` may run a request that entered the fabric in
    /// `region`.
    fn allows(rules: &[Self], region: &str, (ca, signer, caller): Signed) -> Option<String> {
        let is_for = |rule: &&Self| {
            let pattern: antiphon_core::policy::Pattern = rule.callers.parse().unwrap();
            rule.from == region && pattern.matches(caller)
        };
        let rule = rules.iter().find(is_for).filter(|rule| rule.ca == ca)?;
        let own = signer != SERVICE && caller == format!("choria={signer}");
        let name = caller.split_once('=').unwrap().1;
        (own || (signer == SERVICE && rule.services))
            .then(|| format!("choria={name}{}", rule.suffix))
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 48, failure_persistence: None, rng_seed: prop::test_runner::RngSeed::Fixed(7), ..Default::default() })]

    /// With any settings, a node runs a request of another region only if the first rule for its
    /// caller accepts the signature, and only under the name that this rule gives.
    #[test]
    fn nodes_run_only_requests_that_the_settings_of_their_region_allow(rules in rules()) {
        thread_local!(static REGIONS: (Fabric, Region) = {
            let (fabric, ap) = (Fabric::new(), Region::new("ap"));
            for region in [&fabric.us, &ap] {
                for name in ["alice.mcollective", "bob.mcollective", SERVICE] {
                    region.certify(name, 4000);
                }
            }
            (fabric, ap)
        });
        REGIONS.with(|(fabric, ap)| {
            let head = V1.split_once("[[").unwrap().0;
            let text: String = rules.iter().map(|rule| rule.text(fabric, ap)).collect();
            let Ok(vouching) = check(fabric, &format!("{head}{text}")) else {
                return Err(TestCaseError::reject("two callers could get the same name"));
            };
            for signed in SIGNED {
                let (ca, signer, caller) = signed;
                let payload = if ca == "us" { &fabric.us } else { ap }.v1(signer, ping(caller));
                for region in ["us", "ap"] {
                    let vouched = vouching.vouch(&region.parse().unwrap(), &payload, now());
                    let ran = vouched.ok().and_then(|one| fabric.eu.runs(&one.payload));
                    let allowed = Rule::allows(&rules, region, signed);
                    prop_assert_eq!(ran, allowed, "{:?} from {}: {:?}", signed, region, rules);
                }
            }
            Ok(())
        })?;
    }
}
