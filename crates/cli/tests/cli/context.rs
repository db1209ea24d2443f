//! Tests of `antiphon context`, which selects the fabric if the command line does not.

use std::{
    collections::BTreeSet,
    ffi::OsString,
    fs,
    os::unix::ffi::OsStringExt as _,
    process::{Command, Output},
};

use antiphon_cli::{
    args::{self, Cli},
    context::{Context, Contexts},
};
use tempfile::TempDir;

/// A user with a configuration folder of their own.
struct User(TempDir);

impl User {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn types(&self, line: &str, variables: &[(&str, &str)]) -> Output {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.args(line.split(' ')).current_dir(self.0.path());
        command.env("XDG_CONFIG_HOME", self.0.path()).env("HOME", self.0.path());
        command.env_remove("ANTIPHON_ADMIN").env_remove("ANTIPHON_CONTEXT");
        command.envs(variables.iter().copied()).output().unwrap()
    }

    /// Runs a command that must succeed, and returns its output.
    fn does(&self, line: &str) -> String {
        let output = self.types(line, &[]);
        assert!(output.status.success(), "{line}: {}", said(&output));
        String::from_utf8(output.stdout).unwrap()
    }
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn saved_contexts_stay_if_a_new_one_cannot_be_written() {
    let user = User::new();
    user.does("context add one --admin unix:one.sock");
    let file = user.0.path().join("antiphon/contexts.toml");
    let before = fs::read_to_string(&file).unwrap();
    let mut contexts = Contexts::read(&file).unwrap();
    let lab = Some(OsString::from_vec(b"lab-\xff".to_vec()).into());
    contexts.all.insert("two".to_owned(), Context { lab, ..Context::default() });
    contexts.write(&file).unwrap_err();
    assert_eq!(fs::read_to_string(&file).unwrap(), before);
}

#[test]
fn the_context_in_use_is_asked_unless_a_flag_or_the_environment_says_another() {
    let user = User::new();
    user.does("context add one --admin unix:one.sock");
    user.does("context add two --admin unix:two.sock");
    let asks = |line: &str, variables: &[(&str, &str)], socket: &str| {
        let silent = user.types(line, variables);
        assert_eq!(silent.status.code(), Some(3), "{line}");
        assert!(said(&silent).contains(socket), "{line}: {}", said(&silent));
    };
    asks("status", &[], "one.sock");
    asks("status --admin unix:three.sock", &[], "three.sock");
    asks("status", &[("ANTIPHON_ADMIN", "unix:four.sock")], "four.sock");
    asks("drain", &[("ANTIPHON_CONTEXT", "two")], "two.sock");
    user.does("context use two");
    asks("halt --caller alice", &[], "two.sock");
    let listed = user.does("context list");
    assert!(listed.lines().any(|line| line.starts_with("two") && line.contains("yes")), "{listed}");
    assert!(
        listed.lines().any(|line| line.starts_with("one") && !line.contains("yes")),
        "{listed}"
    );
    user.does("context remove two");
    assert!(!user.does("context list").contains("two"));
}

#[test]
fn each_option_has_the_same_effect_saved_as_typed() {
    let user = User::new();
    let [certificate, key, ca, client] =
        ["alice.pem", "key.pem", "ca.pem", "alice.conf"].map(|name| {
            let file = user.0.path().join(name);
            fs::write(&file, "").unwrap();
            file.display().to_string()
        });
    let tcp = format!(
        "--admin gw.example.net:7441 --admin-certificate {certificate} --admin-key {key} --admin-ca {ca}"
    );
    let all = format!("{tcp} --client {client}");
    user.does(&format!("context add acme {all}"));
    let contexts = Contexts::read(&user.0.path().join("antiphon/contexts.toml")).unwrap();
    let saved = contexts.find("acme").unwrap();
    let lab = Context { lab: Some("/srv/lab".into()), ..Context::default() };
    let config = format!("--config {client}");
    let cases = [
        (saved, "status", tcp.as_str()),
        (saved, "policy apply", &tcp),
        (saved, "drain", &tcp),
        (saved, "check", &all),
        (saved, "ping", &config),
        // Another gateway does not get the saved certificate.
        (saved, "check --admin other.example.net:7441", ""),
        (&lab, "status", "--lab /srv/lab"),
        (&lab, "ping", "--lab /srv/lab"),
    ];
    let read = |line: String, context: Option<Context>| {
        format!("{:?}", Cli::read(line.split_whitespace(), Ok(context)).unwrap())
    };

    for (context, command, options) in cases {
        let typed = read(format!("antiphon {command} {options}"), None);
        assert_eq!(read(format!("antiphon {command}"), Some(context.clone())), typed);
    }
    let tested: BTreeSet<_> = cases.iter().flat_map(|(.., options)| options.split(' ')).collect();
    let program = args::command();
    let add = program.find_subcommand("context").unwrap().find_subcommand("add").unwrap();
    for option in add.get_arguments().filter_map(clap::Arg::get_long) {
        assert!(tested.contains(format!("--{option}").as_str()), "--{option} has no case");
    }
}

#[test]
fn a_client_belongs_to_its_fabric() {
    let user = User::new();
    fs::write(user.0.path().join("acme.conf"), "no key\n").unwrap();
    let configured = |line: &str| said(&user.types(line, &[]));
    assert!(configured("ping").contains(".choriarc"), "{}", configured("ping"));
    user.does("context add acme --client acme.conf");
    assert!(configured("ping").contains("acme.conf"), "{}", configured("ping"));
    assert!(configured("ping --config other.conf").contains("other.conf"));
}

#[test]
fn a_check_pings_as_the_client_of_the_context_and_as_no_other_fabrics() {
    let read = |line: &str| {
        let context = Context {
            admin: Some("unix:eu-1.sock".to_owned()),
            client: Some("alice.conf".into()),
            ..Context::default()
        };
        format!("{:?}", Cli::read(line.split(' '), Ok(Some(context))).unwrap())
    };
    for line in ["antiphon check", "antiphon trace web1 --deliver"] {
        assert!(read(line).contains("alice.conf") && read(line).contains("eu-1.sock"), "{line}");
        for other in ["--admin unix:us-1.sock", "--lab /tmp/lab"] {
            let read = read(&format!("{line} {other}"));
            assert!(!read.contains("alice.conf") && !read.contains("eu-1.sock"), "{read}");
        }
    }
}

#[test]
fn no_other_fabric_is_asked_than_the_one_that_was_meant() {
    let user = User::new();
    user.does("context add acme --admin unix:acme.sock");
    let unknown = user.types("drain", &[("ANTIPHON_CONTEXT", "acne")]);
    assert_eq!(unknown.status.code(), Some(64));
    assert!(said(&unknown).contains("did you mean acme?"), "{}", said(&unknown));
    fs::write(user.0.path().join("antiphon/contexts.toml"), "current = 1").unwrap();
    let broken = user.types("drain", &[]);
    assert_eq!(broken.status.code(), Some(64));
    assert!(said(&broken).contains("contexts.toml"), "{}", said(&broken));
    // Commands that name a gateway need no context.
    assert_eq!(user.types("drain --admin unix:acme.sock", &[]).status.code(), Some(3));
    assert!(user.types("completion bash", &[]).status.success());
}

#[test]
fn a_context_says_how_its_fabric_is_asked() {
    let user = User::new();
    let empty = user.types("context add acme", &[]);
    assert_eq!(empty.status.code(), Some(64));
    assert!(said(&empty).contains("--admin, --lab or --client"), "{}", said(&empty));
    let unknown = user.types("context use acme", &[]);
    assert!(said(&unknown).contains("antiphon context add"), "{}", said(&unknown));
}
