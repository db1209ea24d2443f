//! Commands name the regions that they did not reach.

use std::sync::{Arc, Mutex};

use antiphon_client::config::{Profile, Source};
use antiphon_client::{Client, Fabric, MissingRegion, ReachFuture, ReachQuery};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::config::{Files, environment};
use crate::nodes::among;
use crate::support::{Log, client, config, good, memory, node, run, run_with};

const STEP: &str = "If regions stay missing, send the warning to an operator, or accept it with --allow-missing-regions";
const WARNING: &str = "warning: region ap was not reached: there is no route to it\n";

/// A gateway that always gives the same answer, and remembers the questions.
#[derive(Debug)]
struct Gateway {
    answer: Result<Vec<MissingRegion>, String>,
    asked: Mutex<Vec<ReachQuery>>,
}

impl Fabric for Gateway {
    fn unreached(&self, query: ReachQuery) -> ReachFuture {
        self.asked.lock().unwrap().push(query);
        Box::pin(std::future::ready(self.answer.clone()))
    }

    fn is_away(&self, region: &str) -> bool {
        region.starts_with("shop-")
    }

    fn regions(&self) -> Option<Vec<String>> {
        Some(["ap", "sa", "us"].map(str::to_owned).into())
    }
}

fn lost(region: &str) -> MissingRegion {
    let reason = "there is no route to it".to_owned();
    MissingRegion { region: region.to_owned(), reason, is_in_doubt: false }
}

async fn beside(answer: Result<Vec<MissingRegion>, String>) -> (Client, Arc<Gateway>) {
    let (mut client, _) = among(&[("n1", good), ("n2.far.us", good)]).await;
    let gateway = Arc::new(Gateway { answer, asked: Mutex::default() });
    client.set_fabric(gateway.clone(), None);
    (client, gateway)
}

#[tokio::test(start_paused = true)]
async fn a_lost_region_is_named_if_it_could_change_the_result() {
    let (mut client, _) = beside(Ok(vec![lost("ap")])).await;
    for (line, input, is_named) in [
        ("ping", "", true),
        ("ping -C web", "", true),
        ("ping --expect 3", "", true),
        ("find", "", true),
        ("find -I /^n/", "", true),
        ("facts country", "", true),
        ("req rpcutil ping", "", true),
        ("req rpcutil ping --limit 1", "", true),
        ("req rpcutil ping --reply-to elsewhere", "", true),
        ("req rpcutil ping -I n1 -I n3", "", true),
        ("req rpcutil ping -I n3", "", true),
        ("req rpcutil ping -I n3 --reply-to elsewhere", "", true),
        ("facts country --nodes -", "n1\nn3\n", true),
        ("find -C web --nodes -", "n1\nn3\n", true),
        ("find -C web --nodes -", "n3\n", true),
        ("ping --expect 2", "", false),
        ("ping -I n1", "", false),
        ("req rpcutil ping -I n1 -I n2.far.us", "", false),
        ("req rpcutil ping -I n1 -C web", "", false),
        ("req rpcutil ping --nodes -", "n1\n", false),
        ("find -C web --nodes -", "n1\n", false),
        ("find --nodes -", "n1\nn3\n", false),
    ] {
        let ended = run_with(&mut client, line, input).await;
        let warnings = ended.err.matches(WARNING).count();
        let expected = if is_named { (2, 1) } else { (0, 0) };
        assert_eq!((ended.code(), warnings), expected, "{line}: {ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_acts_on_the_nodes_that_were_found_and_its_output_names_the_region() {
    let (mut client, gateway) = beside(Ok(vec![lost("ap")])).await;

    let text = run(&mut client, "req rpcutil ping").await.out;

    assert!(
        text.contains(" 2 / 2 hosts") && text.ends_with("\nRegions not reached: ap\n"),
        "{text}"
    );
    let asked = gateway.asked.lock().unwrap().pop().unwrap();
    assert_eq!((&*asked.agent, asked.action.as_deref()), ("rpcutil", Some("ping")));
    let missing = json!([{"region": "ap", "reason": "there is no route to it"}]);
    for line in ["req rpcutil ping -j", "ping -j"] {
        assert_eq!(run(&mut client, line).await.json()["missing_regions"], missing, "{line}");
    }
    assert_eq!(run(&mut client, "find -j").await.json().as_array().unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_lost_region_is_named_if_no_node_has_a_service() {
    let (mut client, _) = among(&[]).await;
    let gateway = Gateway { answer: Ok(vec![lost("ap")]), asked: Mutex::default() };
    client.set_fabric(Arc::new(gateway), None);
    let folder = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(folder.path().join("choria/agent")).unwrap();
    let ddl = json!({"metadata": {"name": "elsewhere", "timeout": 3, "service": true},
        "actions": [{"action": "sign"}]});
    std::fs::write(folder.path().join("choria/agent/elsewhere.json"), ddl.to_string()).unwrap();
    client.config.libraries = vec![folder.path().to_owned()];

    let ended = run(&mut client, "req elsewhere sign -j").await;

    assert_eq!((ended.code(), &ended.err), (2, &format!("{WARNING}{STEP} ap\n")));
    assert_eq!(ended.json()["missing_regions"][0]["region"], "ap");
}

#[tokio::test(start_paused = true)]
async fn an_option_accepts_the_regions_that_it_names() {
    for (names, code) in
        [("ap", 2), ("ap,sa", 0), ("all", 0), ("A*,*a", 0), ("a*", 2), ("s*a*a", 2)]
    {
        let (mut client, _) = beside(Ok(vec![lost("ap"), lost("sa")])).await;
        client.allow_missing_regions(&names.split(',').map(str::to_owned).collect::<Vec<_>>());
        let ended = run(&mut client, "find").await;
        assert_eq!(ended.code(), code, "{names}");
        assert!(ended.err.contains(WARNING), "{}", ended.err);
    }
}

#[tokio::test(start_paused = true)]
async fn a_name_or_a_pattern_that_matches_no_region_is_reported() {
    let (mut client, _) = beside(Ok(Vec::new())).await;
    client.allow_missing_regions(&["all", "u*", "shpo-*"].map(str::to_owned));
    let ended = run(&mut client, "find").await;
    let warning =
        "warning: allow_missing_regions: \"shpo-*\" matches no region; correct or remove it\n";
    assert_eq!((ended.code(), &*ended.err), (0, warning));
}

#[tokio::test(start_paused = true)]
async fn sites_that_are_away_are_named_and_fail_only_a_request_by_name() {
    let (mut client, _) = beside(Ok(vec![lost("shop-1"), lost("shop-2")])).await;
    for (line, is_good) in [
        ("ping", true),
        ("req rpcutil ping", true),
        ("req rpcutil ping -I n1 -I n3", false),
        ("ping -I n1 -I n3", false),
        ("ping -I /n/", true),
    ] {
        let ended = run(&mut client, &format!("{line} -j")).await;
        assert_eq!(ended.code() == 0, is_good, "{line}: {ended:?}");
        assert!(ended.err.contains("2 sites away: shop-1, shop-2\n"), "{line}: {ended:?}");
        assert_eq!(ended.json()["away_regions"][1]["region"], "shop-2", "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_configuration_accepts_missing_regions() {
    let files = Files::new();
    let toml = "collectives = [\"mcollective\"]\nallow_missing_regions = [\"ap\"]\n\
        broker.servers = [\"tls://a:4222\"]\nsecurity.v1 = { certificate = \"c\", key = \"k\", ca = \"a\" }\n";
    let choria = "plugin.antiphon.allow_missing_regions = sa, ap\n";
    for (name, text) in [("client.toml", toml), ("client.conf", choria)] {
        let source = Source::File(files.write(name, text));
        let mut profile = Profile::load(&source, &[], &environment(&[])).unwrap();
        profile.config = config();
        let broker = memory();
        node(broker.connect("n1"), "n1", good, &Log::default()).await;
        let mut client = client(profile, broker.connect("alice"), &CancellationToken::new()).await;
        let gateway = Gateway { answer: Ok(vec![lost("ap")]), asked: Mutex::default() };
        client.set_fabric(Arc::new(gateway), None);

        let ended = run(&mut client, "find").await;

        assert_eq!((ended.code(), &*ended.err), (0, WARNING), "{name}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_region_in_doubt_is_not_missing_if_its_nodes_answer() {
    let doubt = |region| MissingRegion { is_in_doubt: true, ..lost(region) };
    let (mut client, _) = beside(Ok(vec![doubt("ap"), doubt("us")])).await;
    let ended = run(&mut client, "find").await;
    assert_eq!((ended.code(), &ended.err), (2, &format!("{WARNING}{STEP} ap\n")));
}

#[tokio::test(start_paused = true)]
async fn a_gateway_that_does_not_answer_is_named() {
    let (mut client, _) = beside(Err("eu-1: no answer".to_owned())).await;
    let ended = run(&mut client, "req rpcutil ping -j").await;
    let text = "cannot find out whether regions are missing: eu-1: no answer";
    assert_eq!((ended.code(), &ended.json()["missing_sources"]), (2, &json!([text])));
    assert_eq!(ended.err, format!("warning: {text}\n{STEP} all\n"));
    assert_eq!(run(&mut client, "req rpcutil ping -I n1").await.code(), 0);
    client.allow_missing_regions(&["all".to_owned()]);
    assert_eq!(run(&mut client, "find").await.code(), 0);
}
