//! A client that calls agents of the node, with a key from the recordings.

use std::time::Duration;

use antiphon_broker::BrokerConfig;
use antiphon_identity::v1::SigningKey;
use antiphon_wire::{
    CallerId, Filter, NewRequest, NewSecureRequest, NewTransport, RequestId, Version,
};
use serde_json::{Value, json};

use super::broker::NatsServer;
use super::client::{Client, Received};
use super::nodes::N1;
use super::vectors;

/// The subjects of replies and of the nodes' events.
const SUBJECTS: [&str; 2] = ["mcollective.reply.>", "choria.lifecycle.>"];

/// The client of the user Alice.
pub(crate) struct Caller {
    client: Client,
    key: SigningKey,
    pubcert: String,
    calls: u32,
    /// The collective of the requests.
    pub(crate) collective: &'static str,
}

impl Caller {
    /// The time of the calls, at which the certificate is valid.
    pub(crate) const AT_MS: u64 = 1_795_489_888_000;

    pub(crate) async fn connect(server: &NatsServer) -> Self {
        Self::new(Client::connect(server, &SUBJECTS).await)
    }

    /// Connects with this configuration.
    pub(crate) async fn over(config: BrokerConfig) -> Self {
        Self::new(Client::over(config, &SUBJECTS).await)
    }

    fn new(client: Client) -> Self {
        let key = SigningKey::from_file(&vectors::key("alice.mcollective-key.pem")).unwrap();
        let pubcert = std::fs::read_to_string(vectors::key("alice.mcollective.pem")).unwrap();
        Self { client, key, pubcert, calls: 0, collective: "mcollective" }
    }

    pub(crate) async fn wait_for_startup(&mut self) {
        while !self.client.next().await.subject.contains(".startup.") {}
    }

    /// Calls an action, and returns the body of the reply.
    pub(crate) async fn call(&mut self, agent: &str, action: &str, data: &Value) -> Value {
        let subject = format!("{}.node.{N1}", self.collective);
        self.call_on(&subject, agent, action, data).await
    }

    /// Sends a request on `subject`, and returns the body of the first reply.
    pub(crate) async fn call_on(
        &mut self,
        subject: &str,
        agent: &str,
        action: &str,
        data: &Value,
    ) -> Value {
        self.calls += 1;
        let id = self.last_id();
        self.publish_and_wait(&id, subject, agent, action, data).await
    }

    /// Returns the request id of the last call.
    pub(crate) fn last_id(&self) -> String {
        format!("{:032x}", self.calls)
    }

    /// Does the same as [`call`](Self::call), but with a given request id.
    pub(crate) async fn call_as(
        &mut self,
        id: &str,
        agent: &str,
        action: &str,
        data: &Value,
    ) -> Value {
        let subject = format!("{}.node.{N1}", self.collective);
        self.publish_and_wait(id, &subject, agent, action, data).await
    }

    async fn publish_and_wait(
        &mut self,
        id: &str,
        subject: &str,
        agent: &str,
        action: &str,
        data: &Value,
    ) -> Value {
        self.publish(id, subject, agent, action, data).await;
        self.answer(id).await
    }

    /// Sends a request without waiting for the reply.
    pub(crate) async fn ask(&mut self, id: &str, agent: &str, action: &str, data: &Value) {
        let subject = format!("{}.node.{N1}", self.collective);
        self.publish(id, &subject, agent, action, data).await;
    }

    /// Sends a request for `rpcutil` on `subject`, without waiting for the reply.
    pub(crate) async fn ask_on(&self, subject: &str, id: &str, action: &str, data: &Value) {
        self.publish(id, subject, "rpcutil", action, data).await;
    }

    async fn publish(&self, id: &str, subject: &str, agent: &str, action: &str, data: &Value) {
        let body = json!({"agent": agent, "action": action, "data": data}).to_string();
        let payload = self.sign(id, agent, &body, &reply_to(id));
        self.client.publish(subject, payload).await;
    }

    /// Waits for the reply to a request, and returns its body.
    pub(crate) async fn answer(&mut self, id: &str) -> Value {
        loop {
            let received = self.client.next().await;
            if received.subject == reply_to(id) {
                return received.body();
            }
        }
    }

    /// Returns the replies that have arrived and were not read yet.
    pub(crate) async fn answers(&mut self) -> Vec<Received> {
        let received = self.client.settle().await.into_iter();
        received.filter(|message| message.subject.contains(".reply.")).collect()
    }

    fn sign(&self, id: &str, agent: &str, body: &str, reply_to: &str) -> bytes::Bytes {
        let request = NewRequest {
            version: Version::V1,
            id: &RequestId::try_from(id).unwrap(),
            caller: &CallerId::try_from("choria=alice.mcollective").unwrap(),
            sender: "shell1.example.net",
            collective: &self.collective.try_into().unwrap(),
            agent: &agent.try_into().unwrap(),
            ttl: Duration::from_secs(60),
            time: Duration::from_millis(Self::AT_MS),
            filter: &Filter { agent: vec![agent.to_owned()], ..Filter::default() },
            message: body.as_bytes(),
        };
        let request = request.encode().unwrap();
        let signature = self.key.sign(&request).unwrap();
        let pubcert = &self.pubcert;
        let secure = NewSecureRequest::X509 { request: &request, signature: &signature, pubcert };
        let transport = NewTransport {
            version: Version::V1,
            data: &secure.encode().unwrap(),
            reply_to: Some(reply_to),
            sender: "shell1.example.net",
            seen_by: &[],
            federation: None,
        };
        transport.encode()
    }
}

fn reply_to(id: &str) -> String {
    format!("mcollective.reply.0123456789abcdef0123456789abcdef.{id}")
}
