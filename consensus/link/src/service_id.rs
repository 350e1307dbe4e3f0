//! The table of the services between replicas.

use crate::wire::Lane;

/// The permanent number of a service, which is never given to another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub enum ServiceId {
    Pool = 1,
    HealthReports = 2,
    LeaderChanges = 3,
    Drafts = 4,
    GossipMirror = 5,
    ArchiveCopy = 6,
    DutyTallies = 7,
    Time = 8,
    NodeSightings = 9,
    Limits = 10,
    NodeEvents = 11,
    LoginKeys = 12,
    NetworkReports = 13,
    Echo = 14,
    HeardNodes = 15,
    Secrets = 16,
    AdminCommands = 17,
    RelayedTime = 18,
    Keys = 19,
    NodeAbilities = 20,
    OtherSigners = 21,
    ClockJumps = 22,
    Opinions = 23,
    Pace = 24,
    LandingReports = 25,
    NodeLandings = 26,
    Testimonies = 27,
    PresentPace = 28,
}

impl ServiceId {
    /// Checks whether a witness may send requests. All other services are for full replicas, which hold keys (safety rule R24).
    pub(crate) const fn admits_witnesses(self) -> bool {
        use ServiceId::{ClockJumps, DutyTallies, Echo, HealthReports, Keys, NetworkReports, Opinions, Pace, PresentPace};
        matches!(self, HealthReports | DutyTallies | NetworkReports | Echo | Keys | ClockJumps | Opinions | Pace | PresentPace)
    }

    /// Returns the connection that carries the requests, or `None` if each gets one of its own.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most services share one connection")]
    pub const fn lane(self) -> Option<Lane> {
        match self {
            // No large message of another service may delay these.
            Self::HealthReports | Self::LeaderChanges | Self::NetworkReports | Self::Pace | Self::PresentPace => {
                Some(Lane::Heartbeat)
            }
            // The echo tries a new connection. On a slow path, findings and testimonies would hold up what a signature needs.
            Self::Echo | Self::OtherSigners | Self::Testimonies => None,
            _ => Some(Lane::Link),
        }
    }

    /// Returns the number of requests that may wait for the service. Further ones are refused.
    #[expect(clippy::wildcard_enum_match_arm, reason = "most services have one request from each member at a time")]
    pub const fn queue(self) -> usize {
        match self {
            Self::Pool => 64,
            Self::HealthReports => 32,
            Self::Drafts => 4,
            _ => 16,
        }
    }
}
