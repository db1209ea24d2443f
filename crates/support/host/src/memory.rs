//! The memory of this process, and its limit.

use std::{fs, path::Path};

/// Returns the bytes that the process has in memory, or 0 if that is unknown.
#[must_use]
pub fn resident_bytes() -> u64 {
    kibibytes("/proc/self/status", "VmRSS:")
}

/// Returns the limit of the control group, else the memory of the machine, or 0 if both are unknown.
#[must_use]
pub fn bytes_max() -> u64 {
    let machine = kibibytes("/proc/meminfo", "MemTotal:");
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    match group_limit(Path::new("/sys/fs/cgroup"), &groups) {
        Some(limit) if machine > 0 => limit.min(machine),
        Some(limit) => limit,
        None => machine,
    }
}

/// Returns the memory limit of our control group, if it has one: `memory.max` or `memory.high` of
/// cgroup v2, or `memory.limit_in_bytes` of v1.
///
/// `groups` is the content of `/proc/self/cgroup` (cgroups(7));
/// `root` is where the groups are mounted. A container may see its group's name on the host there,
/// although the group is mounted as the root.
fn group_limit(root: &Path, groups: &str) -> Option<u64> {
    let limits = groups.lines().filter_map(|line| {
        let (controllers, group) = line.split_once(':')?.1.split_once(':')?;
        let (top, files): (_, &[&str]) = match controllers {
            // Above systemd's `MemoryHigh=`, the kernel slows the process down until it nearly stops.
            "" => (root.to_owned(), &["memory.max", "memory.high"]),
            _ if controllers.split(',').any(|controller| controller == "memory") => {
                (root.join("memory"), &["memory.limit_in_bytes"])
            }
            _ => return None,
        };
        let own = top.join(group.trim_start_matches('/'));
        let read = |file| fs::read_to_string(file).ok()?.trim().parse().ok();
        // The limit of an enclosing group, such as a slice of systemd, applies too.
        let folders = own.ancestors().take_while(|folder| folder.starts_with(&top));
        folders.flat_map(|folder| files.iter().map(|file| folder.join(file))).filter_map(read).min()
    });
    limits.min()
}

/// Returns the number in a line `KEY: N kB` of a file, in bytes.
fn kibibytes(file: &str, key: &str) -> u64 {
    let text = fs::read_to_string(file).unwrap_or_default();
    let line = text.lines().find_map(|line| line.strip_prefix(key));
    let number = line.and_then(|rest| rest.split_whitespace().next());
    number.and_then(|number| number.parse::<u64>().ok()).unwrap_or(0).saturating_mul(1024)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_limit_is_that_of_the_control_group_in_either_version() {
        let root = tempfile::tempdir().unwrap();
        let write = |file: &str, text: &str| {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        };
        let limit = |groups: &str| group_limit(root.path(), groups);
        assert_eq!(limit("4:memory:/pod\n0::/\n"), None);
        write("memory/memory.limit_in_bytes", "1073741824\n");
        assert_eq!(limit("5:devices:/pod\n4:cpu,memory:/kubepods/pod\n0::/\n"), Some(1 << 30));
        write("memory/pod/memory.limit_in_bytes", "4096\n");
        assert_eq!(limit("4:memory:/pod\n"), Some(4096));
        write("unit/memory.max", "max\n");
        assert_eq!(limit("0::/unit\n"), None);
        write("unit/memory.max", "2048\n");
        assert_eq!(limit("0::/unit\n"), Some(2048));
        write("unit/inner/memory.max", "max\n");
        assert_eq!(limit("0::/unit/inner\n"), Some(2048));
        write("unit/memory.high", "1024\n");
        assert_eq!(limit("0::/unit/inner\n"), Some(1024));
    }
}
