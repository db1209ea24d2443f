//! Figures of a process, from `/proc`.

use std::fs;

/// The clock ticks a second in `/proc`, the same on all usual Linux systems.
const TICKS: f64 = 100.0;

/// A process between client and nodes.
#[derive(Clone, Debug)]
pub(crate) struct Watched {
    pub(crate) pid: u32,
    pub(crate) is_gateway: bool,
}

impl Watched {
    /// Returns the CPU seconds used so far, in user and kernel mode.
    pub(crate) fn cpu(&self) -> f64 {
        let text =
            fs::read_to_string(format!("/proc/{}/stat", self.pid)).expect("the process runs");
        let rest = text.rsplit_once(')').expect("a name in brackets").1;
        let fields: Vec<&str> = rest.split_whitespace().collect();
        let ticks = |index: usize| fields[index].parse::<f64>().expect("a number");
        (ticks(11) + ticks(12)) / TICKS
    }

    /// Resets the peak of the process's memory.
    pub(crate) fn forget_peak(&self) {
        fs::write(format!("/proc/{}/clear_refs", self.pid), "5").expect("our own process");
    }

    /// Returns the peak of the resident memory since the last reset, in MiB.
    pub(crate) fn peak_mib(&self) -> f64 {
        mib(self.pid, "VmHWM")
    }

    /// Returns the resident memory, in MiB.
    pub(crate) fn resident_mib(&self) -> f64 {
        mib(self.pid, "VmRSS")
    }
}

fn mib(pid: u32, key: &str) -> f64 {
    antiphon_tests::memory_kib(pid, key) as f64 / 1024.0
}
