//! Questions between gateways: which regions get answers, and what the answers show.

use antiphon_admin::{Topic, audit::AuditQuery, nodes::NodesQuery};
use antiphon_core::{AskFailure, NodeChangesQuery, RequestsQuery};
use bytes::Bytes;

use super::*;
use crate::{config, shell::EncodedQuestion};

const REFUSED: &str = "its region answers this only for the regions in `admin.answer`";

impl Fabric {
    /// Starts a gateway with these keys in `[admin.answer]`.
    async fn start_answering(&mut self, gateway: &str, seeds: Vec<&str>, keys: &str) {
        let region = region_of(gateway);
        let mut config = self.config(gateway, seeds);
        let text = format!(
            "fabric = 'acme'\nregion = '{region}'\n[broker]\nservers = ['nats://localhost:4222']\n\
             [link]\nlisten = '0.0.0.0:7440'\nadvertise = 'localhost:7440'\n\
             tls = {{ certificate = '{gateway}.pem', key = '{gateway}-key.pem', ca = 'ca.pem' }}\n\
             [export]\ncollectives = ['mcollective']\n[admin.answer]\n{keys}"
        );
        let file = self.authority.folder().join("gateway.toml");
        let config::Config { core, folders, .. } = config::check_text(&file, &text).unwrap();
        config.answer = core.answer;
        config.shows_only_involved = core.shows_only_involved;
        config.folders = folders;
        Box::pin(self.start_with(config)).await;
    }

    async fn ask(&self, from: &str, to: &str, topic: Topic) -> Result<Value, AskFailure> {
        let body = match topic {
            Topic::Requests => {
                serde_json::to_vec(&RequestsQuery { limit: 9, ..RequestsQuery::default() })
            }
            Topic::Nodes => serde_json::to_vec(&NodesQuery::default()),
            Topic::MissedNodes => Ok(br#"{"scope":{"collective":"mcollective"}}"#.to_vec()),
            Topic::Audit => serde_json::to_vec(&AuditQuery::default()),
            Topic::NodeChanges => serde_json::to_vec(&NodeChangesQuery::default()),
            Topic::Effects => serde_json::to_vec(&antiphon_admin::orders::EffectsQuery::default()),
            Topic::Regions => serde_json::to_vec(&antiphon_admin::regions::RegionsQuery::default()),
            Topic::Forget => Ok(br#"{"region":"ap","by":"ops"}"#.to_vec()),
            Topic::ForgetGateway => Ok(br#"{"gateway":"us-2","region":"us","by":"ops"}"#.to_vec()),
            Topic::Reload => serde_json::to_vec(&antiphon_admin::ReloadQuery::default()),
            Topic::Report | Topic::Advert | Topic::Trace | Topic::Explain | Topic::Servers => {
                Ok(Vec::new())
            }
        };
        let (topic, body) = (topic.as_str().to_owned(), Bytes::from(body.unwrap()));
        let timeout = Duration::from_secs(5);
        let question = EncodedQuestion { to: to.parse().unwrap(), topic, body, timeout };
        let answer = self.gateways[from].shell().ask(question).await.unwrap();
        answer.map(|json| serde_json::from_slice(&json).unwrap())
    }
}

#[tokio::test(start_paused = true)]
async fn other_regions_see_all_but_the_audit_log_by_default() {
    let mut fabric = Fabric::of(&["us-1"]).await;
    fabric.start_answering("eu-1", vec!["us-1"], "").await;
    fabric.start("eu-2", vec!["us-1"]).await;
    fabric.until_meshed().await;
    for topic in [Topic::Report, Topic::Requests, Topic::Nodes, Topic::NodeChanges, Topic::Advert] {
        fabric.ask("us-1", "eu-1", topic).await.unwrap();
    }
    let refused = fabric.ask("us-1", "eu-1", Topic::Audit).await;
    assert_eq!(refused, Err(AskFailure::Refused(REFUSED.to_owned())));
    let AskFailure::Refused(reason) = fabric.ask("eu-2", "eu-1", Topic::Audit).await.unwrap_err()
    else {
        panic!("no answer")
    };
    assert!(reason.starts_with("it keeps no audit log"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn a_region_can_keep_each_answer_to_itself() {
    let keys =
        "report = 'own'\nrequests = 'own'\nexplain = ['ap']\nnodes = 'own'\naudit = ['ap']\n";
    let mut fabric = Fabric::of(&["us-1"]).await;
    fabric.start_answering("eu-1", vec!["us-1"], keys).await;
    fabric.start("eu-2", vec!["us-1"]).await;
    fabric.start("ap-1", vec!["us-1"]).await;
    fabric.until_meshed().await;
    for topic in [
        Topic::Report,
        Topic::Requests,
        Topic::Explain,
        Topic::Nodes,
        Topic::NodeChanges,
        Topic::Servers,
        Topic::Audit,
    ] {
        let refused = fabric.ask("us-1", "eu-1", topic).await;
        assert_eq!(refused, Err(AskFailure::Refused(REFUSED.to_owned())), "{topic:?}");
        let own = fabric.ask("eu-2", "eu-1", topic).await;
        assert_ne!(own, Err(AskFailure::Refused(REFUSED.to_owned())), "{topic:?}");
        let listed = [Topic::Explain, Topic::Audit].contains(&topic);
        let refused = fabric.ask("ap-1", "eu-1", topic).await;
        assert_eq!(refused == Err(AskFailure::Refused(REFUSED.to_owned())), !listed, "{topic:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_own_region_sees_in_which_folders_files_are() {
    let mut fabric = Fabric::of(&["us-1"]).await;
    fabric.start_answering("eu-1", vec!["us-1"], "").await;
    fabric.start("eu-2", vec!["us-1"]).await;
    fabric.until_meshed().await;
    let policy = ("/home/ops/policy.toml".to_owned(), QUIET.to_owned());
    let policies = fabric.gateways["eu-1"].policies();
    assert!(policies.apply(policy, Purpose::Apply, "ops").await.unwrap().applied);
    let folder = fabric.authority.folder().to_str().unwrap();
    let own = fabric.ask("eu-2", "eu-1", Topic::Report).await.unwrap();
    assert!(own.to_string().contains(folder), "{own:#}");
    let other = fabric.ask("us-1", "eu-1", Topic::Report).await.unwrap();
    assert!(!other.to_string().contains(folder), "{other:#}");
    assert_eq!(other["daemon"]["certificates"][0]["file"], "eu-1.pem");
    assert_eq!(other["daemon"]["policy"]["source"], "policy.toml");
    serde_json::from_value::<Report>(other).unwrap();
}

#[tokio::test(start_paused = true)]
async fn only_a_gateway_of_the_same_region_may_request_a_reload() {
    let fabric = Fabric::of(&["us-1", "eu-1", "eu-2"]).await;
    fabric.until_meshed().await;
    assert!(fabric.ask("us-1", "eu-1", Topic::Forget).await.is_err());
    assert!(fabric.ask("eu-2", "eu-1", Topic::Forget).await.is_ok());
    let refused = fabric.ask("us-1", "eu-1", Topic::Reload).await.unwrap_err().to_string();
    assert!(refused.contains("only a gateway of its region"), "{refused}");
    let outcome = fabric.ask("eu-2", "eu-1", Topic::Reload).await.unwrap();
    assert_eq!(outcome["file"], "gateway.toml");
}

#[tokio::test(start_paused = true)]
async fn a_region_sees_no_request_that_does_not_involve_it() {
    let mut fabric = Fabric::of(&["us-1"]).await;
    fabric.start_answering("eu-1", vec!["us-1"], "requests = 'involved'").await;
    fabric.until_meshed().await;
    let request = recorded_ping().0.to_string();
    publish(&fabric.bus("eu"), PING, request.clone());
    published(&fabric.bus("us"), PING).await;
    // The request is dropped, so that it is an example in the report.
    publish(&fabric.bus("eu"), "mcollective.broadcast.agent.secret", request);
    fabric.start("ap-1", vec!["us-1"]).await;
    fabric.until_meshed().await;
    for (asker, topic, text, is_shown) in [
        ("us-1", Topic::Requests, "alice", true),
        ("ap-1", Topic::Requests, "alice", false),
        ("eu-1", Topic::Report, "agent.secret", true),
        ("ap-1", Topic::Report, "agent.secret", false),
    ] {
        let answer = fabric.ask(asker, "eu-1", topic).await.unwrap().to_string();
        assert_eq!(answer.contains(text), is_shown, "{asker} {topic:?}: {answer}");
    }
}

mod slow {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn questions_of_many_commands_at_once_wait_for_their_turn() {
        let names: Vec<_> = (1..=12).map(|number| format!("eu-{number}")).collect();
        let fabric = Fabric::of(&names.iter().map(String::as_str).collect::<Vec<_>>()).await;
        fabric.until_meshed().await;
        let asked = names.iter().cycle().take(6 * names.len());
        let asking = asked.map(|to| fabric.ask("eu-1", to, Topic::Report));
        let answers = futures_util::future::join_all(asking).await;
        assert_eq!(answers.into_iter().filter_map(Result::err).collect::<Vec<_>>(), []);
    }

    #[tokio::test(start_paused = true)]
    async fn destroyed_gateway_stays_forgotten_until_it_returns() {
        let is_known = async |fabric: &Fabric, at: &str| {
            let core = fabric.gateways[at].shell().report().await.unwrap().core;
            core.gateways.iter().any(|member| member.gateway.as_str() == "us-2")
        };
        // After the short time, ap-1 still has the adverts of the gateway.
        for lost_for in [70, 600].map(Duration::from_secs) {
            let mut fabric = Fabric::of(&["us-1", "us-2", "eu-1", "ap-1"]).await;
            fabric.until_meshed().await;
            assert!(fabric.ask("us-1", "eu-1", Topic::ForgetGateway).await.is_err(), "it runs");
            fabric.gateways.remove("us-2");
            tokio::time::sleep(lost_for).await;
            assert!(
                fabric.ask("ap-1", "eu-1", Topic::ForgetGateway).await.is_err(),
                "a third region"
            );

            for at in ["us-1", "eu-1"] {
                fabric.ask("us-1", at, Topic::ForgetGateway).await.unwrap();
            }

            for _ in 0..15 {
                assert!(!is_known(&fabric, "us-1").await && !is_known(&fabric, "eu-1").await);
                tokio::time::sleep(Duration::from_secs(20)).await;
            }
            assert!(is_known(&fabric, "ap-1").await);
            fabric.start("us-2", vec!["us-1"]).await;
            fabric.until_meshed().await;
        }
    }
}
