//! Tasks on nodes with Choria's `server.conf`, where Choria's own agent for tasks is installed.

use std::path::{Path, PathBuf};

use serde_json::json;

use super::{ECHO, Machine};
use crate::harness::broker::NatsServer;
use crate::harness::nodes::{N1, write_program};
use crate::harness::vectors;
use antiphon_testkit::puppet::StandIn;

/// A script that imitates Choria's shim.
const SHIM: &str = r#"
read -r request
printf '{"statuscode":0,"statusmsg":"OK","data":{"ran":"in Ruby"}}'"#;

/// Writes the `server.conf` of a node with Choria's agent for tasks.
fn write_server_conf(server: &NatsServer, puppet: &StandIn, more: &str) -> PathBuf {
    let file = |name: &str| server.file(name).display().to_string();
    let agents = server.file("lib/mcollective/agent");
    std::fs::create_dir_all(&agents).unwrap();
    let actions = ["download", "run_and_wait"].map(|name| json!({"action": name, "input": {}}));
    let ddl = json!({"metadata": {"name": "bolt_tasks", "timeout": 60}, "actions": actions});
    std::fs::write(agents.join("bolt_tasks.json"), ddl.to_string()).unwrap();
    std::fs::write(agents.join("bolt_tasks.rb"), "module MCollective; end\n").unwrap();
    write_program(&server.file("shim"), SHIM);
    std::fs::write(server.file("shim.cfg"), "").unwrap();
    std::fs::write(server.file("classes.txt"), "").unwrap();
    let both = [server.file("ca.pem"), vectors::key("ca.pem")];
    let both = both.map(|path| std::fs::read_to_string(path).unwrap());
    std::fs::write(server.file("cas.pem"), both.concat()).unwrap();
    let text = format!(
        "identity = {N1}\n\
         collectives = mcollective\n\
         rpcauthorization = false\n\
         classesfile = {classes}\n\
         rpcaudit = true\n\
         plugin.rpcaudit.logfile = {audit}\n\
         plugin.choria.use_srv = false\n\
         plugin.choria.middleware_hosts = {broker}\n\
         plugin.choria.puppetserver_host = localhost\n\
         plugin.choria.puppetserver_port = {port}\n\
         plugin.choria.agent_provider.mcorpc.libdir = {lib}\n\
         plugin.choria.agent_provider.mcorpc.agent_shim = {shim}\n\
         plugin.choria.agent_provider.mcorpc.config = {shim}.cfg\n\
         plugin.security.provider = file\n\
         plugin.security.file.certificate = {certificate}\n\
         plugin.security.file.key = {key}\n\
         plugin.security.file.ca = {ca}\n\
         plugin.antiphon.tasks.spool = {spool}\n\
         {more}\n",
        audit = file("audit.log"),
        broker = server.url(),
        classes = file("classes.txt"),
        port = puppet.url.rsplit(':').next().unwrap(),
        lib = file("lib"),
        shim = file("shim"),
        certificate = file("n1.example.net.pem"),
        key = file("n1.example.net-key.pem"),
        ca = file("cas.pem"),
        spool = file("spool"),
    );
    let path = server.file("server.conf");
    std::fs::write(&path, text).unwrap();
    path
}

/// Starts such a node, and its Puppet Server.
async fn start(tasks: &[(&str, &str)], more: &str) -> (Machine, StandIn) {
    let mut puppet = None;
    let machine = Machine::with_file(tasks, async |server, modules: &Path| {
        let started = StandIn::start(server.folder(), modules).await;
        let path = write_server_conf(server, &started, more);
        puppet = Some(started);
        path
    })
    .await;
    (machine, puppet.unwrap())
}

const METADATA: &str = r#"{"parameters": {"log": {}, "password": {"type": "Sensitive"}}}"#;

#[tokio::test]
async fn the_node_s_own_agent_replaces_that_of_choria() {
    let tasks = [
        ("t/tasks/good.sh", ECHO),
        ("t/tasks/good.json", METADATA),
        ("t/tasks/bad.sh", "#!/bin/sh\nexit 1\n"),
    ];
    let (mut machine, _puppet) = start(&tasks, "").await;
    assert_eq!(antiphon_node::check(&machine.config).problems, Vec::<String>::new());
    let input = json!({"log": machine.server.file("log"), "password": "hunter2"});

    let reply = machine.run("t::good", input.clone(), json!({})).await;

    assert_eq!(reply["statuscode"], 0, "{reply}");
    assert!(machine.server.file("log").exists());
    let mut other = machine.inputs("t::bad", &input);
    other["task"] = json!("t::good");
    let reply = machine.call("run_and_wait", &other).await;
    assert!(reply["statusmsg"].as_str().unwrap().contains("not a file of task t::good"), "{reply}");
    let audit = std::fs::read_to_string(machine.server.file("audit.log")).unwrap();
    assert!(audit.contains("[redacted]") && !audit.contains("hunter2"), "{audit}");
}

#[tokio::test]
async fn choria_s_agent_runs_if_it_is_wanted_with_a_warning_and_without_recorded_inputs() {
    let tasks = [("t/tasks/init.sh", ECHO)];
    let (mut machine, _puppet) = start(&tasks, "plugin.antiphon.tasks = no").await;
    let problems = antiphon_node::check(&machine.config).problems.join("\n");
    assert!(
        problems.contains("bolt_tasks.rb: with Choria's agent bolt_tasks, a caller"),
        "{problems}"
    );

    let reply = machine.run("t", json!({"password": "hunter2"}), json!({})).await;

    assert_eq!(reply["data"]["ran"], "in Ruby", "{reply}");
    let audit = std::fs::read_to_string(machine.server.file("audit.log")).unwrap();
    assert!(audit.contains("[redacted]") && !audit.contains("hunter2"), "{audit}");
}
