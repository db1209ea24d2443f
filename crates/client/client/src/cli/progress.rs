//! The progress bar that shows how many nodes have answered.

use indicatif::{ProgressBar, ProgressStyle};

use super::CommandError;
use crate::cli::console::Console;
use crate::connection::client::Client;
use crate::replies::results::Results;
use crate::run::rpc::{Call, Progress, Recipients, call_on};

/// Runs an action. Shows a progress bar if `wanted`, and prints warnings as they occur.
pub(super) async fn call_with_bar(
    client: &mut Client,
    request: &Call<'_>,
    wanted: bool,
    console: &mut Console,
) -> Result<Results, CommandError> {
    call_with_bar_on(Recipients::Awaited, client, request, wanted, console).await
}

/// Does the same as [`call_with_bar`], on nodes that may not have shown their regions.
pub(super) async fn call_with_bar_on(
    recipients: Recipients,
    client: &mut Client,
    request: &Call<'_>,
    wanted: bool,
    console: &mut Console,
) -> Result<Results, CommandError> {
    let template = "{pos} / {len}  {elapsed:>4} [{bar:50}] {percent:>3}%";
    let bar = new_bar(template, request.nodes.map_or(1, <[_]>::len), wanted, console);
    bar.tick();
    let results = call_on(recipients, client, request, &mut |progress| match progress {
        Progress::Answer(stats) => {
            bar.set_position((stats.discovered - stats.no_responses.len()) as u64);
        }
        Progress::Trouble(trouble) => bar.suspend(|| console.warn(trouble)),
    })
    .await;
    // The last state of the bar stays on the screen, unless the closing lines of a job replace it.
    if client.job.is_named_by_job_option() {
        bar.finish_and_clear();
    } else {
        bar.abandon();
    }
    Ok(results?)
}

/// Creates a progress bar for `nodes`. It is hidden if it is not wanted, or if standard error is
/// not a terminal.
pub(super) fn new_bar(
    template: &str,
    nodes: usize,
    wanted: bool,
    console: &Console,
) -> ProgressBar {
    if !wanted || !console.progress {
        return ProgressBar::hidden();
    }
    let style = ProgressStyle::with_template(template).expect("the template is well formed");
    ProgressBar::new(nodes as u64).with_style(style.progress_chars("=> "))
}
