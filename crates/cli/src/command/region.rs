//! `antiphon region`: makes, changes and shows the signed list of regions.

mod apply;
mod change;
mod confirmations;
mod convert;
mod crl;
mod describe;
mod forget;
mod identity;
mod init;
mod keys;
mod known;
mod neighbours;
mod revoke;
mod show;
mod sign;
mod source;
mod unvouched;

use crate::{Exit, Failure, identity::files};

/// The subcommands of `antiphon region`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Show the signed list, or the details of one region
    List(show::Args),
    /// Create an operator's key, and print its public key
    Key(keys::Args),
    /// Write a request to admit a new region; it contains only public data
    Request(describe::RequestArgs),
    /// Print the first signed list, built from requests or from a gateway's configuration
    Init(init::Args),
    /// Admit the region that a request describes, and print its join file
    Add(change::AddArgs),
    /// Change the CAs or the gateways of a region
    Update(change::UpdateArgs),
    /// Block a gateway or a certificate of a region
    Revoke(revoke::Args),
    /// Undo revocations
    Reinstate(revoke::ReinstateArgs),
    /// Block a whole region, even if it keeps running
    Remove(change::RemoveArgs),
    /// Stop expecting nodes that are permanently gone, or such a region if it is not in a signed
    /// list
    Forget(forget::Args),
    /// Add your signature to the changes in a file
    Sign(sign::Args),
    /// Send a change or a list to the fabric, and wait until all gateways have stored it
    Apply(apply::Args),
    /// Print the signed list, for use with config new --join or with --list
    Export(source::VerifiedArgs),
    /// Print the identity section for a gateway that does not use the signed list
    Identity(identity::Args),
}

/// Runs the subcommand.
///
/// Fails if a file or an option is invalid, or if the connected gateway does not answer or refuses
/// the change. Other gateways that do not confirm a change only determine the exit code.
pub fn run(command: Command) -> Result<Exit, Failure> {
    match command {
        Command::List(args) => show::run(&args),
        Command::Key(args) => keys::run(&args),
        Command::Request(args) => describe::request(&args),
        Command::Init(args) => init::run(&args),
        Command::Add(args) => change::add(&args),
        Command::Update(args) => change::update(&args),
        Command::Revoke(args) => revoke::run(&args),
        Command::Reinstate(args) => revoke::reinstate(&args),
        Command::Remove(args) => change::remove(&args),
        Command::Forget(args) => forget::run(&args),
        Command::Sign(args) => sign::run(&args),
        Command::Apply(args) => apply::run(&args),
        Command::Export(source) => files::print_list(&source.load()?.file).map(|()| Exit::Good),
        Command::Identity(args) => identity::run(&args),
    }
}
