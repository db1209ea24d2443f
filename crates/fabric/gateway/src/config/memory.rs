//! The default limits that follow the memory of the machine or container.
//!
//! Together they take less than half of it, because each region also has a queue of its own, and the broker
//! is often on the same machine.

/// The largest default limit for messages from the broker that wait in the gateway, in bytes.
const INTAKE_BYTES_MAX: u64 = 256 << 20;
/// The most that all queues may hold beyond their own limits, in bytes. A gateway with a full intake and
/// one full queue then stays below 1 GiB.
const QUEUE_SPARE_BYTES_MAX: u64 = 512 << 20;
/// The most that all peers may send beyond their own windows, in bytes.
const WINDOW_SPARE_BYTES_MAX: u64 = 48 << 20;

/// The defaults for one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryDefaults {
    pub(super) intake_bytes: u64,
    /// See [`antiphon_core::Limits::queue_spare_bytes`].
    pub(super) queue_spare_bytes: u64,
    /// See [`antiphon_core::Limits::window_spare_bytes`].
    pub(super) window_spare_bytes: u64,
}

impl MemoryDefaults {
    /// Returns the defaults for so many bytes of memory, or for an unknown number if that is 0.
    pub(super) fn of(memory_bytes: u64) -> Self {
        let quarter = if memory_bytes == 0 { u64::MAX } else { memory_bytes / 4 };
        Self {
            intake_bytes: quarter.min(INTAKE_BYTES_MAX),
            queue_spare_bytes: (memory_bytes / 8).min(QUEUE_SPARE_BYTES_MAX),
            window_spare_bytes: (memory_bytes / 32).min(WINDOW_SPARE_BYTES_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_follow_the_memory_up_to_a_limit() {
        for (memory, intake, queue, window) in
            [(512, 128, 64, 16), (65_536, 256, 512, 48), (0, 256, 0, 0)]
        {
            let expected = MemoryDefaults {
                intake_bytes: intake << 20,
                queue_spare_bytes: queue << 20,
                window_spare_bytes: window << 20,
            };
            assert_eq!(MemoryDefaults::of(memory << 20), expected);
        }
    }
}
