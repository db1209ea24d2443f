//! `antiphon config new` without `--install`: writes only the configuration.

use std::{
    fs::OpenOptions,
    io::{ErrorKind, Write},
    path::Path,
};

use antiphon_gateway::config::{self, Config};
use anyhow::anyhow;

use super::{Args, is_there, read::answers::Answers, show_problems, signing_key};
use crate::{
    Exit, Failure,
    output::{
        CommandLine,
        screen::{message, print},
    },
};

/// The file name that means standard output.
const STDOUT: &str = "-";

/// Writes the file, but only if a gateway would start with it.
pub(super) fn run(args: &Args) -> Result<Exit, Failure> {
    let file = &args.file;
    let to_stdout = file.as_os_str() == STDOUT;
    if !to_stdout && !args.force && file.exists() {
        return Err(is_there(file));
    }
    let answers = Answers::gather(args.clone())?;
    let text = answers.text();
    let config = match config::check_text(file, &text) {
        Ok(config) => config,
        Err(problems) => {
            show_problems(&problems);
            message("file not written: a gateway would not start with these values");
            return Ok(Exit::Usage);
        }
    };
    if has_signing_key(&config) && !config::check(file).is_ok_and(|old| has_signing_key(&old)) {
        return Err(signing_key::refusal(&answers.certificate, signing_key::USE_ANOTHER));
    }
    answers.warnings().iter().for_each(message);
    if to_stdout {
        print(&text)?;
        return Ok(Exit::Good);
    }
    write(file, &text, args.force)?;
    let name = file.display();
    let antiphon_core::Config { fabric, region, gateway, .. } = &config.core;
    message(format_args!("{name}: gateway {gateway} of region {region} in fabric {fabric}"));
    message("Next:");
    for line in [
        CommandLine::new("antiphon check --pre").option("--config", &name),
        CommandLine::new("antiphon gateway run").option("--config", &name),
        CommandLine::new("antiphon status").option("--admin", answers.admin_from_here()),
    ] {
        message(format_args!("  {line}"));
    }
    Ok(Exit::Good)
}

fn has_signing_key(config: &Config) -> bool {
    config.link.tls.files.load().is_ok_and(|own| own.may_sign_certificates())
}

fn write(file: &Path, text: &str, force: bool) -> Result<(), Failure> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(!force).create(force).truncate(force);
    let written = options.open(file).and_then(|mut open| open.write_all(text.as_bytes()));
    written.map_err(|error| match error.kind() == ErrorKind::AlreadyExists {
        true => is_there(file),
        false => Failure::usage(anyhow!("cannot write {}: {error}", file.display())),
    })
}
