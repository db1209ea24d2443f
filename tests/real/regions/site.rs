//! A site with its own CA joins two data centres, as `docs/sites.md` describes. Here `eu` is the hub,
//! and `ap` the site.

use toml::Table;

use super::Operator;
use crate::real::guide::{blocks, settings};

const CHECK: &str = "antiphon check --no-ping -o json";

/// Replaces the names of the manual by those of this fabric.
fn renamed(text: &str) -> String {
    text.replace("shop-17", "ap").replace("shop-*", "ap").replace("dc", "eu")
}

async fn configure_hub(operator: &Operator, sections: &Table) {
    for host in ["eu-1", "eu-2"] {
        operator.edit(host, |file| file.extend(sections.clone()));
    }
    operator.succeed("eu-1", &blocks("sites.md", &["reload-hub"])).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "make test-regions"]
async fn site_joins_two_data_centres_and_check_names_each_omitted_step() {
    let mut operator = Operator::with_two_regions().await;
    let hub: Table = renamed(&settings("sites.md", "[spokes]").to_string()).parse().unwrap();
    configure_hub(&operator, &hub).await;
    let commands = renamed(&blocks("sites.md", &["add-site"])).replace("\\\n", " ");
    for line in commands.replace("ca.pem", "ap-ca.pem").lines() {
        if line.contains("config new") {
            let port = operator.ports["ap-1"];
            operator.install(&format!("{line} --advertise 127.0.0.1:{port}")).await;
        } else {
            operator.succeed("eu-1", line).await;
        }
    }
    for region in ["eu", "us", "ap"] {
        operator.until_answered(region, &operator.nodes(&["eu", "us", "ap"])).await;
        operator.succeed(&format!("{region}-1"), "antiphon check --no-ping --wait 60s").await;
    }

    operator.edit("ap-1", |file| drop(file.remove("vouch")));
    operator.succeed("ap-1", "antiphon gateway reload").await;
    let advice = r#"with from = \"listed\", at the gateways of ap"#;
    operator.until_printed("eu-1", CHECK, &[advice]).await;

    configure_hub(&operator, &"transit.allow = false".parse().unwrap()).await;
    for host in ["eu-1", "us-1", "ap-1"] {
        let advice = "[transit] allow = true at every gateway of the hub eu";
        operator.until_printed(host, CHECK, &[advice]).await;
    }
}
