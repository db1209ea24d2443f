//! Limits of servers and accounts.

use std::time::Duration;

use antiphon_broker::{Auth, BrokerEvent, Secret};

use crate::support::{Client, NatsServer, config};

#[tokio::test]
async fn one_subscription_too_many_costs_that_one_until_there_is_room() {
    let server = NatsServer::start("max_subscriptions: 2").await;
    let mut config = config(&[server.url()]);
    config.ping_interval = Duration::from_millis(20);
    let mut client = Client::connect(config).await;
    let first = client.subscribed("a").await;
    client.subscribed("b").await;
    client.subscribe("c", None).await;
    let refused = "PermissionDenied { operation: Subscribe, subject: \"c\" }";
    assert_eq!(client.barrier().await.others, [refused]);
    assert_eq!(client.broker.stats.over_limit(), 1);
    client.publish("b", "1").await;
    assert_eq!(client.message().await.payload, "1", "the connection stays");
    client.leave(first).await;
    client.until(|event| matches!(event, BrokerEvent::SubscriptionAllowed { .. })).await;
    client.publish("c", "2").await;
    assert_eq!(client.message().await.payload, "2");
    assert_eq!(client.broker.stats.connects(), 1);
}

#[tokio::test]
async fn limits_that_a_server_reloads_are_reported_and_nothing_is_lost() {
    let server = NatsServer::start("max_payload: 1000").await;
    let mut config = config(&[server.url()]);
    config.limits_interval = Some(Duration::from_millis(100));
    let mut client = Client::start(config);
    assert_eq!(client.connected().await.max_payload, 1000);
    client.subscribed("a").await;
    for max_payload in [2000, 500] {
        server.reload(&format!("max_payload: {max_payload}"));
        let mut reported = 0;
        let seen = client.until(|event| {
            reported = if let BrokerEvent::Connected(info) = event { info.max_payload } else { 0 };
            reported > 0
        });
        let seen = seen.await;
        assert_eq!(reported, max_payload);
        assert_eq!(seen.others[0], "Disconnected { reason: \"the server's limits have changed\" }");
        client.publish("a", vec![b'x'; max_payload]).await;
        assert_eq!(client.message().await.payload.len(), max_payload);
    }
    let connects = client.broker.stats.connects();
    assert_eq!(connects, 3, "a server that changes nothing is not left");
}

#[tokio::test]
async fn the_smaller_limit_of_an_account_is_known_from_the_start() {
    let user = "{ user: gw, password: p }";
    let account = format!("{{ users: [ {user} ], limits: {{ max_payload: 500 }} }}");
    let server = NatsServer::start(&format!("accounts {{ A: {account} }}")).await;
    let mut config = config(&[server.url()]);
    let password = Secret::Text("p".to_owned());
    config.auth = Auth::Password { user: "gw".to_owned(), password };
    assert_eq!(Client::start(config).connected().await.max_payload, 500);
}
