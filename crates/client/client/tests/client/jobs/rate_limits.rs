//! A change goes out at once, unless a gateway's rate limit is on its way. It then stays within that limit.

use std::cell::RefCell;
use std::collections::BTreeMap;

use antiphon_wire::reach::{LimitUsage, Limits, SUBJECT};
use serde_json::json;
use tokio::time::Instant;

use super::*;
use crate::support::ok;

const NODES: usize = 330;
const GROUP: usize = 100;
/// The time in which the limit gains room for one message.
const INTERVAL: Duration = Duration::from_millis(50);
const RUN: &str = "req shell run command=true";
const STEP: &str = "{name: run, on: fleet, action: shell.run, inputs: {command: x}, follow: false}";

/// The way between the client and the nodes, and what has passed it.
#[derive(Default)]
struct Way {
    /// The size of its token bucket, if it has one.
    burst: Option<u32>,
    is_unannounced: bool,
    full_at: Option<Instant>,
    /// True if the bucket has refused a message since the last question to the gateway.
    has_refused: bool,
    /// The number of runs after which the route is lost.
    lost_after: Option<usize>,
    runs: BTreeMap<String, usize>,
}

thread_local! {
    static WAY: RefCell<Way> = RefCell::default();
}

impl Way {
    fn is_lost(&self) -> bool {
        self.lost_after.is_some_and(|runs| self.runs.len() >= runs)
    }

    fn admits(&mut self) -> bool {
        let Some(burst) = self.burst else { return true };
        let now = Instant::now();
        let full_at = self.full_at.unwrap_or(now).max(now) + INTERVAL;
        let has_room = full_at <= now + INTERVAL * burst;
        if has_room {
            self.full_at = Some(full_at);
        }
        self.has_refused |= !has_room;
        has_room
    }

    fn limits(&self) -> Limits {
        let mut limits = Limits::default();
        if self.is_unannounced {
            limits.unannounced.insert("us".to_owned());
        } else if let Some(burst) = self.burst {
            let debt = self.full_at.map_or(Duration::ZERO, |full_at| full_at - Instant::now());
            let used = debt.as_millis().div_ceil(INTERVAL.as_millis()).try_into().unwrap();
            limits.regions.insert("us".to_owned(), LimitUsage { burst, used });
        }
        limits
    }
}

fn far_node(identity: &str, body: &Value) -> Vec<String> {
    WAY.with_borrow_mut(|way| {
        if way.is_lost() || !way.admits() {
            return Vec::new();
        }
        if body["action"] == "run" {
            *way.runs.entry(identity.to_owned()).or_default() += 1;
        }
        vec![ok(body, json!({"exitcode": 0, "stdout": "", "stderr": "", "success": true}))]
    })
}

/// Returns a site with so many nodes behind this way, and the path of their list.
async fn site_behind(way: Way, nodes: usize) -> (Site, String) {
    WAY.set(way);
    let site = Site::empty();
    gateway(&site.broker, "eu-1", |answer, _| {
        answer.carried = u64::MAX;
        answer.regions.remove("ap");
        let us = answer.regions.get_mut("us").unwrap();
        WAY.with_borrow_mut(|way| {
            answer.limits = Some(way.limits());
            if way.is_lost() {
                let cause = "there is no route to it".to_owned();
                us.obstacle = Some(Obstacle { kind: ObstacleKind::Blocked, since: Some(0), cause });
            } else if std::mem::take(&mut way.has_refused) {
                us.delivery = Some(Delivery::Dropped("rate-limited".to_owned()));
            }
        });
    })
    .await;
    let names: Vec<&'static str> = (0..nodes).map(|it| &*format!("n{it}.far.us").leak()).collect();
    for name in &names {
        site.start(&[(name, far_node)]).await;
    }
    let list = site.write("list", &names.join("\n"));
    (site, list)
}

/// Returns a plain request, a job, a rollout and a playbook that change the nodes on a list.
fn changes(site: &Site, list: &str) -> [String; 4] {
    [
        format!("{RUN} --nodes {list}"),
        format!("{RUN} --nodes {list} --job all"),
        format!("{RUN} timeout=5 --nodes {list} --wait"),
        site.playbook(&format!("{{list: {list}}}"), STEP),
    ]
}

/// Returns the number of nodes that have run the command, none of them twice.
fn nodes_that_ran() -> usize {
    WAY.with_borrow(|way| {
        assert!(way.runs.values().all(|runs| *runs == 1), "{:?}", way.runs);
        way.runs.len()
    })
}

async fn count_in_job(site: &Site, state: &str) -> usize {
    site.nodes_of("all").await[state].as_array().map_or(0, Vec::len)
}

/// Each further round trip begins with a question to the gateways.
#[tokio::test(start_paused = true)]
async fn change_without_a_limit_needs_no_more_round_trips_for_a_thousand_nodes_than_for_ten() {
    let mut questions = Vec::new();
    for nodes in [10, 1000] {
        let (site, list) = site_behind(Way::default(), nodes).await;
        let mut totals = Vec::new();
        for line in changes(&site, &list) {
            WAY.take();
            let ended = site.run(&line, &[]).await;
            assert_eq!((ended.code(), nodes_that_ran()), (0, nodes), "{line}: {}", ended.err);
            totals.push(site.broker.published_on(SUBJECT).len());
        }
        questions.push(totals);
    }
    assert_eq!(questions[0], questions[1]);
}

#[tokio::test(start_paused = true)]
async fn every_kind_of_change_stays_within_an_announced_limit() {
    let (site, list) = site_behind(Way::default(), NODES).await;
    for burst in [50, 480] {
        for line in changes(&site, &list) {
            WAY.set(Way { burst: Some(burst), ..Way::default() });

            let ended = site.run(&line, &[]).await;

            assert_eq!((ended.code(), nodes_that_ran()), (0, NODES), "{line}: {}", ended.err);
        }
        site.jobs("forget all").await;
    }
}

#[tokio::test(start_paused = true)]
async fn unannounced_limit_leaves_at_most_one_group_silent() {
    for options in ["", "--wait timeout=5"] {
        // The burst is enough for the first ping, and for the start of one and a half groups.
        let way = Way { burst: Some(480), is_unannounced: true, ..Way::default() };
        let (site, list) = site_behind(way, NODES).await;
        let line = format!("{RUN} --job all --nodes {list} {options}");

        assert_ends(&site.run(&line, &[]).await, 2, "does not announce its rate limit");
        tokio::time::sleep(INTERVAL * 480).await;
        site.run(&line, &[]).await;

        let (done, silent) =
            (count_in_job(&site, "done").await, count_in_job(&site, "silent").await);
        assert!(done + silent == NODES && silent <= GROUP, "{done} done, {silent} silent");
        assert_eq!(nodes_that_ran(), done);
    }
}

#[tokio::test(start_paused = true)]
async fn groups_are_not_sent_while_the_route_is_lost() {
    let way = Way { burst: Some(50), lost_after: Some(100), ..Way::default() };
    let (site, list) = site_behind(way, NODES).await;
    let line = format!("{RUN} --job all --nodes {list}");

    assert_eq!(site.run(&line, &[]).await.code(), 2);
    WAY.with_borrow_mut(|way| way.lost_after = None);
    site.run(&line, &[]).await;

    let silent = count_in_job(&site, "silent").await;
    assert!(silent < 25 && nodes_that_ran() + silent == NODES, "{silent} are silent");
}

#[tokio::test(start_paused = true)]
async fn killed_command_has_stored_the_replies_of_its_earlier_groups() {
    let (site, list) = site_behind(Way { burst: Some(50), ..Way::default() }, NODES).await;
    let line = format!("{RUN} --job all --nodes {list}");

    let half_way = async {
        while nodes_that_ran() < NODES / 2 {
            tokio::time::sleep(INTERVAL).await;
        }
    };
    tokio::select! {
        ended = site.run(&line, &[]) => panic!("{ended:?}"),
        () = half_way => {}
    }

    let done = count_in_job(&site, "done").await;
    assert!(nodes_that_ran() - done <= 25, "{done} of {} are stored", nodes_that_ran());
}
