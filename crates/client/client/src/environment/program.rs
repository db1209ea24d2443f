//! Runs programs on this host, without a shell.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::time::Duration;

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::process::Command;

/// The words before a line of standard output in a failure, by which jobs and reports find and omit it.
const BEFORE_STANDARD_OUTPUT: &str = ", after printing: ";

/// A program with its arguments.
pub(crate) struct Program<'a> {
    /// The program, followed by its arguments.
    pub(crate) words: &'a [String],
    /// The folder in which it runs.
    pub(crate) folder: &'a Path,
    /// The environment variables of the program.
    pub(crate) variables: Variables<'a>,
    /// The limit in bytes for each of its outputs.
    pub(crate) output_bytes_max: u64,
}

/// The environment variables of a program.
pub(crate) enum Variables<'a> {
    /// Those of this process, and these.
    More(&'a BTreeMap<String, String>),
    /// Only these.
    Only(Vec<(&'static str, OsString)>),
}

/// The result of a program that ended.
pub(crate) struct Output {
    status: ExitStatus,
    pub(crate) stdout: Printed,
    pub(crate) stderr: Printed,
}

/// The beginning of an output.
#[derive(Default)]
pub(crate) struct Printed {
    pub(crate) bytes: Vec<u8>,
    /// True if the output was longer than the limit.
    pub(crate) is_cut: bool,
}

impl Program<'_> {
    /// Runs the program to its end, and returns what it printed.
    ///
    /// # Errors
    /// Returns the errors of [`run`](Self::run), and a message with the last line that the program
    /// printed if it fails.
    pub(crate) async fn succeed(&self, timeout: Duration) -> Result<Output, String> {
        let output = self.run(timeout).await?;
        let name = self.words.first().map_or("", String::as_str);
        match output.failure() {
            Some(failure) => Err(format!("{name} failed: {failure}")),
            None => Ok(output),
        }
    }

    /// Runs the program to its end, whether it succeeds or not. After `timeout`, or if the future is
    /// dropped, the program and those that it started are killed.
    pub(crate) async fn run(&self, timeout: Duration) -> Result<Output, String> {
        let (first, arguments) = self.words.split_first().ok_or("no program is specified")?;
        let mut command = Command::new(first);
        match &self.variables {
            Variables::More(variables) => command.envs(*variables),
            Variables::Only(variables) => command.env_clear().envs(variables.iter().cloned()),
        };
        let mut child = command
            .args(arguments)
            .current_dir(self.folder)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // In its own process group, the program does not receive Ctrl-C and can finish.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(|error| format!("cannot run {first}: {error}"))?;
        let mut group = Group::of(child.id());
        let (out, err) = (child.stdout.take(), child.stderr.take());
        let (mut stdout, mut stderr) = (Printed::default(), Printed::default());
        let limit = self.output_bytes_max;
        let ended = async {
            let (out, err) = (stdout.read(out, limit), stderr.read(err, limit));
            let ((), (), status) = tokio::join!(out, err, child.wait());
            status
        };
        let Ok(status) = tokio::time::timeout(timeout, ended).await else {
            let late = format!("{first} did not end within {timeout:?}");
            return Err(with_last_line(late, &stderr, &stdout));
        };
        group.0 = None;
        let status = status.map_err(|error| format!("{first}: {error}"))?;
        Ok(Output { status, stdout, stderr })
    }
}

impl Output {
    /// Returns a description of the failure, with the last line that the program printed. `None` if
    /// the program succeeded.
    pub(crate) fn failure(&self) -> Option<String> {
        let how = match self.status.code() {
            Some(0) => return None,
            Some(code) => format!("exit code {code}"),
            None => self.status.to_string(),
        };
        Some(with_last_line(how, &self.stderr, &self.stdout))
    }
}

impl Printed {
    /// Returns the output as text, without white space at its end.
    pub(crate) fn text(&self) -> String {
        String::from_utf8_lossy(&self.bytes).trim_end().to_owned()
    }

    /// Reads the beginning of a program's output. Reads the rest too, because the program would
    /// otherwise block.
    async fn read(&mut self, stream: Option<impl AsyncRead + Unpin>, bytes_max: u64) {
        let Some(mut stream) = stream else { return };
        // An output that cannot be read is treated as empty.
        (&mut stream).take(bytes_max).read_to_end(&mut self.bytes).await.ok();
        let rest = tokio::io::copy(&mut stream, &mut tokio::io::sink()).await;
        self.is_cut = rest.is_ok_and(|rest| rest > 0);
    }

    /// Returns the last line with text.
    fn last_line(&self) -> Option<String> {
        self.text().lines().next_back().map(|line| line.trim().to_owned())
    }
}

/// The process group of a running program, which ends when this value is dropped.
struct Group(Option<Pid>);

impl Group {
    fn of(id: Option<u32>) -> Self {
        Self(id.and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)))
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if let Some(group) = self.0 {
            // It may have ended by itself.
            kill_process_group(group, Signal::KILL).ok();
        }
    }
}

/// Adds the last line that a program printed to a description of its failure.
fn with_last_line(failure: String, stderr: &Printed, stdout: &Printed) -> String {
    match (stderr.last_line(), stdout.last_line()) {
        (Some(line), _) => format!("{failure}: {line}"),
        (None, Some(line)) => format!("{failure}{BEFORE_STANDARD_OUTPUT}{line}"),
        (None, None) => failure,
    }
}

/// Returns a text that ends with the failure of a program, without any line of its standard output.
pub(crate) fn without_standard_output(text: &str) -> &str {
    text.split_once(BEFORE_STANDARD_OUTPUT).map_or(text, |(failure, _)| failure)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(words: &[String]) -> Program<'_> {
        let variables = Variables::Only(vec![("PATH", std::env::var_os("PATH").unwrap())]);
        Program { words, folder: Path::new("/"), variables, output_bytes_max: 10 }
    }

    fn shell(script: &str) -> Vec<String> {
        ["sh", "-c", script].map(str::to_owned).to_vec()
    }

    #[tokio::test]
    async fn a_program_that_fails_is_named_with_its_last_line() {
        for (script, message) in [
            ("echo a; echo b >&2; exit 3", "sh failed: exit code 3: b"),
            ("printf 'a\\nb\\n'; exit 1", "sh failed: exit code 1, after printing: b"),
            ("exit 1", "sh failed: exit code 1"),
        ] {
            let words = shell(script);
            let failed = program(&words).succeed(Duration::from_secs(60)).await;
            assert_eq!(failed.err().as_deref(), Some(message));
        }
        let missing = ["/nonexistent/program".to_owned()];
        let failed = program(&missing).succeed(Duration::from_secs(60)).await.err().unwrap();
        assert!(failed.starts_with("cannot run /nonexistent/program: "), "{failed}");
    }

    #[tokio::test]
    async fn a_program_has_limited_time() {
        let words = ["sleep", "1000"].map(str::to_owned);
        let failed = program(&words).succeed(Duration::from_millis(10)).await.err();
        assert_eq!(failed.as_deref(), Some("sleep did not end within 10ms"));
    }

    #[tokio::test]
    async fn a_program_that_is_not_needed_ends_with_all_that_it_started() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("id");
        let path = file.display();
        let words =
            shell(&format!("sleep 1000 & echo $! > {path}.new; mv {path}.new {path}; wait"));
        let program = program(&words);
        tokio::select! {
            _ = program.run(Duration::MAX) => panic!("it waits"),
            () = until(|| file.exists()) => {}
        }
        let id = std::fs::read_to_string(&file).unwrap();
        let state = || std::fs::read_to_string(format!("/proc/{}/stat", id.trim()));
        until(|| state().map_or(true, |state| state.contains(") Z "))).await;
    }

    async fn until(holds: impl Fn() -> bool) {
        let wait = async {
            while !holds() {
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), wait).await.unwrap();
    }

    #[tokio::test]
    async fn a_long_output_is_cut() {
        let words = shell("printf 0123456789abc");
        let output = program(&words).succeed(Duration::from_secs(60)).await.ok().unwrap();
        assert_eq!((output.stdout.text().as_str(), output.stdout.is_cut), ("0123456789", true));
    }
}
