//! The user's terminal during a login.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, Write},
    thread,
};

use rustix::{
    process::getpgrp,
    termios::{LocalModes, OptionalActions, Termios, tcgetattr, tcgetpgrp, tcsetattr},
};
use tokio::sync::oneshot;

/// The controlling terminal. If a prompt has left its echo off, dropping this value restores it.
pub(super) struct Terminal {
    device: File,
    original: Termios,
}

impl Terminal {
    /// Returns `None` if the process has no terminal, or runs in its background.
    pub(super) fn open() -> Option<Self> {
        let device = File::options().read(true).write(true).open("/dev/tty").ok()?;
        let original = tcgetattr(&device).ok()?;
        (tcgetpgrp(&device) == Ok(getpgrp())).then(|| Self { device, original })
    }

    /// Reads a line without echo. The result includes the line break.
    pub(super) async fn read_password(&self, prompt: &str) -> io::Result<Vec<u8>> {
        let mut hidden = self.original.clone();
        hidden.local_modes.remove(LocalModes::ECHO);
        tcsetattr(&self.device, OptionalActions::Flush, &hidden)?;
        (&self.device).write_all(prompt.as_bytes())?;
        let mut device = BufReader::new(self.device.try_clone()?);
        let (sender, typed) = oneshot::channel();
        // Not `spawn_blocking`: after Ctrl-C, the runtime would wait for the read.
        thread::Builder::new().spawn(move || {
            let mut line = Vec::new();
            sender.send(device.read_until(b'\n', &mut line).map(|_| line)).ok();
        })?;
        let line = typed.await.map_err(io::Error::other)??;
        self.restore()?;
        if line.ends_with(b"\n") { Ok(line) } else { Err(io::Error::other("no password given")) }
    }

    /// Restores the settings. Discards a half-typed password, which the shell would otherwise read.
    fn restore(&self) -> io::Result<()> {
        tcsetattr(&self.device, OptionalActions::Flush, &self.original)?;
        (&self.device).write_all(b"\n")
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // A pager in the same pipeline turns off line editing too. Its settings must stay.
        let is_at_prompt = |settings: &Termios| {
            settings.local_modes & (LocalModes::ECHO | LocalModes::ICANON) == LocalModes::ICANON
        };
        if !is_at_prompt(&self.original)
            && tcgetattr(&self.device).is_ok_and(|now| is_at_prompt(&now))
        {
            self.restore().ok();
        }
    }
}
