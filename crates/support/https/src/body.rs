//! The body of an answer.

use std::sync::Arc;

use bytes::Bytes;
use http_body_util::BodyExt as _;
use hyper::body::Incoming;
use tokio_util::task::AbortOnDropHandle;

use crate::error::Error;
use crate::time::{Deadline, TimeLimit};

/// The body of an answer, read in parts. Dropping it before its end closes the connection.
#[derive(Debug)]
pub struct Body {
    incoming: Incoming,
    limit: TimeLimit,
    /// The deadline for the head of the answer.
    head: Deadline,
    /// Keeps the connection open.
    _driver: Arc<AbortOnDropHandle<()>>,
}

impl Body {
    pub(crate) fn new(
        incoming: Incoming,
        (limit, head): (TimeLimit, Deadline),
        driver: Arc<AbortOnDropHandle<()>>,
    ) -> Self {
        Self { incoming, limit, head, _driver: driver }
    }

    /// Returns the next part, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let deadline = self.limit.for_part(self.head);
        let next = async {
            while let Some(frame) = self.incoming.frame().await {
                if let Ok(data) = frame?.into_data() {
                    return Ok(Some(data));
                }
            }
            Ok(None)
        };
        deadline.within(next).await
    }

    /// Returns the whole body.
    pub async fn collect(mut self, bytes_max: usize) -> Result<Vec<u8>, Error> {
        let mut collected = Vec::new();
        while let Some(part) = self.next().await? {
            if collected.len() + part.len() > bytes_max {
                return Err(Error::new(format!("the answer is larger than {bytes_max} bytes")));
            }
            collected.extend_from_slice(&part);
        }
        Ok(collected)
    }

    /// Returns the beginning of the body in one line, for an error message. Reads at most
    /// `bytes_max` bytes, and ignores errors.
    pub async fn summary(mut self, bytes_max: usize) -> String {
        let mut text = Vec::new();
        while text.len() < bytes_max
            && let Ok(Some(part)) = self.next().await
        {
            text.extend(part.iter().take(bytes_max - text.len()));
        }
        let text = String::from_utf8_lossy(&text);
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    }
}
