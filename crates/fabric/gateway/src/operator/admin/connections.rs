//! Limits on operators' connections. Operators who may change nothing have a limit of their own, so
//! that they cannot keep others from halting requests or draining the gateway.

use std::sync::Arc;

use antiphon_admin::Right;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tonic::Status;

use super::Operator;

/// Most connections at one time of operators with the right to change something. Connections whose
/// operator is not known yet count too. Further ones wait to be accepted.
const CHANGING_MAX: usize = 64;
/// Most connections at one time of operators without this right. Further ones are refused.
const READING_MAX: usize = 64;
/// Most connections at one time whose operators get the reason for a refusal. Further ones are closed
/// without it.
const REFUSED_MAX: usize = 16;

/// The limits on the connections of one listener.
#[derive(Clone, Debug)]
pub(super) struct Connections {
    changing: Arc<Semaphore>,
    reading: Arc<Semaphore>,
    refused: Arc<Semaphore>,
}

/// A place for one connection. It becomes free when this value is dropped.
pub(super) type Slot = OwnedSemaphorePermit;

/// A connection that is not served.
#[derive(Debug)]
pub(super) struct Refusal {
    /// The reason, for the operator.
    pub(super) status: Status,
    /// A place for the connection while it gets the reason; `None` if too many others get one.
    pub(super) slot: Option<Slot>,
}

impl Connections {
    pub(super) fn new() -> Self {
        let [changing, reading, refused] =
            [CHANGING_MAX, READING_MAX, REFUSED_MAX].map(|max| Arc::new(Semaphore::new(max)));
        Self { changing, reading, refused }
    }

    /// Waits until another connection may be accepted.
    pub(super) async fn accept(&self) -> Slot {
        let slot = Arc::clone(&self.changing).acquire_owned().await;
        slot.expect("the semaphore is never closed")
    }

    /// Returns the slot that an accepted connection keeps, now that its operator is known.
    pub(super) fn admit(&self, operator: &Operator, accepted: Slot) -> Result<Slot, Refusal> {
        let Operator { name, rights } = operator;
        if rights.include(Right::Change) {
            return Ok(accepted);
        }
        let status = if rights.is_empty() {
            Status::permission_denied(format!(
                "{name} has no rights on this gateway ([admin.rights])"
            ))
        } else {
            match Arc::clone(&self.reading).try_acquire_owned() {
                Ok(slot) => return Ok(slot),
                Err(_) => Status::resource_exhausted(format!(
                    "operators without the right {} have too many open connections",
                    Right::Change
                )),
            }
        };
        Err(Refusal { status, slot: Arc::clone(&self.refused).try_acquire_owned().ok() })
    }
}

#[cfg(test)]
mod tests {

    use antiphon_admin::Rights;

    use super::*;

    fn operator(rights: &[Right]) -> Operator {
        Operator { name: "alice".to_owned(), rights: rights.iter().copied().collect() }
    }

    #[tokio::test]
    async fn operators_who_only_read_leave_room_for_those_who_change_something() {
        let connections = Connections::new();
        let mut open = Vec::new();
        for _ in 0..READING_MAX {
            let accepted = connections.accept().await;
            open.push(connections.admit(&operator(&[Right::Read]), accepted).unwrap());
        }
        let accepted = connections.accept().await;
        let refusal =
            connections.admit(&operator(&[Right::Read, Right::Audit]), accepted).unwrap_err();
        assert!(refusal.status.message().contains("too many open connections"), "{refusal:?}");
        for _ in 0..CHANGING_MAX {
            let accepted = connections.accept().await;
            open.push(connections.admit(&operator(&[Right::Change]), accepted).unwrap());
        }
        open.clear();
        let accepted = connections.accept().await;
        assert!(connections.admit(&operator(&[Right::Read]), accepted).is_ok());
    }

    #[tokio::test]
    async fn refused_operators_take_no_place_of_others() {
        let connections = Connections::new();
        let mut refused = Vec::new();
        for _ in 0..2 * REFUSED_MAX {
            let accepted = connections.accept().await;
            refused.push(connections.admit(&operator(&[]), accepted).unwrap_err());
        }
        assert_eq!(refused.iter().filter(|refusal| refusal.slot.is_some()).count(), REFUSED_MAX);
        assert_eq!(connections.changing.available_permits(), CHANGING_MAX);
        assert_eq!(connections.reading.available_permits(), READING_MAX);
        assert!(!Rights::all().is_empty());
    }
}
