//! Targets for the content of stored files, after gzip where they use it.

use std::{sync::LazyLock, time::Duration};

use antiphon_admin::{
    Report,
    audit::{AuditEvent, AuditLine, add},
    nodes::NodesView,
};
use antiphon_core::{AuditedRequest, Config, Event, Gateway, Incarnation, Now};
use antiphon_gateway::record::Replay;
use antiphon_playbook::{Playbook, Setup, Trial, Trouble};

use crate::{Meter, source};

const PLAYBOOK: &str = "
playbook: 1
name: update
nodes: {fleet: {agents: [package]}}
steps:
  - name: update
    on: fleet
    rollout: {regions: [eu, rest], batch: 50%, stop_at: 50%}
    steps:
      - {name: install, action: package.install, inputs: {package: nginx}}
";

/// The run to which journals belong.
static RUN: LazyLock<(Trial, Setup)> = LazyLock::new(|| {
    let mut setup = Setup { id: "run".into(), ..Setup::default() };
    for (node, region) in [("n1", "eu"), ("n2", "eu"), ("n3", "us")] {
        setup.fleet.add("fleet", node, region);
    }
    (Trial::new(&Playbook::parse(PLAYBOOK).unwrap(), setup.clone()), setup)
});

/// Replays a recording, as `antiphon replay` does.
pub(crate) fn recording(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || {
        let Ok(mut replay) = Replay::new(bytes) else { return false };
        std::iter::from_fn(|| replay.step().transpose()).all(|step| step.is_ok())
    })
}

pub(crate) fn recording_seeds() -> Vec<Vec<u8>> {
    let recording = include_str!("../seeds/recording.jsonl");
    // A time and a period to which nothing can be added.
    let endless = |key: &str, secs: u64| {
        let member = |secs: u64| format!(r#""{key}":{{"secs":{secs},"#);
        recording.replace(&member(secs), &member(u64::MAX)).into_bytes()
    };
    vec![recording.into(), endless("mono", 1), endless("advert_expiry", 100)]
}

/// Restores the run of a playbook, as `antiphon playbook resume` does.
pub(crate) fn journal(bytes: &[u8], meter: Meter) -> bool {
    let (text, (trial, setup)) = (String::from_utf8_lossy(bytes), &*RUN);
    meter.measure(bytes.len(), || {
        let Ok(records) = antiphon_playbook::journal::read(&text) else { return false };
        let run =
            antiphon_playbook::journal::replay(trial.playbook().clone(), setup.clone(), &records);
        run.is_ok_and(|run| run.outcome().is_some())
    })
}

pub(crate) fn journal_seeds() -> Vec<Vec<u8>> {
    let journal = |fail| {
        let records = RUN.0.run(&Trouble { fail, ..Trouble::default() }).records;
        let lines = records.iter().map(|record| antiphon_playbook::journal::line(record).unwrap());
        lines.collect::<String>().into_bytes()
    };
    vec![journal(0.0), journal(1.0)]
}

/// Reads the lines of an audit log, and adds up those about requests.
pub(crate) fn audit_log(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || {
        let lines = bytes.split(|byte| *byte == b'\n');
        let mut sum = AuditedRequest::default();
        for line in lines.filter_map(|line| serde_json::from_slice::<AuditLine>(line).ok()) {
            if let AuditEvent::Request(entry) | AuditEvent::Outcome(entry) = line.event {
                add(&mut sum, *entry);
            }
        }
        sum.messages > 0
    })
}

pub(crate) fn audit_log_seeds() -> Vec<Vec<u8>> {
    vec![source("crates/fabric/admin/src/audit/released.jsonl")]
}

/// Reads a page of the list of nodes.
pub(crate) fn node_list(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || serde_json::from_slice::<NodesView>(bytes).is_ok())
}

pub(crate) fn node_list_seeds() -> Vec<Vec<u8>> {
    let page = r#"{"read_secs":9,"version":2,"more":false,"nodes":[{"name":"n1.example.net","state":"silent","collectives":["mcollective"],"server":"eu1","since_secs":1,"seen_secs":8,"changed_ms":9000}]}"#;
    vec![page.into()]
}

/// Starts a gateway with stored halts or expected regions, and sets its clock back.
pub(crate) fn state(bytes: &[u8], meter: Meter) -> bool {
    let at = |unix| Now { mono: Duration::from_secs(1), unix: Duration::from_secs(unix) };
    let [fabric, region] = ["acme", "eu"].map(|name| name.parse().unwrap());
    let config = Config::new(fabric, region, "eu-1".parse().unwrap(), Incarnation(1));
    meter.measure(bytes.len(), || {
        let orders = serde_json::from_slice(bytes).map(|orders| Event::OrdersRestored { orders });
        let regions =
            serde_json::from_slice(bytes).map(|regions| Event::RegionsRestored { regions });
        let Ok(restored) = orders.or(regions) else { return false };
        let mut gateway = Gateway::new(config.clone(), 1, at(1_900_000_000));
        gateway.handle(restored, at(1_900_000_000));
        gateway.handle(Event::Tick, at(1_700_000_000));
        !gateway.stored_orders().is_empty() || !gateway.expected_regions().is_empty()
    })
}

pub(crate) fn state_seeds() -> Vec<Vec<u8>> {
    let file = source("crates/fabric/gateway/src/shell/orders/v1.orders");
    let orders = file.split(|byte| *byte == b'\n').nth(1).unwrap();
    let regions = r#"[{"region":"us","gateways":["us-1"],"offer":{"collectives":["mcollective"]},"native":["ap"],"hours":72}]"#;
    vec![orders.into(), regions.into()]
}

/// Reads the report of a gateway, as it is in an archive, and looks for faults in it.
pub(crate) fn report(bytes: &[u8], meter: Meter) -> bool {
    meter.measure(bytes.len(), || {
        serde_json::from_slice::<Report>(bytes).map(|report| drop(report.faults())).is_ok()
    })
}

pub(crate) fn report_seeds() -> Vec<Vec<u8>> {
    vec![include_bytes!("../seeds/report.json").to_vec()]
}
