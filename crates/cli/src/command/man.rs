//! `antiphon man DIR`.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use anyhow::Context;
use clap::Command;
use clap_mangen::{
    Man,
    roff::{Roff, bold, roman},
};

use crate::{Exit, Failure, output::screen::message};

/// The arguments of `antiphon man`.
#[derive(Clone, Debug, clap::Args)]
pub struct Args {
    /// The directory to write the pages to, one file for each command
    dir: PathBuf,
}

/// Writes a manual page for the command and each of its subcommands.
pub fn run(args: &Args, command: Command) -> Result<Exit, Failure> {
    let folder = args.dir.display();
    let mut command = with_all_help(command).disable_help_subcommand(true);
    command.build();
    fs::create_dir_all(&args.dir)
        .and_then(|()| write_pages(&command, &args.dir))
        .with_context(|| format!("cannot write {folder}"))
        .map_err(Failure::usage)?;
    message(format_args!("{folder}: written, read them with man {folder}/antiphon.1"));
    Ok(Exit::Good)
}

/// Shows the options that `-h` hides, because `clap_mangen` would list them without their text.
fn with_all_help(command: Command) -> Command {
    command.mut_subcommands(with_all_help).mut_args(|option| option.hide_short_help(false))
}

fn write_pages(command: &Command, folder: &Path) -> io::Result<()> {
    let (name, page) = page(command.clone())?;
    fs::write(folder.join(name), page)?;
    let mut shown = command.get_subcommands().filter(|inner| !inner.is_hide_set());
    shown.try_for_each(|inner| write_pages(inner, folder))
}

/// Returns the file name and the content of a command's page.
fn page(mut command: Command) -> io::Result<(String, Vec<u8>)> {
    let ending = ending(&command);
    // The generator's own synopsis lists every option, but without its value.
    let usage = command.render_usage().to_string();
    let usage = usage.trim_start_matches("Usage:").to_owned();
    let command = command.override_usage(usage).after_help(None).after_long_help(None);
    let man = Man::new(command).source(concat!("antiphon ", env!("CARGO_PKG_VERSION")));
    let mut page = Vec::new();
    man.render(&mut page)?;
    ending.to_writer(&mut page)?;
    // Without these requests, `man` hyphenates the names of options, and a search does not find them.
    let page = String::from_utf8_lossy(&page).replacen(".SH NAME\n", ".nh\n.ad l\n.SH NAME\n", 1);
    Ok((man.get_filename(), page.into_bytes()))
}

/// Returns the last sections of a page: what the help prints after the options, and where to read on.
fn ending(command: &Command) -> Roff {
    let text = command.get_after_long_help().or(command.get_after_help());
    let text = text.map(ToString::to_string).unwrap_or_default();
    let mut roff = Roff::new();
    // A paragraph without a heading only points to the manual, as the last section does.
    for (heading, lines) in text.split("\n\n").filter_map(|part| part.split_once(":\n")) {
        roff.control("SH", [heading.to_uppercase().as_str()]).control("nf", []);
        for line in lines.lines() {
            roff.text([roman(line.strip_prefix("  ").unwrap_or(line))]);
        }
        roff.control("fi", []);
    }
    roff.control("SH", ["SEE ALSO"]);
    if command.get_display_name().is_some_and(|name| name.contains('-')) {
        roff.text([bold("antiphon"), roman("(1) lists all commands.")]);
    }
    roff.text([roman("The manual starts at /usr/share/doc/antiphon/docs/README.md.")]);
    roff
}
