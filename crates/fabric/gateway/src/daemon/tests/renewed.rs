//! Tests in which the accepting gateway renews its certificate. Only a handshake shows the new one.

use antiphon_identity::Lifetime;

use super::*;

const MINUTE: Duration = Duration::from_secs(60);
const LIFE: Duration = Duration::from_secs(48 * 60);
/// Remaining lifetime at which the dialling gateway asks for the next certificate.
const QUARTER: Duration = Duration::from_secs(12 * 60);
/// Interval between two requests, in each direction.
const PAUSE: Duration = Duration::from_millis(50);

impl Fabric {
    /// Starts two gateways. The first one accepts, and presents a certificate that enters the last
    /// quarter of its lifetime in half a minute.
    async fn with_old_certificate() -> Self {
        let mut fabric = Self::of(&["eu-1"]).await;
        fabric.certify(QUARTER + MINUTE / 2);
        fabric.start("us-1", vec!["eu-1"]).await;
        fabric.until_meshed().await;
        fabric
    }

    /// Makes eu-1 present a certificate that expires after this time, from the next handshake on.
    /// Returns when it expires.
    fn certify(&self, left: Duration) -> Duration {
        let end = self.clock.now().unix + left;
        self.network.set_lifetime(&endpoint("eu-1"), Lifetime { end, length: Some(LIFE) });
        end
    }

    /// Returns when the certificate that eu-1 has presented expires, if there is exactly one link.
    async fn shown(&self) -> Option<Duration> {
        match self.report("us-1").await.daemon.links.as_slice() {
            [link] => link.certificate_end,
            _ => None,
        }
    }
}

mod slow {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_link_uses_the_renewed_certificate_early_and_loses_nothing() {
        let mut fabric = Fabric::with_old_certificate().await;
        let old = fabric.shown().await.unwrap();
        let new = fabric.certify(LIFE);
        let buses = [fabric.bus("eu"), fabric.bus("us")];
        let request = recorded_ping().0.to_string();
        let mut sent = 0;
        while fabric.clock.now().unix + QUARTER < old + MINUTE / 6 {
            buses.iter().for_each(|bus| publish(bus, PING, request.clone()));
            sent += 1;
            tokio::time::sleep(PAUSE).await;
        }
        assert_eq!(
            fabric.shown().await,
            Some(new),
            "with nearly twelve minutes left of the old one"
        );
        fabric
            .until("has an account without open units, and handed its link over once", |report| {
                let all_arrived = |tally: &antiphon_core::TallyView| {
                    tally.pending == 0 && tally.tally.delivered == sent && tally.tally.in_doubt == 0
                };
                report.core.tallies.iter().all(all_arrived) && report.daemon.handovers == 1
            })
            .await;
        assert!(sent > 100, "{sent}");
        for bus in buses {
            let all = bus.published_on(PING).len() as u64;
            assert_eq!(all, sent * 2, "its own client's, and the other's once each");
        }
    }

    /// The peer is asked when a quarter, a sixth, a ninth ... of the lifetime is left.
    #[tokio::test(start_paused = true)]
    async fn a_peer_that_still_presents_the_old_certificate_is_asked_again() {
        let fabric = Fabric::with_old_certificate().await;
        let old = fabric.shown().await.unwrap();
        tokio::time::sleep(MINUTE * 6).await;
        assert_eq!(fabric.shown().await, Some(old));
        assert_eq!(fabric.report("us-1").await.daemon.handovers, 2);
        let new = fabric.certify(LIFE);
        tokio::time::sleep(MINUTE * 3).await;
        assert_eq!(fabric.shown().await, Some(new));
        assert_eq!(fabric.report("us-1").await.daemon.handovers, 3);
    }
}
