//! Tests of `antiphon region` and `config new --join` on files, as on a machine without a gateway.

mod guards;
mod uris;

use std::{
    fs,
    path::Path,
    process::{Command, Output, Stdio},
};

use antiphon_admin::regions::{self, ListFile, SIGNATURES_MAX, Seed};
use antiphon_gateway::config;
use antiphon_testkit::pki::{Authority, Subject, serial_of};
use serde_json::{Value, json};
use tempfile::TempDir;

/// The options with which Alice changes the file of the list.
const ALICE: &str = "--list acme.regions --key alice.key";

/// An operator's folder, with keys, certificates and requests of the regions `eu`, `us` and `ap`.
pub(crate) struct Desk(TempDir);

impl Desk {
    fn new() -> Self {
        let desk = Self(tempfile::tempdir().unwrap());
        for region in ["eu", "us", "ap"] {
            let ca = Authority::new(&format!("CA of {region}"));
            desk.write(&format!("{region}-ca.pem"), &ca.pem());
            desk.write(&format!("{region}.crl"), &ca.crl_of(&[&format!("{region}-2")]));
            for name in [1, 2].map(|number| format!("{region}-{number}")) {
                let subject = Subject::host(&format!("{name}.example.net"));
                let files = ca.write(&name, &subject.with_serial(serial_of(&name)));
                fs::copy(files.certificate, desk.path().join(format!("{name}.pem"))).unwrap();
                fs::copy(files.key, desk.path().join(format!("{name}-key.pem"))).unwrap();
            }
            let request = desk.ok(&format!(
                "region request --fabric acme --region {region} --ca {region}-ca.pem \
                 --certificate {region}-1.pem --certificate {region}-2.pem"
            ));
            desk.write(&format!("{region}.request"), &request);
        }
        desk.ok("region key alice.key");
        desk.ok("region key bob.key");
        desk
    }

    /// Returns a folder with `acme.regions`, in which Alice has listed `eu` and `us`.
    pub(crate) fn with_list() -> Self {
        let desk = Self::new();
        desk.write("acme.regions", &desk.ok("region init eu.request us.request --key alice.key"));
        desk
    }

    fn path(&self) -> &Path {
        self.0.path()
    }

    fn write(&self, file: &str, text: &str) {
        fs::write(self.path().join(file), text).unwrap();
    }

    fn read(&self, file: &str) -> String {
        fs::read_to_string(self.path().join(file)).unwrap()
    }

    fn run(&self, words: &str) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.args(words.split_whitespace()).current_dir(self.path()).stdin(Stdio::null());
        command.env("XDG_CONFIG_HOME", self.path());
        command.env_remove("ANTIPHON_OPERATOR_KEY").env_remove("ANTIPHON_ADMIN").output().unwrap()
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn ok(&self, words: &str) -> String {
        let output = self.run(words);
        assert!(output.status.success(), "{words}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command that must succeed, and returns its messages.
    fn messages(&self, words: &str) -> String {
        let output = self.run(words);
        let messages = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.success(), "{words}: {messages}");
        messages
    }

    fn refuses(&self, words: &str, reason: &str) {
        let output = self.run(words);
        let messages = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(64), "{words}: {messages}");
        assert!(messages.contains(reason) && output.stdout.is_empty(), "{words}: {messages}");
    }

    pub(crate) fn listed(&self, file: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("region list --list {file} -o json"))).unwrap()
    }

    fn region(&self, name: &str) -> Value {
        let listed = self.listed("acme.regions");
        listed["regions"]
            .as_array()
            .unwrap()
            .iter()
            .find(|it| it["region"] == name)
            .unwrap()
            .clone()
    }
}

#[test]
fn join_file_configures_a_gateway_of_the_new_region() {
    let desk = Desk::with_list();
    desk.write("ap.join", &desk.ok(&format!("region add ap.request {ALICE}")));
    let new = "config new --certificate ap-2.pem --key ap-2-key.pem --ca ap-ca.pem --broker b";
    desk.refuses(&format!("{new} --join ap.join --fingerprint 00"), "expected 00");

    desk.ok(&format!("{new} --join ap.join"));

    let config = config::check(&desk.path().join("gateway.toml")).unwrap();
    let names = [config.fabric.as_str(), config.region.as_str(), config.gateway.as_str()];
    assert_eq!(names, ["acme", "ap", "ap-2"]);
    assert_eq!(config.link.advertise.to_string(), "ap-2.example.net:7440");
    assert_eq!(config.core.regions.as_ref().unwrap().unlisted, regions::Unlisted::Refuse);
    let signers = &config.core.regions.as_ref().unwrap().signers;
    let alice = desk.ok("region key alice.key --show").trim().parse().unwrap();
    assert_eq!(signers[0].keys, [alice].into());
    desk.ok(&format!("region remove ap {ALICE}"));
    desk.refuses(&format!("{new} --force --join acme.regions"), "lists no host of the certificate");
}

#[test]
fn request_contains_no_key_that_is_in_the_file_of_the_ca() {
    let desk = Desk::new();
    desk.write("both.pem", &(desk.read("ap-ca.pem") + &desk.read("ap-1-key.pem")));
    let request =
        desk.ok("region request --fabric acme --region ap --ca both.pem --certificate ap-1.pem");
    assert!(request.contains("BEGIN CERTIFICATE") && !request.contains("PRIVATE"), "{request}");
}

#[test]
fn mistakes_are_named_and_change_nothing() {
    let desk = Desk::with_list();
    let before = [desk.read("acme.regions"), desk.read("alice.key")];
    desk.write("half.request", &desk.read("ap.request")[..200]);
    desk.write("other.request", &desk.read("ap.request").replace("acme", "other"));
    desk.write("twin.request", &desk.read("us.request").replace("\"us\"", "\"twin\""));
    desk.write("forged.regions", &before[0].replace("us-2.example", "us-9.example"));
    for (change, reason) in [
        ("add half.request", "half.request: not the request of a region"),
        ("add other.request", "is for fabric other, expected acme"),
        ("add twin.request", "is a gateway of region us already"),
        ("add us.request", "is a member already"),
        ("add ap.request --fingerprint 1234", "expected 1234"),
        ("remove uss", "did you mean us?"),
        ("update us --certificate ap-1.pem", "no CA of region us has issued it"),
        ("update us --gateway us-3=us-3.example.net", "add its --certificate"),
        ("update us --remove-gateway us-7", "only us-1, us-2"),
        ("revoke us --gateway us-7", "only us-1, us-2"),
        ("revoke us --gateway us-7 --unlisted", "a thief could use another name"),
        ("revoke us --certificate ap-1.pem", "no CA of region us has issued it"),
        ("revoke us --crl ap.crl", "ap.crl: "),
        ("reinstate us 12345678", "not the id of one revocation"),
        ("remove us --save alice.key", "exists already"),
    ] {
        desk.refuses(&format!("region {change} {ALICE}"), reason);
    }
    desk.refuses(
        "region remove us --list acme.regions --key bob.key",
        "may not sign for region us",
    );
    desk.refuses("region remove us --list acme.regions", "no key to sign with");
    desk.refuses("region list --list forged.regions", "is invalid");
    desk.refuses("region key alice.key", "exists already");
    desk.refuses("region init eu.request eu.request --key alice.key", "two requests");
    desk.refuses("region init eu.request --key alice.key --required 2", "expected 1 to 1");
    assert_eq!([desk.read("acme.regions"), desk.read("alice.key")], before);
}

#[test]
fn admission_counts_only_with_the_second_signature() {
    let desk = Desk::new();
    let bob = desk.ok("region key bob.key --show");
    let init = format!("region init eu.request --key alice.key --signer {bob} --required 2");
    desk.write("acme.regions", &desk.ok(&init));
    assert_eq!(desk.region("eu")["state"], "lapsed");
    desk.ok("region sign acme.regions --key bob.key");
    assert_eq!(desk.region("eu")["state"], "member");

    desk.refuses(&format!("region remove eu {ALICE}"), "add --save FILE");
    assert_eq!(desk.ok(&format!("region add ap.request {ALICE} --save change")), "");
    assert_eq!(desk.listed("change")["regions"][0]["needs_signatures"], true);
    desk.ok("region sign change --key bob.key");
    assert_eq!(desk.listed("change")["regions"][0]["state"], "member");
}

#[test]
fn new_ca_also_proves_callers_if_the_old_one_did() {
    let desk = Desk::with_list();
    let names = |key: &str| desk.region("us")["entry"][key][0]["name"].clone();
    desk.ok(&format!("region update us --ca ap-ca.pem {ALICE}"));
    assert_eq!([names("cas"), names("callers_cas")], ["CN=CA of ap"; 2]);
    desk.ok(&format!("region update us --callers-ca eu-ca.pem {ALICE}"));
    desk.ok(&format!("region update us --ca us-ca.pem {ALICE}"));
    assert_eq!([names("cas"), names("callers_cas")], ["CN=CA of us", "CN=CA of eu"]);
}

#[test]
fn revocation_is_shown_and_can_be_undone() {
    let desk = Desk::with_list();
    desk.ok(&format!("region revoke us --gateway us-2 {ALICE}"));
    let revocation = desk.region("us")["revocations"][0].clone();
    assert_eq!(revocation["revoked"]["hosts"], json!(["us-2.example.net"]));
    desk.ok(&format!("region reinstate us {} {ALICE}", &revocation["id"].as_str().unwrap()[..8]));
    assert_eq!(desk.region("us")["revocations"], json!([]));
    desk.ok(&format!("region revoke us --crl us.crl {ALICE}"));
    assert_eq!(desk.region("us")["revocations"][0]["revoked"]["certificates"], 1);
}

#[test]
fn conflict_is_shown_until_the_next_change() {
    let desk = Desk::with_list();
    desk.ok(&format!("region update us --remove-gateway us-1 {ALICE} --save other"));
    desk.ok(&format!("region update us --remove-gateway us-2 {ALICE}"));
    let [mut list, other] = ["acme.regions", "other"]
        .map(|file| serde_json::from_str::<Value>(&desk.read(file)).unwrap());
    list["entries"].as_array_mut().unwrap().push(other["entries"][0].clone());
    desk.write("acme.regions", &list.to_string());

    assert!(desk.ok("region list --list acme.regions").contains("1 conflict"));
    assert!(desk.ok("region list us --list acme.regions").contains("has lost a conflict"));
    desk.ok(&format!("region update us {ALICE}"));
    assert_eq!(desk.region("us")["conflicts"], json!([]));
}

/// The settings for 0.1.0 load, and can be converted to a list again.
#[test]
fn identity_section_leaves_out_what_is_removed_or_revoked() {
    let desk = Desk::with_list();
    for change in ["add ap.request", "remove ap", "revoke us --gateway us-2"] {
        desk.ok(&format!("region {change} {ALICE}"));
    }
    let identity = desk.ok("region identity --folder . --list acme.regions");
    desk.write(
        "gateway.toml",
        &format!(
            "fabric = 'acme'\nregion = 'eu'\ngateway = 'eu-1'\nexport.collectives = []\n\
             admin.listen = 'unix:eu-1.sock'\nbroker.servers = ['nats://b']\n\
             [link]\nlisten = '0.0.0.0:7440'\nadvertise = 'eu-1.example.net:7440'\n\
             tls = {{ certificate = 'eu-1.pem', key = 'eu-1-key.pem', ca = 'eu-ca.pem' }}\n{identity}"
        ),
    );

    desk.write("acme.regions", &desk.ok("region init --config gateway.toml --key bob.key"));

    assert_eq!(desk.listed("acme.regions")["regions"].as_array().unwrap().len(), 2);
    let us = desk.region("us")["entry"].clone();
    assert_eq!(us["names"], json!(["us-1.example.net"]));
    assert_eq!(us["cas"][0]["name"], "CN=CA of us");
}

/// Bob replaces Alice's key, with which a thief has brought a removed region back.
#[test]
fn new_key_signs_neither_a_dormant_admission_nor_too_much() {
    let desk = Desk::with_list();
    desk.ok(&format!("region remove us {ALICE}"));
    desk.ok(&format!("region add us.request {ALICE} --save stolen"));
    let [mut list, stolen] =
        ["acme.regions", "stolen"].map(|it| ListFile::parse(&desk.read(it)).unwrap());
    list.entries.extend(stolen.entries);
    list.signers[0].keys = [desk.ok("region key bob.key --show").trim().parse().unwrap()].into();
    for signed in &mut list.entries {
        (1..SIGNATURES_MAX).for_each(|_| regions::sign(signed, &Seed::generate().unwrap()));
    }
    desk.write("acme.regions", &list.to_text());

    desk.ok("region sign --all acme.regions --key bob.key");

    assert_eq!([&desk.region("eu")["state"], &desk.region("us")["state"]], ["member", "removed"]);
}

#[test]
fn conversion_keeps_a_bound_ca_from_other_regions() {
    let desk = Desk::new();
    desk.write("both.pem", &(desk.read("eu-ca.pem") + &desk.read("us-ca.pem")));
    desk.write(
        "gateway.toml",
        "fabric = 'acme'\nregion = 'eu'\ngateway = 'eu-1'\nexport.collectives = []\n\
         admin.listen = 'unix:eu-1.sock'\nbroker.servers = ['nats://b']\n\
         identity = { cas = { us = 'us-ca.pem' }, names = { eu = ['eu-1.example.net'] } }\n\
         [link]\nlisten = '0.0.0.0:7440'\nadvertise = 'eu-1.example.net:7440'\n\
         tls = { certificate = 'eu-1.pem', key = 'eu-1-key.pem', ca = 'both.pem' }",
    );
    desk.write("acme.regions", &desk.ok("region init --config gateway.toml --key alice.key"));
    assert_eq!(desk.region("eu")["entry"]["cas"].as_array().unwrap().len(), 1);

    desk.ok(&format!("region update eu --ca both.pem {ALICE}"));
    let messages = desk.run(&format!("region remove us {ALICE}")).stderr;
    assert!(String::from_utf8(messages).unwrap().contains("is listed for eu too"));
}

#[test]
fn conversion_lists_the_callers_of_a_region_that_shares_our_ca() {
    let desk = Desk::new();
    desk.write(
        "gateway.toml",
        "fabric = 'acme'\nregion = 'eu'\ngateway = 'eu-1'\nexport.collectives = []\n\
         admin.listen = 'unix:eu-1.sock'\nbroker.servers = ['nats://b']\n\
         identity.names = { eu = ['eu-1.example.net'], us = ['us-1.example.net'] }\n\
         [link]\nlisten = '0.0.0.0:7440'\nadvertise = 'eu-1.example.net:7440'\n\
         tls = { certificate = 'eu-1.pem', key = 'eu-1-key.pem', ca = 'eu-ca.pem' }",
    );

    let list = ListFile::parse(&desk.ok("region init --config gateway.toml --key alice.key"));

    let list = list.unwrap().list();
    let us = list.member_description(&"us".parse().unwrap()).unwrap();
    assert_eq!(us.callers_ca.as_ref(), Some(&us.ca));
}

#[test]
fn new_region_with_another_ca_names_the_command_that_vouches_for_it() {
    let messages = Desk::with_list().messages(&format!("region add ap.request {ALICE}"));
    assert!(messages.contains("antiphon config new --install --join FILE"), "{messages}");
}
