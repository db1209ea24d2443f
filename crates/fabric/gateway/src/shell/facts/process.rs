//! The resources of the process, and their limits.

use std::fs;

use antiphon_admin::ProcessFacts;
use antiphon_host::memory;
use rustix::process::{Resource, getrlimit};

/// Reads the current values from `/proc` and the control group. Values that cannot be read are
/// 0.
pub(crate) fn process() -> ProcessFacts {
    let open = fs::read_dir("/proc/self/fd").map_or(0, |entries| entries.count() as u64);
    ProcessFacts {
        // The folder itself was open while it was read, so it does not count.
        open_files: open.saturating_sub(1),
        open_files_max: getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX),
        memory_bytes: memory::resident_bytes(),
        memory_bytes_max: memory::bytes_max(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_resources_and_limits_of_the_process_are_read() {
        let facts = process();
        assert!(facts.open_files >= 3 && facts.open_files <= facts.open_files_max, "{facts:?}");
        assert!(facts.memory_bytes > 1 << 20, "{facts:?}");
        assert!(facts.memory_bytes <= facts.memory_bytes_max, "{facts:?}");
    }
}
