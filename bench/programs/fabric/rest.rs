//! The memory and CPU time of an idle gateway with many peers.

use std::{path::Path, time::Duration};

use antiphon_lab::{Lab, Options};
use serde_json::{Value, json};

use crate::process::Watched;

/// The time after which the gateways have released the buffers that they needed to start.
const REST: Duration = Duration::from_secs(15);
/// The length of a measuring period. All gateways share this machine. They are idle once they use
/// as much CPU time in one period as in the one before, and leave half of the machine unused.
const STRETCH: Duration = Duration::from_secs(10);
/// The share of the time before that counts as equal, because of noise.
const NO_LESS: f64 = 0.9;
/// The most periods to wait.
const STRETCHES_MAX: u32 = 18;

/// Starts `members` gateways and one more, in regions of at most four, and returns the memory and
/// CPU time that they use.
pub(crate) async fn measure(program: &Path, members: usize) -> Value {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut options = Options::new(&folder.path().join("lab"), program);
    options.regions = (members + 1).div_ceil(4);
    options.gateways = 4;
    options.nodes = 0;
    let lab = Lab::up(&options, std::sync::Arc::new(())).await.expect("a lab");
    let gateways = lab.regions().iter().flat_map(antiphon_lab::Region::gateways);
    let gateways: Vec<Watched> = gateways
        .map(|gateway| gateway.process().pid().expect("the process runs"))
        .map(|pid| Watched { pid, is_gateway: true })
        .collect();
    tokio::time::sleep(REST).await;
    let (cpu, stretches) = come_to_rest(&gateways).await;
    let mut all: Vec<f64> = gateways.iter().map(Watched::resident_mib).collect();
    all.sort_by(f64::total_cmp);
    json!({
        "gateways": all.len(),
        "links_of_each": all.len() - 1,
        "resident_mib": { "median": all[all.len() / 2], "most": all.last() },
        "cpu_ms_a_second": cpu / STRETCH.as_secs_f64() / all.len() as f64 * 1000.0,
        "after_s": (REST + STRETCH * stretches).as_secs(),
    })
}

/// Returns the run whose gateways have the median memory, with the memory of every run added.
pub(crate) fn median(runs: &[Value]) -> Value {
    let memory = |run: &Value| run["resident_mib"]["median"].as_f64().expect("a figure");
    let mut sorted = runs.to_vec();
    sorted.sort_by(|first, second| memory(first).total_cmp(&memory(second)));
    let mut median = sorted.swap_remove(runs.len() / 2);
    median["resident_mib"]["median_of_each_run"] = runs.iter().map(memory).collect();
    median
}

/// Waits until the gateways are idle. Returns the CPU seconds of all in the last period, and its
/// number.
async fn come_to_rest(gateways: &[Watched]) -> (f64, u32) {
    let cpus = std::thread::available_parallelism().map_or(1, std::num::NonZero::get);
    let idle_max = STRETCH.as_secs_f64() * cpus as f64 / 2.0;
    let mut before = f64::INFINITY;
    for stretch in 1..STRETCHES_MAX {
        let used = work(gateways).await;
        if used >= before * NO_LESS && used < idle_max {
            return (used, stretch);
        }
        before = used;
    }
    (work(gateways).await, STRETCHES_MAX)
}

/// Returns the CPU seconds that all gateways use in one period.
async fn work(gateways: &[Watched]) -> f64 {
    let all = || gateways.iter().map(Watched::cpu).sum::<f64>();
    let before = all();
    tokio::time::sleep(STRETCH).await;
    all() - before
}
