//! `antiphon top`: handles the terminal for [`crate::top`].

use std::{io::IsTerminal, panic, process, thread, time::Duration};

use anyhow::anyhow;
use ratatui::{
    DefaultTerminal,
    crossterm::event::{self, Event, KeyEvent, KeyEventKind},
};
use tokio::{
    signal::unix::{SignalKind, signal},
    sync::mpsc,
    time::{MissedTickBehavior, interval},
};

use crate::command::runtime;
use crate::{
    Exit, Failure,
    output::screen::Screen,
    source::{
        admin::{AdminArgs, ssh},
        only, query_all,
        view::View,
    },
    top::{Flow, State, draw},
};

/// The default interval between two queries in a small fabric.
const PERIOD: Duration = Duration::from_secs(2);
/// The shortest interval between two queries.
const PERIOD_MIN: Duration = Duration::from_millis(250);
/// The time that a gateway may take to answer through another one.
const PATIENCE: Duration = Duration::from_secs(2);

/// The arguments of `antiphon top`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The interval between updates [default: 2s; in a large fabric, 100ms for each gateway]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    period: Option<Duration>,
    /// Show only the gateway that this command connects to
    #[arg(long)]
    only: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

/// The events that the main loop waits for.
enum Input {
    Key(KeyEvent),
    Resized,
    Answer(Result<View, Failure>),
    /// The process received a signal to stop, or the terminal is gone.
    Signal,
}

/// Shows the fabric until the user quits.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    if !std::io::stdout().is_terminal() || !std::io::stdin().is_terminal() {
        let instead = "use antiphon links --watch instead";
        return Err(Failure::usage(anyhow!("top needs a terminal; {instead}")));
    }
    let runtime = runtime()?;
    let first = runtime.block_on(ask(args))?;
    let (inputs, mut received) = mpsc::channel(64);
    let period = args.period.unwrap_or_else(|| first.period(PERIOD)).max(PERIOD_MIN);
    runtime.spawn(keep_asking(args.clone(), period, inputs.clone()));
    runtime.spawn(await_signals(inputs.clone()));
    let mut state = State::default();
    state.take(first);
    let ended = on_terminal(|terminal| {
        thread::spawn(move || read_keys(&inputs));
        runtime.block_on(show(terminal, &mut state, &mut received))
    });
    // Do not wait for a query that is still in progress.
    runtime.shutdown_timeout(Duration::ZERO);
    ended
}

/// Runs `show` with the whole terminal, and restores the terminal afterwards, even if any thread
/// panics. A panic ends the process, so that nothing is drawn over its message.
fn on_terminal(
    show: impl FnOnce(&mut DefaultTerminal) -> Result<Exit, Failure>,
) -> Result<Exit, Failure> {
    let mut terminal = ratatui::try_init()?;
    let restore = panic::take_hook();
    panic::set_hook(Box::new(move |panicked| {
        restore(panicked);
        process::exit(101);
    }));
    let ended = show(&mut terminal);
    drop(panic::take_hook());
    ratatui::try_restore()?;
    ended
}

async fn show(
    terminal: &mut DefaultTerminal,
    state: &mut State,
    inputs: &mut mpsc::Receiver<Input>,
) -> Result<Exit, Failure> {
    let colour = Screen::detect().colour;
    loop {
        terminal.draw(|frame| draw(frame, state, colour))?;
        match inputs.recv().await {
            Some(Input::Key(key)) => {
                if state.press(key) == Flow::Quit {
                    return Ok(Exit::Good);
                }
            }
            Some(Input::Resized) => {}
            Some(Input::Signal) | None => return Ok(Exit::Good),
            Some(Input::Answer(Ok(view))) => state.take(view),
            Some(Input::Answer(Err(failure))) => state.fail(failure.to_string()),
        }
    }
}

async fn ask(args: &Args) -> Result<View, Failure> {
    let asked = args.admin.connect().await?;
    if args.only {
        return only(asked).await;
    }
    query_all(&asked, PATIENCE).await.map(View::of_all)
}

async fn keep_asking(args: Args, period: Duration, inputs: mpsc::Sender<Input>) {
    let mut ticks = interval(period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    ticks.tick().await;
    loop {
        ticks.tick().await;
        if inputs.send(Input::Answer(ask(&args).await)).await.is_err() {
            return;
        }
    }
}

/// Waits for the signals that would end the process without restoring the terminal. Ctrl-C is not
/// among them, because it arrives as a key.
async fn await_signals(inputs: mpsc::Sender<Input>) {
    let signals = [SignalKind::terminate(), SignalKind::hangup(), SignalKind::quit()].map(signal);
    let [Ok(mut terminated), Ok(mut hung_up), Ok(mut quit)] = signals else { return };
    ssh::leave_to_command(SignalKind::terminate());
    tokio::select! {
        _ = terminated.recv() => {}
        _ = hung_up.recv() => {}
        _ = quit.recv() => {}
    }
    // If the receiver is gone, the main loop has already ended.
    let _sent = inputs.send(Input::Signal).await;
}

/// Reads keys until the process ends, because reading a terminal cannot be cancelled.
fn read_keys(inputs: &mpsc::Sender<Input>) {
    while let Ok(event) = event::read() {
        let input = match event {
            Event::Key(key) if key.kind != KeyEventKind::Release => Input::Key(key),
            Event::Resize(..) => Input::Resized,
            Event::Key(_)
            | Event::FocusGained
            | Event::FocusLost
            | Event::Mouse(_)
            | Event::Paste(_) => continue,
        };
        if inputs.blocking_send(input).is_err() {
            return;
        }
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    const LEAVES: &str = "\u{1b}[?1049l";

    /// Runs the test of this name again, in a terminal of its own, and returns the terminal's
    /// output. `SAME` at the end means that the terminal's settings are the same as before.
    fn in_a_terminal(name: &str) -> String {
        let me = std::env::current_exe().unwrap();
        let again = format!("{} --exact {name} --ignored --nocapture", me.display());
        let commands =
            format!("stty -a > $$.before; {again}; stty -a | cmp - $$.before && echo SAME");
        let folder = tempfile::tempdir().unwrap();
        let mut script = Command::new("script");
        script.args(["--quiet", "--return", "--command", &commands, "/dev/null"]);
        let output = script.current_dir(folder.path()).output().unwrap();
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    #[test]
    fn a_panic_leaves_the_terminal_as_it_was_and_its_message_on_it() {
        let shown = in_a_terminal("command::read::top::tests::panics_elsewhere_on_the_terminal");
        let (_, after) = shown.split_once(LEAVES).unwrap_or_else(|| panic!("never left: {shown}"));
        assert!(after.contains("out of luck"), "{shown}");
        assert!(after.contains("SAME"), "{shown}");
        assert!(!shown.contains("drawn over"), "{shown}");
    }

    #[test]
    #[ignore = "has the terminal: run by the test above"]
    fn panics_elsewhere_on_the_terminal() {
        let _ended = on_terminal(|_| {
            let _joined = thread::spawn(|| panic!("out of luck")).join();
            panic!("drawn over");
        });
    }
}
