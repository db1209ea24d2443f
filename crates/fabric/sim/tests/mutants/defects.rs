//! The defects that a [`Mutant`](crate::mutant::Mutant) can have.

/// A planted defect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Defect {
    /// The last frames are sent again after a session could not be resumed.
    ResendsInANewEpoch,
    /// The last messages are published again after the broker connection was lost.
    RepublishesOnReconnect,
    /// Old adverts are accepted as new.
    AcceptsOldAdverts,
    /// Every hundredth message is published twice.
    PublishesTwice,
    /// Dropped units are reported as delivered.
    TellsLies,
    /// The list of gateways that a frame has visited is cleared.
    ForgetsVisited,
    /// Links that are down count as up.
    KeepsDeadLinks,
    /// Every hundredth frame of a session skips a number.
    SkipsANumber,
    /// Every hundredth message is lost without a report.
    LosesFrames,
    /// A lost broker connection is never restored.
    NeverRejoins,
    /// The region's rules for accepted requests are ignored.
    IgnoresAcceptRules,
    /// The region's rules for exported requests are ignored.
    IgnoresExportRules,
    /// All filters count as complete.
    PrunesOnPartialFilters,
    /// Every fifth list lacks one identity.
    LosesAnIdentity,
    /// Every fifth list contains one identity twice.
    DoublesAnIdentity,
    /// Messages from the fabric are not recognised.
    ForgetsTheMark,
    /// The credit from peers is ignored.
    IgnoresItsCredit,
    /// Only the credit at the start of a session is used.
    MissesCredit,
    /// Frames count as created by the region that they name.
    BelievesOrigins,
    /// Frames count with the weight that they state.
    BelievesWeights,
    /// A region that advertises the name of another region's gateway gets it for good.
    BelievesNames,
    /// Adverts have no age.
    BelievesDates,
    /// Unsigned reports about all regions count.
    BelievesReports,
    /// Reports of any region that a message was dropped are final.
    BelievesDrops,
    /// Reports in the name of the gateway's own region are passed on, whichever region sent them.
    VouchesForPeers,
    /// Frames that were created in the gateway's own region are rejected as transit if another
    /// region delivers them.
    RefusesItsOwn,
    /// Messages are published on another server of the broker's cluster as soon as the old one was
    /// left.
    PublishesTooSoon,
    /// A link that falls silent is closed at once.
    ClosesSilentLinks,
    /// A link whose pongs arrive after the next ping has the lowest cost.
    TakesFarForNear,
    /// Receipts never report that the region lacks a node, so a filter's "maybe" counts as found.
    TrustsFilters,
    /// The incarnation in adverts never goes back, even if the clock was days ahead at the start.
    KeepsItsStartTime,
    /// The spokes `s1`, `s2`... dial no address from an advert, although they get no gossip.
    SpokesWaitForGossip,
}

impl Defect {
    /// Returns true if only a malicious region reveals this defect.
    pub(crate) const fn believes_lies(self) -> bool {
        matches!(
            self,
            Self::BelievesOrigins
                | Self::BelievesWeights
                | Self::BelievesNames
                | Self::BelievesDates
                | Self::BelievesReports
                | Self::BelievesDrops
                | Self::VouchesForPeers
        )
    }
}
