//! Help on an agent, from its DDL: its actions, or the inputs and outputs of one action.

use antiphon_output::render;
use antiphon_output::screen::Screen;
use antiphon_output::table::{Column, Table};

use crate::cli::{CommandError, ConnectArgs};
use crate::environment::Environment;
use crate::request::ddl::{Action, AgentDdl, DdlError, Input, Loaded, load};
use crate::text::message_line;

/// The screen for tables, which fit 80 columns with their indentation.
const SCREEN: Screen = Screen { width: Some(78), colour: false };

/// The help on an agent, or on one of its actions.
#[derive(Clone, Debug)]
pub struct AgentHelp {
    /// The text, without a line feed at its end.
    pub text: String,
    /// A message about the site's DDL, if it was ignored because it is damaged.
    pub warning: Option<String>,
}

impl AgentHelp {
    /// Describes the inputs and outputs of `action`. Lists the agent's actions instead if `action` is
    /// `None`, or is not one of them.
    pub fn new(
        agent: &str,
        action: Option<&str>,
        connect: &ConnectArgs,
        environment: &Environment,
    ) -> Result<Self, CommandError> {
        let loaded = match connect.profile(environment) {
            Ok(profile) => load(agent, &profile.config.libraries)?,
            // The built-in DDLs need no configuration. For other agents, its error is the cause.
            Err(error) => load(agent, &[]).map_err(|_| error)?,
        };
        let text = match action.map(|name| loaded.ddl.action(name)) {
            Some(Ok(action)) => of_action(agent, action, &loaded),
            Some(Err(DdlError::UnknownAction { action, .. })) => {
                format!("{agent} has no action {action:?}.\n\n{}", of_agent(agent, &loaded.ddl))
            }
            Some(Err(error)) => return Err(error.into()),
            None => of_agent(agent, &loaded.ddl),
        };
        Ok(Self { text, warning: loaded.warning() })
    }
}

fn of_agent(agent: &str, ddl: &AgentDdl) -> String {
    let rows = ddl.actions.iter().map(|action| [action.name.clone(), action.description.clone()]);
    format!(
        "Actions of {agent}:\n{}\nTo see the inputs of one, run 'antiphon req {agent} ACTION -h'.",
        table(rows)
    )
}

fn of_action(agent: &str, action: &Action, loaded: &Loaded) -> String {
    let name = message_line(&format!("{agent} {}", action.name));
    let descriptions = loaded.input_descriptions(&action.name);
    let mut inputs: Vec<_> = action.input.iter().collect();
    inputs.sort_by_key(|(_, input)| !is_required(input));
    let rows = inputs.into_iter().map(|(name, input)| {
        let description = descriptions.get(name).map(String::as_str).unwrap_or_default();
        [format!("{name}={}", placeholder(input)), format!("{description}{}", remarks(input))]
    });
    let mut sections = vec![format!("Action {name}:\n{}", table([[action.description.clone()]]))];
    if action.input.is_empty() {
        sections.push("It takes no inputs.\n".to_owned());
    } else {
        sections.push(format!("Inputs:\n{}", table(rows)));
    }
    if !action.output.is_empty() {
        let outputs: Vec<_> = action.output.keys().map(String::as_str).collect();
        sections.push(format!("Outputs:\n{}", table([[outputs.join(", ")]])));
    }
    sections.join("\n").trim_end().to_owned()
}

/// Returns true if the user must give this input.
fn is_required(input: &Input) -> bool {
    !input.optional && input.default.is_none()
}

/// Returns what the user types as the value of an input.
fn placeholder(input: &Input) -> &'static str {
    match input.kind.to_lowercase().as_str() {
        "boolean" => "true|false",
        "integer" => "INTEGER",
        "float" | "number" => "NUMBER",
        "hash" => "JSON_OBJECT",
        "array" => "JSON_ARRAY",
        _ => "TEXT",
    }
}

/// Returns the remarks that follow the description of an input, in the style of the help on options.
fn remarks(input: &Input) -> String {
    let required = is_required(input).then(|| "required".to_owned());
    let default = input.default.as_ref().map(|value| format!("default: {value}"));
    let choices =
        (!input.list.is_empty()).then(|| format!("possible values: {}", input.list.join(", ")));
    [required, default, choices].into_iter().flatten().map(|text| format!(" [{text}]")).collect()
}

/// Formats rows as an indented table.
fn table<const N: usize>(rows: impl IntoIterator<Item = [String; N]>) -> String {
    let cells = |row: [String; N]| row.map(|text| message_line(text.trim()).into()).into();
    let columns = (0..N).map(|_| Column::words("")).collect();
    let text = render::table(&Table::new(columns).with_rows(rows.into_iter().map(cells)), SCREEN);
    text.lines().flat_map(|line| ["  ", line, "\n"]).collect()
}
