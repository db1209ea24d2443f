//! Metrics for the resources of the process, with the names that Prometheus' own client libraries
//! use.

use antiphon_admin::Report;

use super::page::Page;

/// Adds the metrics. Unknown values are left out, because 0 would look like a measured value.
pub(super) fn show(page: &mut Page, report: &Report) {
    let (process, settings) = (&report.daemon.process, &report.daemon.settings);
    let started = report.at.saturating_sub(report.daemon.uptime).as_secs_f64();
    page.process("start_time_seconds", "Start time, in seconds since 1970", started);
    for (name, help, value) in [
        ("open_fds", "Open files, including sockets", process.open_files),
        ("max_fds", "Limit for open files", process.open_files_max),
        ("resident_memory_bytes", "Resident memory", process.memory_bytes),
    ] {
        if value > 0 {
            page.process(name, help, value as f64);
        }
    }
    if process.memory_bytes_max > 0 {
        let help = "Memory limit of the control group, else the memory of the machine";
        page.single("memory_limit_bytes", help, process.memory_bytes_max as f64);
    }
    let help = "Log lines that standard error did not accept";
    page.total("log_lines_lost", help, report.daemon.host.log_lines_lost);
    let help = "Limit for the bytes that wait for one region";
    page.single(
        "queue_limit_bytes",
        help,
        settings.longest_queue_limit(&report.core.queues) as f64,
    );
}
