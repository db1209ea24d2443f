//! The differences between text for a terminal and text for a pipe.

use std::borrow::Cow;

use antiphon_output::screen::Screen;

use super::style::Style;
use crate::environment::Terminal;

/// The way in which results are shown. A [`Style`] converts to the layout for a pipe.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layout {
    pub(crate) style: Style,
    /// The terminal that shows the text, among the client's own messages. `None` for a pipe.
    pub(crate) terminal: Option<Terminal>,
}

impl Layout {
    /// Returns the screen for tables. They fit a terminal, and are not wrapped in a pipe.
    pub(crate) fn screen(self) -> Screen {
        let width = self.terminal.and_then(|terminal| terminal.columns.try_into().ok());
        Screen { width, ..self.style.screen() }
    }

    /// At a terminal, indents each line of `text` after the first, so that none can pass for a message
    /// of the client. In a pipe, the text stays as it is for the programs that read it.
    pub(super) fn indent(self, text: &str, width: usize) -> Cow<'_, str> {
        if self.terminal.is_none() || !text.contains('\n') {
            return Cow::Borrowed(text);
        }
        Cow::Owned(text.trim_end_matches('\n').replace('\n', &format!("\n{:width$}", "")))
    }
}

impl From<Style> for Layout {
    fn from(style: Style) -> Self {
        Self { style, terminal: None }
    }
}
