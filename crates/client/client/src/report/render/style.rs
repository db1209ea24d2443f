//! The colours of the output.

use antiphon_output::screen::Screen;

/// The choice between plain and coloured text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Style {
    /// No escape sequences.
    #[default]
    Plain,
    /// With ANSI colours, for terminals.
    Colour,
}

impl Style {
    /// Returns the screen for tables in this style. Their rows are not wrapped.
    pub(crate) fn screen(self) -> Screen {
        Screen { width: None, colour: self == Self::Colour }
    }

    pub(super) fn red(self, text: &str) -> String {
        self.paint("31", text)
    }

    pub(super) fn yellow(self, text: &str) -> String {
        self.paint("33", text)
    }

    pub(super) fn green(self, text: &str) -> String {
        self.paint("32", text)
    }

    pub(super) fn bright(self, text: &str) -> String {
        self.paint("97", text)
    }

    fn paint(self, code: &str, text: &str) -> String {
        match self {
            Self::Plain => text.to_owned(),
            Self::Colour if text.is_empty() => String::new(),
            Self::Colour => format!("\u{1b}[{code}m{text}\u{1b}[0m"),
        }
    }
}
