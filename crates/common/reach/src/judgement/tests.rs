use std::time::Duration;

use antiphon_wire::reach::{
    Count, Delivery, Obstacle, ObstacleKind, ReachAnswer, RegionReport, Sibling,
};

use super::*;
use crate::Audience;
use crate::answers::Received;

#[test]
fn loss_that_only_a_starting_gateway_reports_is_waited_out() {
    let observed = ClientObservations {
        audience: Audience::Selected,
        ttl: Duration::from_secs(60),
        is_federated: false,
        answered: BTreeSet::new(),
        has_local_reply: true,
        ..ClientObservations::default()
    };
    let lost = Obstacle { kind: ObstacleKind::Blocked, since: Some(0), cause: String::new() };
    for is_ready in [false, true] {
        let report = RegionReport { obstacle: Some(lost.clone()), ..RegionReport::default() };
        let regions = [("us".to_owned(), report)].into();
        let answer = ReachAnswer { is_ready, regions, ..ReachAnswer::default() };
        let mut answers = Answers::default();
        answers.add(Received { answer, asked: Duration::ZERO, unix: 0 });

        let judgement = Judgement::new(&answers, &observed, 1);
        assert_eq!(judgement.missing().regions.len(), 1);
        assert_eq!(judgement.has_remedy(&[DoubtRemedy::AwaitLink]), !is_ready);
    }
}

#[test]
fn federation_broker_does_not_excuse_a_dead_gateway() {
    let observed = ClientObservations {
        audience: Audience::All,
        ttl: Duration::from_secs(60),
        is_federated: true,
        answered: BTreeSet::new(),
        has_local_reply: true,
        ..ClientObservations::default()
    };
    let dead =
        Sibling { gateway: "eu-2".to_owned(), is_older: false, heard_ms: None, incarnation: None };
    for (siblings, missing) in [(Vec::new(), 0), (vec![dead], 1)] {
        let regions = [("us".to_owned(), RegionReport::default())].into();
        let answer = ReachAnswer { siblings, regions, ..ReachAnswer::default() };
        let mut answers = Answers::default();
        answers.add(Received { answer, asked: Duration::ZERO, unix: 0 });

        assert_eq!(Judgement::new(&answers, &observed, 1).missing().regions.len(), missing);
    }
}

#[test]
fn row_keeps_every_cause_and_the_first_is_reported() {
    let report = RegionReport {
        delivery: Some(Delivery::Confirmed),
        doubt: Some("its broker cluster is split".to_owned()),
        count: Some(Count::Awaited(None)),
        ..RegionReport::default()
    };
    let regions = [("us".to_owned(), report)].into();
    let answer = ReachAnswer { carried: 1, regions, ..ReachAnswer::default() };
    let mut answers = Answers::default();
    answers.add(Received { answer, asked: Duration::ZERO, unix: 0 });

    let judgement = Judgement::new(&answers, &ClientObservations::default(), 1);

    let split = DoubtCause::Reported("its broker cluster is split".to_owned());
    let expected = [
        Doubt::Unproven(split, DoubtRemedy::None),
        Doubt::Unproven(DoubtCause::NoCount(None), DoubtRemedy::AwaitReplies),
        Doubt::Late(DoubtCause::NoNodeAnswered),
    ];
    assert_eq!(judgement.rows["us"].doubts[&Stage::Gateways], expected);
    assert_eq!(judgement.missing().regions[0].reason, "in doubt: its broker cluster is split");
    assert!(judgement.awaited_regions().is_empty());
}
