use rand_chacha::ChaCha8Rng;
use rand_core::{Rng as _, SeedableRng as _};
use serde_json::json;

use super::*;
use crate::discovery::inventory::{self, Validation};
use crate::request::filter::FilterWords;

type Fleet = BTreeMap<String, Value>;

fn words(facts: &[&str], identities: &[&str]) -> FilterWords {
    let texts = |texts: &[&str]| texts.iter().map(|text| (*text).to_owned()).collect();
    FilterWords { facts: texts(facts), identities: texts(identities), ..FilterWords::default() }
}

/// Returns the row of a node as PuppetDB 7.12 does: columns reach only into tables, and their names
/// are in lower case. `tests/puppetdb` runs the same comparison with a real one.
fn row(facts: &Value, columns: &[String]) -> Map<String, Value> {
    let value = |column: &String| {
        let found = column.split('.').skip(1).try_fold(facts, |facts, key| facts.get(key));
        (column.to_lowercase(), found.cloned().unwrap_or_default())
    };
    columns.iter().map(value).collect()
}

fn by_puppetdb(fleet: &Fleet, words: &FilterWords) -> BTreeSet<String> {
    let selection = Selection::new(&words.written(None).unwrap()).unwrap();
    let rows = fleet.iter().map(|(name, facts)| (name.clone(), row(facts, selection.columns())));
    selection.select(rows.collect())
}

/// Returns the nodes that answer the filter of a broadcast.
fn by_broadcast(fleet: &Fleet, words: &FilterWords) -> BTreeSet<String> {
    let (filter, unknown) = (words.filter(None).unwrap(), &UnknownValues::default());
    let answers = |(identity, facts): &(&String, &Value)| {
        Profile { identity, agents: &[], classes: &[], facts, unknown }.matches(&filter)
    };
    fleet.iter().filter(answers).map(|(name, _)| name.clone()).collect()
}

fn by_inventory(fleet: &Fleet, words: &FilterWords) -> BTreeSet<String> {
    let node = |(name, facts)| json!({"name": name, "collectives": ["c"], "facts": facts});
    let nodes: Vec<Value> = fleet.iter().map(node).collect();
    let schema = "https://choria.io/schemas/choria/discovery/v1/inventory_file.json";
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, json!({"$schema": schema, "nodes": nodes}).to_string()).unwrap();
    let (collective, filter) = ("c".parse().unwrap(), words.filter(None).unwrap());
    let found = inventory::find(file.path(), Validation::Off, &collective, &filter).unwrap();
    assert_eq!(found.troubles, [""; 0], "{words:?}");
    found.nodes.iter().map(ToString::to_string).collect()
}

fn pick<'a, T>(random: &mut ChaCha8Rng, choices: &'a [T]) -> &'a T {
    &choices[random.next_u32() as usize % choices.len()]
}

#[test]
fn random_filters_and_facts_select_the_same_nodes_by_broadcast_inventory_and_puppetdb() {
    let values = json!([
        "7", "8", "12", "8.10", "8.10.1", "Debian", "debian", "a=b", "", "true", "no", 0, 8, 12,
        0.5, -1, 8_589_934_592_u64, true, false, null, ["Debian", 8], {"family": "Debian"}, {},
    ]);
    let values = values.as_array().unwrap();
    let paths = [
        "os",
        "os.family",
        "os.release.major",
        "Up",
        "up",
        "list.0",
        "list.#",
        "list.1.family",
        r"a\.b",
        "os.f*",
        "absent",
        "up.family",
    ];
    let operators = ["=", "!=", "<", ">", "<=", ">=", "=~"];
    let wanted =
        ["8", "9", "0.5", "8.9", "8.10.1", "DEBIAN", "true", "no", "/^deb/", "/8|e/", "/a=b/"];
    let (mut some, mut random) = (0, ChaCha8Rng::seed_from_u64(1));
    for _ in 0..150 {
        let mut facts = || {
            let [a, b, c, d, e, f, g] = [(); 7].map(|()| pick(&mut random, values));
            json!({"os": {"family": a, "release": {"major": b}}, "Up": c, "up": d, "list": [e, f], "a.b": g})
        };
        let fleet: Fleet = (0..6).map(|number| (format!("n{number}"), facts())).collect();
        let mut condition = || {
            let parts = [&paths[..], &operators, &wanted];
            parts.map(|choices| *pick(&mut random, choices)).concat()
        };
        let conditions = [condition(), condition()];
        let conditions: Vec<&str> = conditions.iter().map(String::as_str).collect();
        let names = [&[][..], &[], &[], &["/^n[0-3]/", "n5"], &["/N/"]];
        let (count, names) = (*pick(&mut random, &[1, 1, 2]), *pick(&mut random, &names));
        let words = words(&conditions[..count], names);

        let answered = by_broadcast(&fleet, &words);

        assert_eq!(by_inventory(&fleet, &words), answered, "{words:?} {fleet:?}");
        assert_eq!(by_puppetdb(&fleet, &words), answered, "{words:?} {fleet:?}");
        some += usize::from(!answered.is_empty() && answered.len() < fleet.len());
    }
    assert!(some >= 30, "only {some} filters selected a part of the nodes");
}

#[test]
fn releases_are_compared_as_numbers_and_texts_without_regard_to_case() {
    let node = |name: &str, family: &str, major: Value| {
        (name.to_owned(), json!({"os": {"family": family, "release": {"major": major}}}))
    };
    let fleet: Fleet = [
        node("el7", "RedHat", json!("7")),
        node("el9", "RedHat", json!(9)),
        node("deb12", "Debian", json!("12")),
        ("bare".to_owned(), json!({})),
    ]
    .into();
    for (condition, expected) in [
        ("os.release.major<8", "el7"),
        ("os.release.major>=9", "deb12 el9"),
        ("os.family=debian", "deb12"),
        ("os.family!=debian", "el7 el9"),
        ("os.family!=/^deb/", "el7 el9"),
        ("os=/Debian/", ""),
        ("os=/Debian|a=b/", ""),
    ] {
        for method in [by_puppetdb, by_inventory, by_broadcast] {
            let found = Vec::from_iter(method(&fleet, &words(&[condition], &[])));
            assert_eq!(found.join(" "), expected, "{condition}");
        }
    }
}

#[test]
fn columns_are_as_small_as_puppetdb_allows() {
    let long = format!("os.{}=1", "a".repeat(60));
    for (conditions, expected) in [
        (&["os.release.major<8", "cpus>1"][..], "facts.cpus facts.os.release.major"),
        (&["os.family=x", "os=/x/"], "facts.os"),
        (&["disks.0.name=sda"], "facts.disks"),
        (&[&long], "facts.os"),
        (&["a] { }=1", "os=x"], "facts"),
        (&["Up=1", "up=1"], "facts"),
    ] {
        assert_eq!(columns(&words(conditions, &[]).written(None).unwrap()).join(" "), expected);
    }
}
