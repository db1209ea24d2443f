//! The audit log of a gateway.

use std::{fs, path::PathBuf};

use antiphon_admin::audit::{AuditEvent, AuditLine};

use super::*;
use crate::config::AuditFile;

impl Fabric {
    fn audit_file(&self) -> PathBuf {
        self.sockets.path().join("logs/audit.jsonl")
    }

    /// Starts `eu-1` with an audit log.
    async fn start_audited(&mut self, seeds: Vec<&str>) {
        let file = self.audit_file();
        let (bytes_max, keep) = (1 << 20, Duration::from_secs(86_400));
        let audit = Some(AuditFile { file, inputs: false, bytes_max, keep });
        let config = Config { audit, ..self.config("eu-1", seeds) };
        self.start_with(config).await;
    }

    fn lines(&self) -> Vec<AuditLine> {
        let text = fs::read_to_string(self.audit_file()).unwrap_or_default();
        text.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    /// Lets virtual time pass until the log has such a line, and returns its position.
    async fn logged(&self, condition: impl Fn(&AuditEvent) -> bool) -> usize {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let lines = self.lines();
            if let Some(at) = lines.iter().position(|line| condition(&line.event)) {
                return at;
            }
            assert!(Instant::now() < deadline, "timed out: {lines:#?}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

fn is_request(event: &AuditEvent) -> bool {
    matches!(event, AuditEvent::Request(_))
}

#[tokio::test(start_paused = true)]
async fn requests_and_commands_are_in_the_audit_log() {
    let mut fabric = Fabric::of(&["us-1"]).await;
    fabric.start_audited(vec!["us-1"]).await;
    fabric.until_meshed().await;
    let (request, _) = recorded_ping();
    let begin = Instant::now();
    publish(&fabric.bus("eu"), PING, request.to_string());
    let at = fabric.logged(is_request).await;
    assert!(begin.elapsed() < Duration::from_secs(1));
    let line = &fabric.lines()[at];
    let AuditEvent::Request(entry) = &line.event else { panic!("{line:?}") };
    assert_eq!((line.gateway.as_str(), line.region.as_str()), ("eu-1", "eu"));
    assert_eq!(entry.sent, [("us".parse().unwrap(), 1)].into());
    assert_eq!(entry.content.as_ref().unwrap().caller, "choria=alice.mcollective");

    let policies = fabric.gateways["eu-1"].policies();
    let policy = ("quiet.toml".to_owned(), QUIET.to_owned());
    policies.apply(policy, Purpose::Apply, "ops").await.unwrap();
    let mut leaving = fabric.gateways.remove("eu-1").unwrap();
    leaving.shell().drain(None).await.unwrap();
    leaving.wait().await.unwrap();
    let events: Vec<AuditEvent> = fabric.lines().into_iter().map(|line| line.event).collect();
    let command = |event: &AuditEvent| matches!(event, AuditEvent::Command { operator, .. } if operator == "ops");
    assert!(events.iter().any(command), "{events:#?}");
    assert_eq!(events.first(), Some(&AuditEvent::Listening));
    assert!(events.contains(&AuditEvent::NotListening));
    assert_eq!(events.last(), Some(&AuditEvent::Ended { unexpected: false }));
}

#[tokio::test(start_paused = true)]
async fn the_next_start_after_a_crash_is_in_the_audit_log() {
    let mut fabric = Fabric::of(&["us-1"]).await;
    fabric.start_audited(vec!["us-1"]).await;
    fabric.logged(|event| *event == AuditEvent::Listening).await;
    drop(fabric.gateways.remove("eu-1"));
    let is_gone = |report: &Report| report.core.links.iter().all(|link| !link.state.is_up());
    fabric.until("has lost its link", is_gone).await;
    fabric.start_audited(vec!["us-1"]).await;
    let at = fabric.logged(|event| *event == AuditEvent::Ended { unexpected: true }).await;
    assert_eq!(at, 1);
    assert!(fabric.lines()[1].timestamp.starts_with("2026-11-24T"));
}

#[tokio::test(start_paused = true)]
async fn a_log_that_cannot_be_written_stops_no_request_and_loses_no_line() {
    let mut fabric = Fabric::of(&["us-1"]).await;
    let folder = fabric.audit_file().parent().unwrap().to_owned();
    fs::write(&folder, "not a folder").unwrap();
    fabric.start_audited(vec!["us-1"]).await;
    fabric.until_meshed().await;
    let (request, _) = recorded_ping();
    publish(&fabric.bus("eu"), PING, request.to_string());
    published(&fabric.bus("us"), PING).await;
    let has_problem =
        |report: &Report| report.daemon.audit.as_ref().is_none_or(|audit| audit.problem.is_some());
    fabric.until("reports the problem", has_problem).await;
    fs::remove_file(&folder).unwrap();
    fabric.logged(is_request).await;
    let is_well = |report: &Report| {
        report.daemon.audit.as_ref().is_none_or(|audit| audit.problem.is_none() && audit.lost == 0)
    };
    fabric.until("reports no problem", is_well).await;
}
