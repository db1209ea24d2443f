//! Subscriptions of this gateway on its broker.

use std::{collections::BTreeSet, time::Duration};

use antiphon_wire::{Collective, EventSubject};

use super::{
    Broker,
    queue_groups::{Intake, QueueGroups},
};
use crate::{
    Action, Config, FromBroker, GatewayId, GatewayState, RegionId, SubscriptionId, Topology,
    gateway::{
        parts::{rules::Rules, view::FabricView},
        task::Task,
    },
};

/// Time for which answers are still taken on a subject that is no longer configured, because nodes
/// answer earlier requests there. Few agents have a longer timeout.
const FORMER_REPLIES: Duration = Duration::from_secs(600);

impl Broker {
    /// Returns true if our nodes answer requests of other regions on this subject.
    pub(crate) fn is_reply_subject(&self, subject: &str) -> bool {
        self.reply_subjects.contains(subject)
    }

    /// Follows a new configuration. Subscriptions whose subjects are still needed stay untouched.
    pub(crate) fn reconfigure(&mut self, config: &Config, now: Duration) -> Vec<Action> {
        let configured = reply_subjects(config);
        let has_former = !self.reply_subjects.is_subset(&configured);
        self.former_replies_until = has_former.then(|| now + FORMER_REPLIES);
        self.reply_subjects.extend(configured);
        let intakes = [Intake::Events, Intake::Replies, Intake::FederatedRequests];
        let actions = intakes.iter().flat_map(|intake| self.adjust(intake, config)).collect();
        self.queue_groups.begin_adjusting();
        self.joining.wake();
        actions
    }

    /// Ends the subscriptions for answers on the subjects of earlier configurations, if that is due.
    pub(crate) fn expire_reply_subjects(&mut self, config: &Config, now: Duration) -> Vec<Action> {
        if self.former_replies_until.take_if(|until| *until <= now).is_none() {
            return Vec::new();
        }
        self.reply_subjects = reply_subjects(config);
        self.adjust(&Intake::Replies, config)
    }

    pub(crate) fn on_unsubscribed(&mut self, subscription: SubscriptionId) {
        self.joining.wake();
        self.queue_groups.on_unsubscribed(subscription);
    }

    fn join(&mut self, intake: Intake, config: &Config) -> Vec<Action> {
        self.queue_groups.join(intake.clone(), Vec::new());
        self.adjust(&intake, config)
    }

    /// Makes the missing subscriptions of an intake, and ends those that it no longer needs.
    fn adjust(&mut self, intake: &Intake, config: &Config) -> Vec<Action> {
        let Some(mut current) = self.queue_groups.subjects_of(intake) else { return Vec::new() };
        let (mut next, mut actions) = (Vec::new(), Vec::new());
        for (subject, group) in self.subscriptions(intake, config) {
            next.push(current.remove(&subject).unwrap_or_else(|| {
                let subscription = self.new_subscription();
                self.queue_groups.set_subject(subscription, subject.clone());
                actions.push(Action::Subscribe { subscription, subject, group });
                subscription
            }));
        }
        self.queue_groups.replace(intake, next);
        actions.extend(unsubscribe(current.into_values()));
        actions
    }

    /// Returns the subjects of one kind of messages, each with its queue group.
    fn subscriptions(&self, intake: &Intake, config: &Config) -> Vec<(String, Option<String>)> {
        let in_group = |subject: String| (subject, Some(format!("antiphon_{}", config.fabric)));
        let requests = |collective: &Collective| {
            ["broadcast.agent.*", "broadcast.service.*", "node.>"]
                .map(|rest| format!("{collective}.{rest}"))
        };
        match intake {
            Intake::Requests(collective) => requests(collective).map(in_group).into(),
            Intake::ObservedRequests(collective) => {
                requests(collective).map(|it| (it, None)).into()
            }
            Intake::Events => {
                let subjects = config.events.send.iter().flat_map(|kind| kind.subjects());
                subjects.map(|subject| in_group((*subject).to_owned())).collect()
            }
            Intake::Replies => self.reply_subjects.iter().cloned().map(in_group).collect(),
            Intake::FederatedRequests => {
                // This is the group of Choria's own Federation Broker, which may run beside us for
                // a while.
                let group = |name| Some(format!("{name}_federation"));
                let names = config.federation.keys();
                names.map(|it| (format!("choria.federation.{it}.federation"), group(it))).collect()
            }
        }
    }

    /// Returns the subject of a message if it is an event that our region sends to others.
    ///
    /// Every gateway of the region gets a copy of the startup events, for its hints. These copies
    /// do not count, because one gateway also gets the event through the queue group.
    pub(crate) fn event_to_send(
        &self,
        message: &FromBroker,
        config: &Config,
    ) -> Option<EventSubject> {
        let kinds = &config.events.send;
        if kinds.is_empty()
            || !self.queue_groups.has(&Intake::Events)
            || self.is_for_hints(message.subscription)
            || !EventSubject::is_legal(&message.subject)
        {
            return None;
        }
        let subject = EventSubject::try_from(message.subject.as_str()).ok()?;
        kinds.contains(&subject.kind()).then_some(subject)
    }

    pub(crate) fn queue_groups(&self) -> &QueueGroups {
        &self.queue_groups
    }

    /// Returns the readiness that was last reported.
    pub(crate) fn is_ready(&self) -> bool {
        self.ready
    }

    /// Returns when [`Self::expire_reply_subjects`] has work.
    pub(crate) fn former_replies_deadline(&self) -> Option<Duration> {
        self.former_replies_until
    }

    pub(crate) fn joining_task(&self) -> &Task {
        &self.joining
    }

    /// Notes that the conditions for being in the queue groups may have changed.
    pub(crate) fn wake_joining(&mut self) {
        self.joining.wake();
    }

    /// Returns true if these conditions have to be reviewed now. [`Self::end_review`] must follow.
    pub(crate) fn begin_review(&mut self, now: Duration) -> bool {
        self.joining.begin(now)
    }

    /// Sets the time of the next review.
    pub(crate) fn end_review(&mut self, next: Option<Duration>) {
        self.joining.due = next;
    }

    /// Starts to leave all queue groups.
    pub(crate) fn leave_groups(&mut self) -> impl Iterator<Item = Action> {
        unsubscribe(self.queue_groups.leave())
    }

    /// Returns the action that reports the readiness, if that has changed.
    pub(crate) fn update_readiness(&mut self) -> Option<Action> {
        self.queue_groups.end_adjusting();
        let ready = self.queue_groups.is_joined();
        (std::mem::replace(&mut self.ready, ready) != ready).then_some(Action::Ready { ready })
    }

    /// Makes the subscriptions that are missing, and ends those that are no longer needed. Returns
    /// the intakes that are new.
    pub(crate) fn enter_groups(
        &mut self,
        config: &Config,
        rules: &Rules,
        actions: &mut Vec<Action>,
    ) -> Vec<Intake> {
        self.queue_groups.enter();
        let wanted = self.intakes(config, rules);
        actions.extend(unsubscribe(self.queue_groups.keep_only(&wanted)));
        let mut joined = Vec::new();
        for intake in wanted {
            if !self.queue_groups.may_join(&intake) {
                continue;
            }
            actions.extend(self.join(intake.clone(), config));
            joined.push(intake);
        }
        joined
    }

    /// Returns the kinds of messages that this gateway takes from its broker.
    fn intakes(&self, config: &Config, rules: &Rules) -> BTreeSet<Intake> {
        let mut intakes = BTreeSet::new();
        for collective in &config.export {
            intakes.insert(if rules.forwards(collective, config) {
                Intake::Requests(collective.clone())
            } else {
                Intake::ObservedRequests(collective.clone())
            });
        }
        // After the last collective was turned off, nodes still answer earlier requests.
        if self.may_deliver(config, rules) {
            intakes.insert(Intake::Replies);
        }
        // The Federation Broker's group gets requests for all collectives. Those that this gateway
        // only observes would be lost. Events would arrive again among the observed requests.
        if !rules.observes_any(config) && !self.queue_groups.observes_any() {
            intakes.extend([Intake::Events, Intake::FederatedRequests]);
        }
        intakes
    }

    /// Returns true if this gateway may publish messages of other regions. One that has forwarded
    /// since it joined the queue groups still delivers the answers to earlier requests.
    pub(crate) fn may_deliver(&self, config: &Config, rules: &Rules) -> bool {
        !rules.carries_nothing(config) || self.queue_groups.has(&Intake::Replies)
    }

    /// Returns true if this gateway is on standby, or only observes while siblings forward. All
    /// messages for the region are then left to the siblings, even while they have no broker.
    pub(crate) fn is_bystander(&self, view: FabricView<'_>, rules: &Rules) -> bool {
        let forwards = |(gateway, region, topology): (&GatewayId, &RegionId, &Topology)| {
            let is_sibling = region == view.region() && *gateway != view.me.gateway;
            let offer = view.adverts.database().offer(gateway);
            is_sibling
                && topology.state != GatewayState::Left
                && offer.is_some_and(|offer| !offer.collectives.is_empty())
        };
        view.config.is_standby
            || (!self.may_deliver(view.config, rules)
                && view.adverts.database().topologies().any(forwards))
    }
}

/// Returns the subjects on which the nodes of a region answer: one for all, or one for each
/// collective.
pub(crate) fn reply_subjects(config: &Config) -> BTreeSet<String> {
    config.export.iter().map(|collective| reply_subject(config, collective)).collect()
}

/// Returns the subject on which the nodes of this collective answer requests from other regions.
pub(crate) fn reply_subject(config: &Config, collective: &Collective) -> String {
    let template = config.reply_template.replace("{region}", config.region.as_str());
    template.replace("{collective}", collective.as_str())
}

pub(crate) fn unsubscribe(
    ended: impl IntoIterator<Item = SubscriptionId>,
) -> impl Iterator<Item = Action> {
    ended.into_iter().map(|subscription| Action::Unsubscribe { subscription })
}
