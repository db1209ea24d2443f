use super::*;

/// Numbers by key.
#[derive(Clone, Debug, Default, PartialEq)]
struct Numbers(BTreeMap<u16, BTreeSet<u32>>);

impl Replica for Numbers {
    type Key = u16;
    type Entry = u32;

    fn has_complete_set(&self) -> bool {
        true
    }

    fn keys(&self) -> impl Iterator<Item = &u16> {
        self.0.keys()
    }

    fn checksum(&self, key: &u16) -> Option<u64> {
        Some(fnv1a(format!("{key} {:?}", self.0.get(key)?).as_bytes()))
    }

    fn entries(&self, key: &u16) -> Vec<u32> {
        self.0.get(key).into_iter().flatten().copied().collect()
    }

    fn entry_bytes(number: &u32) -> usize {
        *number as usize
    }
}

#[derive(Default)]
struct End {
    numbers: Numbers,
    comparison: PeerComparison<u16>,
    refuses: bool,
}

impl End {
    fn with(numbers: impl IntoIterator<Item = (u16, u32)>) -> Self {
        let mut end = Self::default();
        for (key, number) in numbers {
            end.numbers.0.entry(key).or_default().insert(number);
        }
        end.comparison.schedule_summary();
        end
    }

    fn receive(&mut self, message: ReplicaMessage<Numbers>, now: Duration) {
        let Some((key, entries)) = self.comparison.on_message(message) else { return };
        if !self.refuses {
            self.numbers.0.entry(key).or_default().extend(entries);
        }
        self.comparison.on_entries_merged(key, self.refuses.then(|| "refused".to_owned()), now);
    }

    fn differences(&self, second: u64) -> usize {
        self.comparison.long_missing_entries(&self.numbers, Duration::from_secs(second)).count()
    }
}

/// Delivers all messages that are due, and returns their number.
fn exchange(a: &mut End, b: &mut End, second: u64) -> usize {
    let (now, mut sent) = (Duration::from_secs(second), 0);
    loop {
        let (to_b, to_a) = (
            a.comparison.take_due_messages(&a.numbers, now),
            b.comparison.take_due_messages(&b.numbers, now),
        );
        if to_a.is_empty() && to_b.is_empty() {
            return sent;
        }
        sent += to_a.len() + to_b.len();
        to_b.into_iter().for_each(|message| b.receive(message, now));
        to_a.into_iter().for_each(|message| a.receive(message, now));
    }
}

proptest::proptest! {
    #[test]
    fn any_two_ends_converge_and_then_fall_silent(
        ours in proptest::collection::vec((0..60_u16, 0..4_u32), 0..80),
        theirs in proptest::collection::vec((0..60_u16, 0..4_u32), 0..80),
    ) {
        let all = End::with(ours.iter().chain(&theirs).copied()).numbers;
        let (mut a, mut b) = (End::with(ours), End::with(theirs));
        exchange(&mut a, &mut b, 0);
        for end in [&a, &b] {
            assert_eq!(end.numbers, all);
            assert!(end.comparison.awaits_nothing_from_peer() && end.comparison.next_deadline().is_none());
        }
    }
}

#[test]
fn equal_ends_send_one_summary_each() {
    assert_eq!(exchange(&mut End::with([(1, 1)]), &mut End::with([(1, 1)]), 0), 2);
}

#[test]
fn second_summary_of_one_end_leaves_nobody_waiting() {
    let (mut a, mut b) = (End::with([(1, 1)]), End::with([(1, 1)]));
    exchange(&mut a, &mut b, 0);
    a.numbers.0.insert(2, [2].into());
    a.comparison.schedule_summary();
    exchange(&mut a, &mut b, 1);
    assert!(a.comparison.awaits_nothing_from_peer() && b.comparison.awaits_nothing_from_peer());
    assert_eq!(a.numbers, b.numbers);
}

#[test]
fn refused_entries_are_a_difference_after_a_minute_and_are_tried_again() {
    let (mut a, mut b) = (End::with([(1, 1)]), End { refuses: true, ..End::with([]) });
    for second in 0..60 {
        exchange(&mut a, &mut b, second);
    }
    assert_eq!([b.differences(59), b.differences(60), a.differences(60)], [0, 1, 0]);
    b.refuses = false;
    let retry = b.comparison.next_deadline().unwrap().as_secs();
    exchange(&mut a, &mut b, retry);
    assert_eq!((retry, b.differences(retry), b.numbers), (80, 0, a.numbers));
}

#[test]
fn unanswered_request_is_a_difference() {
    let mut end = End::with([]);
    end.receive(ComparisonMessage::Offer { keys: vec![(1, 7)], is_whole: true }, Duration::ZERO);
    end.comparison.take_due_messages(&end.numbers, Duration::ZERO);
    assert!(!end.comparison.awaits_nothing_from_peer());
    assert_eq!(end.differences(60), 1);
}

#[test]
fn flood_of_requests_is_answered_at_a_megabyte_a_second() {
    let mut end = End::with([(1, 1_000_000)]);
    let mut answers = |second| {
        let now = Duration::from_secs(second);
        let flood = (0..1000).flat_map(|_| {
            end.receive(ComparisonMessage::Want(vec![1]), now);
            end.comparison.take_due_messages(&end.numbers, now)
        });
        flood.filter(|message| matches!(message, ComparisonMessage::Entries { .. })).count()
    };
    assert_eq!([answers(0), answers(5)], [15, 5]);
    assert!(end.comparison.next_deadline().is_some(), "the last request is not forgotten");
}
