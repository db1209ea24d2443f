//! The queue of future events. Events at the same time keep the order in which they were added.

use std::{cmp::Ordering, collections::BinaryHeap, time::Duration};

/// The future events, earliest first.
#[derive(Debug)]
pub(crate) struct EventQueue<T> {
    heap: BinaryHeap<Entry<T>>,
    sequence: u64,
}

/// The position of an event among those at the same time.
#[derive(Debug)]
pub(crate) struct Turn(u64);

#[derive(Debug)]
struct Entry<T> {
    at: Duration,
    sequence: u64,
    what: T,
}

impl<T> Default for EventQueue<T> {
    fn default() -> Self {
        Self { heap: BinaryHeap::new(), sequence: 0 }
    }
}

impl<T> EventQueue<T> {
    /// Adds an event.
    pub(crate) fn add(&mut self, at: Duration, what: T) {
        let turn = self.reserve();
        self.add_in_turn(at, turn, what);
    }

    /// Returns the position that an event would get now, for one that may be added later.
    pub(crate) fn reserve(&mut self) -> Turn {
        self.sequence += 1;
        Turn(self.sequence)
    }

    /// Adds an event at a position that was reserved.
    pub(crate) fn add_in_turn(&mut self, at: Duration, Turn(sequence): Turn, what: T) {
        self.heap.push(Entry { at, sequence, what });
    }

    /// Returns the time of the next event.
    pub(crate) fn next_at(&self) -> Option<Duration> {
        self.heap.peek().map(|entry| entry.at)
    }

    /// Removes and returns the next event.
    pub(crate) fn pop(&mut self) -> Option<(Duration, T)> {
        self.heap.pop().map(|entry| (entry.at, entry.what))
    }
}

impl<T> Ord for Entry<T> {
    /// Reverses the order, because the heap returns its greatest entry first.
    fn cmp(&self, other: &Self) -> Ordering {
        (other.at, other.sequence).cmp(&(self.at, self.sequence))
    }
}

impl<T> PartialOrd for Entry<T> {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<T> PartialEq for Entry<T> {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl<T> Eq for Entry<T> {}
