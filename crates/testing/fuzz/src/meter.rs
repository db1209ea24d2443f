//! The limits on the CPU time and the memory that an input may cost.

use std::{alloc::System, time::Duration};

use rustix::time::{ClockId, clock_gettime};
use stats_alloc::{INSTRUMENTED_SYSTEM, Region, StatsAlloc};

#[global_allocator]
static ALLOCATOR: &StatsAlloc<System> = &INSTRUMENTED_SYSTEM;

/// The bytes that any input may allocate, and those for each of its bytes. Memory that is freed
/// again counts too, so this also limits repeated copying.
const ALLOCATED_BASE: usize = 1 << 20;
const ALLOCATED_PER_BYTE: usize = 256;
/// The CPU time that any input may take in an optimised build, and that for each of its bytes.
const CPU_BASE: Duration = Duration::from_millis(20);
const CPU_PER_BYTE: Duration = Duration::from_micros(2);
/// The number of runs that must all be too slow, because other processes can slow down one.
const ATTEMPTS: usize = 3;

/// The limits for one build. Allocations of all threads count, so only one target may run at a time.
#[derive(Clone, Copy, Debug)]
pub struct Meter {
    slowdown: u32,
}

impl Meter {
    /// The limits for an optimised build with the fuzzer's instrumentation.
    pub const OPTIMISED: Self = Self { slowdown: 1 };
    /// The limits for the build of the tests.
    pub const UNOPTIMISED: Self = Self { slowdown: 20 };

    /// Runs code that reads an input of this size, and returns its result.
    ///
    /// # Panics
    /// If the code exceeds a limit.
    pub fn measure<T>(self, bytes: usize, read: impl Fn() -> T) -> T {
        let allocated_max = ALLOCATED_BASE + ALLOCATED_PER_BYTE * bytes;
        let cpu_max = (CPU_BASE + CPU_PER_BYTE * u32::try_from(bytes).unwrap()) * self.slowdown;
        let mut least = Duration::MAX;
        for _ in 0..ATTEMPTS {
            let (memory, start) = (Region::new(ALLOCATOR), cpu_time());
            let result = read();
            let (allocated, cpu) = (memory.change().bytes_allocated, cpu_time() - start);
            assert!(
                allocated <= allocated_max,
                "{bytes} bytes of input allocated {allocated} bytes; the limit is {allocated_max}"
            );
            if cpu <= cpu_max {
                return result;
            }
            least = least.min(cpu);
        }
        panic!("{bytes} bytes of input took {least:?} of CPU time; the limit is {cpu_max:?}")
    }
}

fn cpu_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap()
}
