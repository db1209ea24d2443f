//! Exit code 0 holds while machines are retired, crash and are rebuilt.

use std::fs;

use antiphon_lab::wait;
use antiphon_tests::run;

use super::{Fleet, PATIENCE, start_node, times_run};

const RETIRED: &str = "n1.us.example.net";
const CRASHED: &str = "n2.us.example.net";
const REBUILT: &str = "n3.us.example.net";
const STRICT: &str = "find --strict";

impl Fleet {
    /// Runs an operator's command at `us-1`. Returns its exit code and its messages.
    async fn operate(&self, line: &str) -> (Option<i32>, String) {
        let admin = self.fabric.lab.gateway("us-1").unwrap().admin();
        let output = run(&line.split(' ').chain(["--admin", &admin]).collect::<Vec<_>>()).await;
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code(), text)
    }

    /// Waits until a strict search misses exactly these nodes, and returns its messages. No search may
    /// succeed meanwhile.
    async fn until_missed(&self, nodes: &str) -> String {
        let line = format!("Missed in us: {nodes}\n");
        let missed = wait::until(PATIENCE, async || {
            let ended = self.user.run(STRICT).await;
            assert_ne!(ended.code, Some(0), "{ended:#?}");
            (ended.code == Some(1) && ended.err.contains(&line)).then_some(ended.err)
        });
        let Some(messages) = missed.await else { panic!("{:#?}", self.user.run(STRICT).await) };
        messages
    }
}

/// Returns the arguments of the operator's command in a message, for one node of `us`.
fn advised_for(node: &str, messages: &str) -> String {
    let advice = messages.lines().find_map(|line| line.split_once("antiphon region forget"));
    let (_, arguments) = advice.expect(messages);
    format!("region forget{arguments}").replace("REGION", "us").replace("NAME", node)
}

#[tokio::test(flavor = "multi_thread")]
async fn printed_advice_dismisses_the_retired_node_and_not_the_crashed_one() {
    let mut fleet = Fleet::with_size(2, 10).await;
    fleet.expect(STRICT, 0).await;

    fleet.stop(RETIRED).await;
    fleet.stop(REBUILT).await;
    fleet.nodes.get_mut(CRASHED).unwrap().kill();
    let all = format!("{CRASHED} (not connected), {RETIRED}, {REBUILT} (stopped)");
    let messages = fleet.until_missed(&all).await;

    let (code, output) = fleet.operate(&advised_for(RETIRED, &messages)).await;
    assert!(code == Some(0) && output.contains(RETIRED), "{output}");
    fleet.nodes.insert(REBUILT.to_owned(), start_node(&fleet.fabric, "us", REBUILT));
    fleet.until_missed(&format!("{CRASHED} (not connected)")).await;
    let (code, output) = fleet.operate(&advised_for(REBUILT, &messages)).await;
    assert!(code == Some(64) && output.contains("still connected"), "{output}");

    fleet.fabric.restart("us-1").await;
    fleet.until_missed(&format!("{CRASHED} (not connected)")).await;
    let job = "req puppet disable --job freeze";
    assert!(fleet.expect(job, 1).await.err.contains(CRASHED));

    fleet.nodes.get_mut(CRASHED).unwrap().start().unwrap();
    fleet.nodes.remove(RETIRED);
    fleet.until_found(19, "").await;
    fleet.expect(STRICT, 0).await;
    fleet.expect(job, 0).await;
    fleet.assert_each_ran_once("disable");
    assert_eq!(times_run(fleet.fabric.folder(), RETIRED, "disable"), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn region_decides_how_long_it_knows_a_crashed_node() {
    let mut fleet = Fleet::up(2).await;
    fleet.nodes.get_mut(CRASHED).unwrap().kill();
    fleet.until_missed(&format!("{CRASHED} (not connected)")).await;
    let file = fleet.fabric.lab.gateway("us-1").unwrap().config();
    let config = fs::read_to_string(file).unwrap();

    for (time, code) in [("1s", 0), ("7d", 1)] {
        fs::write(file, format!("{config}\n[nodes]\nknown_for = '{time}'\n")).unwrap();
        assert_eq!(fleet.operate("gateway reload").await.0, Some(0));

        assert!(fleet.operate("status").await.1.contains(&format!("known for {time}")));
        let is_so = async || (fleet.user.run(STRICT).await.code == Some(code)).then_some(());
        assert!(wait::until(PATIENCE, is_so).await.is_some(), "{time}");
    }

    let (_, output) = fleet.operate("region forget us --nodes").await;
    assert!(output.contains(&format!("1 absent node: {CRASHED}")), "{output}");
}
