//! The link named `choria`, in front of a program that prints its arguments and its input.

use std::{fs, os::unix::fs::symlink, process::Command};

use crate::scope::CONFIG;

/// The shell writes the program, because a file that another test's child holds open cannot run.
const SETUP: &str = r#"exec 2>&1 </dev/null; mkdir real
printf '#!/bin/sh\necho ran "$@"; /bin/cat; exit 7\n' > real/choria; chmod +x real/choria
PATH=.:$PWD:real"#;

/// Runs a script, and returns its exit code and all that it prints.
fn run(script: &str) -> (i32, String) {
    let home = tempfile::tempdir().unwrap();
    symlink(env!("CARGO_BIN_EXE_antiphon"), home.path().join("choria")).unwrap();
    fs::write(home.path().join(".choriarc"), CONFIG).unwrap();
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("{SETUP}; {script}")).current_dir(&home).env_clear();
    shell.env("PATH", "/usr/bin:/bin").env("HOME", home.path());
    let output = shell.env("MCOLLECTIVE_CERTNAME", "alice.mcollective").output().unwrap();
    (output.status.code().unwrap(), String::from_utf8(output.stdout).unwrap())
}

#[test]
fn commands_without_a_broadcast_go_to_choria() {
    for (script, passed) in [
        ("choria --debug kv get req --any @x", "--debug kv get req --any @x"),
        ("choria --completion-bash req --w", "--completion-bash req --w"),
        ("choria req --help", "req --help --"),
        ("choria --debug rpc a b -jvIn1 x=y", "req --debug --json --verbose --wi=n1 -- a b x=y"),
        ("choria req a b --nodes list -C web", "req --nodes=list --wc=web -- a b"),
        ("choria req a b -r subject", "req --reply-to=subject -- a b"),
        ("choria req aaa_signer sign", "req -- aaa_signer sign"),
        ("choria find --dm inventory -S x", "discover --dm=inventory --select=x --"),
        ("echo '#\n-I\n\nn1' | choria facts -r os @/dev/stdin", "facts --reverse --wi=n1 -- os"),
        ("echo '{}' | choria req a b", "req -- a b\n{}"),
    ] {
        assert_eq!(run(script), (7, format!("ran {passed}\n")), "{script}");
    }
}

#[test]
fn failure_of_the_link_never_runs_choria() {
    for (script, message) in [
        ("choria req a b --region=us", "unknown option --region,"),
        ("choria --region us req a b", "unknown option --region,"),
        ("choria req a b -X -j", "{\"replies\":[]}\n"),
        ("choria req a b -S x -S y", "--select cannot be repeated"),
        ("choria req a b -C -j", "--wc needs a value"),
        ("choria req a b -S x --dm ldap", "--dm names an unknown method"),
        ("choria req a b --discovery-timeout soon", "--discovery-timeout needs a number"),
        ("choria req a b --federations ,", "--federations"),
        ("choria req a b -F dc", "fact filter \"dc\""),
        ("echo @self > self; choria req a b @self", "more than 1000 files"),
        ("choria req a b", "none.pem"),
        ("PATH=. choria version", "cannot find Choria's program"),
    ] {
        let (code, output) = run(script);
        assert!(code == 1 && output.contains(message), "{script}: {output}");
    }
}
