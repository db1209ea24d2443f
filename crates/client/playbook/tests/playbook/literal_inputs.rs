//! The value of an input arrives as text, or the run is refused.

use std::cell::Cell;
use std::process::Command;
use std::time::Duration;

use antiphon_playbook::{
    Action, Asked, Event, MASK, Playbook, Request, Revision, Rules, Run, Secrets, Setup,
};
use percent_encoding::percent_decode_str;
use proptest::prelude::*;
use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::json;

use crate::world::{Fate, Seen, World};

const STRING: &str = "type: string";
const ON_NODE: &str = r#"on: all, action: shell.run, inputs: {command: 'echo "${inputs.text}"'}"#;
const LOCAL: &str = r#"command: [sh, -c, 'echo "${inputs.text}"']"#;
const HOOK: &str = r#"webhook: "http://chat/hook?text=${inputs.text}&last=1""#;
const NO_SCRIPT: &str = "on: all, action: a.b";
const SELECT: &str = r#"select: 'fact("role") == "${inputs.text}"'"#;
const QUERY: &str = r#"query: "nodes[certname] { catalog_environment = '${inputs.text}' }""#;

fn text_of(input: &str, set: &str, step: &str) -> String {
    format!(
        "playbook: 1\nname: x\ninputs: {{text: {{{input}}}}}\nnodes: {{all: {{{set}}}}}\n\
         steps: [{{name: use, {step}}}]"
    )
}

fn playbook(input: &str, set: &str, step: &str) -> Playbook {
    Playbook::parse(&text_of(input, set, step)).unwrap()
}

fn bind(playbook: &Playbook, value: &str) -> Result<Setup, String> {
    let given = [("text".to_owned(), value.to_owned())].into();
    let inputs = playbook.bind(&given).map_err(|errors| errors.concat())?;
    let mut setup = Setup { inputs, rules: playbook.rules, ..Setup::default() };
    setup.fleet.add("all", "n1", "eu");
    Ok(setup)
}

fn first_request(playbook: &Playbook, value: &str) -> Result<Asked, String> {
    let mut run = Run::new(playbook.clone(), bind(playbook, value)?);
    let Action::Ask(asked) = run.handle(Event::Started, Duration::ZERO).remove(0) else {
        panic!("no request");
    };
    Ok(asked)
}

#[test]
fn value_that_a_shell_would_interpret_is_refused_in_every_script() {
    for (set, step) in [
        ("", ON_NODE),
        ("", LOCAL),
        ("", r#"on: all, action: shell.start, inputs: {Command: "x ${ inputs.text }"}"#),
        ("", r#"command: [a], undo: {command: [sudo, bash, -ec, "x ${inputs.text}"]}"#),
        ("", r#"command: [ssh, -p, "22", host, logger, "${inputs.text}"]"#),
        ("", r#"command: [ssh, -l, ops, "${inputs.text}"]"#),
        ("", r#"command: [antiphon, req, shell, run, "command=x ${inputs.text}"]"#),
        (r#"command: [sh, -c, "list ${inputs.text}"]"#, NO_SCRIPT),
    ] {
        for value in ["Xk3$vb9Qz", "Revert `id`", "it's", "a;b", "a\nb", "*", "~root", "a #1"] {
            let error = bind(&playbook(STRING, set, step), value).unwrap_err();

            assert!(error.contains("a shell would interpret") && error.contains("line"), "{error}");
            assert!(error.contains("here-document") && !error.contains(".*"), "{error}");
        }
    }
}

#[test]
fn refusal_advises_a_form_that_passes() {
    let error = |step| bind(&playbook(STRING, "", step), "$x").unwrap_err();

    assert!(error(LOCAL).contains(r#"env: {INPUT_TEXT: "${inputs.text}"}"#));
    assert!(error(ON_NODE).contains(r#"single quotes, and give the input match: "[^']*""#));

    let advice = bind(&playbook(STRING, SELECT, NO_SCRIPT), "$x").unwrap_err();
    let restricted = playbook(advice.split_once("give the input ").unwrap().1, SELECT, NO_SCRIPT);
    assert!(bind(&restricted, "$x").is_ok() && bind(&restricted, r"x\").is_err());
}

#[test]
fn ordinary_values_pass() {
    for value in ["1:2.4.57-2~deb12u1", "release/2027.1", "a@example.net", "disk full", "Zürich"] {
        for (set, step) in [("", ON_NODE), ("", LOCAL), (SELECT, NO_SCRIPT), (QUERY, NO_SCRIPT)] {
            assert_eq!(bind(&playbook(STRING, set, step), value).err(), None);
        }
    }
}

#[test]
fn author_can_take_responsibility() {
    for (input, set, step) in [
        (r#"match: "[^']*""#, "", ON_NODE),
        ("one_of: [a | b]", SELECT, LOCAL),
        (STRING, "", r#"on: all, action: shell.run, inputs: {command: "${inputs.text}\n"}"#),
        (STRING, "", r#"command: [sh, -c, "${inputs.text}"]"#),
        (STRING, "", r#"command: [ssh, -i, key, -p22, host, "${inputs.text}"]"#),
        (STRING, "", r#"command: [antiphon, req, shell, run, "command=${inputs.text}"]"#),
        (STRING, "", r#"command: [sh, -c, 'echo "$TEXT"'], env: {TEXT: "${inputs.text}"}"#),
        (STRING, "", r#"command: [notify, "about ${inputs.text}"]"#),
        (STRING, r#"select: "${inputs.text}""#, NO_SCRIPT),
        (STRING, r#"query: "${inputs.text}""#, NO_SCRIPT),
    ] {
        assert_eq!(bind(&playbook(input, set, step), "a | b").err(), None, "{set}{step}");
    }
}

#[test]
fn secret_with_a_blank_is_refused_and_not_printed() {
    let secret = playbook("secret: true", "", ON_NODE);

    for value in ["horse staple", "horse$staple"] {
        let error = bind(&secret, value).unwrap_err();
        assert!(error.contains("a shell would") && !error.contains("horse"), "{error}");
    }
    assert!(bind(&secret, "aG9yc2U+/w==").is_ok());
}

#[test]
fn value_cannot_change_the_meaning_of_an_expression() {
    let unquoted = r#"select: 'fact("a\"") > ${inputs.text}'"#;
    for (set, value) in [
        (SELECT, r#"db" or "" == ""#),
        (QUERY, "x' or certname ~ '"),
        (unquoted, "4 or true"),
        (r#"select: 'with("${inputs.text}")'"#, "/./"),
    ] {
        let error = bind(&playbook(STRING, set, NO_SCRIPT), value).unwrap_err();
        assert!(error.contains("could change the meaning"), "{error}");
    }
    assert!(bind(&playbook(STRING, unquoted, NO_SCRIPT), "-4.5").is_ok());
}

#[test]
fn url_is_encoded_after_its_address() {
    for (url, value, sent) in [
        ("http://chat/?a=${inputs.text}", "R&D#12", "http://chat/?a=R%26D%2312"),
        ("http://chat/${inputs.text}?a=1", "a/b c#1", "http://chat/a/b%20c%231?a=1"),
        ("${inputs.text}", "http://chat/?a=b%20c&d=1", "http://chat/?a=b%20c&d=1"),
        ("${inputs.text}&b=${inputs.text}", "http://c/?a", "http://c/?a&b=http%3A%2F%2Fc%2F%3Fa"),
    ] {
        let asked = first_request(&playbook(STRING, "", &format!("webhook: \"{url}\"")), value);
        assert_eq!(asked.unwrap().request.to_string(), format!("POST {sent}"));
    }
}

#[test]
fn error_is_encoded_in_the_url_of_a_failure_hook() {
    let hook = "\non_failure: [{name: tell, webhook: \"http://chat/?why=${error}\"}]";
    let fate = |seen: &Seen| if seen.step == "use" { Fate::Bad } else { Fate::Good(json!({})) };
    let mut world = World::new(&(text_of("default: x", "", NO_SCRIPT) + hook), &[("eu", 1)], fate);

    world.run();

    let sent = "POST http://chat/?why=use%20failed%20on%20eu00%3A%20broken";
    assert_eq!(world.requests("tell"), [sent]);
}

#[test]
fn encoded_secret_is_masked() {
    let playbook = playbook("secret: true", "", HOOK);
    let run = Run::new(playbook.clone(), bind(&playbook, "to/ken+1").unwrap());

    let asked = first_request(&playbook, "to/ken+1").unwrap();

    assert!(asked.to_send().to_string().contains("text=to%2Fken%2B1&"));
    assert!(asked.request.to_string().contains(&format!("text={MASK}&")));
    assert_eq!(run.mask().text("no page ?text=to%2Fken%2B1"), format!("no page ?text={MASK}"));
}

#[test]
fn earlier_runs_and_jobs_keep_their_rules() {
    let stored = Rules { revision: Revision::V0_11, ..Rules::default() };
    for rules in [stored, Rules::unrecorded(), Rules::continuing(Revision::V0_11)] {
        for step in [ON_NODE, HOOK] {
            let playbook = Playbook::parse_by(&text_of(STRING, SELECT, step), rules).unwrap();

            let asked = first_request(&playbook, "a%20$b").unwrap();

            assert!(asked.request.to_string().contains("a%20$b"), "{asked:?}");
        }
    }
}

/// Returns the text that a shell prints, or that a server reads, for a request.
fn received(request: &Request) -> String {
    let script = match request {
        Request::Action { inputs, .. } => inputs["command"].as_str().unwrap(),
        Request::Command { program, .. } => &program[2],
        Request::Webhook { url, .. } => {
            assert!(url.bytes().all(|byte| byte.is_ascii_graphic() && !b"#+".contains(&byte)));
            let value = url.split_once("text=").unwrap().1.split('&').next().unwrap();
            return percent_decode_str(value).decode_utf8().unwrap().into_owned();
        }
        Request::Task { .. } => panic!("no such step"),
    };
    // If the check were broken, the random text would find no program to run, and no file to write.
    let mut shell = Command::new("/bin/sh");
    shell.args(["-c", script]).env("PATH", "/nonexistent").current_dir("/proc");
    String::from_utf8(shell.output().unwrap().stdout).unwrap()
}

#[test]
fn arbitrary_text_arrives_unchanged_or_is_refused() {
    let scripts = [
        r#"printf %s "${inputs.text}""#,
        "printf %s '${inputs.text}'",
        r#"/bin/sh -c "printf %s '${inputs.text}'""#,
        "IFS= read -r line <<END\n'${inputs.text}'\nEND\nline=$${line#?}; printf %s \"$${line%?}\"",
    ];
    let steps = scripts.map(|script| json!(script)).into_iter().flat_map(|script| {
        [
            format!("on: all, action: shell.run, inputs: {{command: {script}}}"),
            format!("command: [sh, -c, {script}]"),
        ]
    });
    let senders: Vec<_> =
        steps.chain([HOOK.to_owned()]).map(|step| playbook(STRING, "", &step)).collect();
    let selectors = [(SELECT, '"'), (QUERY, '\'')];
    let selectors = selectors.map(|(set, quote)| (playbook(STRING, set, NO_SCRIPT), quote));
    let texts = prop_oneof!["[a-z0-9 ]{0,3}[ -~\n\t][a-z0-9 ]{0,3}", "[ -~]{0,8}", "\\PC{0,4}"];
    let config = Config {
        cases: 300,
        failure_persistence: None,
        rng_seed: RngSeed::Fixed(1),
        ..Config::default()
    };
    let accepted = Cell::new(0);

    let ran = TestRunner::new(config).run(&texts, |text| {
        for asked in senders.iter().filter_map(|playbook| first_request(playbook, &text).ok()) {
            prop_assert_eq!(&received(asked.to_send()), &text);
            accepted.set(accepted.get() + 1);
        }
        for (playbook, quote) in &selectors {
            let Ok(setup) = bind(playbook, &text) else { continue };
            let set = playbook.nodes["all"].expand(&setup.values(playbook, Secrets::Plain));
            let expression = set.select.or(set.query).unwrap();
            let string = expression.split_once("= ").unwrap().1.split(*quote).nth(1).unwrap();
            prop_assert!(string == text && !string.contains('\\'), "{expression}");
        }
        Ok(())
    });

    ran.unwrap_or_else(|error| panic!("{error}"));
    assert!((1000..2500).contains(&accepted.get()), "{} were accepted", accepted.get());
}
