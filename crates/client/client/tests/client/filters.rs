//! Filters on the wire, together with lists, and where a configuration requires them.

use antiphon_client::Client;
use antiphon_client::config::{Profile, Source};
use tokio_util::sync::CancellationToken;

use crate::config::{Files, environment};
use crate::nodes::among;
use crate::support::{Log, client, config, good, memory, node, run, run_with};

#[tokio::test(start_paused = true)]
async fn what_the_wire_cannot_say_is_asked_as_an_expression() {
    let (mut client, log) = among(&[("n1", good)]).await;

    run(&mut client, "find -F os.family!=/debian/ -F country=mt -W release<9").await;

    let log = log.lock().unwrap();
    let filter = &log[0].1.filter;
    assert_eq!(filter.fact.len(), 1, "{filter:?}");
    assert_eq!((filter.compound.len(), filter.compound[0].len()), (1, 1));
    let expression = &filter.compound[0][0];
    assert!(expression.contains(r#"with("os.family=/debian/")"#));
    assert!(expression.contains(r#"float(fact("release")) < 9"#), "{expression}");
}

#[tokio::test(start_paused = true)]
async fn what_nodes_cannot_read_is_refused_before_anybody_is_asked() {
    let (mut client, log) = among(&[("n1", good)]).await;
    for line in ["find -S apache", "find -S with('a'", "req rpcutil ping -F a=/(/", "ping -I web*"]
    {
        let ended = run(&mut client, line).await;
        assert_eq!(ended.code(), 64, "{line}: {ended:?}");
    }
    assert!(log.lock().unwrap().is_empty());
}

#[tokio::test(start_paused = true)]
async fn star_in_a_fact_is_refused_unless_it_is_in_a_regex() {
    let (mut client, _) = among(&[("n1", good)]).await;
    for (filter, code) in
        [("-F role!=db*", 64), ("-W role=*db", 64), ("-F role!=/^db.*/", 0), ("-F role=~db.*", 0)]
    {
        let ended = run(&mut client, &format!("find {filter}")).await;
        assert_eq!(ended.code(), code, "{filter}: {ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_filter_that_a_shell_left_empty_asks_nobody() {
    let (mut client, log) = among(&[("n1", good)]).await;
    for line in ["req rpcutil ping --wc=", "find --wf= --with=", "ping --select=", "find -C //"] {
        let ended = run(&mut client, line).await;
        assert_eq!(ended.code(), 64, "{line}: {ended:?}");
    }
    assert!(log.lock().unwrap().is_empty());
    run(&mut client, "find --wc= -F country=mt").await;
    assert_eq!(log.lock().unwrap().len(), 1, "another filter narrows it");
}

#[tokio::test(start_paused = true)]
async fn a_filter_narrows_a_list() {
    let (mut client, log) = among(&[("n1", good), ("n2", good)]).await;

    let narrowed =
        run_with(&mut client, "req rpcutil ping --senders --nodes - -C one", "n2\nn3\n").await;

    assert_eq!(
        narrowed.out, "n2\n",
        "n1 matches and is not listed, n3 is listed and does not match"
    );
    assert!(log.lock().unwrap().iter().all(|(subject, _)| !subject.ends_with(".node.n1")));
    let by_name = run_with(&mut client, "find --nodes - -I n3", "n2\nn3\n").await;
    assert_eq!(by_name.out, "n3\n");
}

/// Returns a client whose configuration file requires a filter.
async fn strict(log: &Log) -> Client {
    let bus = memory();
    node(bus.connect("n1"), "n1", good, log).await;
    let files = Files::new();
    let text = "plugin.choria.require_client_filter = 1\n";
    let source = Source::File(files.write("client.conf", text));
    let read = Profile::load(&source, &[], &environment(&[])).unwrap();
    let mut profile = Profile::from(config());
    profile.require_filter = read.require_filter;
    client(profile, bus.connect("alice"), &CancellationToken::new()).await
}

#[tokio::test(start_paused = true)]
async fn a_client_that_must_not_ask_everybody_does_not() {
    let log = Log::default();
    let mut client = strict(&log).await;
    for line in ["ping", "find", "req rpcutil ping", "facts os", "find -A rpcutil -T eu"] {
        let ended = run(&mut client, line).await;
        let strict = !line.contains("-A");
        assert_eq!(ended.code() == 64, strict, "{line}: {ended:?}");
    }
    assert_eq!(log.lock().unwrap().len(), 1, "only the last one narrows");
    assert_eq!(run(&mut client, "req rpcutil ping -I n1 --senders").await.out, "n1\n");
    assert_eq!(run(&mut client, "ping --names -F a=b").await.out, "n1\n");
}

#[test]
fn playbook_keeps_an_empty_list_of_names_as_an_empty_condition() {
    let text = "playbook: 1\nname: job\nnodes: {few: {identities: []}}\n\
        steps: [{name: ping, on: few, action: rpcutil.ping}]\n";
    let playbook = antiphon_playbook::Playbook::parse(text).unwrap();
    assert_eq!(playbook.nodes["few"].identities, [""]);
}
