use super::*;

const TEXT: &str = "fabric = \"acme\"\n[link]\nlisten = \"x\"\ntls = { key = \"k\" }\n";

fn parse(text: &str) -> Result<File<'_>, Vec<Problem>> {
    File::parse(Path::new("g"), text, Program::Gateway).map_err(|problems| problems.0)
}

fn syntax_errors(text: &str) -> Vec<Problem> {
    parse(text).err().expect("the text is not TOML")
}

fn shown(problems: &[Problem]) -> Vec<String> {
    problems.iter().map(ToString::to_string).collect()
}

#[test]
fn a_byte_that_is_not_text_is_named_with_its_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("gateway.toml");
    std::fs::write(&path, b"# caf\xe9\nfabric = \"caf\xe9\"\n").unwrap();
    let problems = read_text(&path).unwrap_err().to_string();
    assert!(problems.contains("gateway.toml:2: has characters that are neither"), "{problems}");
}

#[test]
fn files_from_windows_editors_are_read() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("gateway.toml");
    let utf16 = TEXT.encode_utf16().flat_map(u16::to_le_bytes);
    for bytes in [
        [b"\xef\xbb\xbf", TEXT.as_bytes()].concat(),
        b"\xff\xfe".iter().copied().chain(utf16).collect(),
    ] {
        std::fs::write(&path, bytes).unwrap();
        assert_eq!(read_text(&path).unwrap(), TEXT);
    }
}

#[test]
fn a_dotted_key_leads_to_its_line() {
    let file = parse(TEXT).unwrap();
    assert_eq!(file.line_of("fabric"), Some(1));
    assert_eq!(file.line_of("link"), Some(2));
    assert_eq!(file.line_of("link.listen"), Some(3));
    assert_eq!(file.line_of("link.tls.key"), Some(4));
    assert_eq!(file.line_of("link.seeds"), None);
    assert_eq!(file.line_of("fabric.x"), None);
}

#[test]
fn a_wrong_value_leads_to_its_key() {
    let file = parse(TEXT).unwrap();
    assert_eq!(file.root().section("link").flag("listen").optional(), None);
    assert_eq!(file.findings().problems[1].key, "link.listen");
}

#[test]
fn regular_expressions_in_double_quotes_are_reported_with_their_line() {
    let warnings = |text: &str| shown(&parse(text).unwrap().escapes());
    let text = "[policy.callers]\nallow = [\n  'a',\n  \"\\bops$\",\n]\n[[vouch.callers]]\nallow = [\"a\\tb\"]\n";
    let [backspace, tab] = &warnings(text)[..] else { panic!("{:?}", warnings(text)) };
    assert!(backspace.starts_with("g:4: policy.callers.allow: contains a backspace (\\b): "));
    assert!(tab.starts_with("g:7: vouch.callers.0.allow: contains a tab (\\t): "), "{tab}");
    assert!(warnings("allow = ['\\bops$', \"\\\\bops$\"]").is_empty());
    let errors = syntax_errors("a = 1\nallow = [\"\\.ops$\"]\n");
    assert!(errors[0].line == Some(2) && errors[0].reason.contains("single quotes"));
}

#[test]
fn a_repeated_section_is_reported_with_its_first_line() {
    let errors = syntax_errors("a = 1\n[identity]\nb = 1\n[ identity ] # again\nc = 2\n");
    let [error] = &errors[..] else { panic!("{errors:?}") };
    assert_eq!(error.line, Some(4));
    let reason = "[identity] is there already, in line 2: put all its keys together";
    assert_eq!(error.reason, reason);
    assert_eq!(syntax_errors("[identity]\nb = 1\nb = 2\n")[0].reason, "duplicate key");
}

#[test]
fn every_syntax_error_is_found() {
    let errors = syntax_errors("a = \nb = 1\nc = [1,\n");
    let lines: Vec<_> = errors.iter().filter_map(|error| error.line).collect();
    assert!(lines.len() > 1 && lines.contains(&1), "{errors:?}");
}

#[test]
fn mistakes_have_the_words_of_each_program() {
    let problems = |program| {
        let file = File::parse(Path::new("f"), "[t]\nflag = 1\nflga = true\n", program).unwrap();
        let table = file.root().section("t");
        assert!(!table.flag("flag").or(false) && table.text("name").required().is_none());
        shown(&file.findings().problems).join("\n")
    };
    let gateway = "f:2: t.flag: invalid type: integer `1`, expected a boolean\n\
                   f:3: t.flga: is unknown\nf: t.name: is missing";
    assert_eq!(problems(Program::Gateway), gateway);
    let node = "f:1: t.name: is missing\nf:2: t.flag: must be true or false\n\
                f:3: t.flga: is not a known key";
    assert_eq!(problems(Program::Node), node);
    assert!(problems(Program::Client).contains("unknown field `flga`, expected `flag` or `name`"));
}

#[test]
fn a_section_that_is_not_a_table_is_one_problem() {
    let file = parse("link = 7440\n").unwrap();
    assert_eq!(file.root().section("link").text("listen").required(), None);
    assert_eq!(file.findings().problems.len(), 1);
}

#[test]
fn paths_of_nodes_and_clients_are_valid_in_every_folder() {
    let jobs = |program| {
        let file = File::parse(Path::new("etc/f.toml"), "jobs = 'jobs'", program).unwrap();
        file.root().path("jobs").or_default()
    };
    let absolute = std::env::current_dir().unwrap().join("etc/jobs");
    assert_eq!([Program::Node, Program::Client].map(jobs), [absolute.as_path(); 2]);
    assert_eq!(jobs(Program::Gateway), Path::new("etc/jobs"));
}

#[test]
fn an_empty_list_is_an_empty_section() {
    let file = parse("transit = []\n").unwrap();
    assert!(file.root().section("transit").flag("allow").or(true));
    assert!(file.findings().problems.is_empty());
}
