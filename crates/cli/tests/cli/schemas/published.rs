//! The list of all documents, each with the commands that print it.

use std::sync::LazyLock;

use antiphon_admin::audit::AuditLine;
use antiphon_cli::{check, command, identity, replay, resource, simulation};
use antiphon_client::{cli as client, report::render, run::playbook};
use schemars::{JsonSchema, Schema};
use serde_json::json;

use super::generate::generate;

/// A file in `docs/schemas`.
pub(crate) struct Published {
    /// The name of the file without `.json`, such as `antiphon.links.v1`.
    pub(crate) id: String,
    /// The commands that print the document.
    pub(crate) commands: &'static [&'static str],
    pub(crate) schema: Schema,
}

/// Returns the schemas of everything that commands print and gateways write.
pub(crate) fn published() -> &'static [Published] {
    static ALL: LazyLock<Vec<Published>> = LazyLock::new(all);
    &ALL
}

fn all() -> Vec<Published> {
    vec![
        printed::<resource::audit::Document<'_>>(&["audit"]),
        printed::<resource::collectives::Document<'_>>(&["collectives"]),
        printed::<resource::dependents::Document<'_>>(&["identity dependents"]),
        printed::<resource::drops::Document<'_>>(&["drops"]),
        printed::<resource::events::Document<'_>>(&["events"]),
        printed::<resource::explain::Document<'_>>(&["explain"]),
        printed::<resource::gateways::Document<'_>>(&["gateways"]),
        printed::<resource::halts::Document<'_>>(&["halt list"]),
        printed::<resource::links::Document<'_>>(&["links"]),
        printed::<resource::nodes::Document<'_>>(&["nodes"]),
        printed::<resource::observe::Document<'_>>(&["observe"]),
        printed::<resource::policy::Document<'_>>(&["policy show"]),
        printed::<resource::region_list::Document>(&["region list"]),
        printed::<resource::regions::Document<'_>>(&["regions"]),
        printed::<resource::requests::Document<'_>>(&["requests"]),
        printed::<resource::routes::Document<'_>>(&["routes"]),
        printed::<resource::status::Document<'_>>(&["status"]),
        printed::<resource::topology::Document<'_>>(&["topology"]),
        printed::<resource::trace::Document<'_>>(&["trace"]),
        printed::<resource::policy::Applied<'_>>(&["policy apply"]),
        printed::<resource::document::AllGateways<'_>>(&["<noun> --all-gateways"]),
        printed::<check::document::Document<'_>>(&["check"]),
        printed::<command::version::Document<'_>>(&["version"]),
        printed::<identity::Document<'_>>(&["identity show", "identity verify", "identity enrol"]),
        printed::<replay::Document<'_>>(&["replay"]),
        printed::<simulation::document::Document<'_>>(&["sim run"]),
        printed::<simulation::swarm::Document<'_>>(&["sim swarm"]),
        printed::<antiphon_lab::cli::Status>(&["lab status"]),
        printed::<playbook::Report>(&[
            "playbook run",
            "playbook resume",
            "playbook undo",
            "playbook show",
        ]),
        printed::<client::PlanDocument<'_>>(&["playbook plan"]),
        printed::<client::RunsDocument<'_>>(&["playbook list"]),
        printed::<client::SimulationDocument<'_>>(&["sim playbook"]),
        printed::<client::TasksDocument<'_>>(&["tasks list"]),
        printed::<client::TaskDocument<'_>>(&["tasks show"]),
        printed::<render::TaskRunDocument<'_>>(&["tasks run", "tasks status"]),
        printed::<client::JobsDocument>(&["jobs", "jobs forget"]),
        printed::<client::JobDocument<'_>>(&["jobs show", "jobs retry", "jobs dismiss"]),
        written::<AuditLine>("A line of the audit log"),
    ]
}

/// Returns the schema of a document that commands print.
fn printed<T: JsonSchema>(commands: &'static [&'static str]) -> Published {
    let typed: Vec<_> = commands.iter().map(|name| format!("antiphon {name} -o json")).collect();
    let Published { id, mut schema, .. } = written::<T>(&typed.join(", "));
    // Serde writes the key of `#[serde(tag = "schema")]` on a struct, but schemars leaves it out.
    let properties = schema.get_mut("properties").unwrap().as_object_mut().unwrap();
    if properties.insert("schema".to_owned(), json!({ "const": id })).is_none() {
        schema.get_mut("required").unwrap().as_array_mut().unwrap().insert(0, json!("schema"));
    }
    Published { id, commands, schema }
}

/// Returns the schema of a file that gateways write.
fn written<T: JsonSchema>(title: &str) -> Published {
    let id = T::schema_name().into_owned();
    let mut schema = generate::<T>();
    schema.insert("$id".to_owned(), json!(id));
    schema.insert("title".to_owned(), json!(title));
    Published { id, commands: &[], schema }
}
