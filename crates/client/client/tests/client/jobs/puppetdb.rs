//! A PuppetDB that has only the nodes of one region does not pass for the whole fleet.

use antiphon_client::config::{Profile, Source};

use super::{JOB, Site, Us, assert_ends};
use crate::config::Files;
use crate::sources::{PuppetDb, client};
use crate::support::{Command, Ended, config, good, run_in};

const EU: &str = r#"[{"certname":"a"}]"#;
const US: &str = r#"[{"certname":"b.far.us"}]"#;
const LACKING: &str = "PuppetDB has none of its nodes";

/// Runs a command line with a PuppetDB for each of these answers.
async fn run(site: &Site, line: &str, answers: &[&'static str]) -> Ended {
    let (files, mut table) = (Files::new(), "[puppetdb]\n".to_owned());
    let mut servers = Vec::new();
    for (name, answer) in ["eu", "us"].iter().zip(answers) {
        let server = PuppetDb::start("200 OK", answer).await;
        table += &server.entry(name, &files);
        servers.push(server);
    }
    let file = Source::File(client(&files, &table));
    let sources = Profile::load(&file, &[], &site.environment(&[])).unwrap().sources;
    let mut profile = Profile { sources, ..config().into() };
    profile.config.discovery_method = "choria".into();
    let environment = site.environment(&[]).with_options(Command::of(line).options());
    run_in(&mut site.client_with(profile, &environment).await, line, "", &environment).await
}

#[tokio::test]
async fn job_stays_open_until_the_puppetdb_of_each_region_is_asked() {
    let (site, _us) = Site::listed(&["a", "b.far.us"]).await;
    let line = format!("{JOB} --job freeze --strict");

    let first = run(&site, &line, &[EU]).await;
    assert_ends(&first, 2, LACKING);
    assert!(first.err.contains("plugin.antiphon.puppetdb.us"), "{first:#?}");

    assert_ends(&run(&site, &line, &[EU, US]).await, 0, "was finished");
    assert_eq!(site.acted(), ["a", "b.far.us"]);
}

#[tokio::test]
async fn only_changes_and_strict_commands_for_all_nodes_need_every_region() {
    let (site, _us) = Site::listed(&["a", "b.far.us"]).await;
    for (line, code) in [
        (JOB.to_owned(), 2),
        ("req puppet status --strict".to_owned(), 2),
        ("req puppet status".to_owned(), 0),
        (format!("{JOB} -C web"), 0),
        (format!("{JOB} --allow-missing-regions us"), 0),
    ] {
        let ended = run(&site, &line, &[EU]).await;
        assert_eq!(ended.code(), code, "{line}: {ended:#?}");
    }
}

#[tokio::test]
async fn region_without_the_agent_needs_no_puppetdb() {
    let (site, _us) =
        Site::with_us(Us::Disconnected(0), &[("a", good), ("lean.far.us", good)]).await;

    let ended = run(&site, JOB, &[EU]).await;

    assert!(ended.code() == 0 && !ended.err.contains(LACKING), "{ended:#?}");
}
