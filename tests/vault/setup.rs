//! Tests of `deploy/vault/setup`: it can run again, and grants no more than is needed.

use antiphon_identity::{
    Purpose, UnixTime,
    vault::{Enroller, VaultError},
};
use serde_json::Value;

use crate::server::{ROLE, Vault, any, said};

const ARGUMENTS: &[&str] = &[
    "--fabric",
    "acme",
    "--region",
    "eu:gw.eu.example.net",
    "--region",
    "us",
    "--broker",
    "broker.example.net,broker-1.example.net",
    "--node-domain",
    "example.net",
    "--client",
    "alice.mcollective",
    "--vouch",
    "eu",
];
const ROLES: &[&str] = &[
    "antiphon-gateway-eu",
    "antiphon-gateway-us",
    BROKER,
    "antiphon-node",
    "antiphon-client-alice.mcollective",
    VOUCHING,
];
/// The role for the servers of a broker. The nodes' role permits the same names.
const BROKER: &str = "antiphon-broker-broker.example.net";
/// The role for vouching. Its certificates can command every node of a region.
const VOUCHING: &str = "antiphon-vouch-eu";

/// Returns everything that the script creates.
fn made(vault: &Vault) -> Vec<Value> {
    let read = |path: String| {
        let text = vault.run(&["read", "-format=json", &path]);
        let mut data = serde_json::from_str::<Value>(&text).unwrap()["data"].clone();
        // The time and the number of a policy's changes do not count.
        for count in ["modified", "version"] {
            data.as_object_mut().unwrap().remove(count);
        }
        data
    };
    let of = |name: &str| {
        [
            format!("pki/roles/{name}"),
            format!("sys/policies/acl/{name}"),
            format!("auth/approle/role/{name}"),
            format!("auth/approle/role/{name}/role-id"),
        ]
        .map(read)
    };
    let all = ROLES.iter().flat_map(|name| of(name));
    all.chain([read("pki/cert/ca".to_owned())]).collect()
}

#[tokio::test]
async fn it_may_be_run_again_and_gives_no_more_than_is_needed() {
    let vault = Vault::bare().await;
    let first = vault.set_up(ARGUMENTS);
    let before = made(&vault);
    let second = vault.set_up(ARGUMENTS);
    for (before, after) in before.iter().zip(made(&vault)) {
        assert_eq!(*before, after);
    }
    let ids = |text: &str| {
        text.lines().filter(|line| line.contains("role_id")).map(str::to_owned).collect::<Vec<_>>()
    };
    assert_eq!(ids(&first), ids(&second));
    assert_eq!(ids(&first).len(), ROLES.len());

    let login = vault.config();
    let secret = std::fs::read_to_string(vault.folder().join("secret-id")).unwrap();
    let token = vault.run(&[
        "write",
        "-field=token",
        "auth/approle/login",
        &format!("role_id={}", login.role_id),
        &format!("secret_id={secret}"),
    ]);
    let capabilities = |path: &str| {
        let text = vault.run(&["token", "capabilities", &token, path]);
        text.trim().to_owned()
    };
    assert_eq!(capabilities(&format!("pki/sign/{ROLE}")), "create, update");
    assert_eq!(capabilities("auth/token/renew-self"), "update");
    for path in [
        "pki/sign/antiphon-node",
        "pki/issue/antiphon-gateway-eu",
        "pki/roles/x",
        "pki/root",
        "secret/x",
        "sys/policies/acl/x",
        "auth/token/create",
        "cubbyhole/x",
    ] {
        assert_eq!(capabilities(path), "deny", "{path}");
    }
}

/// The script finds an entry even if more text follows in the list than fits into a pipe.
#[tokio::test]
async fn what_is_there_is_found_in_a_long_list() {
    let vault = Vault::bare().await;
    vault.set_up(ARGUMENTS);
    let before = made(&vault);
    let long =
        vault.instead(r#""$vault" "$@" && if [ "$2" = list ]; then printf '%300000s\n' ''; fi"#);
    said(vault.set_up_by(&long, ARGUMENTS));
    assert_eq!(before, made(&vault));
}

#[tokio::test]
async fn a_list_that_is_not_given_is_no_empty_one() {
    let vault = Vault::bare().await;
    vault.set_up(ARGUMENTS);
    let before = made(&vault);
    for list in ["auth list", "secrets list", "list -format=table pki/issuers"] {
        let silent = vault.instead(&format!(
            r#"case "$* " in "{list} "*) echo "Error: no route to host" >&2; exit 2 ;; esac; "$vault" "$@""#
        ));
        let output = vault.set_up_by(&silent, ARGUMENTS);
        let told = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && told.contains("no route to host"), "{list}: {told}");
    }
    assert_eq!(before, made(&vault));
    let issuers: Vec<String> =
        serde_json::from_str(&vault.run(&["list", "-format=json", "pki/issuers"])).unwrap();
    assert_eq!(issuers.len(), 1);
}

#[tokio::test]
async fn roles_sign_what_they_are_for() {
    let vault = Vault::bare().await;
    vault.set_up(&ARGUMENTS[..ARGUMENTS.len() - 2]);
    let roles = vault.run(&["list", "-format=json", "pki/roles"]);
    assert!(
        roles.contains("antiphon-node") && !roles.contains("vouch"),
        "only on request: {roles}"
    );
    vault.set_up(ARGUMENTS);
    for (role, common_name, good) in [
        ("antiphon-client-alice.mcollective", "alice.mcollective", true),
        ("antiphon-client-alice.mcollective", "bob.mcollective", false),
        (VOUCHING, "eu.privileged.mcollective", true),
        (VOUCHING, "us.privileged.mcollective", false),
        (BROKER, "broker-1.example.net", true),
        (BROKER, "broker-2.example.net", false),
        ("antiphon-node", "broker.example.net", true),
        ("antiphon-node", "n1.example.net", true),
        ("antiphon-node", "n1.example.org", false),
    ] {
        let path = |what: &str| format!("auth/approle/role/{role}/{what}");
        let secret = vault.run(&["write", "-f", "-field=secret_id", &path("secret-id")]);
        let mut config = vault.config_with(&secret, false);
        config.role_id = vault.run(&["read", "-field=role_id", &path("role-id")]);
        config.role = role.to_owned();
        config.subject.uris = Vec::new();
        config.subject.common_name = Some(common_name.to_owned());
        let outcome = Enroller::new(config).unwrap().enrol(&vault.files(), any).await;
        match outcome {
            Ok(own) => {
                assert!(good && own.leaf().common_names == [common_name], "{role}");
                let serves = own.verify(UnixTime::now(), Purpose::ServerAuthentication).is_ok();
                assert_eq!(serves, role == BROKER, "{role}");
            }
            Err(error) => {
                assert!(!good && matches!(error, VaultError::Refused { .. }), "{role}: {error}");
            }
        }
    }
}

/// In a Vault that an earlier release has set up, brokers may have certificates of the nodes' role.
#[tokio::test]
async fn a_role_of_nodes_that_signs_for_servers_is_restricted_with_a_warning() {
    let vault = Vault::bare().await;
    let warns = |said: &str| said.contains("brokers need --broker");
    assert!(!warns(&vault.set_up(ARGUMENTS)));
    vault.run(&["write", "pki/roles/antiphon-node", "server_flag=true"]);
    assert!(warns(&vault.set_up(ARGUMENTS)));
    let restricted = vault.run(&["read", "-field=server_flag", "pki/roles/antiphon-node"]);
    assert_eq!(restricted.trim(), "false");
    assert!(!warns(&vault.set_up(ARGUMENTS)));
}
