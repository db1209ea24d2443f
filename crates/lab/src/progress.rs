//! Reports the progress of starting a lab.

use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};

/// A receiver of progress reports. By default, the methods do nothing, and `()` ignores all
/// reports.
pub trait Progress: Send + Sync {
    /// Reports that a stage of `total` equal parts begins and the previous stage has ended.
    fn begin(&self, _stage: &str, _total: usize) {}

    /// Reports how many parts of the stage are done.
    fn done(&self, _parts: usize) {}

    /// Reports that the last stage has ended.
    fn end(&self) {}
}

impl Progress for () {}

/// Progress reports for users, on standard error: a progress bar on a terminal, otherwise one line
/// per stage.
#[derive(Debug)]
pub struct Terminal {
    bar: ProgressBar,
}

impl Default for Terminal {
    /// Creates a value that shows nothing until the first stage begins.
    fn default() -> Self {
        let style = ProgressStyle::with_template("{spinner} {msg} {pos}/{len} {wide_bar}")
            .expect("the template is well formed");
        Self { bar: ProgressBar::new(0).with_style(style) }
    }
}

impl Progress for Terminal {
    fn begin(&self, stage: &str, total: usize) {
        /// Interval between updates, short enough for a smooth spinner.
        const REDRAW: Duration = Duration::from_millis(100);
        if self.bar.is_hidden() {
            match total {
                1 => eprintln!("{stage}"),
                _ => eprintln!("{stage} ({total})"),
            }
            return;
        }
        self.bar.set_length(u64::try_from(total).unwrap_or(u64::MAX));
        self.bar.set_position(0);
        self.bar.set_message(stage.to_owned());
        self.bar.enable_steady_tick(REDRAW);
    }

    fn done(&self, parts: usize) {
        self.bar.set_position(u64::try_from(parts).unwrap_or(u64::MAX));
    }

    fn end(&self) {
        self.bar.finish_and_clear();
    }
}
