//! `antiphon drain`.

use std::time::Duration;

use antiphon_core::{DrainEnd, DrainStart};
use tokio::time::timeout;

use crate::{
    Exit, Failure,
    output::{human, screen},
    source::admin::{AdminArgs, AdminConnection},
};

/// The time that the process may take to exit after the drain.
const MARGIN: Duration = Duration::from_secs(10);

/// The arguments of `antiphon drain`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The longest time that the drain may take, such as 10s or 2m [default: from the gateway's
    /// configuration]
    #[arg(long, value_name = "TIME", value_parser = humantime::parse_duration)]
    grace: Option<Duration>,
    /// Wait until the gateway has exited, and report any lost messages
    #[arg(long)]
    wait: bool,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Makes the gateway leave the fabric without losing messages, and then exit.
pub async fn run(args: &Args) -> Result<Exit, Failure> {
    let mut asked = args.admin.connect().await?;
    if !args.wait {
        start(&mut asked, args).await?;
        return Ok(Exit::Good);
    }
    let mut waiting = asked.clone();
    let gone = tokio::spawn(async move { waiting.gone().await });
    // That question is sent first, because a short drain may be over before another one arrives.
    tokio::task::yield_now().await;
    let limit = start(&mut asked, args).await?.saturating_add(MARGIN);
    let (text, exit) = match timeout(limit, gone).await {
        Ok(joined) => match joined.map_err(Failure::problem)? {
            Ok(end) => describe(end),
            Err(_) => (
                "the connection ended before the drain did: messages may be lost".to_owned(),
                Exit::Problem,
            ),
        },
        Err(_) => (format!("still running after {}", human::span(limit)), Exit::Problem),
    };
    screen::message(format_args!("{}: {text}", asked.address()));
    Ok(exit)
}

/// Starts the drain, and returns the time that it may still take.
async fn start(asked: &mut AdminConnection, args: &Args) -> Result<Duration, Failure> {
    let DrainStart { left, was_draining } = asked.drain(args.grace).await?;
    let span = human::span(left);
    let text = if was_draining {
        format!(
            "already draining, for at most {span} more; to change that, run antiphon undrain first"
        )
    } else {
        format!("draining for at most {span}")
    };
    screen::message(format_args!("{}: {text}", asked.address()));
    Ok(left)
}

fn describe(DrainEnd { timed_out, held_messages, unconfirmed }: DrainEnd) -> (String, Exit) {
    let stopped = if timed_out { "ran out of time and stopped" } else { "stopped" };
    if unconfirmed > 0 {
        let messages = human::count(unconfirmed, "message");
        (format!("{stopped}: at least {messages} may be lost"), Exit::Problem)
    } else if held_messages && timed_out {
        (format!("{stopped}: the messages that it still held may be lost"), Exit::Problem)
    } else if timed_out {
        (format!("{stopped}: it held no messages, but any on their way to it are lost"), Exit::Good)
    } else {
        (stopped.to_owned(), Exit::Good)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn drain_fails_only_if_it_leaves_messages() {
        let late = DrainEnd { timed_out: true, ..DrainEnd::default() };
        assert_eq!(describe(DrainEnd::default()), ("stopped".to_owned(), Exit::Good));
        assert_eq!(describe(late).1, Exit::Good);
        assert_eq!(describe(DrainEnd { held_messages: true, ..late }).1, Exit::Problem);
        let text = "ran out of time and stopped: at least 3 messages may be lost".to_owned();
        assert_eq!(describe(DrainEnd { unconfirmed: 3, ..late }), (text, Exit::Problem));
    }
}
