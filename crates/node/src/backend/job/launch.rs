//! The start of programs. They continue to run if the request ends or the node stops.

use std::ffi::OsString;
use std::fs::File;
use std::io;
use std::os::unix::ffi::OsStrExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group, test_kill_process_group};
use tokio::process::{Child, Command};
use tokio::time::{sleep, timeout};

use super::User;
use crate::backend::UTF8_LOCALE;

const SHELL: &str = "/bin/sh";

/// The interval at which the node looks for remaining processes of a job that it stops.
const POLL: Duration = Duration::from_millis(20);

/// The search path for programs if the node has none.
const PATH: &str = "/usr/sbin:/usr/bin:/sbin:/bin";

/// A shell script that runs a program and records its exit code. `$0` is the folder of the job, and
/// the arguments are the program with its arguments.
///
/// The shell waits for the program instead of this process, so the exit code is recorded even if
/// the node is restarted in the meantime. The standard input of the shell is the locked file, which
/// stays locked until the shell ends.
///
/// - SIGTERM must end only the program. The shell catches the signal before it removes `starting`,
///   and [`terminate`](super::terminate) sends none while that file exists. After the program has
///   ended, the shell ignores the signal, so that `mv` ignores it too.
/// - The file `stopped` keeps the program from starting.
/// - The input may contain secrets, so its file is removed as soon as it is open.
/// - `exitcode` gets its name when it is complete.
/// - Processes of a program that was stopped may ignore SIGTERM, or take their time. The shell then
///   keeps the lock until the rest of its process group has ended, and remains the process by which
///   `terminate` finds that group. It records the exit code before that, because SIGKILL for the group
///   would lose it, and again afterwards, because the file's date is the time of the end.
/// - `rm`, `mv` and `sleep` have full paths, because the search path is that of the program.
const WRAPPER: &str = r#"
trap : TERM
(/bin/rm -f "$0/input" "$0/starting"; test ! -e "$0/stopped" || exit 143; exec "$@") \
    < "$0/input" > "$0/stdout" 2> "$0/stderr"
code=$?
trap '' TERM
record() { echo "$code" > "$0/exitcode.new" && /bin/mv "$0/exitcode.new" "$0/exitcode"; }
record
test -e "$0/stopped" || exit

is_in_group() {
    test "$1" != "/proc/$$" && read -r stat 2> /dev/null < "$1/stat" || return
    set -- ${stat##*) }
    test "$1" != Z && test "$3" = "$$"
}
waited=yes
while test "$waited"; do
    waited=
    for process in /proc/[0-9]*; do
        while is_in_group "$process"; do waited=yes; /bin/sleep 0.2 < /dev/null; done
    done
done
record
"#;

/// A program that is ready to start.
#[derive(Debug)]
pub(crate) struct Job {
    /// The folder, which has the files of [`write_files`](super::write_files).
    pub(crate) folder: PathBuf,
    pub(crate) lock: File,
    /// The program, followed by its arguments.
    pub(crate) program: Vec<OsString>,
    pub(crate) environment: Vec<(OsString, OsString)>,
    /// The user who runs the program, if it is not the node's own user.
    pub(crate) user: Option<User>,
}

/// A running program. It continues to run when this value is dropped.
#[derive(Debug)]
pub(crate) struct Running {
    shell: Child,
    /// The process group of the shell, the program and the processes that it starts.
    group: Option<Pid>,
}

impl Job {
    /// Starts the program. Must be called within a Tokio runtime.
    pub(crate) fn start(self) -> io::Result<Running> {
        let mut command = match &self.user {
            None => Command::new(SHELL),
            Some(user) => {
                let mut command = user.command(SHELL);
                let kept = std::env::vars_os().filter(|(name, _)| is_locale(name));
                command.env_clear().envs(kept);
                command
            }
        };
        command
            .arg("-c")
            .arg(WRAPPER)
            .arg(&self.folder)
            .args(&self.program)
            .env("PATH", node_path())
            .envs(default_locale())
            .envs(self.environment)
            .current_dir("/")
            .stdin(Stdio::from(self.lock))
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            // Signals that interrupt the node must not reach the program.
            .process_group(0)
            .kill_on_drop(false);
        let shell = command.spawn()?;
        let group = shell.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
        Ok(Running { shell, group })
    }
}

impl Running {
    /// Waits until the program has ended.
    pub(crate) async fn wait(&mut self) {
        // The result of the shell does not matter, because the program's exit code is in the folder
        // of the job.
        self.shell.wait().await.ok();
    }

    /// Waits until all processes of the job have ended, and kills those that remain after `grace`.
    /// Returns true if there were any.
    pub(crate) async fn kill_after(&mut self, grace: Duration) -> bool {
        let Some(group) = self.group else { return false };
        let ended = async {
            self.wait().await;
            // The id of a group is not reused while the group has a process.
            while test_kill_process_group(group).is_ok() {
                sleep(POLL).await;
            }
        };
        timeout(grace, ended).await.is_err() && kill_process_group(group, Signal::KILL).is_ok()
    }
}

/// Returns true for the arguments of the shell that runs the program in a folder. They are separated
/// by NUL characters. The script is not compared, because another release may have started it.
pub(super) fn is_job(arguments: &[u8], folder: &Path) -> bool {
    let mut arguments = arguments.split(|byte| *byte == 0);
    arguments.next() == Some(SHELL.as_bytes())
        && arguments.next() == Some(b"-c")
        && arguments.nth(1) == Some(folder.as_os_str().as_bytes())
}

/// Returns the search path for programs that the node uses.
pub(crate) fn node_path() -> OsString {
    std::env::var_os("PATH").unwrap_or_else(|| PATH.into())
}

fn is_locale(name: &OsString) -> bool {
    name.to_str().is_some_and(|name| name.starts_with("LC_") || name == "LANG")
}

/// Returns the variable that gives programs UTF-8 if the node was started without a locale, as services
/// often are. The variables `LC_*` take precedence over it.
fn default_locale() -> Option<(&'static str, &'static str)> {
    let language = std::env::var("LANG").unwrap_or_default();
    matches!(language.as_str(), "" | "C" | "POSIX").then_some(("LANG", UTF8_LOCALE))
}

#[cfg(test)]
mod tests {
    use std::io::Read as _;
    use std::os::unix::process::CommandExt as _;

    use super::*;
    use crate::backend::job::{Progress, new_folder, progress, terminate, write_files};

    /// Shell commands that print a line, and then wait until the standard input is closed.
    const PAUSE: &str = "echo; read -r line";

    /// Runs a program that exits with 3 under a variant of the wrapper, and stops the job when the
    /// script reaches [`PAUSE`]. Returns the progress after the shell has ended.
    fn stop_at_pause(script: &str) -> Progress {
        let folder = tempfile::tempdir().unwrap();
        drop(write_files(folder.path(), b"").unwrap());
        let mut shell = std::process::Command::new(SHELL);
        shell.args(["-c", script]).arg(folder.path()).args([SHELL, "-c", "exit 3"]);
        shell.stdin(Stdio::piped()).stdout(Stdio::piped()).process_group(0);
        let mut shell = shell.spawn().unwrap();
        shell.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();

        terminate(folder.path()).unwrap();

        // `wait` closes the standard input, which ends the pause.
        shell.wait().unwrap();
        progress(folder.path()).unwrap()
    }

    #[test]
    fn a_stop_before_the_shell_catches_sigterm_is_recorded() {
        let progress = stop_at_pause(&format!("{PAUSE}; {WRAPPER}"));
        assert!(matches!(progress, Progress::Ended { code: 143, .. }), "{progress:?}");
    }

    #[test]
    fn a_stop_while_the_exit_code_is_recorded_keeps_the_code() {
        let slow_mv = format!(r#"{SHELL} -c '{PAUSE}; /bin/mv "$@"' mv"#);
        let progress = stop_at_pause(&WRAPPER.replace("/bin/mv", &slow_mv));
        assert!(matches!(progress, Progress::Ended { code: 3, .. }), "{progress:?}");
    }

    #[tokio::test]
    async fn a_program_that_is_stopped_before_it_begins_never_begins() {
        let parent = tempfile::tempdir().unwrap();
        let folder = new_folder(parent.path()).unwrap();
        let lock = write_files(folder.path(), b"").unwrap();
        terminate(folder.path()).unwrap();
        let program = ["/bin/sh", "-c", "echo begun"].map(OsString::from).to_vec();
        let folder = folder.path().to_owned();
        let job =
            Job { folder: folder.clone(), lock, program, environment: Vec::new(), user: None };
        job.start().unwrap().wait().await;
        assert!(matches!(progress(&folder).unwrap(), Progress::Ended { code: 143, .. }));
        assert_eq!(std::fs::read_to_string(folder.join("stdout")).unwrap(), "");
    }

    #[tokio::test]
    async fn the_input_of_a_program_does_not_stay_on_the_disk() {
        let parent = tempfile::tempdir().unwrap();
        let folder = new_folder(parent.path()).unwrap();
        let lock = write_files(folder.path(), b"hunter2\n").unwrap();
        let folder = folder.path().to_owned();
        let program = ["/bin/sh", "-c", "cat; ls \"$1\"", "sh"].map(OsString::from).into_iter();
        let program = program.chain([folder.clone().into()]).collect();
        let job = Job { folder: folder.clone(), lock, program, environment: vec![], user: None };
        job.start().unwrap().wait().await;
        let output = std::fs::read_to_string(folder.join("stdout")).unwrap();
        assert_eq!(output, "hunter2\nlock\nstderr\nstdout\n");

        let lost = new_folder(parent.path()).unwrap();
        drop(write_files(lost.path(), b"hunter2\n").unwrap());
        assert_eq!(progress(lost.path()).unwrap(), Progress::Lost);
        assert!(!lost.path().join("input").exists());
    }
}
