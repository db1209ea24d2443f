//! Tests of the scripts that `antiphon completion` prints.

use std::{fs, process::Command};

use tempfile::TempDir;

/// Calls the function that the script has registered, as bash does at a tab after the arguments.
const PRESS_TAB: &str = r#"
source ./script
COMP_WORDS=(antiphon "$@") COMP_CWORD=$#
function=$(complete -p antiphon | sed 's/.*-F \([^ ]*\).*/\1/')
$function antiphon "${COMP_WORDS[COMP_CWORD]}" "${COMP_WORDS[COMP_CWORD - 1]}" 2>/dev/null
echo "${COMPREPLY[*]}"
"#;

fn script(shell: &str) -> String {
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    String::from_utf8(command.args(["completion", shell]).output().unwrap().stdout).unwrap()
}

/// A working directory whose only file is the script for bash.
struct Bash(TempDir);

impl Bash {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::write(folder.path().join("script"), script("bash")).unwrap();
        Self(folder)
    }

    fn offers(&self, typed: &str) -> String {
        let mut bash = Command::new("bash");
        bash.args(["-c", PRESS_TAB, "bash"]).args(typed.split(' ')).current_dir(self.0.path());
        let output = bash.output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }
}

#[test]
fn bash_offers_agents_and_then_their_actions() {
    let bash = Bash::new();
    for (typed, offered) in [
        ("req p", "package puppet"),
        ("req puppet ru", "runonce"),
        ("req service re", "restart"),
        ("req --job puppet --wait pu", "puppet"),
        ("req -C roles :: web --job = x puppet -I n1 dis", "disable"),
        ("req own_agent pu", ""),
        ("req puppet disable ena", ""),
        ("req puppet --stop", "--stop-at"),
        ("rou", "routes"),
    ] {
        assert_eq!(bash.offers(typed), offered, "{typed}");
    }
}

#[test]
fn bash_offers_files_only_for_paths() {
    let bash = Bash::new();
    for typed in ["req --job ", "req puppet enable --from-job ", "tasks run x --job ", "find -C "] {
        assert_eq!(bash.offers(typed), "", "{typed}");
    }
    for typed in ["req --nodes ", "req --except ", "config new --ca "] {
        assert_eq!(bash.offers(typed), "script", "{typed}");
    }
}

#[test]
fn zsh_and_fish_know_the_actions_and_that_a_job_is_not_a_file() {
    for (shell, option, ending) in
        [("zsh", "'--job=", ":NAME:' \\"), ("fish", " -l job ", " -r -f")]
    {
        let script = script(shell);
        assert!(script.contains(" runonce") && script.contains(" rpcutil "), "{shell}");
        let lines: Vec<&str> = script.lines().filter(|line| line.contains(option)).collect();
        assert!(!lines.is_empty() && lines.iter().all(|line| line.ends_with(ending)), "{lines:?}");
    }
}

#[test]
fn zsh_completes_options_after_an_action() {
    let script = script("zsh");
    assert!(script.contains("\n'*:inputs -- The action") && !script.contains("'*::"));
    assert!(script.contains("inputs, as name=value:()' \\\n"));
    assert!(script.contains("\"*::: :->jobs\""));
}
