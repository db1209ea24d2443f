//! A `choria.conf` above the working directory counts only if its owner is trusted.

use std::{fs, os::unix::fs::chown, process::Command};

use crate::scope::CONFIG;

const NOBODY: u32 = 65534;

#[test]
fn project_file_of_another_user_stops_the_command() {
    let home = tempfile::tempdir().unwrap();
    let [project, work] = ["choria.conf", "work"].map(|name| home.path().join(name));
    fs::write(home.path().join(".choriarc"), CONFIG).unwrap();
    fs::write(&project, "ttl = 90\n").unwrap();
    fs::create_dir(&work).unwrap();
    // Only root can give a file away. The crate `settings` tests the rule for other users.
    if chown(&project, Some(NOBODY), None).is_err() {
        return;
    }
    let run = |line: &str, sudo_uid: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.args(line.split(' ')).current_dir(&work).env_clear().env("HOME", home.path());
        command.env("MCOLLECTIVE_CERTNAME", "alice.mcollective").env("SUDO_UID", sudo_uid);
        let output = command.output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };

    for line in ["find", "req rpcutil ping", "facts os"] {
        let (code, error) = run(line, "1000");

        assert_eq!(code, Some(64), "{line}: {error}");
        assert!(error.contains("choria.conf: it belongs to user 65534"), "{line}: {error}");
    }
    // The command gets as far as the certificate, which is missing.
    let (_, error) = run("find", &NOBODY.to_string());
    assert!(error.contains("none.pem"), "{error}");
}
