//! Beacons from the broker. Any node may publish on their subjects, and the loop verifies their
//! signatures, so they get only a share of its time.

use antiphon_core::Event;
use bytes::Bytes;

use super::Shell;

impl Shell {
    pub(super) fn on_beacon(&mut self, sealed: Bytes) {
        let began = self.clock.now().mono;
        if self.state.beacons.is_used_up(began) {
            let detail = "too many messages on antiphon.beacon.>: let only gateways publish there";
            return self.refused("beacon", "flood", detail);
        }
        match self.notary.open_beacon(sealed) {
            Ok(beacon) => self.drive(Event::BeaconHeard(beacon)),
            Err(refused) => {
                self.refused("beacon", refused.kind(), &antiphon_errors::with_sources(&refused))
            }
        }
        self.state.beacons.spend(began, self.clock.now().mono);
    }
}
