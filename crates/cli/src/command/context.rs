//! `antiphon context add | use | list | remove`.

use std::path::{Path, PathBuf, absolute};

use antiphon_admin::Address;
use antiphon_lab::Manifest;
use anyhow::anyhow;

use crate::{
    Exit, Failure,
    context::{Context, ContextError, Contexts},
    output::{
        CommandLine,
        screen::{Screen, message},
        table::{Cell, Column, Table},
    },
};

/// The greatest length of a context's name.
const NAME_MAX: usize = 64;

/// The subcommands of `antiphon context`.
#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Save a fabric under a name; the first one that you save is selected automatically
    Add(AddArgs),
    /// Select the fabric that commands use by default
    Use {
        /// The name of the context
        #[arg(required_unless_present = "none")]
        name: Option<String>,
        /// Stop using a context
        #[arg(long, conflicts_with = "name")]
        none: bool,
    },
    /// List all contexts, and show which one is in use
    List,
    /// Remove a context; this does not change the fabric
    Remove {
        /// The name of the context
        name: String,
    },
}

/// The arguments of `antiphon context add`.
#[derive(Clone, Debug, clap::Args)]
pub struct AddArgs {
    /// The name of the context: letters, digits, dots, - and _
    #[arg(value_parser = name)]
    name: String,
    /// A gateway's admin address: unix:PATH, host:port or ssh[+sudo]://[USER@]HOST[:PORT][/SOCKET]
    #[arg(long, value_name = "ADDR", conflicts_with = "lab")]
    admin: Option<Address>,
    /// The client certificate for an admin address on TCP
    #[arg(long, value_name = "FILE", requires_all = ["admin", "admin_key", "admin_ca"])]
    admin_certificate: Option<PathBuf>,
    /// The private key of the client certificate
    #[arg(long, value_name = "FILE", requires = "admin_certificate")]
    admin_key: Option<PathBuf>,
    /// The CA that issued the gateway's certificate
    #[arg(long, value_name = "FILE", requires = "admin_certificate")]
    admin_ca: Option<PathBuf>,
    /// The directory of a lab
    #[arg(long, value_name = "DIR")]
    lab: Option<PathBuf>,
    /// The client configuration file for commands such as ping and req
    #[arg(long, value_name = "FILE", conflicts_with = "lab")]
    client: Option<PathBuf>,
}

fn name(text: &str) -> Result<String, String> {
    let fits = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    match (1..=NAME_MAX).contains(&text.len()) && text.chars().all(fits) {
        true => Ok(text.to_owned()),
        false => Err(format!("expected 1 to {NAME_MAX} letters, digits, dots, - and _")),
    }
}

/// Runs the subcommand.
pub fn run(command: Command) -> Result<Exit, Failure> {
    let file = Contexts::file().map_err(Failure::usage)?;
    let mut contexts = Contexts::read(&file).map_err(Failure::usage)?;
    let done = match command {
        Command::List => {
            Screen::detect().show_tables(&[rows(&contexts)])?;
            return Ok(Exit::Good);
        }
        Command::Add(args) => add(&mut contexts, args)?,
        Command::Use { name: None, .. } => {
            contexts.current = None;
            "no context is in use".to_owned()
        }
        Command::Use { name: Some(name), .. } => {
            contexts.find(&name).map_err(Failure::usage)?;
            let done = format!("{name}: in use");
            contexts.current = Some(name);
            done
        }
        Command::Remove { name } => remove(&mut contexts, &name).map_err(Failure::usage)?,
    };
    contexts.write(&file).map_err(Failure::usage)?;
    message(done);
    Ok(Exit::Good)
}

fn add(contexts: &mut Contexts, args: AddArgs) -> Result<String, Failure> {
    let AddArgs { name, admin, admin_certificate, admin_key, admin_ca, lab, client } = args;
    if admin.is_none() && lab.is_none() && client.is_none() {
        let text = "no gateway or client given: add --admin, --lab or --client";
        return Err(Failure::usage(anyhow!(text)));
    }
    if let Some(dir) = &lab {
        Manifest::read(dir).map_err(Failure::usage)?;
    }
    let context = Context {
        admin: admin.map(whole_address).transpose()?.map(|address| address.to_string()),
        admin_certificate: admin_certificate.map(absolute_path).transpose()?,
        admin_key: admin_key.map(absolute_path).transpose()?,
        admin_ca: admin_ca.map(absolute_path).transpose()?,
        lab: lab.map(absolute_path).transpose()?,
        client: client.map(absolute_path).transpose()?,
    };
    let replaced = contexts.all.insert(name.clone(), context).is_some();
    let current = contexts.current.get_or_insert_with(|| name.clone());
    let done = if replaced { "replaced" } else { "saved" };
    if *current == name {
        return Ok(format!("{name}: {done}, and in use"));
    }
    let change = CommandLine::new("antiphon context use").value(&name);
    Ok(format!("{name}: {done}; {current} is still in use, change with: {change}"))
}

/// Returns the absolute path, which is valid in every folder. Fails if the file does not exist.
fn absolute_path(path: PathBuf) -> Result<PathBuf, Failure> {
    match path.exists() {
        true => Ok(absolute(path)?),
        false => Err(Failure::usage(anyhow!("{} does not exist", path.display()))),
    }
}

/// Returns the address with an absolute path. The socket need not exist, because the gateway may
/// not be running.
fn whole_address(address: Address) -> Result<Address, Failure> {
    Ok(match address {
        Address::Unix(path) => Address::Unix(absolute(path)?),
        Address::Tcp(_) | Address::Ssh(_) => address,
    })
}

fn remove(contexts: &mut Contexts, name: &str) -> Result<String, ContextError> {
    contexts.find(name)?;
    contexts.all.remove(name);
    if contexts.current.as_deref() == Some(name) {
        contexts.current = None;
        return Ok(format!("{name}: removed; no context is in use"));
    }
    Ok(format!("{name}: removed"))
}

fn rows(contexts: &Contexts) -> Table {
    let columns = ["CONTEXT", "IN USE", "GATEWAY", "CLIENT"].map(Column::words).into();
    let path = |path: &Path| path.display().to_string();
    let row = |(name, context): (&String, &Context)| {
        let lab = context.lab.as_deref().map(|dir| format!("lab {}", path(dir)));
        let gateway = context.admin.clone().or(lab);
        let client = context.client.as_deref().map(path);
        let in_use = contexts.current.as_ref() == Some(name);
        vec![
            name.as_str().into(),
            if in_use { "yes" } else { "-" }.into(),
            Cell::optional(gateway),
            Cell::optional(client),
        ]
    };
    let rows = contexts.all.iter().map(row);
    Table::new(columns)
        .or_say("no contexts are saved; add one with antiphon context add")
        .with_rows(rows)
}
