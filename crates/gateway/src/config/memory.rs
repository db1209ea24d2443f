//! The default limits that follow the memory of the machine or container.
//!
//! Together they take three eighths of it at most, because the broker is often on the same machine.

/// The largest default limit for messages from the broker that wait in the gateway, in bytes.
const INTAKE_BYTES_MAX: u64 = 256 << 20;
/// The most that all queues may hold beyond their own limits, in bytes. A gateway with a full intake and
/// one full queue then stays below 1 GiB.
const SPARE_BYTES_MAX: u64 = 448 << 20;

/// The defaults for one machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct MemoryDefaults {
    pub(super) intake_bytes: u64,
    /// See [`antiphon_core::Limits::queue_spare_bytes`].
    pub(super) spare_bytes: u64,
}

impl MemoryDefaults {
    /// Returns the defaults for so many bytes of memory, or for an unknown number if that is 0.
    pub(super) fn of(memory_bytes: u64) -> Self {
        let quarter = if memory_bytes == 0 { u64::MAX } else { memory_bytes / 4 };
        Self {
            intake_bytes: quarter.min(INTAKE_BYTES_MAX),
            spare_bytes: (memory_bytes / 8).min(SPARE_BYTES_MAX),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn defaults_follow_the_memory_up_to_a_limit() {
        for (memory, intake, spare) in [(512, 128, 64), (65_536, 256, 448), (0, 256, 0)] {
            let expected = MemoryDefaults { intake_bytes: intake << 20, spare_bytes: spare << 20 };
            assert_eq!(MemoryDefaults::of(memory << 20), expected);
        }
    }
}
