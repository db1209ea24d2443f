//! The texts for faults of a gateway's name servers, log and disks.

use antiphon_admin::{SlowLookUp, StalledFile};

use crate::output::human;

pub(super) fn slow_look_up(look_up: &SlowLookUp) -> String {
    let names = match look_up.others {
        0 => look_up.name.clone(),
        others => format!("{} and {}", look_up.name, human::count(others, "other name")),
    };
    match look_up.answered_after {
        Some(took) => format!("DNS is slow for {names}: a look-up took {}", human::span(took)),
        None if look_up.has_addresses => {
            format!("DNS does not answer for {names}: the last known addresses stay in use")
        }
        None => format!("DNS does not answer for {names}: no address is known"),
    }
}

pub(super) fn unwritten_log(reason: &str, lost: u64) -> String {
    format!("the log is not written: {reason} ({} lost so far)", human::count(lost, "line"))
}

pub(super) fn stalled_disk(StalledFile { file, lasted }: &StalledFile) -> String {
    format!("the disk does not respond: {file} has waited for {}", human::span(*lasted))
}
