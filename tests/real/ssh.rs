//! `--admin ssh://`, with a real `sshd` on loopback and keys that exist only for this test.

use std::{fs, os::unix::fs::PermissionsExt, path::Path, process::Stdio, time::Duration};

use antiphon_lab::{ports, wait};
use antiphon_tests::{Fabric, program};
use tokio::{
    net::TcpStream,
    process::{Child, Command},
};

const SSHD: &str = "/usr/sbin/sshd";

/// Starts `sshd`, and writes an `ssh` to the folder that knows it under the name `gateway`. The
/// server runs no command, and forwards no agent.
async fn start_sshd(folder: &Path) -> Child {
    for key in ["host", "user"] {
        let mut keygen = Command::new("ssh-keygen");
        keygen.args(["-q", "-t", "ed25519", "-N", "", "-f"]).arg(folder.join(key));
        assert!(keygen.status().await.unwrap().success());
    }
    let (port, dir) = (ports::free().unwrap(), folder.display());
    let host_key = fs::read_to_string(folder.join("host.pub")).unwrap();
    for (name, text) in [
        (
            "sshd_config",
            format!(
                "ListenAddress 127.0.0.1:{port}\nHostKey {dir}/host\nAuthorizedKeysFile {dir}/user.pub\n\
                 AuthenticationMethods publickey\nStrictModes no\nPidFile none\nMaxSessions 0\n"
            ),
        ),
        (
            "ssh_config",
            format!(
                "Host gateway\nHostName 127.0.0.1\nPort {port}\nIdentityFile {dir}/user\nBatchMode yes\n\
                 IdentityAgent none\nUserKnownHostsFile {dir}/known_hosts\n"
            ),
        ),
        ("known_hosts", format!("[127.0.0.1]:{port} {host_key}")),
        (
            "ssh",
            format!(
                "#!/bin/sh\necho $$ \"$@\" > {dir}/call\nexec /usr/bin/ssh -F {dir}/ssh_config \"$@\"\n"
            ),
        ),
    ] {
        fs::write(folder.join(name), text).unwrap();
    }
    fs::set_permissions(folder.join("ssh"), fs::Permissions::from_mode(0o700)).unwrap();
    let mut sshd = Command::new(SSHD);
    sshd.args(["-D", "-e", "-f"]).arg(folder.join("sshd_config")).stdin(Stdio::null());
    let log = fs::File::create(folder.join("sshd.log")).unwrap();
    let sshd = sshd.stderr(log).kill_on_drop(true).spawn().unwrap();
    let listens = async || TcpStream::connect(("127.0.0.1", port)).await.ok();
    let listens = wait::until(Duration::from_secs(30), listens).await;
    assert!(listens.is_some(), "{}", fs::read_to_string(folder.join("sshd.log")).unwrap());
    sshd
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_reach_a_socket_through_ssh() {
    let lacks_folder = rustix::process::geteuid().is_root() && !Path::new("/run/sshd").exists();
    if !Path::new(SSHD).exists() || lacks_folder {
        return println!("skipped: needs {SSHD}, and /run/sshd for root");
    }
    let fabric = Fabric::up(|options| (options.gateways, options.nodes) = (1, 0)).await;
    let folder = tempfile::tempdir().unwrap();
    let _sshd = start_sshd(folder.path()).await;
    let run = async |line: &str| {
        let mut command = Command::new(program());
        command.args(line.split(' ')).env("PATH", folder.path()).env_remove("ANTIPHON_ADMIN");
        let output = command.env("XDG_CONFIG_HOME", folder.path()).output().await.unwrap();
        (output.status.code(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    };
    let gateway = fabric.gateways().next().unwrap();
    let address = gateway.admin().replace("unix:", "ssh://gateway");

    run(&format!("context add acme --admin {address}")).await;
    let (code, printed) = run("gateways").await;

    assert!(code == Some(0) && printed.contains(gateway.name()), "{printed}");
    let call = fs::read_to_string(folder.path().join("call")).unwrap();
    assert!(call.contains(" -a ") && call.ends_with(" -- gateway\n"), "{call}");
    let stat = format!("/proc/{}/stat", call.split(' ').next().unwrap());
    let has_ended =
        async || fs::read_to_string(&stat).map_or(true, |it| it.contains(") Z")).then_some(());
    wait::until(Duration::from_secs(30), has_ended).await.expect("ssh ends with the command");
    let missing = format!("gateways --admin ssh://gateway{}/none.sock", folder.path().display());
    let (code, printed) = run(&missing).await;
    assert!(code == Some(3) && printed.contains("none.sock there"), "{printed}");
    fs::write(folder.path().join("user.pub"), "").unwrap();
    let (code, printed) = run("gateways").await;
    assert!(code == Some(3) && printed.contains("Permission denied"), "{printed}");
}
