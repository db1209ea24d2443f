//! The input and output of a command, and its interruption by the user.

pub(crate) mod signals;

use std::io::{self, IsTerminal as _, Read, Write};

use antiphon_output::screen::StandardOutput;
use antiphon_text::Text;
use tokio_util::sync::CancellationToken;

use crate::report::render::Style;
use crate::text::message_line;

/// The maximum size of a text on standard input, in bytes.
const INPUT_BYTES_MAX: u64 = 16 << 20;

/// The input and output of one command, and its stop signal.
pub struct Console {
    /// The stream for results.
    pub out: Box<dyn Write + Send>,
    /// The stream for messages.
    pub err: Box<dyn Write + Send>,
    /// The stream from which a list of nodes can be read.
    pub input: Box<dyn Read + Send>,
    /// The style of the results.
    pub style: Style,
    /// True if a progress bar is drawn. It always goes to the standard error of the process.
    pub progress: bool,
    /// Cancelled when the user interrupts the command.
    pub stop: CancellationToken,
    /// True if the next command in a pipe may expect a JSON result, and nothing has been printed yet.
    pub owes_result: bool,
}

impl Console {
    /// Returns a console on the standard streams of the process. The first Ctrl-C, SIGTERM or SIGHUP
    /// cancels [`stop`](Self::stop), and a second Ctrl-C or SIGTERM exits the process.
    ///
    /// Must be called inside a Tokio runtime.
    pub fn of_process() -> Self {
        let stop = CancellationToken::new();
        signals::cancel_on_signal(stop.clone());
        let plain = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
        let coloured = io::stdout().is_terminal() && !plain;
        Self {
            out: Box::new(StandardOutput::default()),
            err: Box::new(io::stderr()),
            input: Box::new(signals::StandardInput),
            style: if coloured { Style::Colour } else { Style::Plain },
            progress: io::stderr().is_terminal(),
            stop,
            owes_result: false,
        }
    }

    /// Writes results and flushes the stream.
    pub fn print(&mut self, text: &str) -> io::Result<()> {
        self.owes_result &= text.is_empty();
        self.out.write_all(text.as_bytes())?;
        self.out.flush()
    }

    /// Writes one message on one line, without characters that could control the terminal. Ignores
    /// errors, because a closed standard error is no reason to stop.
    pub(crate) fn say(&mut self, text: &str) {
        writeln!(self.err, "{}", message_line(text)).ok();
    }

    /// Writes one warning.
    pub(crate) fn warn(&mut self, text: &str) {
        self.say(&format!("warning: {text}"));
    }

    /// Reads the whole input, in any supported encoding.
    pub(crate) fn read_input(&mut self) -> io::Result<String> {
        let mut bytes = Vec::new();
        (&mut self.input).take(INPUT_BYTES_MAX + 1).read_to_end(&mut bytes)?;
        if bytes.len() as u64 > INPUT_BYTES_MAX {
            let problem = format!("it has more than {} MiB; use a file", INPUT_BYTES_MAX >> 20);
            return Err(io::Error::new(io::ErrorKind::FileTooLarge, problem));
        }
        Ok(Text::parse(&bytes)?.content)
    }
}
