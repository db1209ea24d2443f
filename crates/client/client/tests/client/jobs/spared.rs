//! No node acts that a list of `--except` names in any column.

use super::{JOB, Site, Us, assert_ends, assert_refused};
use crate::support::good;

const STANDBY: &str = "Hostname,Standby host\ndb1.eu,db2.far.us\n";
const STOP: &str = "line 2, column 2 (Standby host) names db2.far.us";

#[tokio::test(start_paused = true)]
async fn node_in_another_column_stops_the_command_until_it_is_listed() {
    let (site, _) = Site::listed(&["db1.eu", "db2.far.us", "web.eu"]).await;
    let list = site.write("spare.csv", STANDBY);
    for line in [JOB, "find"] {
        assert_refused(&site.run(line, &[&list]).await, 64, STOP);
    }

    site.write("spare.csv", &STANDBY.replace("Standby host", "hostname"));

    assert_eq!(site.run(JOB, &[&list]).await.code(), 0);
    assert_eq!(site.acted(), ["web.eu"]);
}

#[tokio::test(start_paused = true)]
async fn job_checks_the_nodes_that_it_waits_for() {
    let (site, _) = Site::listed(&["db1.eu", "web.far.us"]).await;
    site.lists.set(&["db2.far.us"], antiphon_reach::Absence::Disconnected);
    let list = site.write("spare.csv", STANDBY);

    let ended = site.run(&format!("{JOB} --job freeze"), &[&list]).await;

    assert!(site.acted().is_empty(), "{ended:?}");
    assert_refused(&ended, 64, STOP);
}

#[tokio::test(start_paused = true)]
async fn job_with_an_open_region_needs_its_list_again() {
    let (site, us) = Site::with_us(Us::Lost, &[("db1.eu", good), ("web.eu", good)]).await;
    let line = format!("{JOB} --job freeze");
    let list = site.write("spare.csv", STANDBY);
    assert_eq!(site.run(&line, &[&list]).await.code(), 2);
    site.start(&[("db2.far.us", good), ("web.far.us", good)]).await;
    us.set(Us::Disconnected(0));

    let other = site.write("dismissed", "gone.eu\n");
    for except in [&[][..], &[other.as_str()]] {
        assert_refused(&site.run(&line, except).await, 64, &format!("the list {list} may"));
    }
    assert_refused(&site.run(&line, &[&list]).await, 64, STOP);

    let corrected = site.write("corrected", "db1.eu\ndb2.far.us\n");
    assert_eq!(site.run(&line, &[&corrected]).await.code(), 0);
    assert_eq!(site.acted(), ["web.eu", "web.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn list_of_other_machines_on_the_same_hypervisor_does_not_replace_it() {
    let (site, _) = Site::with_us(Us::Lost, &[("web.eu", good)]).await;
    let line = format!("{JOB} --job freeze");
    let list = site.write("a.csv", "VM Name,Host\ndb2.far.us,hv1.far.us\n");
    let other = site.write("b.csv", "VM Name,Host\ndb3.far.us,hv1.far.us\n");
    site.run(&line, &[&list]).await;

    assert_refused(&site.run(&line, &[&other]).await, 64, &format!("the list {list} may"));
}

#[tokio::test(start_paused = true)]
async fn job_goes_on_without_a_list_that_has_no_further_hosts() {
    let (site, us) = Site::with_us(Us::Lost, &[("web.eu", good)]).await;
    let line = format!("{JOB} --job freeze");
    site.run(&line, &[&site.write("spare.csv", "hostname,owner\ndb2.far.us,ops\n")]).await;
    site.start(&[("db2.far.us", good), ("web.far.us", good)]).await;
    us.set(Us::Disconnected(0));

    assert_ends(&site.run(&line, &[]).await, 0, "2 done");
    assert_eq!(site.acted(), ["web.eu", "web.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn job_that_began_without_a_name_needs_its_list_for_missed_nodes() {
    let (site, _) = Site::listed(&["db1.eu", "web.far.us"]).await;
    site.lists.set(&["db2.far.us"], antiphon_reach::Absence::Disconnected);
    site.run(JOB, &[&site.write("spare.csv", STANDBY)]).await;
    let name = site.jobs("-j").await.json()["jobs"][0]["name"].as_str().unwrap().to_owned();
    site.connect(&["db2.far.us"]).await;

    assert_refused(&site.run(&format!("{JOB} --job {name}"), &[]).await, 64, "pass that list");
    assert_eq!(site.acted(), ["web.far.us"]);
}

#[tokio::test(start_paused = true)]
async fn empty_export_is_refused() {
    let (site, _) = Site::listed(&["web.eu"]).await;
    for name in ["a.csv", "a.tsv", "a.yaml", "a.YML", "a.json"] {
        let list = site.write(name, "\u{feff} \r\n");
        assert_refused(&site.run(JOB, &[&list]).await, 64, "nothing was read from");
    }
    assert!(site.acted().is_empty());

    for (name, text) in [("a.csv", "Host,Owner\n"), ("a.yaml", "# none\n"), ("a.txt", "")] {
        assert_eq!(site.run("find", &[&site.write(name, text)]).await.out, "web.eu\n", "{name}");
    }
}
