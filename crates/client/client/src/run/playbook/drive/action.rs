//! Runs an action step whose replies are its results.

use antiphon_playbook::{Answer, Asked, Event, Purpose};
use antiphon_wire::{Agent, Filter, Identity};
use serde_json::{Map, Value, json};
use tokio::time::Instant;

use super::followed_action::absent_answer;
use super::{DriveError, Driver, Watcher};
use crate::connection::client::{Client, Exchange, ExchangeError, Next, Targets};
use crate::gateways::Dispatcher;
use crate::replies::puppet_run::package_error_in;
use crate::replies::results::RpcReply;
use crate::request::{Ask, new_request_id};
use crate::run::playbook::collective::by_collective;

/// The reason for a node that was not sent the request. A warning has the details.
const WITHHELD: &str = "its region is lost, or a rate limit has no room";

/// The action of a step, with its checked inputs.
pub(super) struct PlainAction<'a> {
    pub(super) agent: &'a str,
    pub(super) action: &'a str,
    pub(super) data: Map<String, Value>,
}

impl Driver {
    /// Sends a request to its nodes, and passes their replies to the state machine until that ends the request.
    pub(super) async fn ask_nodes(
        &mut self,
        asked: &Asked,
        PlainAction { agent: agent_name, action, data }: PlainAction<'_>,
        client: &mut Client,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        let main = client.config.main_collective.clone();
        let ttl = client.config.ttl;
        let collectives = by_collective(&asked.nodes, &self.begun.collectives, &main);
        let collectives = collectives.map_err(ExchangeError::from)?;
        let agent = Agent::try_from(agent_name).map_err(ExchangeError::from)?;
        let filter = Filter { agent: vec![agent.to_string()], ..Filter::default() };
        let message =
            json!({"agent": agent, "action": action, "data": data}).to_string().into_bytes();
        // The later steps depend on the replies, even on those to a query.
        let is_auxiliary = true;
        let id = new_request_id(client.signer().version()).map_err(ExchangeError::from)?;
        let mut exchange = client.open_for(id, &main, asked.nodes.len()).await?;
        for (collective, nodes) in &collectives {
            let ask = Ask { collective, agent: &agent, filter: &filter, message: &message, ttl };
            let mut dispatcher =
                Dispatcher::new(collective, (agent_name, action), is_auxiliary, &mut exchange);
            dispatcher.add(nodes);
            self.send_in_groups((asked, &ask), dispatcher, &mut exchange, watcher).await?;
        }
        while self.run.open_ask() == Some(asked.id) {
            let next = exchange.next(self.next_deadline());
            let Some(next) = self.wait_unless_stopped(next, watcher).await? else { continue };
            if !self.read(asked, next?, watcher)? {
                self.handle(Event::Tick, watcher)?;
            }
        }
        Ok(exchange.close().await?)
    }

    /// Sends a request in as many groups as the limits on its way require, and reads replies in between.
    async fn send_in_groups(
        &mut self,
        (asked, ask): (&Asked, &Ask<'_>),
        mut dispatcher: Dispatcher<'_>,
        exchange: &mut Exchange<'_>,
        watcher: &mut dyn Watcher,
    ) -> Result<(), DriveError> {
        while dispatcher.has_waiting_nodes() && self.run.open_ask() == Some(asked.id) {
            let group = dispatcher.next_group(exchange).await?;
            dispatcher.take_warnings().iter().for_each(|warning| self.warn(warning, watcher));
            self.send_group((asked, ask), &group, exchange).await?;
            // This comes before any other event, which would end a request whose timeout has passed.
            self.apply(Event::Sending { ask: asked.id }, watcher)?;
            for node in dispatcher.take_withheld() {
                self.enter(asked.id, &node, absent_answer(WITHHELD), watcher)?;
            }
            if !dispatcher.has_waiting_nodes() {
                break;
            }
            let now = Instant::now();
            while self.read(asked, exchange.next(now).await?, watcher)? {}
            self.look_for_stop(watcher)?;
            if self.run.is_request_cancelled() {
                for node in dispatcher.cancel() {
                    self.handle(
                        Event::Withheld { ask: asked.id, node: node.as_str().into() },
                        watcher,
                    )?;
                }
            }
        }
        Ok(())
    }

    async fn send_group(
        &mut self,
        (asked, ask): (&Asked, &Ask<'_>),
        group: &[Identity],
        exchange: &mut Exchange<'_>,
    ) -> Result<(), DriveError> {
        if group.is_empty() {
            return Ok(());
        }
        let sent = exchange.send(ask, Targets::Nodes(group)).await;
        // A request is signed for all nodes of a group before any of them gets it.
        if matches!(sent, Err(ExchangeError::Request(_)))
            && exchange.lend_client().0.last_sent.is_none()
        {
            self.note_unsent(asked)?;
        }
        Ok(sent.map(drop)?)
    }

    /// Passes a reply to the state machine. Returns false if the wait has ended without one.
    fn read(
        &mut self,
        asked: &Asked,
        next: Next,
        watcher: &mut dyn Watcher,
    ) -> Result<bool, DriveError> {
        let transport = match next {
            Next::Answer { transport, .. } => transport,
            Next::Trouble(trouble) => {
                self.warn(&trouble, watcher);
                return Ok(true);
            }
            Next::TimedOut | Next::Stopped => return Ok(false),
        };
        let RpcReply { sender, status, message, data, .. } = match transport.reply() {
            Ok(reply) => RpcReply::read(&reply),
            Err(error) => {
                let sender = transport.sender().unwrap_or("an unnamed node");
                self.warn(&format!("invalid reply from {sender}: {error}"), watcher);
                return Ok(true);
            }
        };
        let message = package_error_in(&message).unwrap_or(message);
        let mut answer =
            Answer { status: status.0, message, data: Value::Object(data), ..Answer::default() };
        // Otherwise an undo or a thaw would fail for ever where a person has enabled Puppet.
        // This comes before the journal, so that runs of earlier releases replay unchanged.
        if (self.is_reversal || asked.purpose == Purpose::Undo)
            && answer.reports_already_so(&asked.request)
        {
            answer.status = 0;
        }
        self.handle(Event::Answered { ask: asked.id, node: sender.into(), answer }, watcher)?;
        Ok(true)
    }
}
