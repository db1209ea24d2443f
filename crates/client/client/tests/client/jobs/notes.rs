//! Notes that only a user at a terminal gets.

use antiphon_client::Environment;
use antiphon_client::config::{Profile, Source};

use super::Site;
use crate::grouping::run_in;
use crate::support::config;

impl Site {
    /// Returns the environment of a user whose standard error is a terminal.
    pub(super) fn terminal(&self) -> Environment {
        let variables = [("HOME", self.home.path().to_str().unwrap()), ("TERM", "xterm")];
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
        Environment::new(variables, self.home.path().to_owned())
    }
}

#[tokio::test(start_paused = true)]
async fn batch_size_of_mco_is_mentioned_before_an_unbatched_change() {
    let (site, _) = Site::of_machines(&["a"]).await;
    for (size, line, is_watched, is_noted) in [
        ("20", "req puppet disable --np", true, true),
        ("20", &format!("{} --np", site.task()), true, true),
        ("20", "req puppet disable", false, false),
        ("20", "req puppet disable --np --batch 5", true, false),
        ("20", "req puppet status --np", true, false),
        ("0", "req puppet disable --np", true, false),
    ] {
        let text =
            format!("plugin.choria.middleware_hosts = a:4222\ndefault_batch_size = {size}\n");
        let source = Source::File(site.write("mco.conf", &text).into());
        let mut profile = Profile::load(&source, &[], &site.environment(&[])).unwrap();
        profile.config = config();
        let environment = if is_watched { site.terminal() } else { site.environment(&[]) };

        let ended =
            run_in(&mut site.client_with(profile, &environment).await, line, environment).await;

        assert_eq!((ended.code(), ended.err.contains("add --batch 20")), (0, is_noted), "{line}");
    }
}

#[tokio::test(start_paused = true)]
async fn later_run_counts_the_done_nodes_that_its_output_leaves_out() {
    const NOTE: &str =
        "leaves out 2 nodes done in earlier runs; once the job has ended, --from-job x";
    for format in ["-j", "--senders"] {
        let (site, _us) = Site::with_puppet().await;
        let line = format!("req puppet runonce --wait --np --job x {format}");

        let first = site.watch(&format!("{line} --limit 2")).await;
        let second = site.watch(&line).await;
        let unwatched = site.run_with_options(&line).await;

        assert!(second.err.contains(NOTE), "{second:#?}");
        assert!(!format!("{}{}", first.err, unwatched.err).contains("--from-job"));
    }
}
