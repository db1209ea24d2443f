//! `antiphon console`: a view of the whole fabric in a browser.
//!
//! A process that listens on loopback, reads the same data as the other commands and changes
//! nothing. `poller` polls the gateways. `fabric` is the state at one moment, `history` an hour
//! of states, and `traffic` the messages between regions. A `page` is a function of these and of a
//! `url`. `server` returns pages, and their script fetches them again every second.

mod access;
mod alarms;
mod cache;
mod commands;
mod events;
mod fabric;
mod file;
mod history;
mod node_events;
mod page;
mod poller;
mod recovery;
mod server;
mod source;
mod traffic;
mod url;

use std::{path::PathBuf, process::Stdio, sync::Arc};

use antiphon_https::tcp::loopback;
use anyhow::Context;
use tokio::{net::TcpListener, process::Command};

use self::{
    access::{Access, BROWSER_TIMEOUT},
    poller::Poller,
    source::Source,
};
use crate::{
    Exit, Failure,
    command::runtime,
    output::screen::{message, print},
    source::admin::{AdminArgs, ssh},
};

/// Default port of the console. If it is taken, the system chooses a free one.
const PORT: u16 = 7450;

/// The arguments of `antiphon console`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// Listen on this port [default: 7450, or a free one if that is taken]
    #[arg(long, value_name = "N")]
    port: Option<u16>,
    /// Print the address without opening a browser
    #[arg(long)]
    no_open: bool,
    /// Show a file from `antiphon archive`, or a simulation's snapshot, instead of a running fabric
    #[arg(long, value_name = "FILE", conflicts_with_all = ["admin", "lab"])]
    archive: Option<PathBuf>,
    #[command(flatten)]
    admin: AdminArgs,
}

/// Serves the console until interrupted.
pub fn run(args: &Args) -> Result<Exit, Failure> {
    runtime()?.block_on(serve(args))
}

async fn serve(args: &Args) -> Result<Exit, Failure> {
    let source = Source::new(&args.admin, args.archive.as_deref())?;
    let poller = Arc::new(Box::pin(Poller::new(source)).await?);
    let listener = listen(args.port).await?;
    let access = Access::new(listener.local_addr()?).map_err(Failure::problem)?;
    let address = access.address();
    message("console address, for this machine only (Ctrl-C stops the console):");
    print(&format!("{address}\n"))?;
    if !args.no_open {
        open(&access.one_time_address(BROWSER_TIMEOUT).map_err(Failure::problem)?);
    }
    tokio::spawn(Arc::clone(&poller).watch());
    let served = server::serve(listener, access, poller);
    let ended = tokio::select! {
        served = served => served.map_err(Failure::problem),
        interrupted = ssh::interrupted() => interrupted.map_err(Into::into),
    };
    ended.map(|()| Exit::Good)
}

async fn listen(port: Option<u16>) -> Result<TcpListener, Failure> {
    let on = |port| TcpListener::bind((loopback(), port));
    let Some(port) = port else {
        return match on(PORT).await {
            Ok(listener) => Ok(listener),
            Err(_) => Ok(on(0).await?),
        };
    };
    let listener = on(port).await.with_context(|| format!("--port: cannot listen on port {port}"));
    listener.map_err(Failure::usage)
}

/// Opens a browser if there is a graphical display. Otherwise `xdg-open` might start a browser in
/// the terminal.
fn open(address: &str) {
    let has_screen =
        ["DISPLAY", "WAYLAND_DISPLAY"].iter().any(|name| std::env::var_os(name).is_some());
    let program = match cfg!(target_os = "macos") {
        true => "open",
        false if has_screen => "xdg-open",
        false => return,
    };
    let mut command = Command::new(program);
    command.arg(address).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    if let Err(error) = command.spawn() {
        message(format_args!("cannot open a browser: {program}: {error}"));
    }
}
