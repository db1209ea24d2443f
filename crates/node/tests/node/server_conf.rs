//! Tests a node with the unchanged configuration of an existing Choria node.

use crate::harness::broker::NatsServer;
use crate::harness::caller::Caller;
use crate::harness::client::{CLIENT, Client};
use crate::harness::nodes::{N1, TestNode, status, write_program};
use crate::harness::vectors;
use serde_json::json;

/// A script that imitates Choria's shim. It returns the request that it gets.
const SHIM: &str = r#"
[ "$1 $2" = "--config ${0%/*}/shim.cfg" ] || exit 1
read -r request
printf '{"statuscode":0,"statusmsg":"OK","data":{"request":%s}}' "$request""#;

fn server_conf(server: &NatsServer) -> String {
    let file = |name: &str| server.file(name).display().to_string();
    format!(
        "# /etc/choria/server.conf\n\
         identity = {N1}\n\
         collectives = mcollective\n\
         main_collective = mcollective\n\
         logfile = stdout\n\
         loglevel = info\n\
         classesfile = {classes}\n\
         plugin.yaml = {facts}\n\
         rpcauthorization = false\n\
         plugin.choria.server.provision = false\n\
         plugin.choria.use_srv = false\n\
         plugin.choria.middleware_hosts = {broker}\n\
         plugin.choria.status_file_path = {status}\n\
         plugin.security.provider = file\n\
         plugin.security.file.certificate = {certificate}\n\
         plugin.security.file.key = {key}\n",
        classes = file("classes.txt"),
        facts = file("facts.yaml"),
        broker = server.url(),
        status = file("status.json"),
        certificate = file("n1.example.net.pem"),
        key = file("n1.example.net-key.pem"),
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_existing_nodes_file_and_plugin_folder_run_our_node() {
    let cases = vectors::node_behaviour();
    let server = NatsServer::start(&[N1, CLIENT]).await;
    // In Choria, the same CA file is used for brokers and callers. Here it contains the CAs of
    // both.
    let both = ["ca.pem"].map(|name| {
        let callers = std::fs::read_to_string(vectors::key(name)).unwrap();
        std::fs::read_to_string(server.file(name)).unwrap() + &callers
    });
    std::fs::write(server.file("cas.pem"), both.concat()).unwrap();
    std::fs::write(server.file("facts.yaml"), "country: mt\nos:\n  family: Debian\nmem: 512\n")
        .unwrap();
    std::fs::write(server.file("classes.txt"), "one\n").unwrap();
    let path = server.file("server.conf");
    std::fs::write(&path, server_conf(&server)).unwrap();
    std::fs::create_dir(server.file("plugin.d")).unwrap();
    let plugin = format!("file.ca = {}\n", server.file("cas.pem").display());
    std::fs::write(server.file("plugin.d/security.cfg"), plugin).unwrap();

    let mut client = Client::connect(&server, &["mcollective.reply.>", "choria.>"]).await;
    let node = TestNode::start(path, cases.first().unwrap().at_ms).await;
    assert!(client.next().await.subject.contains(".startup."));
    let mut finished = 0;
    for case in cases.iter().filter(|case| case.case.starts_with("filter: ")) {
        node.set_clock(case.at_ms);
        client.publish("mcollective.broadcast.agent.rpcutil", case.payload.clone()).await;
        finished += 1;
        node.wait_finished(finished).await;
        let answered = node.node().stats().counts().replies;
        let mut replies = client.settle().await.len();
        if case.answered && replies == 0 {
            client.next().await;
            replies += 1;
        }
        assert_eq!(replies, case.replies, "{} ({answered} answered)", case.case);
    }
    node.stop().await;
    assert_eq!(status(&server).get("identity").unwrap(), N1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn ruby_agents_run_through_the_shim_and_are_named_without_it() {
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let agents = server.file("lib/mcollective/agent");
    std::fs::create_dir_all(&agents).unwrap();
    let ddl = json!({
        "metadata": {"name": "package", "timeout": 5, "version": "5.5.1"},
        "actions": [{"action": "search", "input": {}}],
    });
    std::fs::write(agents.join("package.json"), ddl.to_string()).unwrap();
    std::fs::write(agents.join("package.rb"), "module MCollective; end\n").unwrap();
    write_program(&server.file("shim"), SHIM);
    std::fs::write(server.file("shim.cfg"), "").unwrap();
    let file = |name: &str| server.file(name).display().to_string();
    let key = "plugin.choria.agent_provider.mcorpc";
    let text = server_conf(&server)
        + &format!(
            "{key}.libdir = {}\nplugin.security.file.ca = {}\n",
            file("lib"),
            file("cas.pem")
        );
    let both = [server.file("ca.pem"), vectors::key("ca.pem")];
    let both = both.map(|path| std::fs::read_to_string(path).unwrap());
    std::fs::write(server.file("cas.pem"), both.concat()).unwrap();
    let path = server.file("server.conf");

    std::fs::write(&path, &text).unwrap();
    let problems = antiphon_node::check(&path).problems.join("\n");
    assert!(problems.contains("package.rb: the agent package does not run: "), "{problems}");
    assert!(problems.contains(&format!("{key}.agent_shim")), "{problems}");

    let shim =
        format!("{key}.agent_shim = {}\n{key}.config = {}\n", file("shim"), file("shim.cfg"));
    std::fs::write(&path, text + &shim).unwrap();
    let problems = antiphon_node::check(&path).problems.join("\n");
    assert!(!problems.contains("package.rb"), "{problems}");
    let mut caller = Caller::connect(&server).await;
    let node = TestNode::start(path, Caller::AT_MS).await;
    caller.wait_for_startup().await;
    let reply = caller.call("package", "search", &json!({"package": "zsh"})).await;
    let request = &reply["data"]["request"];
    let (agent, alice) = ("package", "choria=alice.mcollective");
    let body =
        json!({"agent": agent, "action": "search", "caller": alice, "data": {"package": "zsh"}});
    assert_eq!((&request["body"], &request["callerid"]), (&body, &json!(alice)), "{reply}");
    assert_eq!((&request["ttl"], &request["collective"]), (&json!(60), &json!("mcollective")));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relative_paths_start_at_the_working_folder_as_in_choria() {
    let server = NatsServer::start(&[N1, CLIENT]).await;
    let agents = server.file("lib/mcollective/agent");
    std::fs::create_dir_all(&agents).unwrap();
    let ddl = json!({
        "metadata": {"name": "echo", "timeout": 5, "version": "1.0.0"},
        "actions": [{"action": "say", "input": {}}],
    });
    let cas = [server.file("ca.pem"), vectors::key("ca.pem")];
    let cas = cas.map(|path| std::fs::read_to_string(path).unwrap()).concat();
    for (name, text) in [
        ("lib/mcollective/agent/echo.json", &*ddl.to_string()),
        ("lib/mcollective/agent/echo.rb", ""),
        ("shim.cfg", ""),
        ("cas.pem", &cas),
        ("facts.yaml", "country: mt\n"),
        ("classes.txt", "one\n"),
    ] {
        std::fs::write(server.file(name), text).unwrap();
    }
    write_program(&server.file("shim"), r#"cat "$2" - >/dev/null && echo '{"statuscode":0}'"#);
    let folder = server.file("shim").parent().unwrap().display().to_string();
    let key = "plugin.choria.agent_provider.mcorpc";
    let text = server_conf(&server)
        + &format!(
            "plugin.security.file.ca = {folder}/cas.pem\n{key}.libdir = {folder}/lib\n\
             {key}.agent_shim = {folder}/shim\n{key}.config = {folder}/shim.cfg\n\
             rpcaudit = true\nplugin.rpcaudit.logfile = {folder}/audit.log\n\
             plugin.antiphon.shell = true\nplugin.antiphon.jobs = {folder}/jobs\n"
        );
    // From the folder of the file, which is deeper than the working folder, these paths lead nowhere.
    let depth = std::env::current_dir().unwrap().components().count();
    let relative = format!("{}{}", "../".repeat(depth - 1), folder.trim_start_matches('/'));
    let path = server.file(&"deep/".repeat(depth)).join("server.conf");
    std::fs::create_dir_all(path.parent().unwrap()).unwrap();
    std::fs::write(&path, text.replace(&folder, &relative)).unwrap();

    let mut caller = Caller::connect(&server).await;
    let node = TestNode::start(path, Caller::AT_MS).await;
    caller.wait_for_startup().await;

    let inventory = caller.call("rpcutil", "inventory", &json!({})).await["data"].take();
    assert_eq!(
        (&inventory["facts"]["country"], &inventory["classes"]),
        (&json!("mt"), &json!(["one"]))
    );
    let echoed = caller.call("echo", "say", &json!({})).await;
    assert_eq!(echoed["statuscode"], 0, "{echoed}");
    let ran = caller.call("shell", "run", &json!({"command": "echo hello"})).await;
    assert_eq!(ran["data"]["stdout"], "hello\n", "{ran}");
    node.stop().await;
    assert_eq!(status(&server)["identity"], N1);
    assert_eq!(std::fs::read_to_string(server.file("audit.log")).unwrap().lines().count(), 3);
}
