//! Regions that did not answer a ping.

use std::collections::{BTreeMap, BTreeSet};

use antiphon_wire::Collective;

/// The regions whose nodes should answer a ping, as a gateway knows them.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ExpectedRegions {
    /// The collectives that clients of other regions can reach, by region.
    pub collectives: BTreeMap<String, BTreeSet<String>>,
    /// The region of the gateway. It is assumed to be the client's own, unless the client's
    /// configuration names another one, or an answer shows that it is not.
    pub nearest: String,
}

impl ExpectedRegions {
    /// Returns the regions with this collective from which no answer came. `senders` contains the
    /// region of each answer; `None` for the client's own region, whose answers do not name it.
    pub(super) fn missing(
        &self,
        collective: &Collective,
        senders: &BTreeSet<Option<String>>,
    ) -> Vec<&str> {
        let has = |(_, all): &(&String, &BTreeSet<String>)| all.contains(collective.as_str());
        let silent = self.collectives.iter().filter(has).map(|(region, _)| region.as_str());
        let mut missing: Vec<&str> =
            silent.filter(|region| !senders.contains(&Some((*region).to_owned()))).collect();
        if senders.contains(&None) {
            // If the region of the gateway is named in an answer, the client is in another one.
            let is_elsewhere = senders.contains(&Some(self.nearest.clone()));
            match missing.iter().position(|region| *region == self.nearest) {
                Some(own) => drop(missing.remove(own)),
                None if is_elsewhere && missing.len() == 1 => missing.clear(),
                None => {}
            }
        }
        missing
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn missing(senders: &[Option<&str>]) -> Vec<String> {
        let regions = ["ap", "eu", "us"]
            .map(|region| (region.to_owned(), BTreeSet::from(["mcollective".to_owned()])));
        let mut expected =
            ExpectedRegions { collectives: regions.into(), nearest: "eu".to_owned() };
        expected.collectives.insert("sa".to_owned(), BTreeSet::from(["choria".to_owned()]));
        let senders = senders.iter().map(|region| region.map(str::to_owned)).collect();
        let missing = expected.missing(&"mcollective".parse().unwrap(), &senders);
        missing.into_iter().map(str::to_owned).collect()
    }

    #[test]
    fn a_region_without_an_answer_is_missing() {
        assert_eq!(missing(&[None, Some("us")]), ["ap"]);
        assert_eq!(missing(&[Some("ap"), Some("us")]), ["eu"], "the client's own nodes");
        assert_eq!(missing(&[None, Some("ap"), Some("us")]), [""; 0]);
    }

    #[test]
    fn a_region_is_missing_even_if_the_clients_own_does_not_offer_the_collective() {
        let collectives = [("us".to_owned(), BTreeSet::from(["mcollective".to_owned()]))].into();
        let expected = ExpectedRegions { collectives, nearest: "eu".to_owned() };
        let senders = BTreeSet::from([None]);
        assert_eq!(expected.missing(&"mcollective".parse().unwrap(), &senders), ["us"]);
    }

    #[test]
    fn a_client_in_another_region_than_the_gateway_does_not_miss_its_own() {
        assert_eq!(missing(&[None, Some("ap"), Some("eu")]), [""; 0]);
    }
}
