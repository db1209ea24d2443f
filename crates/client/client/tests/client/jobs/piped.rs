//! A command that takes its nodes from a result reports the regions that this result lacks.

use super::{Site, Us};
use crate::support::Ended;

const WARNING: &str = "warning: the list of nodes may be incomplete: region us was not reached";

impl Site {
    /// Returns a site, and the file with the result of a question that has not reached `us`.
    async fn with_result(state: Us, options: &str) -> (Self, String) {
        let (site, us) = Self::listed(&["a", "b"]).await;
        us.set(state);
        let result = site.run(&format!("req rpcutil ping -j {options}"), &[]).await;
        us.set(Us::Disconnected(0));
        let file = site.write("result.json", &result.out);
        (site, file)
    }

    async fn enable(&self, options: &str) -> Ended {
        self.run(&format!("req puppet enable {options}"), &[]).await
    }
}

#[tokio::test(start_paused = true)]
async fn region_that_the_result_lacks_fails_the_next_command_too() {
    let (site, file) = Site::with_result(Us::Lost, "").await;

    let enabled = site.enable(&format!("--nodes {file} -j")).await;

    assert_eq!((enabled.code(), site.acted()), (2, vec!["a".to_owned(), "b".to_owned()]));
    assert!(enabled.err.contains(WARNING), "{enabled:?}");
    assert!(enabled.err.contains("--allow-missing-regions us\n"), "{enabled:?}");
    assert_eq!(enabled.json()["missing_regions"][0]["region"], "us", "for a third command");
    for command in ["find", "facts os", "find -C web"] {
        let ended = site.run(&format!("{command} --nodes {file}"), &[]).await;
        assert!(ended.code() == 2 && ended.err.contains(WARNING), "{command}: {ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn either_command_may_allow_the_region() {
    const ALLOW: &str = "--allow-missing-regions u*";
    for (state, first, second) in [(Us::Lost, ALLOW, ""), (Us::Lost, "", ALLOW), (Us::Away, "", "")]
    {
        let (site, file) = Site::with_result(state, first).await;
        let ended = site.enable(&format!("--nodes {file} --job thaw {second}")).await;
        assert_eq!((ended.code(), site.acted().len()), (0, 2), "{ended:?}");
        assert_eq!(ended.err.contains(WARNING), !second.is_empty(), "{ended:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn job_does_not_begin_with_an_incomplete_list_but_continues_with_it() {
    let (site, file) = Site::with_result(Us::Lost, "").await;
    let job = format!("--nodes {file} --job thaw");

    let refused = site.enable(&job).await;

    assert_eq!((refused.code(), site.acted().len()), (2, 0));
    assert!(refused.err.contains(WARNING), "{refused:?}");
    assert!(refused.result.unwrap_err().to_string().ends_with("--allow-missing-regions us"));
    assert_eq!(site.jobs("show thaw").await.code(), 64, "the name is still free");
    site.enable(&format!("{job} --limit 1 --allow-missing-regions us")).await;
    let continued = site.enable(&job).await;
    assert_eq!((continued.code(), site.acted().len()), (0, 2), "{continued:?}");
}

#[tokio::test(start_paused = true)]
async fn except_accepts_a_result_that_lacks_a_region() {
    let (site, file) = Site::with_result(Us::Lost, "").await;
    site.connect(&["c"]).await;
    let ended = site.run("req puppet enable", &[&file]).await;
    assert_eq!((ended.code(), site.acted()), (0, vec!["c".to_owned()]), "{ended:?}");
}

#[tokio::test(start_paused = true)]
async fn playbook_notices_the_region_that_the_output_of_a_command_lacks() {
    let (site, file) = Site::with_result(Us::Lost, "").await;
    let step = "{name: thaw, on: fleet, action: puppet.enable}";
    let line = site.playbook(&format!("{{command: [/bin/cat, '{file}']}}"), step);
    // A paused clock would skip to the timeout of the program.
    tokio::time::resume();

    for options in ["", "--job thaw", "--job thaw"] {
        let refused = site.run(&format!("{line} {options}"), &[]).await;
        assert_eq!((refused.code(), site.acted().len()), (2, 0), "{refused:?}");
        assert!(refused.err.contains(WARNING), "{refused:?}");
    }
    let allowed = site.run(&format!("{line} --allow-missing-regions us"), &[]).await;
    assert_eq!((allowed.code(), site.acted().len()), (0, 2), "{allowed:?}");
}

#[tokio::test(start_paused = true)]
async fn result_of_a_failed_command_selects_no_node_even_beside_a_good_one() {
    let (site, _) = Site::listed(&["a", "b.far.us"]).await;
    let good = site.run("req rpcutil ping -j", &[]).await.out;
    let failed = antiphon_client::cli::failed_result("no broker");

    for text in [format!("{good}{failed}"), format!("[{good}, {failed}]"), failed] {
        let list = site.write("result.json", &text);
        for option in ["--nodes", "--except"] {
            let ended = site.enable(&format!("{option} {list}")).await;
            super::assert_refused(&ended, 64, "a command that has failed: \"no broker\"");
        }
    }
    assert!(site.acted().is_empty());
}
