//! The faults of the network between two gateways.

use std::time::Duration;

use antiphon_core::{GatewayId, LineView};

use crate::Report;

/// Delay of all pings from which a queue in the network counts as full. A quarter of Choria's
/// discovery timeout is then spent there.
const QUEUEING_MIN: Duration = Duration::from_millis(500);

/// A fault of the line to a peer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LineFault {
    /// The line loses this share of the packets to the peer, in thousandths.
    Lossy { permille: u32 },
    /// Every round trip is longer by `delay` than the `floor` that the line had before.
    FullQueue { delay: Duration, floor: Duration },
    /// The line drops large packets, so the link uses TCP segments of this size.
    DropsLargePackets { segment_bytes: u32 },
    /// The peer has recently fallen silent this number of times.
    FallsSilent { times: u32 },
}

impl Report {
    /// Returns the faults of the lines to the gateway's peers.
    pub fn line_faults(&self) -> impl Iterator<Item = (&GatewayId, LineFault)> {
        let measured = self
            .core
            .links
            .iter()
            .flat_map(|link| measured_faults(link.line).map(|fault| (&link.gateway, fault)));
        let small = self.daemon.links.iter().filter_map(|link| {
            let segment_bytes = link.small_segment_bytes?;
            Some((&link.gateway, LineFault::DropsLargePackets { segment_bytes }))
        });
        measured.chain(small)
    }
}

fn measured_faults(line: LineView) -> impl Iterator<Item = LineFault> {
    let lossy = line.loss_permille.filter(|_| line.lossy);
    let floor = line.rtt_floor.filter(|_| line.queueing >= QUEUEING_MIN);
    let faults = [
        lossy.map(|permille| LineFault::Lossy { permille }),
        floor.map(|floor| LineFault::FullQueue { delay: line.queueing, floor }),
        (line.silences > 1).then_some(LineFault::FallsSilent { times: line.silences }),
    ];
    faults.into_iter().flatten()
}
