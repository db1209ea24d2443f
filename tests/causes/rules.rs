//! Collectives, policies and halts that keep requests from nodes.

use std::path::PathBuf;

use antiphon_tests::run;

use crate::causes::bench::{Bench, Original};

pub(crate) async fn collective_not_exported(bench: &mut Bench) {
    bench.settle().await;
    let originals = ["us-1", "us-2"].map(|gateway| {
        Original::change_toml(&bench.config(gateway), |config| {
            config["export"]["collectives"] = vec!["choria"].into();
        })
    });
    for gateway in ["us-1", "us-2"] {
        bench.start_again(gateway);
    }
    let words = ["region us", "does not export mcollective", "[export] collectives"];
    bench.names("a collective is not exported", &words).await;
    originals.into_iter().for_each(Original::restore);
    for gateway in ["us-1", "us-2"] {
        bench.start_again(gateway);
    }
}

pub(crate) async fn nodes_in_another_collective(bench: &mut Bench) {
    bench.settle().await;
    let identity = bench.fabric.nodes_of("us").into_iter().next().unwrap();
    let file = format!("us/nodes/{identity}.toml");
    let original = Original::change(&bench.fabric.lab.dir().join(file), |text| {
        text.replace("\"mcollective\"", "\"choria\"")
    });
    start_nodes(bench);
    let words = ["nodes of region us", "collective choria", "mcollective"];
    bench.names("nodes are in another collective", &words).await;
    original.restore();
    start_nodes(bench);
}

fn start_nodes(bench: &mut Bench) {
    let nodes = &mut bench.fabric.lab.region_mut("us").unwrap().nodes_mut()[0];
    nodes.process_mut().kill();
    nodes.process_mut().start().unwrap();
}

pub(crate) async fn policy_denies_everything(bench: &mut Bench) {
    const NOTHING: &str = "[default]\nexport = \"deny\"\naccept = \"deny\"\n";
    bench.settle().await;
    apply(bench, NOTHING).await;
    let words = ["the policy of region us", "denies"];
    bench.names("a policy denies everything", &words).await;
    apply(bench, "[default]\n").await;
}

async fn apply(bench: &Bench, policy: &str) {
    let file: PathBuf = bench.fabric.folder().join("policy.toml");
    std::fs::write(&file, policy).unwrap();
    for gateway in bench.fabric.lab.region("us").unwrap().gateways() {
        let file = file.display().to_string();
        let output = run(&["policy", "apply", &file, "--admin", &gateway.admin()]).await;
        assert!(output.status.success(), "{output:?}");
    }
}

pub(crate) async fn halted_by_another_region(bench: &mut Bench) {
    bench.settle().await;
    let admin = bench.fabric.lab.gateway("us-1").unwrap().admin();
    let halt = ["halt", "--collective", "mcollective", "--for", "1h", "--reason", "drill"];
    let output = run(&[&halt[..], &["--admin", &admin]].concat()).await;
    assert!(output.status.success(), "{output:?}");
    let words = ["collective mcollective: halted in", "of region us (drill)"];
    bench.names("another region has halted requests", &words).await;
    let output = run(&["resume", "--all", "--admin", &admin]).await;
    assert!(output.status.success(), "{output:?}");
}
