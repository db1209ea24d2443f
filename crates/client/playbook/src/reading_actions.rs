//! The actions that only read.

/// The built-in actions that change nothing, by agent. No action of `rpcutil` changes anything either.
const READING: [(&str, &[&str]); 6] = [
    ("bolt_tasks", &["task_status"]),
    ("choria_util", &["info", "machine_state", "machine_states"]),
    (
        "package",
        &[
            "apt_checkupdates",
            "checkupdates",
            "count",
            "md5",
            "search",
            "status",
            "yum_checkupdates",
        ],
    ),
    ("puppet", &["last_run_summary", "status"]),
    ("service", &["status"]),
    ("shell", &["list", "status", "statuses"]),
];

/// Returns true for the built-in actions that a node can run twice without harm.
pub fn changes_nothing(agent: &str, action: &str) -> bool {
    agent == "rpcutil"
        || READING.iter().any(|(known, actions)| *known == agent && actions.contains(&action))
}
