//! Generator of `docs/checks.md`.

use super::{Advice, CATEGORIES, Category, Check};

const HEAD: &str = "\
# Checks

<!-- Generated from crates/cli/src/check: UPDATE=1 cargo test --workspace --profile dev --test cli check:: -->

`antiphon check` tests a running fabric: the gateways that it can reach, and their brokers. If it finds a client
configuration, it also sends real discovery pings. Each check has a stable code.

```sh
antiphon check -o short                         # what is wrong, what to do, and what could not be checked
antiphon check --explain LINK-001               # the same text as on this page
antiphon check --pre --config gateway.toml      # before a gateway's first start: the checks PRE-001 and so on
```

| result | meaning | exit code |
|---|---|---|
| good | the expected state, which is the title of the check, holds everywhere | 0 |
| warning | worth a look | 0; 1 with `--strict`, except for advice: [slow DNS](#runt-050), [transit](#route-002), [closed readers](#brok-018), [unread servers](#brok-019), [nodes that may have stopped](#brok-042), [different shares](#brok-043), [discoveries that wait](#brok-045), [a shared CA](#ident-014), [different names of callers](#poli-027), and [IDENT-032](#ident-032) to IDENT-034 |
| problem | something does not work | 2 |
| unknown | no fault was found, but the check could not look at everything; the result names what is missing | 0 |
| skipped | the check concerns something that this fabric does not use, or needs an option | 0 |

If a gateway does not answer, MEMB-016 warns, and every check that reads its report is unknown. In JSON, `complete` is
false if any check lacks something, and a skipped check has the state `unknown`.

This page names the keys of `gateway.toml`. If `antiphon config new --install --peer` or the Helm chart has set up a
gateway, findings about peers, transit and certificates name its options or values instead.

To accept warnings, list their codes in [`[check] accept`](reference/configuration.md#check). What a policy or a revocation
refuses on purpose is good, with a note.

A terminal shows only faults and totals; `-o wide` lists all. Faults come first, the most severe at the top. Among equals, causes come before their consequences: repair the first
one, and check again.

Gateways read the monitoring ports of other regions for the command, and those on other machines' loopback. Checks such as
BROK-012 are unknown where a gateway has no `[broker] monitors`. With `--all-monitors`, your machine reads the ports
itself, at any address that the gateways of these regions name: use it only if you trust them.
";

/// Returns the whole page.
#[must_use]
pub fn page() -> String {
    let mut page = HEAD.to_owned();
    page.extend(CATEGORIES.iter().map(section));
    page
}

fn section(category: &Category) -> String {
    let name = category.name;
    let mut capitals = name.chars();
    let first = capitals.next().map(|first| first.to_ascii_uppercase());
    let head: String = first.into_iter().chain(capitals).collect();
    let mut text = format!("\n## {head}\n");
    text.extend(category.checks().map(entry));
    text
}

fn entry(check: &Check) -> String {
    let code = check.code;
    let Advice { command, joint, hint } = &check.next;
    let command = command.as_ref().map(|command| format!("`{command}`")).unwrap_or_default();
    let [title, meaning, hint] = [check.title, check.meaning, &**hint].map(escaped);
    format!("\n### {code}\n\n**{title}.**\n\n*Means:* {meaning}\n\n*Fix:* {command}{joint}{hint}\n")
}

/// Returns a text in which Markdown finds no tags, emphasis or table cells.
fn escaped(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if matches!(character, '<' | '*' | '|') {
            escaped.push('\\');
        }
        escaped.push(character);
    }
    escaped
}
