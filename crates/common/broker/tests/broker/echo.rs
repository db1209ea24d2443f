//! Delivery of messages to the connection that published them.

use crate::support::{Client, NatsServer, config};

#[tokio::test]
async fn without_echo_a_group_gives_our_messages_to_its_other_members() {
    let server = NatsServer::start("").await;
    let mut quiet = config(&[server.url()]);
    quiet.echo = false;
    let mut one = Client::connect(quiet.clone()).await;
    let mut other = Client::connect(quiet).await;
    for client in [&mut one, &mut other] {
        client.subscribe("a", Some("group")).await;
        client.barrier().await;
    }
    let expected: Vec<String> = (0..100).map(|n| n.to_string()).collect();
    for payload in &expected {
        one.publish("a", payload.clone()).await;
    }
    assert!(one.barrier().await.payloads.is_empty());
    assert_eq!(other.barrier().await.payloads, expected);
}
