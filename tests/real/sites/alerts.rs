//! The shipped alerts in a real Prometheus, whose targets have a label `region` of their own.

use std::{collections::BTreeSet, env, fs, net::SocketAddr, path::PathBuf};

use antiphon_lab::{http, process::Process, wait};
use antiphon_tests::workspace_root;
use serde_json::{Value, json};

use super::star::{HUBS, PATIENCE, Star, Trust};
use crate::real::guide::links_and_http;

struct Prometheus {
    address: SocketAddr,
    process: Process,
}

impl Prometheus {
    /// Starts a server with the configuration from the manual, after a change to its job.
    fn start(star: &Star, name: &str, adjust: fn(&mut Value)) -> Self {
        let manual = fs::read_to_string(workspace_root().join("docs/maintain.md")).unwrap();
        let block = manual.split("```").find_map(|block| block.strip_prefix("yaml prometheus.yml"));
        let mut config: Value = serde_yaml_ng::from_str(block.unwrap()).unwrap();
        config["global"] = json!({"scrape_interval": "2s", "evaluation_interval": "2s"});
        config["rule_files"] =
            json!([workspace_root().join("deploy/prometheus/antiphon.rules.yaml")]);
        let targets: Vec<_> = star.gateways.keys().map(|gateway| star.http(gateway)).collect();
        let job = &mut config["scrape_configs"][0];
        job["static_configs"] = json!([{"targets": targets, "labels": {"region": "cloud-1"}}]);
        adjust(job);
        let file = star.folder().join(format!("{name}.yml"));
        fs::write(&file, config.to_string()).unwrap();

        let address = SocketAddr::from(([127, 0, 0, 1], links_and_http()));
        let arguments = vec![
            format!("--config.file={}", file.display()).into(),
            format!("--storage.tsdb.path={}", file.with_extension("data").display()).into(),
            format!("--web.listen-address={address}").into(),
        ];
        let program = PathBuf::from(env::var_os("PROMETHEUS").expect("make test-sites sets it"));
        let mut process = Process::new(name, &program, arguments, &file.with_extension("log"));
        process.start().unwrap();
        Self { address, process }
    }

    /// Returns the values of a label in the series of a query.
    async fn values(&self, query: &str, label: &str) -> Option<BTreeSet<String>> {
        let query: String = form_urlencoded::byte_serialize(query.as_bytes()).collect();
        let page = http::get(self.address, &format!("/api/v1/query?query={query}")).await?;
        let answer: Value = serde_json::from_str(&page.body).ok()?;
        let series = answer["data"]["result"].as_array()?.iter();
        series.map(|series| series["metric"][label].as_str().map(str::to_owned)).collect()
    }

    async fn until(&self, query: &str, label: &str, expected: &[&str]) {
        let has_them = async || self.values(query, label).await?.iter().eq(expected).then_some(());
        assert!(
            wait::until(PATIENCE, has_them).await.is_some(),
            "{query}: {:?}\n{}",
            self.values(query, label).await,
            fs::read_to_string(self.process.log()).unwrap()
        );
    }

    /// Waits until an alert is pending or fires for exactly these regions.
    async fn until_alert(&self, alert: &str, regions: &[&str]) {
        self.until(&format!("ALERTS{{alertname='{alert}'}}"), "region", regions).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Prometheus: make test-sites"]
async fn alerts_name_a_lost_region_while_a_site_is_away() {
    let mut star = Star::up(2, Trust::Seeds).await;
    let honouring = Prometheus::start(&star, "honouring", |_| {});
    let renaming = Prometheus::start(&star, "renaming", |job| job["honor_labels"] = false.into());
    honouring.until("antiphon_info", "region", &["dc", "eu", "shop-17", "shop-18"]).await;
    renaming.until("ALERTS{alertname='AntiphonLabelsRenamed'}", "job", &["antiphon"]).await;

    for gateway in ["shop-17-1", "eu-1", "dc-2"] {
        star.gateways.get_mut(gateway).unwrap().kill();
    }
    honouring.until("antiphon_region_away", "region", &["shop-17"]).await;
    honouring.until_alert("AntiphonRegionUnreachable", &["eu"]).await;
    honouring.until_alert("AntiphonRegionDown", &["eu"]).await;
    honouring.until_alert("AntiphonNoSpare", &["dc"]).await;
    honouring.until_alert("AntiphonLabelsRenamed", &[]).await;

    // A site with a copy of the hub's settings takes the hub for its own site, unless it declares its role.
    star.edit("shop-18-1", |file| {
        file.extend("[spokes]\nregions = ['dc']\naway = '3d'".parse::<toml::Table>().unwrap());
    });
    let (code, printed) = star.run("shop-18-1", "antiphon gateway reload").await;
    assert!(code == 64 && printed.contains("a site cannot be a hub"), "{printed}");
    star.edit("shop-18-1", |file| file["link"]["site"] = false.into());
    assert_eq!(star.run("shop-18-1", "antiphon gateway reload").await.0, 0);
    star.gateways.get_mut(HUBS[0]).unwrap().kill();
    honouring.until("antiphon_region_away{region='dc'}", "region", &["dc"]).await;
    honouring.until_alert("AntiphonRegionDown", &["dc", "eu", "shop-17"]).await;
}
