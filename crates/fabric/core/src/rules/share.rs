//! Limits that all regions have in common, shared so that no region can use them up alone.

/// Returns true if a region has used up its share of a limit: a quarter, once half of the limit is
/// in use. The rest is for other regions. `of_region` returns how much the region uses.
pub(crate) fn is_used_up(limit: usize, used: usize, of_region: impl FnOnce() -> usize) -> bool {
    used >= limit / 2 && of_region() >= limit / 4
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_region_can_use_half_of_an_unused_limit_and_then_a_quarter() {
        let added = |mut used: usize| {
            let before = used;
            while !is_used_up(100, used, || used - before) {
                used += 1;
            }
            used - before
        };
        assert_eq!([0, 10, 50, 75].map(added), [50, 40, 25, 25]);
    }
}
