//! Tests of common mistakes. The parser must report each with its line, its key and a suggestion.

use antiphon_playbook::Playbook;

/// A valid playbook. Each test case replaces one of its lines.
const GOOD: &str = "playbook: 1
name: web
inputs:
  version: {match: \"[0-9.]+\"}
  size: {type: integer, default: 5}
nodes:
  web: {agents: [package]}
steps:
  - name: install
    on: web
    action: package.install
    inputs: {package: \"nginx-${inputs.version}\"}
    expect: [\"ensure = 1\"]
    retry: {times: 3, every: 10s}
    timeout: 5m
    undo: {action: package.uninstall}
  - name: roll
    on: web
    rollout: {regions: [eu, rest], batch: 10%, stop_at: 1}
    steps:
      - {name: restart, action: service.restart, after_crash: again}
on_failure:
  - {name: tell, webhook: \"https://chat.example.net/\", body: {text: \"${error}\"}}
";

/// The number of the replaced line, its new text, and parts of the expected message: the key and
/// the suggestion.
const MISTAKES: &[(usize, &str, &[&str])] = &[
    (1, "playbook: 2", &["playbook: ", "write playbook: 1"]),
    (1, "version: 1", &["version: ", "did you mean playbook?"]),
    (2, "name: Web Shop", &["name: ", "lower-case"]),
    (2, "nmae: web", &["nmae: ", "did you mean name?"]),
    (
        4,
        "  version: {match: \"[0-9\"}",
        &["inputs.version.match: ", "not a valid regular expression"],
    ),
    (4, "  version: {default: 1.10}", &["inputs.version.default: ", "quote it, \"1.10\""]),
    (4, "  version: {required: true}", &["inputs.version.required: ", "did you mean default?"]),
    (5, "  size: {type: int, default: 5}", &["inputs.size.type: ", "string, integer"]),
    (5, "  size: {type: integer, default: five}", &["inputs.size.default: ", "an integer"]),
    (7, "  web: {agents: [package], list: nodes.txt}", &["nodes.web: ", "one way"]),
    (7, "  web: {agent: package}", &["nodes.web.agent: ", "did you mean agents?"]),
    (9, "  - about: install", &["steps[1].name: ", "missing"]),
    (17, "  - name: install", &["steps[2]: ", "name of the step in line 9"]),
    (10, "    hosts: web", &["steps[1].hosts: ", "did you mean on?"]),
    (10, "    on: wbe", &["steps[1].on: ", "did you mean web?"]),
    (10, "    when: [versoin = 1]", &["steps[1].when: ", "did you mean version?"]),
    (11, "    action: package install", &["steps[1].action: ", "as package.install"]),
    (11, "    aciton: package.install", &["steps[1].aciton: ", "did you mean action?"]),
    (
        12,
        "    inputs: {package: \"nginx-${version}\"}",
        &["steps[1].inputs.package: ", "${inputs.version}?"],
    ),
    (12, "    inputs: {version: 1.10}", &["steps[1].inputs.version: ", "quote it, \"1.10\""]),
    (13, "    expect: {ensure: 1}", &["steps[1].expect: ", "write [\"ensure = VALUE\"]"]),
    (13, "    expect: [ensure]", &["steps[1].expect: ", "path = value"]),
    (14, "    retry: 3", &["steps[1].retry: ", "a map"]),
    (14, "    retry: {times: 0}", &["steps[1].retry.times: ", "at least 1"]),
    (14, "    retries: {times: 3}", &["steps[1].retries: ", "did you mean retry?"]),
    (15, "    timeout: 300", &["steps[1].timeout: ", "write 300s or 300m"]),
    (15, "    command: curl -f x", &["steps[1]: ", "one thing, not action and command"]),
    (16, "    undo: package.uninstall", &["steps[1].undo: ", "a map"]),
    (19, "    rollout: {regions: [eu, eu], batch: 10%}", &["regions[2]: ", "named twice"]),
    (19, "    rollout: {regions: [[eu, rest]]}", &["regions[1]: ", "by itself"]),
    (19, "    rollout: {serial: 10}", &["rollout.serial: ", "did you mean batch?"]),
    (19, "    rollout: {group_by: rack}", &["rollout.group_by: ", "did you mean by?"]),
    (19, "    rollout: {by: [rack]}", &["rollout.by: ", "a string, found a list"]),
    (19, "    rollout: {order: [r1]}", &["rollout.order: ", "needs by"]),
    (19, "    rollout: {by: rack, order: [1, rest, 1]}", &["order[3]: ", "named twice"]),
    (19, "    rollout: {batch: 0}", &["rollout.batch: ", "at least 1"]),
    (19, "    rollout: {stop_at: 2 percent}", &["rollout.stop_at: ", "write 10 or 5%"]),
    (
        21,
        "      - {name: restart, action: service.restart, allow_failed: 3}",
        &["allow_failed: ", "stop_at"],
    ),
    (
        21,
        "      - {name: restart, command: systemctl restart x}",
        &["command: ", "[systemctl, restart, x]"],
    ),
    (
        21,
        "      - {name: restart, on: web, action: service.restart}",
        &["steps[2].steps[1].on: ", "every batch", "a second node set"],
    ),
    (
        18,
        "    on: web\n    steps: [{name: look, command: [ls]}]\n  - name: again\n    on: web",
        &["steps[2].on: ", "none of these steps asks nodes"],
    ),
    (21, "      - {name: restart, task: Service}", &["task: ", "module::task"]),
    (21, "\t  - {name: restart, action: service.restart}", &["", "spaces"]),
    (
        23,
        "  - {name: tell, on: web, command: [restart, shop]}",
        &["on_failure[1].on: ", "not on nodes", "action or task"],
    ),
    (23, "  - {name: tell, on: web, wait: 5m}", &["on_failure[1].on: ", "not on nodes"]),
    (23, "  - {name: tell, webhook: chat.example.net}", &["on_failure[1].webhook: ", "https://"]),
    (23, "  - {name: tell, action: puppet.enable}", &["on_failure[1]: ", "add on: web"]),
    (
        23,
        "  - {name: tell, command: [echo, \"${eror}\"]}",
        &["command[2]: ", "did you mean ${error}?"],
    ),
];

#[test]
fn every_mistake_names_its_line_its_key_and_what_was_meant() {
    assert!(Playbook::parse(GOOD).is_ok(), "{:?}", Playbook::parse(GOOD).err());
    let mut wrong = Vec::new();
    for (line, written, parts) in MISTAKES {
        let lines = GOOD.lines().enumerate();
        let changed = |(at, text)| if at + 1 == *line { *written } else { text };
        let text: String = lines.map(changed).flat_map(|text| [text, "\n"]).collect();
        let Err(problems) = Playbook::parse(&text) else {
            wrong.push(format!("{written}: was accepted"));
            continue;
        };
        let messages = problems.0.iter().filter(|problem| problem.line == *line);
        let messages: Vec<_> = messages.map(ToString::to_string).collect();
        if !messages.iter().any(|message| parts.iter().all(|part| message.contains(part))) {
            wrong.push(format!("{written}\n    {problems}"));
        }
    }
    assert!(wrong.is_empty(), "\n{}", wrong.join("\n"));
}

#[test]
fn all_mistakes_are_told_at_once() {
    let text = GOOD.replace("on: web", "on: wbe").replace("10s", "10");
    assert_eq!(Playbook::parse(&text).unwrap_err().0.len(), 3);
}

#[test]
fn advised_list_is_valid_and_has_the_words_of_the_command() {
    let restart = "action: service.restart, after_crash: again";
    let with_command = |command: &str| {
        let steps = format!("command: {command}}}\n      - {{name: then, {restart}");
        Playbook::parse(&GOOD.replace(restart, &steps))
    };
    for (line, words) in [
        ("note ready ${batch.nodes}", &["note", "ready", "${batch.nodes}"][..]),
        (
            "note 'a, b' true 1.10 007 - 5 ''",
            &["note", "a, b", "true", "1.10", "007", "-", "5", ""],
        ),
        ("ls | wc", &["sh", "-c", "ls | wc"]),
    ] {
        let problems = with_command(&format!("{line:?}")).unwrap_err().0;
        let (_, list) = problems[0].message.split_once("write ").unwrap();

        let playbook = with_command(list).unwrap();

        let request = serde_json::json!(playbook.all_steps()[2].requests().next());
        assert_eq!(request["command"]["program"], serde_json::json!(words));
    }
}

#[test]
fn placeholder_in_another_syntax_gets_a_warning() {
    let hook = r#"webhook: "https://chat.example.net/", body: {text: "${error}"}"#;
    for (keys, advice) in [
        (r#"command: [a, "{{ inputs.version }}"]"#, Some("write ${inputs.version}")),
        (r#"command: [a, "v{{{inputs.version}}}"]"#, Some("write ${inputs.version}")),
        (r#"command: [a, "{{ version | quote }}"]"#, Some("write ${inputs.version}")),
        (r#"command: [a, "app-$inputs.version.tgz"]"#, Some("write ${inputs.version}")),
        (r#"webhook: "http://a/", body: {text: [$error]}"#, Some("write ${error}")),
        (r#"on: web, action: a.b, expect: [id = $run.id]"#, Some("write ${run.id}")),
        (r#"command: [docker, ps, --format, "{{.Names}}"]"#, None),
        (r#"command: [a, "$${inputs.version} $errors $region $version {{ versions }}"]"#, None),
        (r#"command: [sh, -c, "echo $error"], env: {error: "${error}"}"#, None),
        (r#"command: [sh, -c, "error=$(a) || echo $error"]"#, None),
    ] {
        let warnings = Playbook::parse(&GOOD.replace(hook, keys)).unwrap().warnings;

        let found: Vec<_> =
            warnings.iter().map(|it| (it.line, it.message.rsplit(": ").next())).collect();
        assert_eq!(found, Vec::from_iter(advice.map(|advice| (23, Some(advice)))), "{keys}");
    }
}
