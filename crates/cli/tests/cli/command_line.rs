//! Tests of the command as a process: exit codes and output streams.

use std::{
    fs,
    process::{Command, Output},
};

fn antiphon(args: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
    command.args(args).env_remove("ANTIPHON_ADMIN").output().expect("the command starts")
}

fn code(output: &Output) -> i32 {
    output.status.code().expect("no signal ended it")
}

fn stdout(output: &Output) -> &str {
    std::str::from_utf8(&output.stdout).expect("UTF-8")
}

fn stderr(output: &Output) -> &str {
    std::str::from_utf8(&output.stderr).expect("UTF-8")
}

#[test]
fn the_command_line_is_consistent() {
    antiphon_cli::args::command().debug_assert();
}

/// Returns this command and all its subcommands, each with the text after the options in its help.
fn helps(command: &clap::Command, typed: &str) -> Vec<(String, String)> {
    let after = command.get_after_long_help().or(command.get_after_help());
    let after = after.map(ToString::to_string).unwrap_or_default();
    let mut all = vec![(typed.to_owned(), after)];
    for inner in command.get_subcommands().filter(|inner| !inner.is_hide_set()) {
        all.append(&mut helps(inner, &format!("{typed} {}", inner.get_name())));
    }
    all
}

#[test]
fn every_help_ends_with_examples_that_are_understood() {
    let mut wide = Vec::new();
    for (typed, after) in helps(&antiphon_cli::args::command(), "antiphon") {
        let Some((_, examples)) = after.split_once("Examples:\n") else {
            panic!("{typed} --help has no examples: give it some in args/examples.rs");
        };
        for example in examples.lines() {
            // A long comment would be wrapped, and its second line would be run as a command when
            // pasted.
            if example.contains("  # ") && example.chars().count() > 80 {
                wide.push(example.to_owned());
            }
            let (line, _) = example.split_once(" > ").unwrap_or((example, ""));
            let words = shlex::split(line).unwrap_or_else(|| panic!("no shell reads {line}"));
            if let Err(error) = antiphon_cli::args::Cli::read(&words, Ok(None)) {
                panic!("{typed} --help: {line}\n{error}");
            }
            assert!(words.join(" ").starts_with(&typed) || typed == "antiphon", "{typed}: {line}");
        }
    }
    assert!(wide.is_empty(), "wider than 80 columns:\n{}", wide.join("\n"));
}

#[test]
#[allow(clippy::wildcard_enum_match_arm, reason = "the other commands must refuse the option")]
fn only_commands_that_ask_nodes_accept_missing_regions() {
    use antiphon_cli::args::Command as Subcommand;
    let read = |command: &str| {
        let line = format!("antiphon {command} --allow-missing-regions ap,sa");
        let cli = antiphon_cli::args::Cli::read(line.split(' '), Ok(None)).ok()?;
        let options = match cli.command {
            Subcommand::Ping(args) => args.options(),
            Subcommand::Find(args) => args.options(),
            Subcommand::Req(args) => args.options(),
            Subcommand::Facts(args) => args.options(),
            Subcommand::Playbook(command) => command.options(),
            Subcommand::Tasks(command) => command.options(),
            _ => antiphon_client::Options::default(),
        };
        Some(options.allow_missing_regions)
    };
    for command in ["ping", "find", "req a b", "facts os", "playbook plan x", "tasks run x"] {
        assert_eq!(read(command).unwrap(), ["ap", "sa"], "{command}");
    }
    assert_eq!((read("playbook list"), read("status")), (None, None));
}

#[test]
fn help_leads_from_a_first_fabric_to_everything_else() {
    let help = antiphon(&["--help"]);
    let is_heading = |line: &&str| line.ends_with(':') && !line.starts_with(' ');
    let groups: Vec<&str> = stdout(&help).lines().filter(is_heading).collect();
    assert_eq!(groups[..2], ["Start here:", "Join two data centres:"], "{}", stdout(&help));
    assert_eq!(groups.last(), Some(&"Examples:"));
    let first = stdout(&help).lines().skip_while(|line| *line != "Start here:").skip(1);
    let first: Vec<_> = first.map_while(|line| line.trim_start().split_once("  ")).collect();
    let names: Vec<&str> = first.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, ["lab demo", "config new", "check", "ping", "req", "jobs"]);
}

#[test]
fn short_help_of_the_client_fits_one_screen() {
    let clients = ["ping", "find", "req", "facts", "tasks", "playbook", "jobs"];
    let mut long = Vec::new();
    for (typed, _) in helps(&antiphon_cli::args::command(), "antiphon") {
        let words: Vec<&str> = typed.split(' ').skip(1).collect();
        if words.first().is_none_or(|first| clients.contains(first)) {
            let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
            let help = command.args(words).arg("-h").env("COLUMNS", "80").output().unwrap();
            let lines = || stdout(&help).lines();
            if lines().count() > 24 || lines().any(|line| line.chars().count() > 80) {
                long.push(stdout(&help).to_owned());
            }
        }
    }
    assert!(long.is_empty(), "give options a heading in args/headings.rs:\n{}", long.join("\n"));
}

#[test]
fn options_of_a_request_begin_with_the_job_and_end_with_labs() {
    let help = antiphon(&["req", "--help"]);
    let options = stdout(&help).lines().filter(|line| line.starts_with("      --")).map(str::trim);
    let options: Vec<&str> = options.filter_map(|line| line.split(' ').next()).collect();
    assert_eq!(options.first(), Some(&"--job"));
    assert!(options.ends_with(&["--lab", "--region", "--protocol"]), "{options:?}");
    assert!(stdout(&help).contains("\nLabs:\n") && stdout(&help).contains("\nExit codes:\n"));
}

#[test]
fn exit_code_1_is_explained_for_strict_and_for_jobs() {
    for line in ["--help", "req --help", "tasks run --help", "playbook run --help"] {
        let help = antiphon(&line.split(' ').collect::<Vec<_>>());
        let (_, codes) = stdout(&help).split_once("Exit codes:").unwrap();
        let (_, meaning) = codes.split_once("\n  2 ").unwrap().0.split_once("\n  1 ").unwrap();
        assert!(meaning.contains("--strict") && meaning.contains("--job"), "{line}: {meaning}");
    }
}

#[test]
fn slips_are_answered_with_their_cure() {
    for (line, cure) in [
        ("discover -C web", "'antiphon find'"),
        ("rpc rpcutil ping", "'antiphon req'"),
        ("jobs list", "leave out 'list'"),
        ("regions list", "leave out 'list'"),
        ("req rpcutil ping --table", "'--group'"),
        ("req rpcutil ping --jsonl", "'-o json'"),
        ("req rpcutil ping --filter-replies=ok()", "'--show-if OUTPUT=VALUE'"),
    ] {
        let wrong = antiphon(&line.split(' ').collect::<Vec<_>>());
        assert_eq!((code(&wrong), stdout(&wrong)), (64, ""), "{line}");
        let message = stderr(&wrong);
        assert!(message.contains(cure) && !message.contains("similar"), "{line}: {message}");
    }
}

#[test]
fn help_is_an_answer_and_wrong_usage_is_64() {
    let help = antiphon(&["--help"]);
    assert_eq!((code(&help), stderr(&help)), (0, ""));
    assert!(stdout(&help).contains("Exit codes"));
    for args in [&["no-such"][..], &["status", "--frobnicate"], &["routes", "no region"], &[]] {
        let wrong = antiphon(args);
        assert_eq!((code(&wrong), stdout(&wrong)), (64, ""), "{args:?}");
        assert!(!stderr(&wrong).is_empty(), "{args:?}");
    }
}

#[test]
fn an_order_names_exactly_one_thing_and_lasts_thirty_days_at_most() {
    for words in [
        "halt --for 1h",
        "halt --reason drill",
        "halt --collective a --caller b",
        "halt --between eu",
        "halt --collective a --for 31d",
        "halt --collective a --for 0s",
        "halt --collective a --shorten --no-shorten",
        "halt --shorten",
        "resume --all --own --issued-by eu",
        "resume",
        "resume --all --collective a",
        "link down",
        "link up eu us",
    ] {
        let wrong = antiphon(&words.split(' ').collect::<Vec<_>>());
        assert_eq!((code(&wrong), stdout(&wrong)), (64, ""), "{words}: {}", stderr(&wrong));
    }
}

#[test]
fn an_address_that_is_none_is_wrong_usage() {
    let wrong = antiphon(&["status", "--admin", "nonsense"]);
    assert_eq!(code(&wrong), 64);
    assert!(stderr(&wrong).contains("neither unix:PATH nor host:port"), "{}", stderr(&wrong));
}

#[test]
fn the_environment_names_a_gateway_where_the_command_line_does_not() {
    let asked = |args: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_antiphon"));
        command.arg("status").args(args).env("ANTIPHON_ADMIN", "nonsense").output().unwrap()
    };
    let wrong = asked(&[]);
    assert_eq!(code(&wrong), 64);
    assert!(stderr(&wrong).starts_with("antiphon: ANTIPHON_ADMIN: "), "{}", stderr(&wrong));
    let folder = tempfile::tempdir().unwrap();
    let address = format!("unix:{}", folder.path().join("eu-1.sock").display());
    assert_eq!(code(&asked(&["--admin", &address])), 3);
}

#[test]
fn a_socket_that_nobody_serves_is_named_in_one_line() {
    let folder = tempfile::tempdir().unwrap();
    let address = format!("unix:{}", folder.path().join("eu-1.sock").display());
    for resource in [
        "status",
        "regions",
        "gateways",
        "links",
        "routes",
        "collectives",
        "drops",
        "drain",
        "check",
    ] {
        let silent = antiphon(&[resource, "--admin", &address]);
        assert_eq!((code(&silent), stdout(&silent)), (3, ""), "{resource}");
        assert_eq!(stderr(&silent).lines().count(), 1, "{}", stderr(&silent));
        assert!(stderr(&silent).contains(&address), "{}", stderr(&silent));
    }
}

#[test]
fn an_address_on_tcp_needs_certificates() {
    let wrong = antiphon(&["status", "--admin", "localhost:7443"]);
    assert_eq!(code(&wrong), 64);
    assert!(stderr(&wrong).contains("localhost:7443"), "{}", stderr(&wrong));
}

#[test]
fn a_folder_without_a_lab_is_a_bad_file() {
    let folder = tempfile::tempdir().unwrap();
    let wrong = antiphon(&["regions", "--lab", folder.path().to_str().unwrap()]);
    assert_eq!(code(&wrong), 64);
    assert!(stderr(&wrong).contains("lab.json"), "{}", stderr(&wrong));
}

#[test]
fn every_problem_of_a_configuration_is_reported_with_its_file() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("gateway.toml");
    fs::write(&file, "fabric = \"a b\"\nregion = \"eu\"\n").unwrap();
    let missing = folder.path().join("missing.toml");
    let files = [file.to_str().unwrap(), missing.to_str().unwrap()];
    let checked = antiphon(&["config", "check", files[0], files[1]]);
    assert_eq!((code(&checked), stdout(&checked)), (64, ""));
    for file in files {
        assert!(stderr(&checked).contains(file), "{}", stderr(&checked));
    }
    assert!(stderr(&checked).lines().count() > 2, "{}", stderr(&checked));
}

#[test]
fn completions_name_the_commands() {
    let script = antiphon(&["completion", "bash"]);
    assert_eq!(code(&script), 0);
    assert!(stdout(&script).contains("collectives"));
}

/// Returns a text in the forms in which editors, shells and spreadsheets save it.
fn saved(text: &str) -> [(&'static str, Vec<u8>); 5] {
    let windows = text.replace('\n', "\r\n");
    let utf16 = |to_bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(to_bytes).collect();
    let marked = |mark: &[u8], text: Vec<u8>| [mark, &text].concat();
    [
        ("UTF-8", text.into()),
        ("UTF-8 with a byte-order mark", marked(b"\xef\xbb\xbf", windows.clone().into())),
        ("UTF-16 as Windows saves it", marked(b"\xff\xfe", utf16(u16::to_le_bytes))),
        ("UTF-16, big end first", marked(b"\xfe\xff", utf16(u16::to_be_bytes))),
        ("old line ends", text.replace('\n', "\r").into()),
    ]
}

#[test]
fn files_are_read_in_every_form_in_which_editors_save_them() {
    // Each file has a mistake in its third line. If it is found there, the lines before are read well.
    let files: [(&str, &str, &[&str], &str); 8] = [
        ("gateway.toml", "fabric = \"é\"\n\ncolour = 1\n", &["config", "check"], ":3"),
        ("policy.toml", "[default]\n\n[colour]\n", &["policy", "check"], ":3"),
        ("scenario.toml", "about = \"é\"\n\ncolour = 1\n", &["sim", "run"], ":3"),
        ("playbook.yaml", "playbook: 1\nname: shop\nstepps: []\n", &["playbook", "check"], ":3"),
        ("facts.yaml", "os: Debian\nrole: é\nmotd: [x\nenv: 1\n", &["node", "check"], ":3"),
        ("server.conf", "collectives = a\n\nmain_collective = b\n", &["node", "check"], ":3"),
        ("rpcutil.policy", "policy default deny\n\nalow\t*\t*\n", &["node", "check"], ":3"),
        ("client.toml", "identity = \"é\"\n\ncolour = 1\n", &["find", "--config"], "line 3"),
    ];
    let folder = tempfile::tempdir().unwrap();
    for (name, text, command, place) in files {
        let path = folder.path().join(name);
        let mut expected = None;
        for (form, bytes) in saved(text) {
            fs::write(&path, bytes).unwrap();
            let output = antiphon(&[command, &[path.to_str().unwrap()]].concat());
            let seen = (code(&output), stdout(&output).to_owned(), stderr(&output).to_owned());
            assert!(format!("{seen:?}").contains(place), "{name} in {form}: {seen:?}");
            let expected = expected.get_or_insert_with(|| seen.clone());
            assert_eq!(seen, *expected, "{name} in {form}");
        }
    }
}
